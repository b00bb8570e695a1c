//! Tests for per-topic offset reset policies.

use std::sync::Arc;

use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerConfig, OffsetReset};

use crate::cluster::{FaultRates, SimRng, SimulatedCluster, TOPIC, in_virtual_time};
use crate::network::connect;

#[test]
fn topic_reset_policy_applies_to_out_of_range_offsets() {
    let simulated = Arc::new(SimulatedCluster::new(SimRng::new(1), 1, 1, FaultRates::default()));
    let append = |count, log_start| {
        let mut state = simulated.state.lock();
        for _ in 0..count {
            state.partitions[0].append_records(1);
        }
        state.partitions[0].log_start = log_start;
    };
    append(1, 0);
    let next = in_virtual_time(async {
        let mut config = ConsumerConfig::new("n1:9092", None);
        config.offset_reset = OffsetReset::Latest;
        let mut consumer = Consumer::with_cluster(connect(&simulated, &config.client), config);
        consumer.set_offset_reset_policy(|_| Some(OffsetReset::Earliest));
        consumer.assign(&[TopicPartition::new(TOPIC, 0)]).await.expect("not subscribed");
        assert_eq!(consumer.recv().await.expect("a record").offset, 0);
        append(5, 3);
        consumer.recv().await.expect("a record").offset
    });
    assert_eq!(next, 3);
}
