//! Records that a node acknowledged with `ottla.durability=fsync` just before it was killed.

use std::fs::File;

use crate::harness::client::Client;
use crate::harness::node::Setup;

const TOPIC: &str = "synced";
const VALUES: [&[u8]; 3] = [b"one", b"two", b"three"];

pub fn write_and_kill(setup: Setup) -> Setup {
    let setup = setup
        .set("ottla.durability", "fsync")
        .set("ottla.journal.files", 2)
        .set("ottla.journal.file.bytes", 1 << 20);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic(TOPIC, 1, &[]);
    for value in VALUES {
        client.produce(TOPIC, &[value]).expect("a response").expect("the write succeeds");
    }
    node.kill();
    setup
}

/// Empties the segment, which was never synced, and expects its records after the start.
pub fn recover(setup: Setup) {
    let segment = setup.data.join(format!("{TOPIC}-0/00000000000000000000.log"));
    let segment = File::options().write(true).open(segment).expect("the segment exists");
    segment.set_len(0).expect("the truncation succeeds");
    let node = setup.start();
    let mut client = Client::connect(node.address);
    assert_eq!(client.read_all(TOPIC), VALUES);
    assert_eq!(client.produce(TOPIC, &[b"four"]).expect("a response"), Ok(3));
}
