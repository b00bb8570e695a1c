//! Creates the compacted topics of views that Kafka Streams does not manage.

use ottla_client::Admin;
use ottla_client::admin::NewTopic;
use ottla_client::cluster::Topics;
use ottla_sql::engine::PersistentQuery;
use ottla_state_topic::Replication;
use ottla_streams::{Error, ErrorKind, Result};

use crate::views::offsets;

/// Only closed segments are compacted. Some managed clusters allow no smaller ones.
const SEGMENT_BYTES: &str = "52428800";

/// Creates the topic in which a query counts its failed rows, if it has one.
pub(super) async fn create_failure_topic(admin: &Admin, query: &PersistentQuery) -> Result<()> {
    let Some(name) = &query.monitor.failure_topic else { return Ok(()) };
    let replicas = query.config.get("replication.factor").and_then(|text| text.parse().ok());
    create_compacted(admin, name, replicas.filter(|replicas| *replicas > 0)).await.map_err(
        |error| {
            let is_outage = error.code().is_none_or(|code| code.is_retriable());
            let kind = if is_outage { ErrorKind::Timeout } else { ErrorKind::Streams };
            Error::new(kind, format!("Cannot create the topic {name}: {error}"))
        },
    )
}

/// Creates a compacted topic with one partition, unless it exists.
pub(crate) async fn create_compacted(
    admin: &Admin,
    name: &str,
    replicas: Option<i16>,
) -> std::result::Result<(), ottla_client::Error> {
    let image = admin.cluster().refresh(Topics::Named { names: &[name], create: false }).await?;
    if image.topic(name).is_some() {
        return Ok(());
    }
    let configs = [("cleanup.policy", "compact"), ("segment.bytes", SEGMENT_BYTES)];
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: Some(1),
        replication_factor: replicas,
        configs: configs.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        ..NewTopic::default()
    };
    let replication = replicas.map_or(Replication::Default, |_| Replication::Requested);
    ottla_state_topic::create(admin, topic, replication).await?;
    // A producer must not create the topic with the brokers' defaults.
    offsets::partitions(admin, &[name]).await.map(drop)
}
