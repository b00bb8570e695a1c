//! Recovery, object storage and Iceberg tables.

use std::fs;

use harness::address::free_address;
use harness::node::Setup;
use harness::service::request;
use harness::wait::until_true;

use crate::tools::Tools;

/// Returns a node whose bucket is a local directory.
fn with_bucket() -> Setup {
    let setup = Setup::at(free_address());
    let url = format!("file://{}", setup.directory().join("bucket").display());
    setup.set("remote.log.storage.system.enable", true).set("ottla.remote.storage.url", url)
}

#[test]
fn node_recovers_its_records_after_a_crash() {
    let setup = Setup::at(free_address());
    let tools = Tools::new(setup.address());
    let node = setup.start();
    tools.produce("orders", "a\nb\n");
    node.kill();

    let _node = setup.start();
    tools.produce("orders", "c\n");
    assert_eq!(tools.consume("orders", 3), "a\nb\nc\n");
}

#[test]
fn diskless_topic_survives_the_loss_of_its_log_directory() {
    let setup = with_bucket();
    let metadata = setup.directory().join("metadata");
    let setup = setup.set("metadata.log.dir", metadata.display());
    let tools = Tools::new(setup.address());
    let node = setup.start();
    tools.run("topics --create --topic orders --config ottla.diskless.enable=true");
    tools.produce("orders", "a\nb\n");
    node.kill();
    fs::remove_dir_all(&setup.data).unwrap();
    setup.format_replaced(&metadata, &setup.data);

    let _node = setup.start();
    assert_eq!(tools.consume("orders", 2), "a\nb\n");
}

#[test]
fn tiered_topic_serves_records_that_have_left_the_disk() {
    let setup = with_bucket()
        .set("remote.log.manager.task.interval.ms", 100)
        .set("log.retention.check.interval.ms", 100)
        .set("log.initial.task.delay.ms", 0);
    let tools = Tools::new(setup.address());
    let _node = setup.start();
    tools.run(
        "topics --create --topic events --config remote.storage.enable=true \
         --config segment.bytes=1048576 --config local.retention.bytes=1",
    );
    let lines: String = (0..3000).map(|number| format!("{number:01000}\n")).collect();
    tools.produce("events", &lines);

    until_true("a local segment is deleted", || {
        let earliest = tools.run("get-offsets --topic events --time earliest-local");
        earliest.starts_with("events:0:") && earliest != "events:0:0\n"
    });
    assert!(tools.consume("events", 3000) == lines, "the records differ");
}

#[test]
fn iceberg_table_has_a_row_for_each_record() {
    let catalog = free_address();
    let setup = with_bucket().set("ottla.iceberg.listener", catalog);
    let tools = Tools::new(setup.address());
    let _node = setup.start();
    tools.run(
        "topics --create --topic events --config ottla.iceberg.mode=raw \
         --config ottla.iceberg.commit.interval.ms=50",
    );
    tools.produce("events", "a\nb\nc\n");

    until_true("the catalog has a snapshot with three rows", || {
        let table = request(catalog, "GET", "/v1/namespaces/topics/tables/events", "");
        table.is_some_and(|(_, table)| table.contains(r#""total-records":"3""#))
    });
}
