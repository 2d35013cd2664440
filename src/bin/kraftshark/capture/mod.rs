//! `kraftshark capture`: captures while the user's program runs, and adds the program's TLS keys to the capture.
//!
//! Packets and keys are written to their files as they arrive, so both survive a later failure, even if this process
//! is killed.

mod dumpcap;
mod key_log;
mod program;
mod system;

use std::io;
use std::path::{Path, PathBuf};

use self::dumpcap::Dumpcap;
use self::key_log::KeyLog;
use self::program::Interrupts;
use self::system::{create_private, remove};
use crate::arguments::CaptureArguments;
use crate::messages::print_message;

/// The message for a capture without keys. It has the remedy for each runtime, because a script may start any of them.
const NO_KEYS: &str = "The program logged no TLS keys. If it used TLS: Java needs --java-agent, kafka-python needs an \
    ssl_context, and Go and librdkafka (kcat, confluent-kafka) need a recipe from docs/tls.md";

/// Runs the program and captures its traffic. Returns the path of the key log if the keys could not be added to the file.
///
/// # Errors
/// If dumpcap or the program cannot be started, or the files cannot be created.
pub fn run(arguments: &CaptureArguments) -> io::Result<Option<PathBuf>> {
    let file = &arguments.file;
    let name = file.display();
    let keys = KeyLog::new()?;
    let redirects_stdout = arguments.options.reserves_stdout() || arguments.options.mask;
    let mut command = program::command(&arguments.program, redirects_stdout);
    command.envs(keys.environment(arguments.java_agent.as_deref())?);

    // Create the files only once dumpcap works, so that the user can fix a mistake and repeat the same command.
    let dumpcap = Dumpcap::start(&arguments.capture_filter)?;
    let capture = create_private(file)?;
    create_private(keys.path()).inspect_err(|_| remove(file))?;

    let mut interrupts = Interrupts::catch()?;
    print_message(format_args!(
        "Capturing to {name} until the program exits. Ctrl+C stops the program"
    ));
    let (status, saved) = dumpcap.save_during(capture, || interrupts.run(&mut command));

    if let Err(error) = saved {
        print_message(format_args!("{name} lacks the end of the capture: {error}"));
    }
    if let Ok(Some(status)) = &status {
        if let Some(code @ 1..) = status.code() {
            print_message(format_args!("The program exited with status {code}"));
        }
    }
    let separate_keys = add_keys(file, &keys, status.is_ok());
    print_message(format_args!(
        "Keep {name} secret: it contains passwords and records, also from other connections of this machine"
    ));

    interrupts.release()?;
    status?;
    Ok(separate_keys)
}

/// Moves the keys from the key log into the capture. If that fails, keeps the key log and returns its path.
fn add_keys(file: &Path, keys: &KeyLog, has_program_run: bool) -> Option<PathBuf> {
    match keys.inject(file) {
        Ok(0) if has_program_run => print_message(NO_KEYS),
        Ok(_) => {}
        Err(error) => {
            let path = keys.move_beside(file).unwrap_or_else(|_| keys.path().to_owned());
            let keys_name = path.display();
            let name = file.display();
            print_message(format_args!("The keys are not in {name}, because {error}"));
            print_message(format_args!(
                "They remain in {keys_name}. To read the capture again: kraftshark --keys {keys_name} {name}"
            ));
            return Some(path);
        }
    }
    remove(keys.path());
    None
}
