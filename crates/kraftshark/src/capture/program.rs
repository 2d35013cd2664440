//! Runs the user's program. Meanwhile, signals end that program, and not this one, which still has to stop dumpcap.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use nix::libc::SI_KERNEL;
use nix::sys::signal::Signal;
use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;

use super::system::{failure, send_signal};
use crate::pipe::is_ignored;

/// The signals after which the capture goes on until the program has exited.
const INTERRUPTS: [i32; 2] = [SIGINT, SIGTERM];
/// The signals that end the capture at once. Many programs survive them: they reload their config or dump their threads.
const ABORTS: [i32; 2] = [SIGHUP, SIGQUIT];
/// A second interrupt within this time of the first is ignored as a duplicate: `timeout` sends its signal to the
/// process, and again to the process group.
const DUPLICATE_WINDOW: Duration = Duration::from_millis(300);

/// The command for a program and its arguments. With `redirects_stdout`, its output goes to our standard error.
pub(super) fn command(words: &[OsString], redirects_stdout: bool) -> Command {
    let (program, arguments) = words.split_first().expect("clap requires a program");
    let mut command = Command::new(program);
    command.args(arguments);
    if redirects_stdout {
        command.stdout(io::stderr());
    }
    command
}

/// The signals that this process gets. Unlike the handler in `pipe`, this knows the signal and its sender.
pub(super) struct Interrupts {
    signals: SignalsInfo<WithRawSiginfo>,
    /// The signals that are caught, and would otherwise end this process.
    caught: Vec<i32>,
}

impl Interrupts {
    /// Starts to catch the [`INTERRUPTS`] and [`ABORTS`], so that they no longer end this process.
    ///
    /// # Errors
    /// If the signal handlers cannot be installed.
    pub(super) fn catch() -> io::Result<Interrupts> {
        let mut caught = INTERRUPTS.to_vec();
        // A handler would undo `nohup`, also for the program.
        caught.extend(ABORTS.into_iter().filter(|signal| !is_ignored(*signal)));
        let signals = SignalsInfo::new(caught.iter().chain(&[SIGCHLD]))?;
        Ok(Interrupts { signals, caught })
    }

    /// Runs a program until it exits. The first interrupt is forwarded for a clean shutdown, and the next one kills it.
    /// One of the [`ABORTS`] is forwarded, too, and then this returns `None` without waiting for the program.
    ///
    /// # Errors
    /// If the program cannot be started or signaled.
    pub(super) fn run(&mut self, command: &mut Command) -> io::Result<Option<ExitStatus>> {
        let mut child = command.spawn().map_err(|error| {
            failure(format_args!(
                "{} cannot be started: {error}",
                Path::new(command.get_program()).display()
            ))
        })?;
        let mut first_interrupt_at: Option<Instant> = None;
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(Some(status));
            }
            for signal in self.signals.wait().filter(|signal| signal.si_signo != SIGCHLD) {
                if ABORTS.contains(&signal.si_signo) {
                    send_signal(&child, Signal::try_from(signal.si_signo)?)?;
                    return Ok(None);
                }
                let sent = match first_interrupt_at.map(|time| time.elapsed()) {
                    Some(since) if since < DUPLICATE_WINDOW => Ok(()),
                    Some(_) => child.kill(),
                    // The terminal has sent Ctrl+C to the program, too.
                    None if signal.si_code == SI_KERNEL => Ok(()),
                    None => send_signal(&child, Signal::try_from(signal.si_signo)?),
                };
                first_interrupt_at.get_or_insert_with(Instant::now);
                sent.map_err(|error| failure(format_args!("The program cannot be stopped: {error}")))?;
            }
        }
    }

    /// Lets the signals end this process again.
    ///
    /// # Errors
    /// If the signal handlers cannot be installed.
    pub(super) fn release(self) -> io::Result<()> {
        let always = Arc::new(AtomicBool::new(true));
        for signal in self.caught {
            signal_hook::flag::register_conditional_default(signal, Arc::clone(&always))?;
        }
        Ok(())
    }
}
