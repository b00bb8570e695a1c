//! The marks and sizes of tiered and diskless topics.

use std::fs;
use std::path::Path;

use ottla_cluster_view::format::bytes;

use super::browser::{Browser, address, with_console};
use crate::harness::client::Client;
use crate::harness::wait::until_true;
use crate::tiered::fixture::{
    TIERED, TOPIC, node_with_directory_store, wait_until_offloaded, write,
};

/// Returns the size of partition 0's segments on the node's disk.
fn bytes_on_disk(directory: &Path, topic: &str) -> i64 {
    let mut size = 0;
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            size += bytes_on_disk(&path, topic);
        } else if directory.ends_with(format!("{topic}-0"))
            && path.extension() == Some("log".as_ref())
        {
            size += entry.metadata().map_or(0, |metadata| metadata.len() as i64);
        }
    }
    size
}

#[test]
fn tiered_topic_counts_the_records_that_left_the_disk() {
    let (setup, _) = node_with_directory_store();
    // A snapshot could overlap the remote segments by an amount that depends on timing.
    let setup = with_console(setup).set("ottla.remote.snapshot.interval.ms", 3_600_000);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("plain", 1, &[]);
    client.create_topic(TOPIC, 1, &TIERED);
    // The leader's first snapshot does not wait for the interval. The size is unknown until then.
    let mut browser = Browser::new(address(&setup));
    let empty = "tiered size 0 B local disk 0 B object storage 0 B";
    browser.await_text(&format!("/topics/{TOPIC}"), empty);
    write(&mut client, 0..5);
    let batch_bytes = bytes_on_disk(setup.directory(), TOPIC);
    write(&mut client, 5..400);
    wait_until_offloaded(&mut client, 400);

    // The remote segments hold all batches except the four in the active segment.
    let total = bytes(80 * batch_bytes);
    let stored = bytes(76 * batch_bytes);
    until_true("the sizes match the log", || {
        let local = bytes_on_disk(setup.directory(), TOPIC);
        let expected = format!("{TOPIC} tiered 1 400 {total} {} {stored}", bytes(local));
        local < 20 * batch_bytes && browser.get("/topics").text().contains(&expected)
    });
    browser
        .get("/topics")
        .assert_contains("plain 1 0 0 B 0 B –")
        .assert_not_contains("Apache Kafka");
    browser
        .get(&format!("/topics/{TOPIC}/partitions"))
        .assert_contains(&format!("tiered size {total} local disk"))
        .assert_contains(&format!("object storage {stored}"))
        .assert_contains(&format!("400 {total}"));
    browser.get("/topics/plain/partitions").assert_not_contains("bject storage");
}

#[test]
fn diskless_topic_counts_the_journal_and_later_the_snapshot() {
    let (setup, _) = node_with_directory_store();
    let setup = with_console(setup).set("ottla.remote.snapshot.interval.ms", 3_600_000);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic(TOPIC, 1, &[("ottla.diskless.enable", "true")]);
    let mut browser = Browser::new(address(&setup));
    let path = format!("/topics/{TOPIC}");
    browser.await_text(&path, "diskless size 0 B local disk 0 B object storage 0 B");
    write(&mut client, 0..50);
    let size = bytes(bytes_on_disk(setup.directory(), TOPIC));
    let expected = format!("diskless size {size} local disk {size} object storage {size}");
    browser.await_text(&path, &expected);

    node.stop();
    let _node = setup.start();
    browser.await_text(&path, &expected);
}
