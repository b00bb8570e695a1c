//! The actions of `ottla cluster-mirrors`.

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use ottla_wire::ErrorCode;
use serde_json::json;
use tokio::runtime::Runtime;

use super::fixture::{Pair, start_cluster};
use crate::console::browser::{Browser, address, with_console};
use crate::harness::cluster::Cluster;
use crate::harness::records;
use crate::harness::wait::until;

/// Writes a record to partition 0, and returns its offset.
#[track_caller]
pub(super) fn produce(cluster: &Cluster, topic: &str, value: &str) -> Result<i64, ErrorCode> {
    let result = cluster.client(cluster.leader(topic, 0)).produce(topic, &[value.as_bytes()]);
    result.expect("the leader responds").map_err(ErrorCode::from_code)
}

#[track_caller]
pub(super) fn create_with_record(cluster: &Cluster, topic: &str, value: &str) {
    cluster.client(1).create_topic(topic, 1, &[]);
    assert_eq!(produce(cluster, topic, value), Ok(0));
}

pub(super) fn committed(cluster: &Cluster, topic: &str) -> Vec<String> {
    let runtime = Runtime::new().expect("the runtime starts");
    let read = runtime.block_on(records::read(&records::at(&cluster.bootstrap()), topic));
    read.iter().map(|record| records::text(record.value.as_ref())).collect()
}

#[test]
fn topics_are_read_only_until_they_are_promoted() {
    // Only the tool triggers rounds, so the promotion has to copy the last changes itself.
    let pair = Pair::start("mirror.metadata.refresh.interval.ms=3600000");
    create_with_record(&pair.source, "a.b", "first");
    pair.source.client(1).create_topic("a-b", 1, &[("cleanup.policy", "compact")]);
    assert_eq!(pair.create("topics.include=a[.]b").stdout, "Created mirror m\n");
    pair.configure("--create", "").failure().prints("exists");
    pair.configure("--alter", "topics.include=(").failure().prints("topics.include");
    pair.run("--list").success().prints(&pair.source.bootstrap());
    pair.run("--describe --mirror other").failure().prints("other");
    let row = json!({
        "mirror": "m", "topic": "a.b", "partition": 0, "sourceOffset": 1, "destinationOffset": 1,
        "lag": 0, "state": "MIRRORING", "retryAttempt": 0, "errorMessage": null,
    });
    assert_eq!(pair.wait_until_copied("a.b"), [row]);
    let table = pair.run("--describe --mirror m").success().stdout;
    assert_eq!(
        table.split_whitespace().collect::<Vec<_>>().join(" "),
        "MIRROR TOPIC PARTITION SOURCE-OFFSET DESTINATION-OFFSET LAG STATE m a.b 0 1 1 0 MIRRORING"
    );
    assert_eq!(produce(&pair.destination, "a.b", "early"), Err(ErrorCode::PolicyViolation));
    let widen = ["--alter", "--topic", "a.b", "--partitions", "2"];
    let refusal = pair.destination.try_tool("topics", &widen).expect_err("the topic is read-only");
    assert!(refusal.contains("mirror 'm'"), "{refusal}");

    pair.run("--start --mirror m --topics none,a-.*").success().prints("a-b");
    pair.run("--pause --mirror m --topics a.*").success().prints("'a-b' is compacted");
    assert_eq!(produce(&pair.source, "a.b", "second"), Ok(1));
    pair.wait_for("a.b", |row| row["state"] == "PAUSED" && row["lag"] == 1);
    pair.run("--verify --mirror m").failure().prints("UNSAFE: a.b-0 is in the state PAUSED");
    pair.run("--promote --mirror m --topics a.*").failure().prints("PAUSED");
    pair.run("--resume --mirror m --topics a.*").success();
    pair.wait_until_copied("a.b");
    pair.wait_until_copied("a-b");
    pair.run("--verify --mirror m").success().prints("2 partitions of 2 topics");
    pair.run("--verify --mirror m --topics none").failure();

    let reset =
        ["--group", "g", "--topic", "a.b", "--reset-offsets", "--to-offset", "1", "--execute"];
    pair.source.retry_tool(1, "consumer-groups", &reset);
    pair.source.tool("topics", &widen);
    pair.run("--promote --mirror m --topics a[.]b").success().prints("Promoted 1 topic");
    produce(&pair.destination, "a.b", "third").expect("the topic is writable at once");
    assert_eq!(committed(&pair.destination, "a.b"), ["first", "second", "third"]);
    assert_eq!(pair.describe("a.b")[1]["state"], "STOPPED");
    assert_eq!(pair.describe("a-b")[0]["state"], "MIRRORING");
    let group = pair.destination.tool("consumer-groups", &["--describe", "--group", "g"]);
    assert!(
        group.split_whitespace().collect::<Vec<_>>().join(" ").contains("g a.b 0 1 "),
        "{group}"
    );

    assert_eq!(produce(&pair.source, "a.b", "late"), Ok(2));
    pair.run("--verify --mirror m")
        .failure()
        .prints("stopped at offset 2, but the source now ends at 3");
    pair.run("--delete --mirror m").failure();
    pair.run("--promote --mirror m --topics .*").success().prints("Already stopped");
    pair.run("--delete --mirror m").success();
    assert_eq!(pair.run("--describe --json").success().stdout, "[]\n");
}

