//! Detects whether this process ignores SIGHUP, as it does under `nohup`.
//!
//! `sigaction` would report this directly, but it has no safe wrapper that leaves the action
//! unchanged.

use std::process::{Command, Stdio};

use ottla_world::platform::uses_portable_io;

/// Returns true if SIGHUP is ignored. Must be called before a handler for SIGHUP is installed.
pub(super) fn is_ignored() -> bool {
    if uses_portable_io() {
        return survives_hangup(Command::new("/bin/sh"));
    }
    is_ignored_in(&std::fs::read_to_string("/proc/self/status").unwrap_or_default())
}

/// Runs a shell that sends SIGHUP to itself. A child inherits ignored signals, so it survives only
/// if its parent ignores SIGHUP.
fn survives_hangup(mut shell: Command) -> bool {
    let status = shell
        .args(["-c", "kill -s HUP $$"])
        .env_clear()
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    match status {
        Ok(status) => status.success(),
        Err(error) => {
            tracing::warn!(%error, "cannot run /bin/sh to detect nohup; assuming that SIGHUP is not ignored");
            false
        }
    }
}

/// Reads the mask of ignored signals in `/proc/PID/status`, whose lowest bit stands for SIGHUP.
fn is_ignored_in(status: &str) -> bool {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask & 1 == 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_hangup_is_read_from_the_process_status() {
        assert!(is_ignored_in("SigBlk:\t0000000000000002\nSigIgn:\t0000000000001001\n"));
        assert!(!is_ignored_in("SigBlk:\t0000000000000001\nSigIgn:\t0000000000001000\n"));
        assert!(!is_ignored_in("Name:\tottla\n"));
    }

    #[test]
    fn shell_survives_if_its_parent_ignores_hangup() {
        let mut parent = Command::new("/bin/sh");
        parent.args(["-c", "trap '' HUP; exec /bin/sh \"$@\"", "sh"]);
        assert!(survives_hangup(parent));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn shell_agrees_with_the_process_status() {
        let status =
            std::fs::read_to_string("/proc/self/status").expect("the process status is readable");
        assert_eq!(survives_hangup(Command::new("/bin/sh")), is_ignored_in(&status));
    }
}
