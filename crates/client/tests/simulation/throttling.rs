//! Tests for a producer that exceeds its quota.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::producer::{Acks, Producer, ProducerConfig, ProducerRecord};

use crate::cluster::{FaultRates, SimRng, SimulatedCluster, TOPIC, in_virtual_time};
use crate::network::connect;

#[test]
fn throttled_producer_writes_each_record_once() {
    let simulated = Arc::new(SimulatedCluster::new(SimRng::new(1), 1, 1, FaultRates::default()));
    simulated.state.lock().produce_throttle = Duration::from_secs(4);
    let values: Vec<String> = (0..12).map(|number| format!("0-{number:0>100}")).collect();
    in_virtual_time(async {
        let mut config = ProducerConfig::new("n1:9092");
        config.client.request_timeout = Duration::from_millis(1500);
        config.idempotence = false;
        config.acks = Acks::Leader;
        config.batch_size = 100;
        let producer = Producer::with_cluster(connect(&simulated, &config.client), config);
        let mut deliveries = Vec::new();
        for value in &values {
            let record = ProducerRecord::new(TOPIC, value.clone());
            deliveries.push(producer.send(record).await.expect("the buffer has room"));
        }
        for delivery in deliveries {
            delivery.await.expect("the record is written");
        }
    });
    let state = simulated.state.lock();
    let written = state.partitions[0].log.iter().flat_map(|batch| batch.values.clone());
    assert_eq!(written.collect::<Vec<_>>(), values);
}
