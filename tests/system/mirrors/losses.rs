//! Situations in which a mirror could lose records without saying so.

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use tokio::runtime::Runtime;

use super::command::{committed, create_with_record, produce};
use super::fixture::{Pair, start_cluster};
use crate::harness::client::{batch, produce_request};
use crate::harness::cluster::Cluster;
use crate::harness::wait::until;

#[track_caller]
fn set(cluster: &Cluster, topic: &str, setting: &str) {
    cluster.tool("configs", &["--alter", "--topic", topic, "--add-config", setting]);
}

/// Waits until a promotion fails for this reason.
#[track_caller]
fn assert_not_promoted(pair: &Pair, topic: &str, reason: &str) {
    until(reason, || {
        let run = pair.run(&format!("--promote --mirror m --topics {topic} --timeout 4")).failure();
        run.stderr.contains(reason).then_some(())
    });
}

#[test]
fn retention_on_the_destination_waits_for_the_stop() {
    let pair = Pair::start("log.retention.check.interval.ms=100\nlog.initial.task.delay.ms=0");
    create_with_record(&pair.source, "orders", "old");
    create_with_record(&pair.destination, "local", "old");
    pair.create("");
    pair.wait_until_copied("orders");
    set(&pair.destination, "orders", "retention.ms=1");
    set(&pair.destination, "local", "retention.ms=1");
    let is_deleted =
        |topic| pair.destination.client(1).fetch(topic, 0).expect("a response").is_err();
    until("retention has run", || is_deleted("local").then_some(()));
    assert!(!is_deleted("orders"));
    pair.run("--stop --mirror m --topics orders").success();
    until("retention applies", || is_deleted("orders").then_some(()));
}

#[test]
fn way_back_keeps_older_records_and_reports_expired_ones() {
    let pair = Pair::start("");
    for topic in ["longer", "shorter"] {
        create_with_record(&pair.source, topic, "first");
        assert_eq!(produce(&pair.source, topic, "second"), Ok(1));
    }
    pair.create("");
    pair.run("--promote --mirror m --topics .*").success();
    pair.destination.client(1).delete_records("longer", 1);
    pair.source.client(1).delete_records("shorter", 1);

    let pair = pair.reversed();
    pair.create("");
    pair.wait_until_copied("shorter");
    pair.run("--verify --mirror m --topics shorter").success().prints("lacks the offsets 0 to 0");
    pair.run("--promote --mirror m --topics shorter")
        .success()
        .prints("deleted the offsets 0 to 0");
    pair.run("--promote --mirror m --topics longer").success();
    assert_eq!(committed(&pair.destination, "longer"), ["first", "second"]);
}

#[test]
fn transaction_cannot_commit_after_its_topic_is_mirrored_back() {
    let pair = Pair::start("");
    create_with_record(&pair.source, "orders", "before");
    pair.create("");
    pair.run("--promote --mirror m --topics orders").success();
    let settings = [
        ("bootstrap.servers", pair.source.bootstrap()),
        ("transactional.id", "late".to_owned()),
        ("transaction.timeout.ms", "600000".to_owned()),
    ];
    let runtime = Runtime::new().expect("the runtime starts");
    let producer = runtime.block_on(async {
        let config = ProducerConfig::from_pairs(settings).expect("the config is valid");
        let producer = Producer::new(config).expect("the config is valid");
        producer.init_transactions().await.expect("a producer ID");
        producer.begin_transaction().expect("the transaction begins");
        let delivery = producer.send(ProducerRecord::new("orders", "late")).await;
        delivery.expect("the record is queued").await.expect("the write succeeds");
        producer
    });
    let pair = pair.reversed();
    pair.create("");
    pair.wait_until_copied("orders");
    runtime.block_on(producer.commit_transaction()).expect_err("its record was truncated");
}

