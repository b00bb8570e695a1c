//! Runs "Copy a cluster" with the file from the manual.

use std::time::Duration;

use harness::test_cluster::TestCluster;
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_client::{Admin, Consumer, ConsumerConfig, TopicPartition};

use super::process::{MirrorMaker, commit, until, write_aborted};
use crate::clients::node::{Node, ottla};

/// Short intervals, and no worker on the old cluster, which is a single node.
const FASTER: &str = "emit.checkpoints.interval.seconds=1\nsync.group.offsets.interval.seconds=1
    new.offset.flush.interval.ms=100\nnew->old.emit.heartbeats.enabled=false";

fn manual_file(old: &str, new: &str) -> String {
    let manual = include_str!("../../../../docs/migrate-with-mirrormaker.md");
    let block = manual.split("```").find(|block| block.contains("clusters=old,new"));
    let block = block.expect("the manual has the file");
    block.trim_start_matches("properties").replace("kafka-1:9092", old).replace("ottla-1:9092", new)
}

fn reset_share_group(address: &str) {
    let arguments =
        "share-groups --reset-offsets --group queue --topic orders --to-latest --execute";
    let output = ottla().args(arguments.split(' ')).args(["--bootstrap-server", address]).output();
    assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copied_cluster_has_the_committed_records_and_groups_and_survives_a_stopped_node() {
    let old = Node::start();
    let new = TestCluster::start(&["--nodes=3", "--override", "min.insync.replicas=2"]);
    let address = new.bootstrap_servers();
    let orders = TopicPartition::new("orders", 0);
    old.create("orders", 1).await;
    old.write("orders", 0, 0..2).await;
    write_aborted(&old, "orders").await;
    old.write("orders", 0, 2..4).await;
    let groups = ["billing", "connect-archive"];
    for group in groups {
        commit(&old, group, &orders, 6).await;
    }
    reset_share_group(&old.address);

    let file = manual_file(&old.address, address) + FASTER;
    let maker = MirrorMaker::run(MirrorMaker::command(), &file);
    let mut consumer = Consumer::new(ConsumerConfig::new(address, None)).unwrap();
    let admin = Admin::new(consumer.cluster().clone());
    for group in groups {
        until(group, async || {
            let offsets = admin.list_group_offsets(group, None).await.unwrap_or_default();
            matches!(&offsets[..], [(_, Ok(Some(committed)))] if committed.offset == 4)
        })
        .await;
    }
    maker.wait_for_log("share group queue are not replicated").await;
    reset_share_group(address);
    let queue = admin.list_share_group_offsets("queue", None).await.unwrap();
    assert!(matches!(&queue[..], [(_, Ok(Some(offset)))] if offset.start_offset == 4), "{queue:?}");
    maker.stop();

    let image = admin.cluster().metadata_of_all().await.unwrap();
    let leader = image.partition("orders", 0).unwrap().leader.unwrap();
    tokio::task::block_in_place(|| new.control("POST", &format!("/nodes/{leader}/stop"), ""));
    let producer = Producer::new(ProducerConfig::new(address)).unwrap();
    producer.send(ProducerRecord::new("orders", "4")).await.unwrap().await.unwrap();
    consumer.assign(std::slice::from_ref(&orders)).await.unwrap();
    consumer.seek(&orders, 0).unwrap();
    let mut values = String::new();
    until("the last record", async || {
        let records = consumer.poll(Duration::from_millis(200)).await.unwrap();
        values.extend(records.iter().filter_map(|record| record.value_str()));
        values.ends_with('4')
    })
    .await;
    assert_eq!(values, "01234");
}
