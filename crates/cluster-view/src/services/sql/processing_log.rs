//! Finds the records that queries skipped by reading the tail of the SQL server's processing log.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::cluster::Topics;
use ottla_client::{Admin, Error, TopicPartition};
use serde_json::Value;

use super::{Catalog, Query};
use crate::Properties;
use crate::records::RecordReader;
use crate::services::text;
use crate::timeouts::with_timeout;
use crate::topics::{offsets, online_partitions};

/// Number of entries read from the end of the log, across all queries.
pub const ENTRIES_MAX: i64 = 1000;
const POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// A record that a query could not read, or on which an expression failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkippedRecord {
    /// The query ID.
    pub query: String,
    pub time_ms: i64,
    pub reason: String,
    /// Partition and offset, if the server reports them.
    pub record: Option<(TopicPartition, i64)>,
}

/// Returns the latest entries for the queries in `catalog`, newest first, using the credentials in
/// `client`. Returns `None` if the log topic does not exist or the user may not describe it.
///
/// # Errors
/// Fails if the user may not read the log, or if its leader does not respond in time.
pub async fn skipped_records(
    admin: &Admin,
    client: &Properties,
    catalog: &Catalog,
) -> Result<Option<Vec<SkippedRecord>>, Error> {
    with_timeout("reading the processing log", read(admin, client, catalog)).await
}

async fn read(
    admin: &Admin,
    client: &Properties,
    catalog: &Catalog,
) -> Result<Option<Vec<SkippedRecord>>, Error> {
    let names = [catalog.processing_log.as_str()];
    let image = admin.cluster().refresh(Topics::Named { names: &names, create: false }).await?;
    let Some(topic) = image.topic(names[0]) else { return Ok(None) };
    let partitions: Vec<_> = online_partitions(topic).collect();
    let mut unread: BTreeMap<_, _> = offsets(admin, &partitions).await?;
    unread.retain(|_, range| !range.is_empty());
    if unread.is_empty() || catalog.queries.is_empty() {
        return Ok(Some(Vec::new()));
    }
    let mut reader = RecordReader::from_properties(client)?;
    let consumer = reader.consumer();
    let partitions: Vec<_> = unread.keys().cloned().collect();
    consumer.assign(&partitions).await?;
    let share = (ENTRIES_MAX / partitions.len() as i64).max(1);
    for (partition, range) in &unread {
        consumer.seek(partition, range.start.max(range.end - share))?;
    }
    let mut found = Vec::new();
    while let Some((partition, range)) = unread.pop_first() {
        while consumer.position(&partition).await? < range.end {
            for record in consumer.poll(POLL_TIMEOUT).await? {
                let entry = serde_json::from_slice(&record.value.unwrap_or_default());
                found.extend(SkippedRecord::read(&entry.unwrap_or_default(), &catalog.queries));
            }
        }
    }
    found.reverse();
    found.sort_by_key(|entry| Reverse(entry.time_ms));
    Ok(Some(found))
}

impl SkippedRecord {
    fn read(entry: &Value, queries: &[Query]) -> Option<Self> {
        // ksqlDB appends the step name to the query ID.
        let logger = entry["logger"].as_str()?.strip_prefix("processing.")?;
        let is_source_query = |query: &&Query| {
            let step = logger.strip_prefix(&query.id);
            step.is_some_and(|step| step.is_empty() || step.starts_with('.'))
        };
        let query = queries.iter().find(is_source_query)?;
        let detail = entry["message"].as_object()?.values().find(|detail| detail.is_object())?;
        let only_source = match &query.sources[..] {
            [only] => Some(only.topic.as_str()),
            _ => None,
        };
        let record = || {
            let topic = detail["topic"].as_str().or(only_source)?;
            let partition = i32::try_from(detail["partition"].as_u64()?).ok()?;
            Some((TopicPartition::new(topic, partition), detail["offset"].as_i64()?))
        };
        Some(Self {
            query: query.id.clone(),
            time_ms: entry["time"].as_i64().unwrap_or_default(),
            reason: text(&detail["errorMessage"]),
            record: record(),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::services::sql::Source;

    #[test]
    fn entries_find_their_query_and_the_topic_of_its_only_source() {
        let sources = vec![Source { topic: "a".to_owned(), ..Source::default() }];
        let queries = [Query { id: "Q_1".to_owned(), sources, ..Query::default() }];
        let read = |logger: &str, detail: Value| {
            let message =
                json!({"deserializationError": null, "recordProcessingError": detail, "type": 1});
            SkippedRecord::read(&json!({"logger": logger, "time": 5, "message": message}), &queries)
        };
        let placed =
            read("processing.Q_1", json!({"errorMessage": "no", "partition": 2, "offset": 7}));
        assert_eq!(placed.unwrap().record, Some((TopicPartition::new("a", 2), 7)));
        let unplaced = read("processing.Q_1.Project", json!({"errorMessage": "no"})).unwrap();
        assert_eq!((&*unplaced.reason, unplaced.record), ("no", None));
        assert_eq!(read("processing.Q_11", json!({})), None);
    }
}
