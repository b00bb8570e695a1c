//! Input that is small on the wire but large once decompressed or parsed. The node's peak memory
//! must not grow with it.

use std::net::SocketAddrV4;
use std::sync::LazyLock;

use bytes::Bytes;
use hyper::Method;
use ottla_wire::ErrorCode;
use ottla_wire::records::{BatchBuilder, BatchOptions, Batches, Compression, CompressionType};
use serde_json::json;

use crate::console::browser::{Browser, address, with_console};
use crate::harness::client::{Client, fetch_request, now_ms, produce_request};
use crate::harness::node::{Node, Setup};
use crate::harness::wait::{until, until_true};

const MIB: usize = 1 << 20;
/// The allowed growth of the node's memory, including executable pages that are loaded during the
/// test.
const GROWTH_MAX: u64 = 200 << 20;
const RECORDS: usize = 300;

/// A batch of about 13 KB that holds 300 records of 1 MiB, each with its own key.
static LARGE_BATCH: LazyLock<Bytes> = LazyLock::new(|| compressed(&[MIB; RECORDS]));

fn compressed(value_sizes: &[usize]) -> Bytes {
    let compression = Compression::new(CompressionType::Zstd);
    let mut builder = BatchBuilder::new(BatchOptions { compression, ..BatchOptions::default() });
    for (index, size) in value_sizes.iter().enumerate() {
        let key = format!("key-{index}");
        builder
            .append(now_ms(), Some(key.as_bytes()), Some(&vec![b'a'; *size]), &[])
            .expect("a record");
    }
    builder.build().expect("a batch").freeze()
}

fn produce(client: &mut Client, topic: &str, batch: &Bytes) -> ErrorCode {
    let response =
        client.call(&produce_request(topic, batch.clone()), 9).expect("the server responds");
    ErrorCode::from_code(response.responses[0].partition_responses[0].error_code)
}

/// Creates the topic `large` with [`LARGE_BATCH`] in it.
fn write_large_batch(node: &Node, configs: &[(&str, &str)]) -> Client {
    let mut client = Client::connect(node.address);
    client.create_topic("large", 1, configs);
    assert_eq!(produce(&mut client, "large", &LARGE_BATCH), ErrorCode::None);
    client
}

#[track_caller]
fn assert_bounded(node: &Node, peak_before: u64) {
    let growth = node.memory_peak().saturating_sub(peak_before);
    assert!(growth < GROWTH_MAX, "the node's memory grew by {} MiB", growth >> 20);
}

fn on_port(setup: &Setup, port: u16) -> SocketAddrV4 {
    SocketAddrV4::new(*setup.address().ip(), port)
}

fn post_json(server: SocketAddrV4, path: &str, body: String) -> (u16, String) {
    let headers = [("Content-Type", "application/json")];
    let page = Browser::new(server).send(Method::POST, path, &headers, body);
    (page.status, page.html)
}

