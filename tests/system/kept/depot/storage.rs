//! A tiered topic, a diskless topic and an Iceberg table.

use std::fs;
use std::net::SocketAddr;

use serde_json::Value;

use super::node::Depot;
use crate::harness::client::Client;
use crate::harness::wait::until;
use crate::restore::fixture::{DISKLESS, SNAPSHOTS, append, store_directory, values};
use crate::tiered::fixture::{
    EARLIEST, TIERED, TOPIC, offset_at, read, wait_until_offloaded, write,
};

pub const DISKLESS_TOPIC: &str = "ledger";
const TABLE_TOPIC: &str = "events";

pub fn begin(depot: &Depot) {
    let mut client = depot.client();
    client.create_topic(TOPIC, 1, &TIERED);
    write(&mut client, 0..125);
    wait_until_offloaded(&mut client, 125);
    client.create_topic(DISKLESS_TOPIC, 1, &[DISKLESS]);
    append(&mut client, DISKLESS_TOPIC, &["in a snapshot"]);
    let table =
        [("ottla.iceberg.mode", "raw"), ("ottla.iceberg.commit.interval.ms", "100"), SNAPSHOTS];
    client.create_topic(TABLE_TOPIC, 1, &table);
    append(&mut client, TABLE_TOPIC, &["a", "b", "c"]);
    table_with_rows(depot, 3);
}

pub fn append_to_journal(address: SocketAddr) {
    append(&mut Client::connect(address), DISKLESS_TOPIC, &["in the journal"]);
}

pub fn continue_topics(depot: &Depot) {
    let mut client = depot.client();
    write(&mut client, 125..225);
    wait_until_offloaded(&mut client, 225);
    assert_eq!(offset_at(&mut client, EARLIEST), 0);
    read(&mut client, 0..225);
    append(&mut client, DISKLESS_TOPIC, &["new"]);
    let found = values(&depot.runtime, depot.node.address, DISKLESS_TOPIC);
    assert_eq!(found, ["in a snapshot", "in the journal", "new"]);
}

/// The next commit adds only the new rows to the same table.
pub fn continue_table(depot: &Depot) {
    let before = table_with_rows(depot, 3);
    append(&mut depot.client(), TABLE_TOPIC, &["d", "e"]);
    let after = table_with_rows(depot, 5);
    assert_eq!(after["table-uuid"], before["table-uuid"]);
    assert_eq!(current_snapshot(&after)["parent-snapshot-id"], before["current-snapshot-id"]);
}

/// Waits until the current version of the table has `rows` rows, and returns its metadata.
#[track_caller]
fn table_with_rows(depot: &Depot, rows: usize) -> Value {
    let directory =
        store_directory(&depot.setup).join(format!("iceberg/topics/{TABLE_TOPIC}/metadata"));
    let expected = rows.to_string();
    until(&format!("a table with {rows} rows"), || {
        let version = fs::read_to_string(directory.join("version-hint.text")).ok()?;
        let metadata = fs::read(directory.join(format!("v{version}.metadata.json"))).ok()?;
        let table: Value = serde_json::from_slice(&metadata).ok()?;
        (current_snapshot(&table)["summary"]["total-records"] == expected).then_some(table)
    })
}

fn current_snapshot(table: &Value) -> &Value {
    let mut snapshots = table["snapshots"].as_array().into_iter().flatten();
    snapshots.find(|one| one["snapshot-id"] == table["current-snapshot-id"]).unwrap_or(&Value::Null)
}
