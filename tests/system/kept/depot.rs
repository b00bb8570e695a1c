//! A node with its bucket, as release 743e85b4 left it: a share group, tiered and diskless topics, an Iceberg table and SQL
//! joins over several partitions.

mod aggregates;
mod joins;
mod node;
mod queue;
mod release;
mod standard;
mod storage;

use std::fs;

use self::node::{Depot, STORE_URL, pack, setup, unpack};
use super::golden;
use crate::harness::node::Setup;
use crate::restore::fixture::{assert_contains_all, run, store_directory, url};
use crate::restore::identity::confirmed_id;

const ARCHIVE: &str = "depot.tar.gz";
const AGGREGATES_ARCHIVE: &str = "aggregates.tar.gz";
const STANDARD_ARCHIVE: &str = "standard.tar.gz";
const INVENTORY: &str = "depot-inventory.txt";

/// Checks that the depot has all its state and picks up where it left off.
fn continues(setup: Setup) {
    let mut depot = Depot::start(setup);
    confirmed_id(&depot.setup, &store_directory(&depot.setup));
    storage::continue_topics(&depot);
    storage::continue_table(&depot);
    queue::continue_group(&depot);
    let inventory = fs::read_to_string(golden().join(INVENTORY)).expect("the read succeeds");
    joins::continue_queries(&mut depot, &inventory);
    depot.node.stop();
}

#[test]
fn depot_opens_whole_and_continues() {
    continues(unpack(&golden().join(ARCHIVE)));
}

#[test]
fn depot_is_restored_from_its_bucket_and_continues() {
    let setup = unpack(&golden().join(ARCHIVE));
    for state in ["data", "sql/state"] {
        fs::remove_dir_all(setup.directory().join(state)).expect("the removal succeeds");
    }
    let data = format!("log.dirs={}", setup.data.display());
    run(&setup, &["--from", STORE_URL, "--override", &data]).expect("restored");
    continues(setup);
}

#[test]
fn bucket_without_images_is_adopted_and_an_empty_one_is_not() {
    let setup = unpack(&golden().join(ARCHIVE)).set("ottla.remote.snapshot.interval.ms", -1);
    fs::remove_dir_all(store_directory(&setup).join("metadata")).expect("the removal succeeds");
    let empty = setup.directory().join("empty");
    let setup = setup.set("ottla.remote.storage.url", url(&empty));
    assert_contains_all(
        &setup.fail().output,
        &["has no objects of this cluster", "replace.id=none"],
    );
    assert!(!empty.exists(), "the node wrote to the wrong bucket");

    // The diskless topic's records must come from the bucket.
    fs::remove_dir_all(setup.data.join(format!("{}-0", storage::DISKLESS_TOPIC)))
        .expect("the removal succeeds");
    let depot = Depot::start(setup.set("ottla.remote.storage.url", STORE_URL));
    confirmed_id(&depot.setup, &store_directory(&depot.setup));
    storage::continue_topics(&depot);
}

/// Writes the archive using the program in `OTTLA_TEST_PROGRAM`. See `tests/golden/state`.
#[test]
fn write_the_depot() {
    if std::env::var_os("OTTLA_TEST_WRITE_STATE").is_none() {
        println!("skipped: OTTLA_TEST_WRITE_STATE is not set");
        return;
    }
    let mut depot = Depot::start(setup());
    storage::begin(&depot);
    let inventory = joins::begin(&mut depot);
    fs::write(golden().join(INVENTORY), inventory).expect("the write succeeds");
    let member = queue::begin(&depot);
    // A clean shutdown writes the last snapshots. The member still holds its records at that point.
    let Depot { node, setup, runtime, .. } = depot;
    node.stop();
    runtime.block_on(async { drop(member) });

    // The last diskless records are only in the journal.
    let setup = setup.set("ottla.remote.snapshot.interval.ms", i32::MAX);
    let node = setup.start();
    storage::append_to_journal(node.address);
    node.kill();
    pack(&setup, &golden().join(ARCHIVE));
}

#[test]
fn aggregates_continue() {
    aggregates::continue_queries(&mut Depot::start(unpack(&golden().join(AGGREGATES_ARCHIVE))));
}

/// Writes the archive using the program in `OTTLA_TEST_PROGRAM`. See `tests/golden/state`.
#[test]
fn write_the_aggregates() {
    if std::env::var_os("OTTLA_TEST_WRITE_STATE").is_none() {
        println!("skipped: OTTLA_TEST_WRITE_STATE is not set");
        return;
    }
    let mut depot = Depot::start(setup());
    aggregates::begin(&mut depot);
    depot.node.stop();
    pack(&depot.setup, &golden().join(AGGREGATES_ARCHIVE));
}

#[test]
fn standard_query_continues_from_its_stores_or_its_changelogs() {
    for keeps_stores in [true, false] {
        let setup = unpack(&golden().join(STANDARD_ARCHIVE));
        if !keeps_stores {
            fs::remove_dir_all(setup.directory().join("sql/state")).expect("the removal succeeds");
        }
        standard::continue_query(&mut Depot::start(setup));
    }
}

/// Writes the archive using the program in `OTTLA_TEST_PROGRAM`. See `tests/golden/state`.
#[test]
fn write_the_standard_query() {
    if std::env::var_os("OTTLA_TEST_WRITE_STATE").is_none() {
        println!("skipped: OTTLA_TEST_WRITE_STATE is not set");
        return;
    }
    let mut depot = Depot::start(setup());
    standard::begin(&mut depot);
    depot.node.stop();
    pack(&depot.setup, &golden().join(STANDARD_ARCHIVE));
}
