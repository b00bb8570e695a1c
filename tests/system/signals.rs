//! Signals other than SIGTERM, and a log that cannot be written.

use rustix::process::Signal;

use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::wait::until_true;

const CLEAN_SHUTDOWN: &str = ".kafka_cleanshutdown";

/// Returns true if this process ignores SIGHUP, which its children inherit.
fn is_hangup_ignored() -> bool {
    let status =
        std::fs::read_to_string("/proc/self/status").expect("the process status is readable");
    let ignored =
        status.lines().find_map(|line| line.strip_prefix("SigIgn:")).expect("a SigIgn line");
    let ignored = u64::from_str_radix(ignored.trim(), 16).expect("a mask");
    ignored & 1 != 0
}

#[test]
fn hangup_in_the_foreground_is_a_clean_shutdown() {
    if is_hangup_ignored() {
        println!("skipped: the tests run in the background (nohup)");
        return;
    }
    let setup = Setup::new();
    let node = setup.start();
    node.signal(Signal::HUP);
    let ended = node.wait();
    assert!(ended.status.success(), "{}:\n{}", ended.status, ended.output);
    assert!(setup.data.join(CLEAN_SHUTDOWN).exists());
}

#[test]
fn hangup_in_the_background_is_ignored() {
    // These mimic starting a node with `nohup` and with `-daemon`.
    for commands in ["trap '' HUP", "export OTTLA_BACKGROUND=1"] {
        let setup = Setup::new().shell(commands);
        let node = setup.start();
        node.signal(Signal::HUP);
        // This is handled after the first signal, so its log line shows that the node survived
        // both.
        node.signal(Signal::USR1);
        node.wait_for_output("signal ignored signal=\"SIGUSR1\"");
        assert!(Client::connect(node.address).is_responsive(), "{commands}");
        node.stop();
    }
}

#[test]
fn signals_sent_by_mistake_are_ignored() {
    let setup = Setup::new();
    let node = setup.start();
    for (signal, name) in
        [(Signal::USR1, "SIGUSR1"), (Signal::USR2, "SIGUSR2"), (Signal::QUIT, "SIGQUIT")]
    {
        node.signal(signal);
        node.wait_for_output(name);
    }
    assert!(Client::connect(node.address).is_responsive());
    node.stop();
}

#[test]
fn a_log_on_a_full_disk_stops_no_node() {
    let setup = Setup::new().shell("exec > /dev/full 2>&1");
    let node = setup.spawn();
    until_true("the node serves", || Client::open(node.address).is_ok());
    assert!(Client::connect(node.address).is_responsive());
    node.stop();
    assert!(setup.data.join(CLEAN_SHUTDOWN).exists());
}
