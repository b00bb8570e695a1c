//! Upgrade tests: state written by the last release loads and keeps working, including topics,
//! state stores, offsets, IDs and names.
//!
//! `tests/golden/state` holds a small sample deployment, the shop: a node, its schemas, a Streams
//! application, SQL queries and file connectors, all stopped in the middle of processing. The
//! README there explains how to add another release's state.

mod application;
mod depot;
pub mod inventory;
mod schemas;
pub mod shop;
mod statements;

use std::path::{Path, PathBuf};

use crate::harness::differences::Differences;
use crate::harness::wait::{WAIT_TIMEOUT, within};
use shop::Shop;

/// Returns the directory with the stored state.
fn golden() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/golden/state")
}

#[test]
fn state_from_the_last_release_resumes() {
    let inventory =
        std::fs::read_to_string(golden().join("inventory.txt")).expect("the read succeeds");
    check_resumes(Shop::unpack(&golden().join("shop.tar.gz")), &inventory);
}

/// Checks that a restarted shop matches `inventory` and works as if it had never stopped.
pub fn check_resumes(mut shop: Shop, inventory: &str) {
    let mut differences = Differences::default();
    let expected: Vec<&str> = inventory.lines().collect();
    differences.compare("ids and names after the start", &inventory::collect(&shop), &expected);
    shop.sell_more();
    // After a timeout, all remaining mismatches are reported together below.
    let _ = within(WAIT_TIMEOUT, || shop.differences().0.is_empty().then_some(()).ok_or(()));
    differences.compare("ids and names after more work", &inventory::collect(&shop), &expected);
    let rows = shop.sql.run_until_ok("SELECT total FROM sums WHERE customer = 'ann';");
    differences.compare("a pull query", &[rows], &["total\n22\n"]);
    schemas::check_resumes(&shop.registry, &mut differences);
    // Any duplicate results have been written by the time processing stops.
    shop.stop_work();
    differences.0.extend(shop.differences().0);
    shop.stop();
    assert!(differences.0.is_empty(), "{}", differences.0.join("\n"));
}

/// Regenerates the state from a checkout of a release. See `tests/golden/state`.
#[test]
fn write_the_state_of_this_release() {
    if std::env::var_os("OTTLA_TEST_WRITE_STATE").is_none() {
        println!("skipped: OTTLA_TEST_WRITE_STATE is not set");
        return;
    }
    let mut shop = Shop::open();
    shop.begin();
    let names = inventory::collect(&shop).join("\n") + "\n";
    std::fs::write(golden().join("inventory.txt"), names).expect("the write succeeds");
    shop.stop_work();
    shop.pack(&golden().join("shop.tar.gz"));
}
