//! Schemas, connectors, a Streams application and SQL queries keep working after a restore.

use super::fixture::{SNAPSHOTS, node, restore, store, store_directory, wait_until_uploaded};
use crate::kept::shop::Shop;
use crate::kept::{check_resumes, inventory};

/// The shop's data topics. All other topics have snapshots by default.
const RECORDS: [&str; 15] = [
    "orders",
    "payments",
    "names",
    "totals",
    "amounts",
    "closed",
    "named",
    "paid",
    "lines",
    "people",
    "DOUBLED",
    "SALES",
    "PAID_SALES",
    "PLACED",
    "SETTLED",
];

#[test]
fn shop_continues_where_it_was_lost() {
    let mut shop = Shop::start(node(""));
    shop.begin();
    let names = inventory::collect(&shop);
    let snapshots = format!("{}={}", SNAPSHOTS.0, SNAPSHOTS.1);
    shop.stop_work();
    shop.connect.process.stop();
    for topic in RECORDS.into_iter().chain(["SUMS", "TENS"]) {
        shop.tool("configs", &["--alter", "--topic", topic, "--add-config", &snapshots]);
    }
    let address = shop.setup.address().into();
    wait_until_uploaded(&store(&store_directory(&shop.setup)), address, |_| true);
    let setup = shop.lose();
    restore(&setup, &[]).expect("restored");
    let shop = Shop::start(setup);
    let marks = shop.tool("topics", &["--list", "--topic", "mark-.*"]);
    shop.tool("topics", &["--delete", "--topic", marks.trim()]);
    check_resumes(shop, &names.join("\n"));
}
