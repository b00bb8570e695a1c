//! Checks that a program depending only on `ottla_client` can name every type in the clients'
//! signatures.

use ottla_client::admin::{
    AlterConfigOp, ConfigAlteration, ConfigResource, ConfigResourceKind, OffsetAndMetadata,
    TopicListing,
};
use ottla_client::config::ConfigError;
use ottla_client::consumer::{Assignor, Commit, GroupProtocol, OffsetReset};
use ottla_client::producer::{Acks, Delivery, Partitioning};
use ottla_client::wire::messages::{ListGroupsRequest, ListGroupsResponse};
use ottla_client::{
    Admin, ApiError, Bytes, ClientConfig, Cluster, Compression, CompressionType, Consumer,
    ConsumerConfig, ConsumerRecord, Error, ErrorCode, GroupMetadata, PerItem, Producer,
    ProducerConfig, ProducerRecord, RebalanceListener, RecordHeader, RecordMetadata, Target,
    TimestampType, TopicPartition, Uuid,
};

#[test]
fn settings_in_code_use_types_of_this_crate() {
    let producer = ProducerConfig {
        acks: Acks::All,
        compression: Compression::new(CompressionType::Zstd),
        partitioning: Partitioning::RoundRobin,
        ..ProducerConfig::new("127.0.0.1:9092")
    };
    assert_eq!(producer.compression.kind(), CompressionType::Zstd);
    let consumer = ConsumerConfig {
        group_protocol: GroupProtocol::Classic,
        assignors: vec![Assignor::CooperativeSticky],
        offset_reset: OffsetReset::Earliest,
        ..ConsumerConfig::new("127.0.0.1:9092", Some("readers"))
    };
    assert_eq!(consumer.client.bootstrap_servers, ["127.0.0.1:9092"]);
}

#[test]
fn invalid_settings_are_named() {
    let pairs = [("bootstrap.servers", "127.0.0.1:9092"), ("max.poll.records", "many")];
    let error = ConsumerConfig::from_pairs(pairs).expect_err("the value is not a number");
    assert!(matches!(&error, ConfigError::Invalid { key, .. } if key == "max.poll.records"));
}

/// Compiled but not run, because there is no cluster.
#[expect(dead_code, reason = "shows that a program can be written")]
mod program {
    use super::*;

    struct Offsets;

    impl RebalanceListener for Offsets {
        fn revoked(
            &mut self,
            partitions: &[TopicPartition],
        ) -> Vec<(TopicPartition, OffsetAndMetadata)> {
            partitions.iter().map(|key| (key.clone(), OffsetAndMetadata::default())).collect()
        }
    }

    async fn copy(consumer: &mut Consumer, producer: &Producer) -> Result<Commit, Error> {
        consumer.subscribe_with_listener(["originals"], Offsets).await?;
        let record: ConsumerRecord = consumer.recv().await?;
        let offset = Bytes::from(record.offset.to_string());
        let header = RecordHeader { key: Bytes::from_static(b"offset"), value: Some(offset) };
        let is_original = record.timestamp_type == TimestampType::CreateTime;
        let copy = ProducerRecord {
            key: record.key,
            timestamp: is_original.then_some(record.timestamp),
            headers: vec![header],
            ..ProducerRecord::new("copies", record.value.unwrap_or_default())
        };
        let delivery: Delivery = producer.send(copy).await?;
        match delivery.await {
            Ok(RecordMetadata { partition, offset, .. }) => println!("{partition}@{offset}"),
            Err(Error::Api(ApiError { code: ErrorCode::MessageTooLarge, .. })) => {}
            Err(error) => return Err(error),
        }
        consumer.commit_async()
    }

    async fn commit_together(
        producer: &Producer,
        consumer: &Consumer,
        read: &ConsumerRecord,
    ) -> Result<(), Error> {
        let next = OffsetAndMetadata { offset: read.offset + 1, ..OffsetAndMetadata::default() };
        let member: GroupMetadata = consumer.group_metadata().expect("a group");
        producer.begin_transaction()?;
        let offsets = [(read.topic_partition(), next)];
        producer.send_offsets_to_transaction(&offsets, &member).await?;
        match producer.commit_transaction().await {
            Err(Error::TransactionFailed { .. }) => producer.abort_transaction().await,
            ended => ended,
        }
    }

    async fn topic_ids() -> Result<Vec<Uuid>, Error> {
        let admin = Admin::new(Cluster::new(ClientConfig::new("127.0.0.1:9092"))?);
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: "t".to_owned() };
        let changes = vec![("retention.ms".to_owned(), AlterConfigOp::Set("1000".to_owned()))];
        let altered: PerItem<ConfigResource, ()> =
            admin.alter_configs(&[ConfigAlteration { resource, changes }], false).await?;
        for (_, result) in altered {
            result?;
        }
        let topics: Vec<TopicListing> = admin.list_topics(false).await?;
        Ok(topics.into_iter().map(|topic| topic.topic_id).collect())
    }

    async fn any_request(cluster: &Cluster) -> Result<ListGroupsResponse, Error> {
        cluster.send(&Target::Any, &ListGroupsRequest::default()).await
    }
}
