//! Signal handling for a node. Like a JVM, the node shuts down cleanly on TERM, INT and HUP. It
//! ignores USR1, USR2 and QUIT, which scripts send by mistake or to request a thread dump.

mod hangup;

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// The environment variable that marks a background node, which outlives the terminal that started
/// it.
pub(super) const BACKGROUND: &str = "OTTLA_BACKGROUND";

/// Handlers for all signals relevant to a node.
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    /// `None` if the parent process set SIGHUP to be ignored, as `nohup` does.
    hangup: Option<Signal>,
    is_in_background: bool,
    quit: Signal,
    user1: Signal,
    user2: Signal,
}

impl Signals {
    /// Replaces the default actions. Must be called in a runtime.
    pub(crate) fn listen() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hangup: if hangup::is_ignored() { None } else { Some(signal(SignalKind::hangup())?) },
            is_in_background: std::env::var_os(BACKGROUND).is_some(),
            quit: signal(SignalKind::quit())?,
            user1: signal(SignalKind::user_defined1())?,
            user2: signal(SignalKind::user_defined2())?,
        })
    }

    /// Runs a possibly slow startup step, or returns `None` if a shutdown signal arrives first.
    pub(crate) async fn unless_stopped<T>(&mut self, step: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            signal = self.wait_for_stop() => {
                tracing::info!(signal, "stopping before the start is complete");
                None
            }
            done = step => Some(done),
        }
    }

    /// Waits for a signal that stops the node, and returns its name.
    pub(crate) async fn wait_for_stop(&mut self) -> &'static str {
        loop {
            let ignored = tokio::select! {
                _ = self.terminate.recv() => return "SIGTERM",
                _ = self.interrupt.recv() => return "SIGINT",
                () = received(&mut self.hangup) => {
                    if !self.is_in_background {
                        return "SIGHUP";
                    }
                    "SIGHUP"
                }
                _ = self.quit.recv() => "SIGQUIT",
                _ = self.user1.recv() => "SIGUSR1",
                _ = self.user2.recv() => "SIGUSR2",
            };
            tracing::info!(signal = ignored, "signal ignored");
        }
    }
}

async fn received(signal: &mut Option<Signal>) {
    match signal {
        Some(signal) => drop(signal.recv().await),
        None => std::future::pending().await,
    }
}
