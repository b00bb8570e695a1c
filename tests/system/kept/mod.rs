//! State that the last release has written opens, and goes on: topics, stores, offsets, ids and names.
//!
//! `tests/golden/state` holds a small shop: a node, its schemas, an application of Kafka Streams, SQL queries and file
//! connectors, stopped in the middle of their work. The README there says how another release's state is added.
//!
//! # Layout
//! - `shop`: the processes, in a folder that is packed and unpacked
//! - `application`: the steps of the application; `statements`: those in SQL; `schemas`: requests to the registry
//! - `inventory`: ids and names, which must stay
//! - `depot`: the state of a later release, with share groups, object storage, Iceberg tables and SQL joins

mod application;
mod depot;
pub mod inventory;
mod schemas;
pub mod shop;
mod statements;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::harness::differences::Differences;
use shop::Shop;

/// The folder with the stored state.
fn golden() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/golden/state")
}

/// Time for the last results. What is wrong then is told as a whole.
const SETTLED: Duration = Duration::from_secs(15);

#[test]
fn state_of_the_last_release_goes_on_where_it_was() {
    let inventory = std::fs::read_to_string(golden().join("inventory.txt")).expect("readable");
    goes_on(Shop::unpack(&golden().join("shop.tar.gz")), &inventory);
}

/// Checks that a shop which was started again has the lines of `inventory`, and works as if it had never stopped.
pub fn goes_on(mut shop: Shop, inventory: &str) {
    let mut differences = Differences::default();
    let expected: Vec<&str> = inventory.lines().collect();
    differences.compare("ids and names after the start", &inventory::of(&shop), &expected);
    shop.sell_more();
    let begun = Instant::now();
    while !shop.differences().0.is_empty() && begun.elapsed() < SETTLED {
        std::thread::park_timeout(Duration::from_millis(50));
    }
    differences.compare("ids and names after more work", &inventory::of(&shop), &expected);
    let rows = shop.sql.run_until_answered("SELECT total FROM sums WHERE customer = 'ann';");
    differences.compare("a pull query", &[rows], &["TOTAL\n22\n"]);
    schemas::go_on(&shop.registry, &mut differences);
    // Results that come twice come before the end.
    shop.stop_work();
    differences.0.extend(shop.differences().0);
    shop.stop();
    assert!(differences.0.is_empty(), "{}", differences.0.join("\n"));
}

/// Writes the state anew, in a checkout of a release: see `tests/golden/state`.
#[test]
fn write_the_state_of_this_release() {
    if std::env::var_os("OTTLA_TEST_WRITE_STATE").is_none() {
        println!("skipped: OTTLA_TEST_WRITE_STATE is not set");
        return;
    }
    let mut shop = Shop::open();
    shop.begin();
    let names = inventory::of(&shop).join("\n") + "\n";
    std::fs::write(golden().join("inventory.txt"), names).expect("written");
    shop.stop_work();
    shop.pack(&golden().join("shop.tar.gz"));
}
