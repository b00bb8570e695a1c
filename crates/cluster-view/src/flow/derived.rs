//! Records that came of one, in the topics that its readers write.
//!
//! Kafka keeps no such link. Queries and dead letters keep a record's headers and mostly its key and time, so the search
//! begins at that time and is short. It reads as the user, and tells places only: no mask applies to those.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use ottla_client::admin::IsolationLevel;
use ottla_client::cluster::Topics;
use ottla_client::{Admin, ConsumerRecord, Error, ErrorCode};

use super::Flow;
use crate::figures::{count, counted};
use crate::patience::within;
use crate::records::{Cursor, Search, Source, Start};

/// Topics that are searched, records that are read in each, and records that are found in each.
const TOPICS_MAX: usize = 4;
const READ_MAX: usize = 10_000;
const FOUND_MAX: usize = 10;
/// Time after a record's own in which others may have come of it.
const SOON_MS: i64 = 60_000;
/// Header of W3C Trace Context.
const TRACE: &[u8] = b"traceparent";

/// The reason to take a record for the result of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    SameTrace,
    /// It is the first with the same key from the other's time on. That is a guess.
    SameKey,
}

/// The place of a record that came of another.
#[derive(Clone, Debug)]
pub struct Derived {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    pub evidence: Evidence,
}

/// The result of a search for them.
#[derive(Debug, Default)]
pub struct DerivedRecords {
    pub found: Vec<Derived>,
    /// Sentences on topics that have none, or may have more.
    pub remarks: Vec<String>,
}

impl Flow {
    /// Searches the topics that the readers write for records that came of `origin`.
    pub async fn derived(&self, admin: &Admin, origin: &ConsumerRecord) -> DerivedRecords {
        let topics: BTreeSet<&String> =
            self.readers.iter().flat_map(|reader| &reader.outputs).collect();
        let mut all = DerivedRecords::default();
        if !topics.is_empty() && origin.key.is_none() && trace(origin).is_none() {
            all.remarks.push(
                "They cannot be found: it has neither a key nor a header traceparent.".to_owned(),
            );
            return all;
        }
        let mut searches = Vec::new();
        for topic in topics.iter().take(TOPICS_MAX) {
            searches.push(in_topic(admin, origin, topic));
        }
        for one in join_all(searches).await {
            all.found.extend(one.found);
            all.remarks.extend(one.remarks);
        }
        if topics.len() > TOPICS_MAX {
            all.remarks.push(format!(
                "Not searched: {}.",
                counted(topics.len() - TOPICS_MAX, "further topic")
            ));
        }
        all
    }
}

async fn in_topic(admin: &Admin, origin: &ConsumerRecord, topic: &str) -> DerivedRecords {
    let mut found = Vec::new();
    let mut gaps = within("the search", search(admin, origin, topic, &mut found))
        .await
        .unwrap_or_else(|error| vec![format!("{}.", error.to_string().trim_end_matches('.'))]);
    if found.is_empty() && gaps.is_empty() {
        gaps.push("none within a minute of its time.".to_owned());
    }
    DerivedRecords { found, remarks: gaps.iter().map(|gap| format!("In {topic}: {gap}")).collect() }
}

/// Adds to `found`, which so outlasts a timeout. Returns reasons why records may be missing.
async fn search(
    admin: &Admin,
    origin: &ConsumerRecord,
    topic: &str,
    found: &mut Vec<Derived>,
) -> Result<Vec<String>, Error> {
    let image = admin.cluster().refresh(Topics::Named { names: &[topic], create: false }).await?;
    let Some(metadata) = image.topic(topic).cloned() else {
        return Err(image
            .refused
            .get(topic)
            .copied()
            .unwrap_or(ErrorCode::UnknownTopicOrPartition)
            .into());
    };
    let source = Source {
        admin: admin.clone(),
        topic: metadata,
        partition: None,
        isolation: IsolationLevel::ReadCommitted,
    };
    let mut search =
        Search::open(&source, Start::Time(origin.timestamp.max(0)), &Cursor::default()).await?;
    let mut read = 0;
    while !search.is_done() {
        if read == READ_MAX || found.len() == FOUND_MAX {
            return Ok(vec![format!("the search ended after {} records.", count(read))]);
        }
        let Some(record) = search.take().await? else { continue };
        if record.timestamp > origin.timestamp.saturating_add(SOON_MS) {
            break;
        }
        read += 1;
        let Some(evidence) = evidence(origin, &record) else { continue };
        if evidence == Evidence::SameTrace {
            found.retain(|one| one.evidence == Evidence::SameTrace);
        } else if !found.is_empty() {
            continue;
        }
        found.push(Derived {
            topic: topic.to_owned(),
            partition: record.partition,
            offset: record.offset,
            evidence,
        });
        if trace(origin).is_none() {
            break;
        }
    }
    Ok(search.gaps())
}

/// A record of another trace has not come of `origin`, whatever its key.
fn evidence(origin: &ConsumerRecord, other: &ConsumerRecord) -> Option<Evidence> {
    if other.topic_partition() == origin.topic_partition() && other.offset <= origin.offset {
        return None;
    }
    if let Some((own, others)) = trace(origin).zip(trace(other)) {
        return (own == others).then_some(Evidence::SameTrace);
    }
    let has_key = origin.key.is_some() && other.key == origin.key;
    (has_key && other.timestamp >= origin.timestamp).then_some(Evidence::SameKey)
}

fn trace(record: &ConsumerRecord) -> Option<&[u8]> {
    let header = record.headers.iter().rfind(|header| *header.key == *TRACE)?;
    header.value.as_deref().filter(|value| !value.is_empty())
}
