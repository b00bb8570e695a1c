//! Finds a user's rights by trying each operation with that user's Kafka clients.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_client::admin::{AclOperation, CreateTopicsOptions, NewTopic, ResourceType, TopicRef};
use ottla_client::consumer::OffsetReset;
use ottla_client::{
    Admin, ClientConfig, Cluster, Consumer, ConsumerConfig, Error, ErrorCode, Producer,
    ProducerConfig, ProducerRecord, TopicPartition,
};

use super::cases::{CLUSTER, NEW, Need, TOPICS};
use super::deployment::{Deployment, allow};
use crate::harness::wait::WAIT_TIMEOUT;

/// Returns the operations that the broker allows the user.
pub fn rights_of(deployment: &Deployment, user: &str) -> BTreeSet<Need> {
    // ACLs cover the new topics only by their prefix, so any such topic stands for all of them.
    let existing = format!("{NEW}{}", deployment.next_number());
    let missing = format!("{NEW}{}", deployment.next_number());
    deployment.create_topic(&existing, "{}");
    let config = deployment.client_config(user);
    deployment.runtime.block_on(async {
        let admin = Admin::new(Cluster::new(config.clone()).expect("valid settings"));
        let mut outcomes = Vec::new();
        for name in TOPICS.into_iter().chain([NEW]) {
            let topic = if name == NEW { &existing[..] } else { name };
            outcomes.push(((AclOperation::Describe, name), describe(&admin, topic).await));
            outcomes.push(((AclOperation::Read, name), read(config.clone(), topic).await));
            outcomes.push(((AclOperation::Write, name), write(config.clone(), topic).await));
        }
        outcomes.push(((AclOperation::Create, NEW), create(&admin, missing).await));
        outcomes.push(((AclOperation::Delete, NEW), delete(&admin, existing).await));
        outcomes.push(((AclOperation::Alter, CLUSTER), alter_cluster(&admin).await));
        outcomes
            .into_iter()
            .filter_map(|(need, outcome)| is_allowed(outcome).then_some(need))
            .collect()
    })
}

fn is_allowed(outcome: Result<(), Error>) -> bool {
    let Err(error) = outcome else { return true };
    let denials = [ErrorCode::TopicAuthorizationFailed, ErrorCode::ClusterAuthorizationFailed];
    assert!(error.code().is_some_and(|code| denials.contains(&code)), "{error}");
    false
}

async fn describe(admin: &Admin, topic: &str) -> Result<(), Error> {
    let (_, outcome) = admin.describe_topics(&[TopicRef::Name(topic.into())], 10).await?.remove(0);
    Ok(outcome.map(drop)?)
}

async fn read(client: ClientConfig, topic: &str) -> Result<(), Error> {
    let mut consumer = Consumer::new(ConsumerConfig {
        client,
        offset_reset: OffsetReset::Earliest,
        create_topics: false,
        ..ConsumerConfig::new("", None)
    })?;
    consumer.assign(&[TopicPartition::new(topic, 0)]).await?;
    assert!(!consumer.poll(WAIT_TIMEOUT).await?.is_empty(), "{topic} has records");
    Ok(())
}

/// Writes a tombstone, which changes no result.
async fn write(client: ClientConfig, topic: &str) -> Result<(), Error> {
    let config = ProducerConfig { client, linger: Duration::ZERO, ..ProducerConfig::new("") };
    let producer = Producer::new(config)?;
    let key = Some(r#"{"ID":-1}"#.into());
    let record = ProducerRecord { topic: topic.to_owned(), key, ..ProducerRecord::default() };
    producer.send(record).await?.await.map(drop)
}

async fn create(admin: &Admin, name: String) -> Result<(), Error> {
    let topic = NewTopic { name, partitions: Some(1), ..NewTopic::default() };
    let (_, outcome) =
        admin.create_topics(&[topic], CreateTopicsOptions::default()).await?.remove(0);
    Ok(outcome.map(drop)?)
}

async fn delete(admin: &Admin, topic: String) -> Result<(), Error> {
    let (_, outcome) = admin.delete_topics(&[TopicRef::Name(topic)]).await?.remove(0);
    Ok(outcome.map(drop)?)
}

async fn alter_cluster(admin: &Admin) -> Result<(), Error> {
    let unused = allow("nobody", AclOperation::Read, ResourceType::Group, "unused");
    let (_, outcome) = admin.create_acls(&[unused]).await?.remove(0);
    Ok(outcome?)
}
