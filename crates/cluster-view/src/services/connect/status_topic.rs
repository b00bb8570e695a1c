//! Reads the statuses of a group's connectors from its status topic. This is the only way to see
//! MirrorMaker's tasks, because its workers have no REST API.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_client::cluster::TopicMetadata;
use ottla_client::{Admin, Error};
use serde_json::Value;

use super::{Connector, Status, Task};
use crate::Properties;
use crate::services::state_topic;

/// Returns the connectors in a status topic, with only their names and statuses.
pub(crate) async fn read(
    admin: &Admin,
    client: &Properties,
    topic: &TopicMetadata,
) -> Result<Vec<Connector>, Error> {
    let mut latest = BTreeMap::new();
    state_topic::read(admin, client, topic, &mut |record| {
        // A copy does not keep the whole fetch response in memory.
        let value = record.value.as_deref().map(Bytes::copy_from_slice);
        latest.insert(record.key_str().unwrap_or_default().to_owned(), value);
    })
    .await?;
    Ok(connectors(&latest))
}

/// Builds connectors from the latest value of each key.
fn connectors(latest: &BTreeMap<String, Option<Bytes>>) -> Vec<Connector> {
    let mut connectors = BTreeMap::new();
    // The keys of connectors sort before the keys of tasks.
    for (key, value) in latest {
        let Some(Ok(json)) = value.as_deref().map(serde_json::from_slice::<Value>) else {
            continue;
        };
        let status = Status::from_json(&json);
        if let Some(name) = key.strip_prefix("status-connector-") {
            connectors
                .insert(name, Connector { name: name.to_owned(), status, ..Connector::default() });
        } else if let Some((name, id)) =
            key.strip_prefix("status-task-").and_then(|task| task.rsplit_once('-'))
            && let (Some(connector), Ok(id)) = (connectors.get_mut(name), id.parse())
        {
            connector.tasks.push(Task { id, status });
        }
    }
    connectors.into_values().collect()
}
