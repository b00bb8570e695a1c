//! Tests with a former leader that is isolated from the cluster but keeps serving clients from a
//! stale log.

use std::sync::Arc;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::{Consumer, ConsumerConfig, OffsetReset};
use ottla_client::{Admin, Cluster, TopicPartition};

use crate::cluster::{FaultRates, SimRng, SimulatedCluster, TOPIC, in_virtual_time};
use crate::network::connect;

const ISOLATED_LEADER: i32 = 1;
const SUCCESSOR: i32 = 2;

/// Creates three brokers. The first leads a partition with one record.
fn three_brokers(seed: u64) -> Arc<SimulatedCluster> {
    let simulated = SimulatedCluster::new(SimRng::new(seed), 3, 1, FaultRates::default());
    {
        let mut state = simulated.state.lock();
        state.partitions[0].leader = Some(ISOLATED_LEADER);
        state.partitions[0].append_records(1);
    }
    Arc::new(simulated)
}

fn isolate_leader(simulated: &SimulatedCluster) {
    let mut state = simulated.state.lock();
    let partition = &mut state.partitions[0];
    partition.replace_isolated_leader(SUCCESSOR);
    partition.append_records(1);
}

/// Creates a client that still knows the former leader and has to fetch metadata from it.
async fn stale_client(simulated: &Arc<SimulatedCluster>, config: &ConsumerConfig) -> Cluster {
    let cluster = connect(simulated, &config.client);
    cluster.metadata_of(&[TOPIC]).await.expect("a broker responds");
    isolate_leader(simulated);
    cluster
}

#[test]
fn end_offsets_come_from_the_successor_of_an_isolated_leader() {
    for seed in 0..20 {
        let simulated = three_brokers(seed);
        let end = in_virtual_time(async {
            let config = ConsumerConfig::new("n1:9092", None);
            let cluster = stale_client(&simulated, &config).await;
            cluster.metadata_from_several(&[TOPIC]).await.expect("the brokers respond");
            let query = (TopicPartition::new(TOPIC, 0), OffsetSpec::Latest);
            let admin = Admin::new(cluster);
            let mut found = admin
                .list_offsets(&[query], IsolationLevel::ReadUncommitted)
                .await
                .expect("a leader responds");
            found.remove(0).1.expect("an offset").offset
        });
        assert_eq!(end, 2, "seed {seed}");
    }
}

#[test]
fn consumer_does_not_rewind_on_an_isolated_leader() {
    for seed in 0..20 {
        let simulated = three_brokers(seed);
        in_virtual_time(async {
            let mut config = ConsumerConfig::new("n1:9092", None);
            config.offset_reset = OffsetReset::Earliest;
            let partition = TopicPartition::new(TOPIC, 0);
            let mut consumer =
                Consumer::with_cluster(connect(&simulated, &config.client), config.clone());
            consumer.assign(std::slice::from_ref(&partition)).await.expect("not subscribed");
            assert_eq!(consumer.recv().await.expect("a record").offset, 0, "seed {seed}");
            isolate_leader(&simulated);
            consumer.cluster().metadata_may_be_behind();
            assert_eq!(consumer.recv().await.expect("a record").offset, 1, "seed {seed}");
        });
    }
}

#[test]
fn committed_offset_from_a_newer_epoch_is_not_treated_as_out_of_range() {
    for seed in 0..20 {
        let simulated = three_brokers(seed);
        isolate_leader(&simulated);
        {
            let mut state = simulated.state.lock();
            state.coordinator = SUCCESSOR;
            state.group.committed.insert(0, 2);
            let epoch = state.partitions[0].leader_epoch;
            state.group.committed_epochs.insert(0, epoch);
            state.partitions[0].append_records(1);
        }
        in_virtual_time(async {
            let mut config = ConsumerConfig::new("n1:9092", Some("g"));
            config.offset_reset = OffsetReset::Earliest;
            config.auto_commit = None;
            let mut consumer = Consumer::with_cluster(connect(&simulated, &config.client), config);
            consumer.assign(&[TopicPartition::new(TOPIC, 0)]).await.expect("not subscribed");
            assert_eq!(consumer.recv().await.expect("a record").offset, 2, "seed {seed}");
        });
    }
}
