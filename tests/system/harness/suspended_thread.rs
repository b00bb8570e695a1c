//! Suspends one of a node's threads, as if it were blocked on an unresponsive disk.

use std::fs;
use std::path::Path;

use nix::sys::ptrace;
use nix::unistd::Pid;

use crate::harness::node::Node;
use crate::harness::wait::{until, until_true};

/// A suspended thread, which resumes on drop.
pub struct SuspendedThread(Pid);

impl SuspendedThread {
    /// Suspends the named thread. Returns `None` if the system does not allow it.
    pub fn thread(node: &Node, name: &str) -> Option<SuspendedThread> {
        let tasks = format!("/proc/{}/task", node.id());
        let threads = fs::read_dir(&tasks).expect("the process should be running").flatten();
        let is_named = |path: &Path| {
            fs::read_to_string(path.join("comm")).is_ok_and(|comm| comm.trim_end() == name)
        };
        let path = threads
            .map(|thread| thread.path())
            .find(|path| is_named(path))
            .expect("a thread with that name");
        let number = path.file_name().and_then(|name| name.to_str()?.parse().ok());
        let thread = Pid::from_raw(number.expect("thread IDs are numeric"));
        // A thread suspended while busy might hold a lock that other threads need.
        until("a thread without anything to do", || match SuspendedThread::now(thread, &path) {
            Ok(held) => held.is_waiting(&path).then_some(Some(held)),
            Err(_) => Some(None),
        })
    }

    fn now(thread: Pid, path: &Path) -> nix::Result<SuspendedThread> {
        ptrace::seize(thread, ptrace::Options::empty())?;
        let held = SuspendedThread(thread);
        ptrace::interrupt(thread).expect("ptrace is attached to the thread");
        until_true("the thread stops", || {
            let stat = fs::read_to_string(path.join("stat")).unwrap_or_default();
            stat.rsplit(") ").next().is_some_and(|state| state.starts_with('t'))
        });
        Ok(held)
    }

    /// Returns whether the thread was suspended while idle, that is, in a futex wait.
    fn is_waiting(&self, path: &Path) -> bool {
        let call = fs::read_to_string(path.join("syscall")).unwrap_or_default();
        call.split(' ').next() == Some(&nix::libc::SYS_futex.to_string())
    }
}

impl Drop for SuspendedThread {
    fn drop(&mut self) {
        // The process may already have exited.
        let _ = ptrace::detach(self.0, None);
    }
}
