//! Waits for any of several processes to exit.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Instant;

use rustix::io::Errno;
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

/// Signals when a watched process exits.
pub struct ExitWatcher {
    sender: Sender<()>,
    receiver: Receiver<()>,
}

impl ExitWatcher {
    pub fn new() -> ExitWatcher {
        let (sender, receiver) = channel();
        ExitWatcher { sender, receiver }
    }

    /// Watches a process without reaping it, so its owner can still read the exit status.
    pub fn watch(&self, process: Pid) {
        let sender = self.sender.clone();
        thread::spawn(move || {
            let ends = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            // Any other error means that the process has already exited and been reaped.
            while waitid(WaitId::Pid(process), ends).err() == Some(Errno::INTR) {}
            // The receiver is dropped when the crash test ends.
            let _ = sender.send(());
        });
    }

    /// Waits until a process exits or the deadline passes.
    pub fn wait(&self, deadline: Instant) {
        let left = deadline.saturating_duration_since(Instant::now());
        // The caller rechecks its condition either way.
        let _ = self.receiver.recv_timeout(left);
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};
    use std::time::Duration;

    use super::*;

    #[test]
    fn exit_is_detected_without_reaping() {
        let exit_watcher = ExitWatcher::new();
        let mut child =
            Command::new("cat").stdin(Stdio::piped()).spawn().expect("cat can be started");
        exit_watcher.watch(Pid::from_child(&child));
        exit_watcher.wait(Instant::now());
        assert!(child.try_wait().expect("a child").is_none());
        drop(child.stdin.take());
        let started_at = Instant::now();
        exit_watcher.wait(started_at + Duration::from_secs(60));
        assert!(started_at.elapsed() < Duration::from_secs(30));
        let status = child.try_wait().expect("a child").expect("the process should have exited");
        assert!(status.success());
    }
}
