//! Dead-letter records and their redrive while the only replica of a required topic is down.

use std::time::Duration;

use ottla_client::{AcknowledgeType, ProducerRecord, ShareConsumer};

use super::single::{EARLIEST, commit, take};
use super::{DEAD_LETTERS, GROUP, SETTINGS, TOPIC, member};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::records::{self, at};
use crate::harness::wait::until_true;

const STATE_TOPIC: &str = "__share_group_state";

/// Longer than the five attempts after which Apache Kafka gives up.
const OUTAGE: Duration = Duration::from_secs(22);

/// Starts three nodes with one job. The topic `exposed` is only on node 3, and the other topics are on nodes 1 and 2.
async fn cluster_with(exposed: &str) -> Cluster {
    let cluster = Cluster::start(3, Voters::Configured, SETTINGS);
    for (topic, config) in [
        (STATE_TOPIC, "min.insync.replicas=1"),
        (TOPIC, "min.insync.replicas=1"),
        (DEAD_LETTERS, "errors.deadletterqueue.group.enable=true"),
    ] {
        let replicas = if topic == exposed { "3" } else { "1:2" };
        let create = ["--create", "--topic", topic, "--replica-assignment", replicas];
        cluster.tool("topics", &[&create[..], &["--config", config]].concat());
    }
    let configs = format!("{EARLIEST},errors.deadletterqueue.topic.name={DEAD_LETTERS}");
    cluster.tool("configs", &["--group", GROUP, "--alter", "--add-config", &configs]);
    records::write(&at(&cluster.bootstrap()), vec![ProducerRecord::new(TOPIC, "bad")]).await;
    cluster
}

async fn reject_the_job(cluster: &Cluster) -> ShareConsumer {
    let mut member = member(&cluster.bootstrap(), &[]).await;
    let records = take(&mut member, &["bad"]).await;
    commit(&mut member, &records, AcknowledgeType::Reject).await;
    member
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letter_is_written_after_an_outage_of_its_topic() {
    let mut cluster = cluster_with(DEAD_LETTERS).await;
    cluster.stop(3);
    let _member = reject_the_job(&cluster).await;
    std::thread::sleep(OUTAGE);
    cluster.restart(3);
    until_true("a dead-letter record", || cluster.client(3).end_offset(DEAD_LETTERS) > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn redrive_sends_nothing_while_its_progress_cannot_be_read() {
    let mut cluster = cluster_with(STATE_TOPIC).await;
    let _member = reject_the_job(&cluster).await;
    let leader = cluster.leader(DEAD_LETTERS, 0);
    until_true("a dead-letter record", || cluster.client(leader).end_offset(DEAD_LETTERS) > 0);
    let redrive = ["--redrive", "--group", GROUP, "--execute"];
    cluster.tool("share-groups", &redrive);
    cluster.stop(3);
    cluster
        .try_tool("share-groups", &redrive)
        .expect_err("should fail without a share coordinator");
    let jobs = records::read(&at(&cluster.bootstrap()), TOPIC).await;
    assert_eq!(jobs.len(), 2, "expected the job and one redriven copy");
}
