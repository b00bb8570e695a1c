//! The console events that stop a tool on Windows.

use std::io;

use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};

use super::{INTERRUPTED, TERMINATED};

pub(super) struct Signals {
    ctrl_c: CtrlC,
    ctrl_break: CtrlBreak,
    ctrl_close: CtrlClose,
}

impl Signals {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { ctrl_c: ctrl_c()?, ctrl_break: ctrl_break()?, ctrl_close: ctrl_close()? })
    }

    /// Waits for the next request to stop, and returns its exit code.
    pub(super) async fn recv(&mut self) -> u8 {
        tokio::select! {
            _ = self.ctrl_c.recv() => INTERRUPTED,
            _ = self.ctrl_break.recv() => TERMINATED,
            _ = self.ctrl_close.recv() => TERMINATED,
        }
    }
}
