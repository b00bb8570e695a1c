//! Requests to stop. The first Ctrl-C or SIGTERM shuts a tool down cleanly, and a second one ends it at once. On Windows,
//! Ctrl-Break and closing the console count as SIGTERM.

use std::io;

use ottla_command_line::options::Stop;

#[cfg_attr(unix, path = "interrupt/unix.rs")]
#[cfg_attr(windows, path = "interrupt/windows.rs")]
mod signals;

/// Exit code of a program that Ctrl-C ended.
const INTERRUPTED: u8 = 130;
/// Exit code of a program that SIGTERM ended.
const TERMINATED: u8 = 143;

/// Hears of the wish to stop. From its making on the process no longer dies of it.
pub(crate) struct Interrupt {
    signals: signals::Signals,
}

impl Interrupt {
    /// Must be called inside a tokio runtime.
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self { signals: signals::Signals::new()? })
    }

    /// Waits for it; gives the exit code.
    pub(crate) async fn heard(&mut self) -> u8 {
        self.signals.recv().await
    }

    /// Runs `farewell` to its end, unless the user does not want to wait for it.
    pub(crate) async fn or_at_once<T>(&mut self, farewell: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            done = farewell => Some(done),
            _ = self.heard() => None,
        }
    }
}

/// Ends a tool with this exit code, and no further word.
pub(crate) fn exit_with(code: u8) -> Result<(), Stop> {
    match code {
        0 => Ok(()),
        code => Err(Stop { out: String::new(), err: String::new(), code }),
    }
}