#[test]
fn large_batch_is_compacted_and_recovered() {
    let setup = Setup::new().set("log.cleaner.backoff.ms", 50);
    let node = setup.start();
    let before = node.memory_peak();
    let configs =
        [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0"), ("segment.ms", "1")];
    let mut client = write_large_batch(&node, &configs);
    let first_batch = |client: &mut Client| {
        let response = client.call(&fetch_request("large", 0, 0), 12).expect("the server responds");
        let records = response.responses[0].partitions[0].records.as_ref()?.bytes()?.clone();
        Some(Batches::new(records).next()?.expect("a complete batch"))
    };
    // The second write rolls the first write's segment, because its timestamp is later.
    for delay_ms in [1000, 2000] {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(now_ms() + delay_ms, Some(b"key-0"), Some(b"new"), &[]).expect("a record");
        let batch = builder.build().expect("a batch").freeze();
        assert_eq!(produce(&mut client, "large", &batch), ErrorCode::None);
    }
    until_true("the cleaner removes the record whose key was written again", || {
        first_batch(&mut client).is_some_and(|batch| batch.count as usize == RECORDS - 1)
    });
    assert_bounded(&node, before);

    node.kill();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    let batch = until("the log is recovered", || first_batch(&mut client));
    let offsets = batch.reader().expect("a batch").map(|record| record.expect("a record").offset);
    assert!(offsets.eq(1..RECORDS as i64));
    assert_bounded(&node, before);
}

#[test]
fn large_batch_is_rejected_early_by_a_topic_that_stores_it_uncompressed() {
    let setup = Setup::new();
    let node = setup.start();
    let before = node.memory_peak();
    let mut client = Client::connect(node.address);
    client.create_topic("plain", 1, &[("compression.type", "uncompressed")]);
    assert_eq!(produce(&mut client, "plain", &LARGE_BATCH), ErrorCode::MessageTooLarge);
    assert_bounded(&node, before);
}

#[test]
fn record_above_the_limit_is_rejected_unless_the_topic_allows_it() {
    let setup = Setup::new();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("default", 1, &[]);
    client.create_topic("raised", 1, &[("max.message.bytes", "70000000")]);
    let batch = compressed(&[64 * MIB]);
    assert_eq!(produce(&mut client, "default", &batch), ErrorCode::InvalidRecord);
    assert_eq!(produce(&mut client, "raised", &batch), ErrorCode::None);
}

#[test]
fn console_reads_a_large_batch_and_names_a_record_that_it_skips() {
    let setup = with_console(Setup::new());
    let node = setup.start();
    let before = node.memory_peak();
    let mut client = write_large_batch(&node, &[]);
    let mut browser = Browser::new(address(&setup));
    assert_eq!(browser.get("/topics/large").status, 200);
    browser.await_text("/topics/large/record?partition=0&offset=299", "key-299");

    client.create_topic("mixed", 1, &[]);
    assert_eq!(produce(&mut client, "mixed", &compressed(&[1, 17 * MIB, 1])), ErrorCode::None);
    let page = browser.await_text("/topics/mixed", "Some records were skipped");
    page.assert_contains("exceeds the configured maximum record size");
    browser.await_text("/topics/mixed/record?partition=0&offset=2", "key-2");
    assert_bounded(&node, before);
}

#[test]
fn table_writer_keeps_every_record_of_a_large_batch() {
    let setup = Setup::new();
    let catalog = on_port(&setup, 8181);
    let store = format!("file://{}", setup.directory().join("store").display());
    let setup = setup.set("ottla.iceberg.listener", catalog).set("ottla.remote.storage.url", store);
    let node = setup.start();
    let before = node.memory_peak();
    write_large_batch(
        &node,
        &[("ottla.iceberg.mode", "raw"), ("ottla.iceberg.commit.interval.ms", "500")],
    );
    until_true("the table has all records", || {
        let path = "/v1/namespaces/topics/tables/large";
        let table = Browser::new(catalog).send(Method::GET, path, &[], String::new());
        table.html.contains(&format!(r#""total-records":"{RECORDS}""#))
    });
    assert_bounded(&node, before);
}

#[test]
fn sql_query_reads_every_record_of_a_large_batch() {
    let setup = Setup::new();
    let sql = on_port(&setup, 8088);
    let setup = setup.set("ottla.sql.listener", sql);
    let node = setup.start();
    write_large_batch(&node, &[]);
    let create =
        "CREATE STREAM large (k STRING KEY, v STRING) WITH (KAFKA_TOPIC='large', FORMAT='KAFKA');";
    let (status, body) = post_json(sql, "/ksql", json!({"ksql": create}).to_string());
    assert_eq!(status, 200, "{body}");
    let before = node.memory_peak();
    let query = json!({"sql": "SELECT k FROM large WHERE v IS NOT NULL;"});
    let (_, rows) = post_json(sql, "/query-stream", query.to_string());
    assert_eq!(rows.matches("key-").count(), RECORDS, "{rows}");
    assert_bounded(&node, before);
}

#[test]
fn forms_json_and_statements_with_too_many_parts_are_rejected() {
    let setup = with_console(Setup::new());
    let sql = on_port(&setup, 8088);
    let registry = on_port(&setup, 8081);
    let setup = setup.set("ottla.sql.listener", sql).set("ottla.registry.listener", registry);
    let node = setup.start();
    let before = node.memory_peak();

    let origin = format!("http://{}", address(&setup));
    let form = "a&".repeat(8 * MIB);
    let page =
        Browser::new(address(&setup)).send(Method::POST, "/topics", &[("Origin", &origin)], form);
    assert_eq!(page.assert_contains("more than 50000 fields").status, 413);

    let list = format!("[{}1]", "1,".repeat(500_000));
    for (server, path) in [(sql, "/ksql"), (registry, "/subjects/a/versions")] {
        let (_, body) = post_json(server, path, list.clone());
        assert!(body.contains("more than 250000 JSON values"), "{path}: {body}");
    }
    let statement = json!({"ksql": format!("SELECT ARRAY{list} FROM a;")});
    let (status, body) = post_json(sql, "/ksql", statement.to_string());
    assert!(status == 400 && body.contains("at most 250000 words"), "{status}");
    assert_bounded(&node, before);
}
