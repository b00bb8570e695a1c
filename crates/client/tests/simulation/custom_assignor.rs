//! Tests for consumers with a custom partition assignor.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::OffsetAndMetadata;
use ottla_client::consumer::group::{
    AssignedPartitions, AssignorMember, BoxFuture, GroupMetadata, PartitionAssignor,
};
use ottla_client::consumer::{Consumer, ConsumerConfig, GroupProtocol};
use ottla_client::{Bytes, Cluster, Error, ErrorCode, RebalanceListener, TopicPartition};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::cluster::{FaultRates, SimRng, SimulatedCluster, TOPIC, in_virtual_time};
use crate::network::connect;
use crate::partition::Partition;

/// Assigns each member the partition numbers that it requests in its user data.
#[derive(Default)]
struct RequestedPartitionsAssignor {
    requested_partitions: Arc<Mutex<&'static str>>,
    log: Arc<Mutex<Vec<String>>>,
}

impl PartitionAssignor for RequestedPartitionsAssignor {
    fn name(&self) -> &str {
        "wishes"
    }

    fn is_cooperative(&self) -> bool {
        true
    }

    fn subscription_user_data(&self, topics: &BTreeSet<String>) -> Option<Bytes> {
        assert!(topics.contains(TOPIC));
        Some(Bytes::from_static(self.requested_partitions.lock().as_bytes()))
    }

    fn assign<'a>(
        &'a self,
        cluster: &'a Cluster,
        members: Vec<AssignorMember>,
    ) -> BoxFuture<'a, Result<BTreeMap<String, AssignedPartitions>, Error>> {
        Box::pin(async move {
            assert_eq!(
                cluster
                    .metadata()
                    .topic(TOPIC)
                    .expect("the topic is in the metadata")
                    .partitions
                    .len(),
                4
            );
            let assign = |member: AssignorMember| {
                let requested_partitions = member.user_data.expect("the member sends user data");
                let digits = requested_partitions.iter().map(|digit| i32::from(digit - b'0'));
                let partitions = digits.map(|index| TopicPartition::new(TOPIC, index)).collect();
                (
                    member.member_id,
                    AssignedPartitions { partitions, user_data: Some(requested_partitions) },
                )
            };
            Ok(members.into_iter().map(assign).collect())
        })
    }

    fn on_assignment(&self, assignment: &AssignedPartitions, group: &GroupMetadata) {
        assert!(group.generation > 0);
        let data = assignment.user_data.clone().expect("the leader sends user data");
        self.log.lock().push(format!("assignor {}", String::from_utf8_lossy(&data)));
    }
}

/// Assigns all partitions to the only member. The topic grows before the first assignment is sent.
struct OvertakenAssignor(Mutex<Option<Arc<SimulatedCluster>>>);

impl PartitionAssignor for OvertakenAssignor {
    fn name(&self) -> &str {
        "overtaken"
    }

    fn is_cooperative(&self) -> bool {
        true
    }

    fn subscription_user_data(&self, _topics: &BTreeSet<String>) -> Option<Bytes> {
        None
    }

    fn assign<'a>(
        &'a self,
        cluster: &'a Cluster,
        members: Vec<AssignorMember>,
    ) -> BoxFuture<'a, Result<BTreeMap<String, AssignedPartitions>, Error>> {
        let partitions = cluster.metadata().partitions_of(TOPIC);
        if let Some(simulated) = self.0.lock().take() {
            simulated.state.lock().partitions.push(Partition::default());
            simulated.elect();
        }
        let assigned = AssignedPartitions { partitions, user_data: None };
        Box::pin(async move { Ok(BTreeMap::from([(members[0].member_id.clone(), assigned)])) })
    }

    fn on_assignment(&self, _assignment: &AssignedPartitions, _group: &GroupMetadata) {}
}

struct Listener(Arc<Mutex<Vec<String>>>);

impl RebalanceListener for Listener {
    fn assigned(&mut self, partitions: &[TopicPartition]) -> Vec<(TopicPartition, i64)> {
        self.0.lock().push(format!("listener {}", partitions.len()));
        Vec::new()
    }

    fn revoked(
        &mut self,
        partitions: &[TopicPartition],
    ) -> Vec<(TopicPartition, OffsetAndMetadata)> {
        self.0.lock().push(format!("revoked {}", partitions.len()));
        Vec::new()
    }
}

fn simulated() -> Arc<SimulatedCluster> {
    Arc::new(SimulatedCluster::new(SimRng::new(5), 1, 4, FaultRates::default()))
}

fn config() -> ConsumerConfig {
    ConsumerConfig::new("n1:9092", Some("g"))
}

fn new_consumer(simulated: &Arc<SimulatedCluster>) -> Consumer {
    Consumer::with_cluster(connect(simulated, &config().client), config())
}

