//! Transactions from several producers keep making progress while one node in the cluster hangs.

use std::time::{Duration, Instant};

use ottla_wire::ErrorCode;
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_wire::messages::{
    EndTxnRequest, FindCoordinatorRequest, InitProducerIdRequest, ListOffsetsRequest,
    ProduceRequest,
};
use ottla_wire::records::{BatchBuilder, BatchOptions};
use rustix::process::Signal;

use crate::harness::client::{now_ms, produce_request};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::timing::assert_fastest_below;
use crate::harness::wait::until;

/// A hung node keeps its leaderships and ISR memberships for longer than the test waits. All
/// transactions share one coordinator partition, which has no followers.
const SETTINGS: &str = "broker.session.timeout.ms=60000\ntransaction.state.log.num.partitions=1\n\
                        transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n";

/// Shorter than the brokers' fixed connect timeout (10 s) and request timeout (30 s).
const SOON: Duration = Duration::from_secs(8);

const TRANSACTION: i8 = 1;

/// A producer with an open transaction.
pub struct Producer<'a> {
    cluster: &'a Cluster,
    id: &'static str,
    pub coordinator: i32,
    producer_id: i64,
    producer_epoch: i16,
}

impl<'a> Producer<'a> {
    pub fn new(cluster: &'a Cluster, id: &'static str) -> Self {
        let find = FindCoordinatorRequest {
            key: id.to_owned(),
            key_type: TRANSACTION,
            ..FindCoordinatorRequest::default()
        };
        let coordinator = until("there is a coordinator", || {
            let found = cluster.client(1).call(&find, 3).expect("the server responds");
            (found.error_code == 0).then_some(found.node_id)
        });
        let init = InitProducerIdRequest {
            transactional_id: Some(id.to_owned()),
            transaction_timeout_ms: 60_000,
            producer_id: -1,
            producer_epoch: -1,
            ..InitProducerIdRequest::default()
        };
        let mut client = cluster.client(coordinator);
        until("there is a producer id", || {
            let response = client.call(&init, 5).expect("the server responds");
            let producer_id = response.producer_id;
            let producer_epoch = response.producer_epoch;
            (response.error_code == 0).then_some(Self {
                cluster,
                id,
                coordinator,
                producer_id,
                producer_epoch,
            })
        })
    }

    /// Writes the transaction's first record for this topic to its leader.
    pub fn write(&self, topic: &str, leader: i32) {
        let mut builder = BatchBuilder::new(BatchOptions {
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            base_sequence: 0,
            is_transactional: true,
            ..BatchOptions::default()
        });
        builder.append(now_ms(), None, Some(b"record"), &[]).expect("a small record");
        let records = builder.build().expect("a small batch").freeze();
        let request = ProduceRequest {
            transactional_id: Some(self.id.to_owned()),
            ..produce_request(topic, records)
        };
        let mut client = self.cluster.client(leader);
        until("the record is written", || {
            let written = client.call(&request, 12).expect("the server responds");
            let code = written.responses[0].partition_responses[0].error_code;
            // The leader may not know about the topic yet.
            let again = [
                ErrorCode::ConcurrentTransactions,
                ErrorCode::NotLeaderOrFollower,
                ErrorCode::UnknownTopicOrPartition,
            ];
            let is_written = code == 0;
            assert!(is_written || again.map(ErrorCode::code).contains(&code), "{code}");
            is_written.then_some(())
        });
    }

    pub fn commit(&self) {
        let request = EndTxnRequest {
            transactional_id: self.id.to_owned(),
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            committed: true,
            ..EndTxnRequest::default()
        };
        let ended =
            self.cluster.client(self.coordinator).call(&request, 5).expect("the server responds");
        assert_eq!(ended.error_code, 0);
    }
}

