//! The implementations that macOS uses, which `OTTLA_PORTABLE_IO=1` selects on Linux.

use rustix::process::Signal;

use crate::harness::client::Client;
use crate::harness::node::Setup;

const PORTABLE: &str = "export OTTLA_PORTABLE_IO=1";
const STARTUP_LINE: &str = "using portable I/O";
const TOPIC: &str = "portable";

/// Values both smaller and larger than the 64 KiB that a node copies to a socket at a time.
fn values() -> Vec<Vec<u8>> {
    let sizes = [1, 900_000, 100, 65_536, 700_001, 7, 900_000];
    let value = |size: usize| (0..=250_u8).cycle().skip(size % 251).take(size).collect::<Vec<u8>>();
    sizes.into_iter().map(value).collect()
}

fn produce(client: &mut Client, values: &[Vec<u8>]) {
    for value in values {
        client.produce(TOPIC, &[value.as_slice()]).expect("the server responds").expect("appended");
    }
}

#[test]
fn records_survive_a_kill_and_the_stop_command_finds_the_node() {
    // No other node has this ID, so no other node is stopped.
    let id = 1_100_000_000 + std::process::id();
    // The write-ahead log and preallocated segments both reserve disk space.
    let setup = Setup::new()
        .shell(PORTABLE)
        .set("node.id", id)
        .set("ottla.durability", "fsync")
        .set("ottla.journal.file.bytes", 4 << 20);
    let node = setup.start();
    node.wait_for_output(STARTUP_LINE);
    let mut client = Client::connect(node.address);
    client.create_topic(TOPIC, 1, &[("preallocate", "true"), ("segment.bytes", "2097152")]);
    let values = values();
    produce(&mut client, &values);
    assert!(client.read_all(TOPIC) == values, "the records differ");
    node.kill();

    let node = setup.start();
    node.wait_for_output(STARTUP_LINE);
    let mut client = Client::connect(node.address);
    assert!(client.read_all(TOPIC) == values, "the records differ after the kill");
    produce(&mut client, &values);
    let twice = [values.clone(), values].concat();
    assert!(client.read_all(TOPIC) == twice, "the records differ after appending more");

    let stopped = setup
        .command()
        .args(["stop", "--node-id", &id.to_string()])
        .env_remove("OTTLA_TOOLS")
        .output()
        .expect("ottla can be started");
    assert!(stopped.status.success(), "{stopped:?}");
    let expected = format!("stopping node {id}, process {},", node.id());
    assert!(String::from_utf8_lossy(&stopped.stdout).contains(&expected), "{stopped:?}");
    assert!(
        setup.data.join(".kafka_cleanshutdown").exists(),
        "the command should wait for the shutdown"
    );
    assert!(node.wait().status.success());
}

#[test]
fn ignored_hangup_stays_ignored() {
    let setup = Setup::new().shell(&format!("{PORTABLE}; trap '' HUP"));
    let node = setup.start();
    node.wait_for_output(STARTUP_LINE);
    node.signal(Signal::HUP);
    // SIGUSR1 is handled after SIGHUP, so its log line shows that the node survived both signals.
    node.signal(Signal::USR1);
    node.wait_for_output("signal ignored signal=\"SIGUSR1\"");
    assert!(Client::connect(node.address).is_responsive());
    node.stop();
}

#[test]
fn linux_uses_its_own_calls_by_default() {
    let setup = Setup::new().shell("unset OTTLA_PORTABLE_IO");
    let output = setup.start().stop().output;
    assert!(!output.contains(STARTUP_LINE), "{output}");
}