#[test]
fn acknowledged_record_above_the_high_watermark_blocks_a_promotion() {
    let source = start_cluster(2, "", |setup| setup);
    let mut pair = Pair {
        source,
        destination: start_cluster(1, "default.replication.factor=1", |setup| setup),
    };
    let create = "--create --topic orders --replica-assignment 1:2 --config min.insync.replicas=2";
    pair.source.tool("topics", &create.split(' ').collect::<Vec<_>>());
    pair.create("groups.include=");
    pair.wait_until_copied("orders");
    pair.source.kill(2);
    let mut request = produce_request("orders", batch(&[b"hidden"]));
    request.acks = 1;
    let response = pair.source.client(1).call(&request, 9).expect("a response");
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    assert_not_promoted(&pair, "orders", "has a lag of 1");
}

#[test]
fn conflicting_setting_and_oversized_batch_do_not_stop_the_copy() {
    let pair = Pair::start("");
    create_with_record(&pair.source, "orders", &"x".repeat(5000));
    set(&pair.source, "orders", "internal.segment.bytes=1000");
    pair.create("");
    pair.wait_until_copied("orders");
    set(&pair.destination, "orders", "min.compaction.lag.ms=5000");
    set(&pair.source, "orders", "max.compaction.lag.ms=1000");
    pair.source.tool("topics", &["--alter", "--topic", "orders", "--partitions", "2"]);
    until("the partition is added", || (pair.describe("orders").len() == 2).then_some(()));
    pair.run("--verify --mirror m").failure().prints("max.compaction.lag.ms=1000 on the source");
}

const AUTHORIZER: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";

#[track_caller]
fn add_acl(cluster: &Cluster, arguments: &str) {
    cluster.tool("acls", &format!("--add {arguments}").split(' ').collect::<Vec<_>>());
}

#[test]
fn acls_are_neither_forgotten_for_late_topics_nor_copied_in_a_cycle() {
    let pair = Pair::start(&format!("{AUTHORIZER}super.users=User:ANONYMOUS"));
    create_with_record(&pair.source, "first", "value");
    add_acl(&pair.source, "--allow-principal User:* --operation Read --topic first");
    pair.create("");
    pair.run("--promote --mirror m --topics first").success();
    create_with_record(&pair.source, "late", "value");
    assert_not_promoted(&pair, "late", "--start topic 'late'");
    pair.run("--start --mirror m --topics late").success();
    pair.run("--verify --mirror m --topics late").prints("with the source: late.");

    let pair = pair.reversed();
    pair.create("topics.include=first");
    assert_not_promoted(&pair, "first", "in both directions");
}

#[test]
fn hidden_groups_and_foreign_schemas_concern_every_topic() {
    let source =
        start_cluster(1, &format!("{AUTHORIZER}allow.everyone.if.no.acl.found=true"), |setup| {
            setup
        });
    let pair = Pair { source, destination: start_cluster(1, "", |setup| setup) };
    create_with_record(&pair.source, "orders", "value");
    create_with_record(&pair.source, "_schemas", "theirs");
    create_with_record(&pair.destination, "_schemas", "ours");
    add_acl(&pair.source, "--deny-principal User:* --operation Describe --group *");
    add_acl(&pair.source, "--allow-principal User:* --operation ClusterAction --cluster");
    pair.create("acls.include=");
    pair.wait_until_copied("orders");
    pair.run("--verify --mirror m --topics orders")
        .failure()
        .prints("Topic '_schemas' is not mirrored")
        .prints("may not list the source's groups");
}

