//! Checks that `recv` and the record stream return records in order and advance the position one
//! record at a time.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;

use futures_core::Stream;
use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerConfig, OffsetReset};

use crate::cluster::{FaultRates, SimRng, SimulatedCluster, TOPIC, in_virtual_time};
use crate::network::connect;

async fn consumer(records: usize) -> Consumer {
    let simulated = SimulatedCluster::new(SimRng::new(1), 1, 1, FaultRates::default());
    simulated.state.lock().partitions[0].append_records(records);
    let config = ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        ..ConsumerConfig::new("n1:9092", None)
    };
    let mut consumer =
        Consumer::with_cluster(connect(&Arc::new(simulated), &config.client), config);
    consumer.assign(&[TopicPartition::new(TOPIC, 0)]).await.expect("not subscribed");
    consumer
}

#[test]
fn recv_moves_the_position_by_one_record() {
    in_virtual_time(async {
        let mut consumer = consumer(5).await;
        for offset in 0..5 {
            assert_eq!(consumer.recv().await.expect("readable").offset, offset);
            let position = consumer.position(&TopicPartition::new(TOPIC, 0)).await;
            assert_eq!(
                position.expect("the position is known"),
                offset + 1,
                "later records are not consumed yet"
            );
        }
    });
}

#[test]
fn stream_returns_all_records_and_gives_the_consumer_back() {
    in_virtual_time(async {
        let mut stream = consumer(5).await.into_stream();
        for offset in 0..4 {
            let next = poll_fn(|context| Pin::new(&mut stream).poll_next(context)).await;
            assert_eq!(next.expect("the stream never ends").expect("readable").offset, offset);
        }
        let partition = TopicPartition::new(TOPIC, 0);
        stream.consumer().seek(&partition, 1).expect("assigned");
        let next = poll_fn(|context| Pin::new(&mut stream).poll_next(context)).await;
        assert_eq!(next.expect("the stream never ends").expect("readable").offset, 1);
        assert_eq!(stream.into_consumer().recv().await.expect("readable").offset, 2);
    });
}
