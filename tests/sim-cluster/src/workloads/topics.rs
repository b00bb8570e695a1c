//! Creates, recreates and describes the scenario's topics.

use anyhow::{Context, Result, ensure};
use futures_util::future::join_all;
use ottla_client::admin::{
    CreateTopicsOptions, NewTopic, PartitionDescription, TopicDescription, TopicRef,
};
use ottla_client::{ErrorCode, PerItem, TopicPartition, Uuid, cluster};
use tokio::sync::Mutex;

use super::actor::Actor;
use super::retry::{single, until_ok};
use crate::history::Event;
use crate::scenario::TopicSpec;

const DESCRIBE_PAGE_SIZE: i32 = 100;

/// The current ID of each topic, which is locked while the topic is recreated.
#[derive(Default)]
pub(super) struct Topics {
    ids: Vec<Mutex<Uuid>>,
}

impl Topics {
    pub async fn create(actor: &Actor) -> Self {
        let ids = join_all(actor.scenario().topics.iter().map(|spec| create(actor, spec, None)));
        Self { ids: ids.await.into_iter().map(Mutex::new).collect() }
    }

    pub async fn recreate(&self, actor: &Actor, index: usize) -> Result<()> {
        let spec = &actor.scenario().topics[index];
        let mut id = self.ids[index].try_lock().context("the topic is already being recreated")?;
        actor.history().record(Event::RecreationStarted { topic: spec.name.clone() });
        // A delayed request by name could delete the next incarnation.
        let topics = [TopicRef::Id(*id)];
        until_ok(&format!("delete {}", spec.name), || async {
            tolerate(actor.admin().delete_topics(&topics).await?, ErrorCode::UnknownTopicId)
        })
        .await;
        *id = create(actor, spec, Some(*id)).await;
        actor.history().record(Event::RecreationFinished { topic: spec.name.clone() });
        Ok(())
    }
}

pub(super) async fn describe(actor: &Actor, topic: &str) -> Result<TopicDescription> {
    let topics = [TopicRef::Name(topic.to_owned())];
    single(actor.admin().describe_topics(&topics, DESCRIBE_PAGE_SIZE).await?)
}

pub(super) async fn describe_partition(
    actor: &Actor,
    partition: &TopicPartition,
) -> Result<PartitionDescription> {
    let mut partitions = describe(actor, &partition.topic).await?.partitions.into_iter();
    partitions.find(|found| found.partition == partition.partition).context("no such partition")
}

/// Returns the topic's ID and partitions, if every broker reports the same.
pub(super) async fn agreed_layout(
    actor: &Actor,
    topic: &str,
) -> Result<(Uuid, Vec<TopicPartition>)> {
    let brokers = actor.brokers().into_iter();
    let layouts = join_all(brokers.map(|id| layout_on(actor, id, topic)).collect::<Vec<_>>());
    let mut layouts = layouts.await.into_iter().collect::<Result<Vec<_>>>()?;
    layouts.dedup();
    ensure!(layouts.len() == 1, "the brokers disagree: {layouts:?}");
    Ok(layouts.remove(0))
}

/// Creates the topic, and returns its ID once every broker knows it.
pub(super) async fn create(actor: &Actor, spec: &TopicSpec, former_id: Option<Uuid>) -> Uuid {
    let topics = [NewTopic {
        name: spec.name.clone(),
        partitions: Some(spec.partitions),
        replication_factor: (!actor.scenario().has_default_replication())
            .then_some(spec.replication_factor),
        configs: spec.configs.iter().map(|(key, value)| (key.to_string(), value.clone())).collect(),
        ..NewTopic::default()
    }];
    let goal = format!("create {}", spec.name);
    until_ok(&goal, || async {
        let results = actor.admin().create_topics(&topics, CreateTopicsOptions::default()).await?;
        tolerate(results, ErrorCode::TopicAlreadyExists)
    })
    .await;
    let mut waits = Vec::new();
    for broker in actor.brokers() {
        waits.push(until_ok(&goal, move || async move {
            if !actor.brokers().contains(&broker) {
                return Ok(None);
            }
            let (id, _) = layout_on(actor, broker, &spec.name).await?;
            ensure!(Some(id) != former_id, "broker {broker} still has the deleted topic");
            Ok(Some(id))
        }));
    }
    join_all(waits).await.into_iter().flatten().next().expect("not all brokers leave")
}

/// Queries one broker, by making it the only bootstrap server of a new client.
async fn layout_on(actor: &Actor, broker: i32, topic: &str) -> Result<(Uuid, Vec<TopicPartition>)> {
    let (_, client) = actor.connect_to(broker);
    let image =
        client.refresh_once(cluster::Topics::Named { names: &[topic], create: false }).await?;
    let found = image.topic(topic).with_context(|| format!("broker {broker} lacks {topic}"))?;
    Ok((found.topic_id, image.partitions_of(topic)))
}

/// Ignores the error that shows that an earlier attempt has succeeded.
pub(super) fn tolerate<K, T>(results: PerItem<K, T>, code: ErrorCode) -> Result<()> {
    let mut errors = results.into_iter().filter_map(|(_, result)| result.err());
    errors.find(|error| error.code != code).map_or(Ok(()), |error| Err(error.into()))
}