/// Polls all consumers until they have these partitions.
async fn settle(consumers: &mut [(Consumer, &[i32])]) {
    let deadline = Instant::now() + Duration::from_mins(1);
    let mut settled = 0;
    while settled < consumers.len() {
        assert!(
            Instant::now() < deadline,
            "the assignment does not match the requested partitions"
        );
        settled = 0;
        for (consumer, expected) in &mut *consumers {
            consumer.poll(Duration::from_millis(20)).await.expect("a member");
            let assigned = consumer.assignment();
            settled += usize::from(assigned.iter().map(|key| key.partition).eq(expected.to_vec()));
        }
    }
}

#[test]
fn user_data_travels_to_the_leader_and_back() {
    in_virtual_time(async {
        let simulated = simulated();
        let log = Arc::new(Mutex::new(Vec::new()));
        let mut consumers: Vec<(Consumer, &[i32])> = Vec::new();
        for (requested_partitions, partitions) in [("30", &[0, 3]), ("12", &[1, 2])] {
            let log = if requested_partitions == "30" { Arc::clone(&log) } else { Arc::default() };
            let assignor = RequestedPartitionsAssignor {
                requested_partitions: Arc::new(Mutex::new(requested_partitions)),
                log: Arc::clone(&log),
            };
            let mut consumer = new_consumer(&simulated)
                .assigned_by(Arc::new(assignor))
                .expect("the classic protocol allows assignors");
            consumer.subscribe_with_listener([TOPIC], Listener(log)).await.expect("a topic");
            consumers.push((consumer, partitions));
        }
        settle(&mut consumers).await;
        assert_eq!(log.lock()[..2], ["assignor 30", "listener 2"]);
    });
}

#[test]
fn assignors_know_the_new_membership_before_partitions_are_revoked() {
    in_virtual_time(async {
        let simulated = simulated();
        let requested_partitions = Arc::new(Mutex::new("012"));
        let log = Arc::new(Mutex::new(Vec::new()));
        let assignor = RequestedPartitionsAssignor {
            requested_partitions: Arc::clone(&requested_partitions),
            log: Arc::clone(&log),
        };
        let mut consumer = new_consumer(&simulated)
            .assigned_by(Arc::new(assignor))
            .expect("the classic protocol allows assignors");
        consumer
            .subscribe_with_listener([TOPIC], Listener(Arc::clone(&log)))
            .await
            .expect("a topic");
        let mut consumers: [(Consumer, &[i32]); 1] = [(consumer, &[0, 1, 2])];
        settle(&mut consumers).await;
        *requested_partitions.lock() = "2";
        consumers[0].0.enforce_rebalance().expect("a member");
        consumers[0].1 = &[2];
        settle(&mut consumers).await;
        let expected = ["assignor 012", "listener 3", "assignor 2", "revoked 2", "listener 0"];
        assert_eq!(log.lock()[..5], expected);
    });
}

#[test]
fn partition_added_during_the_assignment_causes_another_rebalance() {
    in_virtual_time(async {
        let simulated = simulated();
        let assignor = OvertakenAssignor(Mutex::new(Some(Arc::clone(&simulated))));
        let mut consumer = new_consumer(&simulated)
            .assigned_by(Arc::new(assignor))
            .expect("the classic protocol allows assignors");
        consumer.subscribe([TOPIC]).await.expect("a topic");
        settle(&mut [(consumer, &[0, 1, 2, 3, 4])]).await;
    });
}

#[test]
fn group_with_another_assignor_rejects_the_consumer() {
    in_virtual_time(async {
        let simulated = simulated();
        let mut ranged = new_consumer(&simulated);
        ranged.subscribe([TOPIC]).await.expect("a topic");
        let mut ranged: [(Consumer, &[i32]); 1] = [(ranged, &[0, 1, 2, 3])];
        settle(&mut ranged).await;
        let mut own = new_consumer(&simulated)
            .assigned_by(Arc::new(RequestedPartitionsAssignor::default()))
            .expect("the classic protocol allows assignors");
        own.subscribe([TOPIC]).await.expect("a topic");
        let error = own.poll(Duration::from_secs(5)).await.expect_err("should be rejected");
        assert_eq!(error.code(), Some(ErrorCode::InconsistentGroupProtocol));
        settle(&mut ranged).await;
    });
}

#[test]
fn consumer_protocol_has_no_client_side_assignors() {
    in_virtual_time(async {
        let config = ConsumerConfig { group_protocol: GroupProtocol::Consumer, ..config() };
        let made =
            Consumer::with_assignor(config, Arc::new(RequestedPartitionsAssignor::default()));
        assert!(matches!(made, Err(Error::Misuse { .. })));
    });
}
