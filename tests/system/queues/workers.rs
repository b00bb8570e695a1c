//! A worker that needs most of the lock duration for each job, with jobs on several brokers.

use std::time::Duration;

use ottla_client::{AcknowledgeType, ProducerRecord};

use super::single::{EARLIEST, commit};
use super::{GROUP, SETTINGS, TOPIC, member};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::records::{self, at};
use crate::harness::wait::WAIT_TIMEOUT;

const LOCK: Duration = Duration::from_secs(8);
const WORK: Duration = Duration::from_millis(4_500);

#[tokio::test(flavor = "multi_thread")]
async fn records_that_wait_in_the_consumer_keep_their_locks() {
    let cluster = Cluster::start(3, Voters::Configured, SETTINGS);
    cluster.tool("topics", &["--create", "--topic", TOPIC, "--replica-assignment", "1,2,3"]);
    let configs = format!("{EARLIEST},share.record.lock.duration.ms={}", LOCK.as_millis());
    cluster.tool("configs", &["--group", GROUP, "--alter", "--add-config", &configs]);
    let jobs = (0..3).map(|partition| ProducerRecord::new(TOPIC, "job").with_partition(partition));
    records::write(&at(&cluster.bootstrap()), jobs.collect()).await;
    let settings = [("max.poll.records", "1"), ("fetch.max.wait.ms", "3000")];
    let mut member = member(&cluster.bootstrap(), &settings).await;
    for _ in 0..3 {
        let records = member.poll(WAIT_TIMEOUT).await.expect("the poll succeeds");
        assert_eq!(records.iter().map(|record| record.delivery_count).collect::<Vec<_>>(), [1]);
        std::thread::sleep(WORK);
        commit(&mut member, &records, AcknowledgeType::Accept).await;
    }
}
