//! Checks what `docs/backup.md` promises about a restore from the bucket.
//!
//! Topics keep their IDs, partitions and settings. Committed offsets survive, and so do the
//! records of every topic that has snapshots. All partitions accept new records.

use std::collections::BTreeMap;

use anyhow::Result;
use futures_util::future::join_all;
use ottla_client::admin::{
    ConfigResource, ConfigResourceKind, ConfigSource, DescribeConfigsOptions,
};
use ottla_client::{TopicPartition, Uuid};

use super::actor::Actor;
use super::retry::{single, until_ok};
use super::{recovery, topics};
use crate::Violation;
use crate::history::Event;

/// The topic settings that put a topic's records in the bucket.
const BUCKET_SETTINGS: [&str; 3] =
    ["ottla.diskless.enable", "remote.storage.enable", "ottla.remote.snapshot.enable"];

/// The part of a topic's metadata that a restore preserves.
#[derive(Debug, PartialEq)]
pub(super) struct TopicState {
    id: Uuid,
    partitions: i32,
    configs: BTreeMap<String, String>,
}

pub(super) async fn topic_states(actor: &Actor) -> Vec<TopicState> {
    let specs = actor.scenario().topics.iter();
    join_all(specs.map(|spec| until_ok("describe the topics", || topic_state(actor, &spec.name))))
        .await
}

pub(super) async fn verify(actor: &Actor, expected: &[TopicState]) -> Result<(), Violation> {
    let actual = topic_states(actor).await;
    if actual != expected {
        let detail = format!("expected {expected:?}, found {actual:?}");
        return Err(Violation::new("same topics", detail));
    }
    let mut partitions = Vec::new();
    for (spec, state) in actor.scenario().topics.iter().zip(expected) {
        let is_enabled = |key| state.configs.get(key).is_some_and(|value| value == "true");
        let is_compacted =
            state.configs.get("cleanup.policy").is_some_and(|it| it.contains("compact"));
        let keeps_records = is_compacted || BUCKET_SETTINGS.into_iter().any(is_enabled);
        actor.history().record(Event::Restored { topic: spec.name.clone(), keeps_records });
        partitions
            .extend((0..state.partitions).map(|index| TopicPartition::new(&*spec.name, index)));
    }
    until_ok("write to every partition", || recovery::write_to_all(actor, &partitions)).await;
    recovery::verify_contents(actor, &partitions).await
}

async fn topic_state(actor: &Actor, topic: &str) -> Result<TopicState> {
    let description = topics::describe(actor, topic).await?;
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.to_owned() };
    let options = DescribeConfigsOptions::default();
    let configs = single(actor.admin().describe_configs(&[resource], &options).await?)?
        .into_iter()
        .filter(|entry| entry.source == ConfigSource::DynamicTopic)
        .filter_map(|entry| Some((entry.name, entry.value?)))
        .collect();
    Ok(TopicState {
        id: description.topic_id,
        partitions: description.partitions.len() as i32,
        configs,
    })
}