#[test]
fn failover_reports_its_losses_and_the_way_back_can_be_previewed() {
    let pair = Pair::start("");
    create_with_record(&pair.source, "orders", "copied");
    pair.create("");
    pair.wait_until_copied("orders");
    pair.run("--pause --mirror m --topics orders").success();
    for _ in 0..3 {
        produce(&pair.source, "orders", "missed").expect("the topic is writable");
    }
    pair.wait_for("orders", |row| row["lag"] == 3);
    let loss = "lost at least 3 offsets (1 to 3)";
    pair.run("--stop --mirror m --topics orders").success().prints(loss);
    let mut pair = pair.reversed();
    pair.source.kill(1);
    pair.source.restart(1);
    let described = pair.source.tool("cluster-mirrors", &["--describe", "--json"]);
    assert!(described.contains(loss), "{described}");

    let tail = "orders-0 has 3 offsets that the source lacks. The newest record is";
    pair.configure("--create --dry-run", "").success().prints(tail).prints("back 1 topic: orders");
    assert_eq!(pair.run("--describe --json").success().stdout, "[]\n");
    assert_eq!(committed(&pair.destination, "orders").len(), 4);
    pair.create("").prints(tail).prints("Use --dry-run");
    pair.wait_until_copied("orders");
    assert_eq!(committed(&pair.destination, "orders"), ["copied"]);
}

#[test]
fn later_topic_with_the_name_of_a_stopped_one_is_mirrored() {
    let pair = Pair::start("");
    create_with_record(&pair.source, "orders", "earlier");
    pair.create("");
    pair.wait_until_copied("orders");
    pair.run("--stop --mirror m --topics orders").success();
    for cluster in [&pair.source, &pair.destination] {
        cluster.tool("topics", &["--delete", "--topic", "orders"]);
    }
    create_with_record(&pair.source, "orders", "later");
    pair.wait_until_copied("orders");
    assert_eq!(committed(&pair.destination, "orders"), ["later"]);
}

#[test]
fn local_setting_survives_a_changed_default() {
    let pair = Pair::start("");
    let set_default = |cluster: &Cluster, millis: i64| {
        let arguments = format!(
            "--alter --entity-type brokers --entity-default --add-config log.retention.ms={millis}"
        );
        cluster.tool("configs", &arguments.split(' ').collect::<Vec<_>>());
    };
    let settings = || pair.destination.tool("configs", &["--describe", "--topic", "orders"]);
    set_default(&pair.source, 1_000_000);
    create_with_record(&pair.source, "pinned", "value");
    create_with_record(&pair.source, "orders", "value");
    pair.create("");
    pair.wait_until_copied("orders");
    set(&pair.destination, "orders", "retention.ms=-1");
    set(&pair.destination, "pinned", "retention.ms=1000000");
    for (cluster, millis) in [(&pair.destination, 1_000_000), (&pair.source, 2_000_000)] {
        set_default(cluster, millis);
        // Another setting shows that a round has run since.
        let marker = format!("segment.ms={millis}");
        set(&pair.source, "orders", &marker);
        until("a round has run", || settings().contains(&marker).then_some(()));
        assert!(settings().contains("  retention.ms=-1 "), "{}", settings());
    }
    let pinned = pair.destination.tool("configs", &["--describe", "--topic", "pinned"]);
    assert!(pinned.contains("  retention.ms=1000000 "), "{pinned}");
}

#[test]
fn acl_that_was_revoked_during_a_failover_stays_revoked() {
    let pair = Pair::start(&format!("{AUTHORIZER}super.users=User:ANONYMOUS"));
    create_with_record(&pair.source, "orders", "value");
    let grant = "--allow-principal User:* --operation Read --topic orders";
    add_acl(&pair.source, grant);
    add_acl(&pair.source, "--allow-principal User:* --operation Write --topic orders");
    pair.create("");
    pair.run("--promote --mirror m --topics orders").success();
    let revoke = format!("--remove --force {grant}");
    pair.destination.tool("acls", &revoke.split(' ').collect::<Vec<_>>());

    let pair = pair.reversed();
    pair.create("");
    pair.run("--promote --mirror m --topics orders").success();
    let acls = pair.destination.tool("acls", &["--list"]);
    assert!(acls.contains("WRITE") && !acls.contains("READ"), "{acls}");
}

#[test]
fn inline_secret_draws_a_warning() {
    let pair = Pair::start("");
    let run = pair.create("ssl.key.password=hunter2").prints("config.providers");
    assert!(!format!("{run:?}").contains("hunter2"), "{run:?}");
}
