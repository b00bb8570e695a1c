//! Reads the statuses of a group's connectors from its status topic. This is the only way to see
//! MirrorMaker's tasks, because its workers have no REST API.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::cluster::TopicMetadata;
use ottla_client::{Admin, Error, TopicPartition};
use serde_json::Value;

use super::{Connector, Status, Task};
use crate::Properties;
use crate::records::RecordReader;
use crate::topics::offsets;

const POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// Returns the connectors in a status topic, with only their names and statuses.
pub(crate) async fn read(
    admin: &Admin,
    client: &Properties,
    topic: &TopicMetadata,
) -> Result<Vec<Connector>, Error> {
    let partitions: Vec<_> = topic
        .partitions
        .iter()
        .map(|known| TopicPartition::new(&*topic.name, known.partition))
        .collect();
    let ranges = offsets(admin, &partitions).await?;
    let mut reader = RecordReader::from_properties(client)?;
    let consumer = reader.consumer();
    consumer.assign(&partitions).await?;
    let mut latest = BTreeMap::new();
    for (partition, range) in ranges {
        while consumer.position(&partition).await? < range.end {
            for record in consumer.poll(POLL_TIMEOUT).await? {
                // A copy does not keep the whole fetch response in memory.
                let value = record.value.as_deref().map(Bytes::copy_from_slice);
                latest.insert(record.key_str().unwrap_or_default().to_owned(), value);
            }
        }
    }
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