/// Waits until the last stable offset reaches `expected`, which includes markers. Returns the
/// duration of the wait.
#[track_caller]
pub fn wait_for_stable_offset(
    cluster: &Cluster,
    topic: &str,
    leader: i32,
    expected: i64,
) -> Duration {
    let partition = ListOffsetsPartition { timestamp: -1, ..ListOffsetsPartition::default() };
    let topic = ListOffsetsTopic {
        name: topic.to_owned(),
        partitions: vec![partition],
        ..ListOffsetsTopic::default()
    };
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: 1,
        topics: vec![topic],
        ..ListOffsetsRequest::default()
    };
    let mut client = cluster.client(leader);
    let started_at = Instant::now();
    until("the transaction has ended", || {
        let response = client.call(&request, 4).expect("the server responds");
        (response.topics[0].partitions[0].offset == expected).then_some(())
    });
    started_at.elapsed()
}

fn create(cluster: &Cluster, topic: &str, replicas: &[i32]) {
    let replicas: Vec<String> = replicas.iter().map(i32::to_string).collect();
    let assignment = ["--replica-assignment", &replicas.join(":")];
    cluster.tool("topics", &[&["--create", "--topic", topic][..], &assignment].concat());
}

/// Returns the two nodes other than the transaction coordinator: one that stays healthy, and one
/// that will hang. The latter is not the active controller, whose successor would fence it
/// immediately.
fn others(cluster: &Cluster, coordinator: i32) -> (i32, i32) {
    let controller = cluster.active_controller();
    match (1..=3).filter(|id| *id != coordinator).collect::<Vec<i32>>()[..] {
        [one, other] if other != controller => (one, other),
        [one, other] => (other, one),
        _ => panic!("expected three nodes, one of them the coordinator"),
    }
}

#[test]
fn hung_leader_delays_no_other_partition_of_a_transaction() {
    assert_fastest_below(SOON, || {
        let cluster = Cluster::start(3, Voters::Configured, SETTINGS);
        let producer = Producer::new(&cluster, "one");
        let (healthy, hung) = others(&cluster, producer.coordinator);
        create(&cluster, "hung", &[hung]);
        create(&cluster, "healthy", &[healthy]);
        producer.write("hung", hung);
        producer.write("healthy", healthy);
        cluster.signal(hung, Signal::STOP);
        producer.commit();
        let during_hang = wait_for_stable_offset(&cluster, "healthy", healthy, 2);
        cluster.signal(hung, Signal::CONT);
        during_hang.max(wait_for_stable_offset(&cluster, "hung", hung, 2))
    });
}

#[test]
fn partition_that_does_not_replicate_delays_no_other_transaction() {
    assert_fastest_below(SOON, || {
        let cluster = Cluster::start(3, Voters::Configured, SETTINGS);
        let producers = ["one", "two", "three", "four"].map(|id| Producer::new(&cluster, id));
        let (leader, hung) = others(&cluster, producers[0].coordinator);
        create(&cluster, "lagging", &[leader, hung]);
        create(&cluster, "healthy", &[leader]);
        cluster.wait_for_isr_size("lagging", 0, 2);
        // From now on the coordinator has a connection to the leader.
        producers[3].write("healthy", leader);
        producers[3].commit();
        let mut longest = wait_for_stable_offset(&cluster, "healthy", leader, 2);
        producers[0].write("lagging", leader);
        producers[1].write("healthy", leader);
        cluster.signal(hung, Signal::STOP);
        // The leader waits for the hung follower, and the coordinator for the leader.
        producers[0].commit();
        producers[1].commit();
        longest = longest.max(wait_for_stable_offset(&cluster, "healthy", leader, 4));
        // The leader first has to ask the coordinator to add the partition to the transaction.
        producers[2].write("healthy", leader);
        producers[2].commit();
        longest = longest.max(wait_for_stable_offset(&cluster, "healthy", leader, 6));
        cluster.signal(hung, Signal::CONT);
        longest.max(wait_for_stable_offset(&cluster, "lagging", leader, 2))
    });
}
