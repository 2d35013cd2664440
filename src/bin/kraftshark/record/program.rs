//! Runs the user's program. Meanwhile, Ctrl+C and SIGTERM end that program, and not this one.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use nix::libc::SI_KERNEL;
use nix::sys::signal::Signal;
use signal_hook::consts::{SIGCHLD, SIGINT, SIGTERM};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;

use super::{failure, send};

const INTERRUPTS: [i32; 2] = [SIGINT, SIGTERM];
/// An interrupt so soon after the first is the same one: `timeout` sends its signal to the process, and again to the group.
const ECHO: Duration = Duration::from_millis(300);

/// The command for a program and its arguments. If a script reads our standard output, the program gets standard error instead.
pub fn command(words: &[OsString], is_output_read: bool) -> Command {
    let (program, arguments) = words.split_first().expect("--record requires a program");
    let mut command = Command::new(program);
    command.args(arguments);
    if is_output_read {
        command.stdout(io::stderr());
    }
    command
}

/// The signals that this process gets. Unlike the handler in `pipe`, this tells which signal it is and who has sent it.
pub struct Interrupts(SignalsInfo<WithRawSiginfo>);

impl Interrupts {
    /// From now on, they do not end this process.
    pub fn catch() -> io::Result<Interrupts> {
        SignalsInfo::new(INTERRUPTS.into_iter().chain([SIGCHLD])).map(Interrupts)
    }

    /// Runs a program to its end. It gets the first interrupt, and may take its time to close. The next one kills it.
    pub fn run(&mut self, command: &mut Command) -> io::Result<ExitStatus> {
        let mut child = command.spawn().map_err(|error| {
            failure(format_args!(
                "{} cannot be started: {error}",
                Path::new(command.get_program()).display()
            ))
        })?;
        let mut first = None;
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            for signal in self.0.wait().filter(|signal| signal.si_signo != SIGCHLD) {
                let sent = match first.map(|at: Instant| at.elapsed()) {
                    Some(since) if since < ECHO => Ok(()),
                    Some(_) => child.kill(),
                    // The terminal has sent Ctrl+C to the program, too.
                    None if signal.si_code == SI_KERNEL => Ok(()),
                    None => send(&child, Signal::try_from(signal.si_signo)?),
                };
                first.get_or_insert_with(Instant::now);
                sent.map_err(|error| failure(format_args!("The program cannot be stopped: {error}")))?;
            }
        }
    }

    /// From now on, they end this process again.
    pub fn release(self) -> io::Result<()> {
        let always = Arc::new(AtomicBool::new(true));
        INTERRUPTS
            .into_iter()
            .try_for_each(|it| signal_hook::flag::register_conditional_default(it, always.clone()).map(drop))
    }
}
