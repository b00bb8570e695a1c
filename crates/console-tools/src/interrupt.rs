//! Shutdown signals. The first Ctrl-C or SIGTERM shuts a tool down cleanly, and a second one
//! terminates it immediately. On Windows, Ctrl-Break and closing the console are treated as
//! SIGTERM.

use std::io;

use ottla_tool_options::options::EarlyExit;

#[cfg_attr(unix, path = "interrupt/unix.rs")]
#[cfg_attr(windows, path = "interrupt/windows.rs")]
mod signals;

/// The exit code after Ctrl-C.
const INTERRUPTED: u8 = 130;
/// The exit code after SIGTERM.
const TERMINATED: u8 = 143;

/// Listens for shutdown signals. Once this is created, the signals no longer kill the process.
pub(crate) struct Interrupt {
    signals: signals::Signals,
}

impl Interrupt {
    /// Must be called inside a tokio runtime.
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self { signals: signals::Signals::new()? })
    }

    /// Waits for a signal and returns the corresponding exit code.
    pub(crate) async fn recv(&mut self) -> u8 {
        self.signals.recv().await
    }

    /// Runs `shutdown` to completion, or returns `None` if another signal arrives first.
    pub(crate) async fn unless_interrupted<T>(
        &mut self,
        shutdown: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::select! {
            done = shutdown => Some(done),
            _ = self.recv() => None,
        }
    }
}

/// Exits with this code without printing anything.
pub(crate) fn exit_with(code: u8) -> Result<(), EarlyExit> {
    match code {
        0 => Ok(()),
        code => Err(EarlyExit { out: String::new(), err: String::new(), code }),
    }
}
