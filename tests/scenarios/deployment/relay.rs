//! A plain consumer and producer that copy events, written as `docs/client.md` recommends.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::OffsetAndMetadata;
use ottla_client::{
    Consumer, ConsumerConfig, ConsumerRecord, Error, Producer, ProducerConfig, ProducerRecord,
    RecordHeader,
};
use tokio::sync::watch;

use super::application::Settings;
use crate::scenario::Output;
use crate::topics::{EVENTS, parse_event};

const POLL_TIMEOUT: Duration = Duration::from_millis(100);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(20);

pub async fn run(settings: &Settings, is_stopping: &watch::Receiver<bool>) -> Result<(), Error> {
    let is_transactional = settings.contains_key("transactional.id");
    // Each client ignores the other's settings.
    let mut consumer = Consumer::new(ConsumerConfig::from_properties(settings)?.config)?;
    let producer = Producer::new(ProducerConfig::from_properties(settings)?.config)?;
    if is_transactional {
        producer.init_transactions().await?;
    }
    consumer.subscribe([EVENTS]).await?;
    while !*is_stopping.borrow() {
        let records = consumer.poll(POLL_TIMEOUT).await?;
        if records.is_empty() {
            continue;
        }
        if is_transactional {
            producer.begin_transaction()?;
            copy(&producer, &records).await?;
            let next = |record: &ConsumerRecord| {
                let offset = record.offset + 1;
                (record.topic_partition(), OffsetAndMetadata { offset, ..Default::default() })
            };
            let offsets = Vec::from_iter(records.iter().map(next).collect::<BTreeMap<_, _>>());
            let member = consumer.group_metadata().expect("group.id is set");
            producer.send_offsets_to_transaction(&offsets, &member).await?;
            producer.commit_transaction().await?;
        } else {
            copy(&producer, &records).await?;
            consumer.commit_sync().await?;
        }
    }
    consumer.close(CLOSE_TIMEOUT).await
}

async fn copy(producer: &Producer, records: &[ConsumerRecord]) -> Result<(), Error> {
    let mut deliveries = Vec::new();
    for record in records {
        let [_, item, _] = record.value_str().and_then(parse_event).expect("a whole event");
        let mut copy = ProducerRecord::new(Output::Copied.name(), item.to_owned());
        copy.key = record.key.clone();
        // The header gives the copy the size of the original, so that a quota applies to it.
        copy.headers.push(RecordHeader { key: "event".into(), value: record.value.clone() });
        deliveries.push(producer.send(copy).await?);
    }
    for delivery in deliveries {
        delivery.await?;
    }
    Ok(())
}