#[test]
fn open_transaction_blocks_a_promotion_and_is_aborted_by_a_stop() {
    let mut pair = Pair::start("");
    create_with_record(&pair.source, "orders", "before");
    let settings = [
        ("bootstrap.servers", pair.source.bootstrap()),
        ("transactional.id", "open".to_owned()),
        ("transaction.timeout.ms", "600000".to_owned()),
    ];
    let runtime = Runtime::new().expect("the runtime starts");
    let _producer = runtime.block_on(async {
        let config = ProducerConfig::from_pairs(settings).expect("the config is valid");
        let producer = Producer::new(config).expect("the config is valid");
        producer.init_transactions().await.expect("a producer ID");
        producer.begin_transaction().expect("the transaction begins");
        let delivery = producer.send(ProducerRecord::new("orders", "open")).await;
        delivery.expect("the record is queued").await.expect("the write succeeds");
        producer
    });
    pair.create("");
    let before = pair.wait_until_copied("orders");
    until("the promotion gets as far as the transaction", || {
        let run = pair.run("--promote --mirror m --topics orders --timeout 2").failure();
        run.stderr.contains("orders-0 has an open transaction").then_some(())
    });
    assert_eq!(pair.describe("orders"), before);
    assert_eq!(produce(&pair.destination, "orders", "early"), Err(ErrorCode::PolicyViolation));

    pair.source.kill(1);
    for _ in 0..2 {
        pair.run("--stop --mirror m --topics orders")
            .success()
            .prints("aborted 1 open transaction")
            .prints("still takes writes");
        produce(&pair.destination, "orders", "after").expect("the topic is writable at once");
    }
    assert_eq!(committed(&pair.destination, "orders"), ["before", "after", "after"]);
}

#[test]
fn name_collision_keeps_the_topic_and_is_visible_everywhere() {
    let destination = start_cluster(1, "", |setup| {
        let metrics = format!("{}:9464", setup.address().ip());
        with_console(setup).set("ottla.http.listener", metrics)
    });
    let pair = Pair { source: start_cluster(1, "", |setup| setup), destination };
    let mut listener = address(pair.destination.setup(1));
    let mut console = Browser::new(listener);
    listener.set_port(9464);
    let mut metrics = Browser::new(listener);
    console.await_text("/mirrors", "This cluster has no mirrors");
    metrics.get("/metrics").assert_not_contains("ottla_mirror_");

    create_with_record(&pair.source, "free", "theirs");
    create_with_record(&pair.source, "taken", "theirs");
    create_with_record(&pair.destination, "taken", "ours");
    pair.create("");
    let failed = pair.wait_for("taken", |row| row["state"] == "FAILED");
    let reason = failed[0]["errorMessage"].as_str().expect("a message");
    assert_eq!(failed[0]["lag"], -1);
    pair.run("--start --mirror m --topics taken").success().prints(reason);
    let table = pair.run("--describe --failed").success().prints(reason).stdout;
    assert_eq!(table.lines().count(), 2, "{table}");
    pair.run("--promote --mirror m --topics .*").failure().prints("taken-0 is in the state FAILED");
    pair.wait_until_copied("free");
    assert_eq!(committed(&pair.destination, "taken"), ["ours"]);

    until("the status shows the failure", || {
        let status = pair.destination.try_tool("status", &[]).err()?;
        let is_shown = status.contains("mirror m has 1 failed partition");
        (is_shown && !status.contains("background job")).then_some(())
    });
    console.await_text("/mirrors", "m free 0 1 1 0 MIRRORING").assert_contains(reason);
    console.await_text("/activity", "start mirror m, topics: taken");
    metrics
        .get("/metrics")
        .assert_contains(r#"ottla_mirror_partition_lag{mirror="m",topic="free",partition="0"} 0"#)
        .assert_contains(r#"topic="taken",partition="0",state="FAILED"} 1"#);

    pair.destination.tool("topics", &["--delete", "--topic", "taken"]);
    pair.run("--recover --mirror m --topics taken").success();
    pair.wait_until_copied("taken");
    assert_eq!(committed(&pair.destination, "taken"), ["theirs"]);
}

#[test]
fn way_back_sets_aside_what_the_old_source_took_after_the_stop() {
    let pair = Pair::start("");
    create_with_record(&pair.source, "orders", "common");
    pair.create("");
    pair.wait_until_copied("orders");
    pair.run("--stop --mirror m --topics orders").success();
    assert_eq!(produce(&pair.source, "orders", "stray"), Ok(1));
    let reset =
        ["--group", "left", "--topic", "orders", "--reset-offsets", "--to-latest", "--execute"];
    pair.source.retry_tool(1, "consumer-groups", &reset);
    produce(&pair.destination, "orders", "failed over").expect("the topic is writable");

    let pair = pair.reversed();
    pair.create("");
    pair.wait_until_copied("orders");
    pair.run("--start --mirror m --topics orders").success().prints("Truncated 1 offset");
    pair.run("--promote --mirror m --topics orders")
        .success()
        .prints("from offset 1 on were replaced");
    produce(&pair.destination, "orders", "back").expect("the topic is writable");
    assert_eq!(committed(&pair.destination, "orders"), ["common", "failed over", "back"]);
}

#[test]
fn description_combines_the_leaders_and_survives_a_dead_broker() {
    let source = start_cluster(1, "", |setup| setup);
    let destination = start_cluster(2, "default.replication.factor=1", |setup| setup);
    let mut pair = Pair { source, destination };
    pair.source.client(1).create_topic("orders", 2, &[]);
    pair.create("");
    pair.wait_until_copied("orders");
    pair.destination.kill(2);
    let mut rows = pair.describe("orders");
    rows.sort_by_key(|row| row["lag"].as_i64());
    assert!(rows[0]["lag"] == -1 && rows[0]["errorMessage"].is_string(), "{rows:?}");
    assert_eq!(rows[1]["lag"], 0);
    pair.run("--verify --mirror m").failure();
}
