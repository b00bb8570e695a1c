//! A mirror with a topic that it still copies, and one that has been stopped.

use std::fs;
use std::net::SocketAddrV4;

use super::{await_values, tool};
use crate::harness::client::Client;
use crate::harness::node::{Node, Setup};
use crate::harness::wait::{WAIT_TIMEOUT, retry};
use crate::kept::depot::node::{Depot, with_settings};

pub const SOURCE_DIRECTORY: &str = "source";

/// The archive contains the source's address, so no other test may use this port.
const SOURCE_PORT: u16 = 9376;

/// The cluster that the mirror and MirrorMaker's connector copy.
pub struct Source {
    node: Node,
    pub setup: Setup,
}

impl Source {
    pub fn start(depot: &Depot) -> Source {
        let address = SocketAddrV4::new(*depot.setup.address().ip(), SOURCE_PORT);
        let mut setup = with_settings(Setup::at(address)).set("ottla.durability", "os");
        setup.data = depot.setup.directory().join(SOURCE_DIRECTORY);
        Source { node: setup.start(), setup }
    }

    pub fn client(&self) -> Client {
        Client::connect(self.node.address)
    }

    pub fn write(&self, topic: &str, value: &str) {
        write(&mut self.client(), topic, value);
    }

    pub fn stop(self) {
        self.node.stop();
    }

    fn commit(&self, offset: i64) {
        let reset = format!("--reset-offsets --group billing --topic copied --to-offset {offset}");
        tool(&self.setup, "consumer-groups", &format!("{reset} --execute"));
    }
}

pub fn begin(depot: &Depot, source: &Source) {
    for topic in ["copied", "stopped"] {
        source.client().create_topic(topic, 1, &[]);
        source.write(topic, "one");
    }
    source.commit(1);
    configure(depot, source, "--create");
    await_values(depot, "copied", &["one"]);
    await_values(depot, "stopped", &["one"]);
    await_commit(depot, 1);
    tool(&depot.setup, "cluster-mirrors", "--stop --mirror old --topics stopped");
    write(&mut depot.client(), "stopped", "local");
}

/// The mirror continues at the source's new address, and its topic can be promoted.
pub fn continue_mirror(depot: &Depot, source: &Source) {
    await_values(depot, "copied", &["one"]);
    await_commit(depot, 1);
    let rejected = depot.client().produce("copied", &[b"local"]).expect("a response");
    assert!(rejected.is_err(), "a mirrored topic is read-only");

    source.write("stopped", "two");
    source.write("copied", "two");
    source.commit(2);
    configure(depot, source, "--alter");
    await_values(depot, "copied", &["one", "two"]);
    await_commit(depot, 2);
    tool(&depot.setup, "cluster-mirrors", "--promote --mirror old --topics copied");
    for topic in ["copied", "stopped"] {
        write(&mut depot.client(), topic, "later");
    }
    await_values(depot, "copied", &["one", "two", "later"]);
    await_values(depot, "stopped", &["one", "local", "later"]);
}

fn configure(depot: &Depot, source: &Source, action: &str) {
    let path = depot.setup.directory().join("mirror.properties");
    let settings =
        format!("bootstrap.servers={}\ntopics.include=copied,stopped\n", source.setup.address());
    fs::write(&path, settings).expect("the write succeeds");
    let arguments = format!("{action} --mirror old --mirror-config {}", path.display());
    tool(&depot.setup, "cluster-mirrors", &arguments);
}

/// Writes a record. A topic that was just created or stopped may reject it at first.
#[track_caller]
fn write(client: &mut Client, topic: &str, value: &str) {
    retry(WAIT_TIMEOUT, || client.produce(topic, &[value.as_bytes()]).expect("a response"));
}

/// Waits until the destination has this offset for the source's group.
#[track_caller]
fn await_commit(depot: &Depot, offset: i64) {
    let expected = format!("billing copied 0 {offset} ");
    retry(WAIT_TIMEOUT, || {
        let table = tool(&depot.setup, "consumer-groups", "--describe --all-groups");
        let words = table.split_whitespace().collect::<Vec<_>>().join(" ");
        if words.contains(&expected) { Ok(()) } else { Err(table) }
    });
}
