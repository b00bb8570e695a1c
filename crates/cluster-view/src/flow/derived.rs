//! Searches the output topics of a record's readers for records derived from it.
//!
//! Kafka does not track lineage. However, query results and dead-letter records preserve the
//! original headers, and usually the key and timestamp, so a short search from that timestamp is
//! enough. The search uses the user's credentials. It returns only record locations, which need no
//! masking.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use ottla_client::admin::IsolationLevel;
use ottla_client::cluster::Topics;
use ottla_client::{Admin, ConsumerRecord, Error, ErrorCode};

use super::Flow;
use crate::format::{count, pluralize};
use crate::records::{Cursor, Search, Source, StartPosition};
use crate::timeouts::with_timeout;

/// Limits on topics searched, records read per topic, and matches per topic.
const TOPICS_MAX: usize = 4;
const READ_MAX: usize = 10_000;
const FOUND_MAX: usize = 10;
/// How far past the original record's timestamp the search extends.
const SEARCH_WINDOW_MS: i64 = 60_000;
/// The W3C Trace Context header.
const TRACE_HEADER: &[u8] = b"traceparent";

/// The evidence that a record was derived from another record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    SameTrace,
    /// The first record with the same key at or after the original's timestamp. This is a
    /// heuristic.
    SameKey,
}

/// The location of a derived record.
#[derive(Clone, Debug)]
pub struct DerivedRecord {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    pub evidence: Evidence,
}

/// The result of a search for derived records.
#[derive(Debug, Default)]
pub struct DerivedRecords {
    pub found: Vec<DerivedRecord>,
    /// Notes about topics that had no match or were not searched completely.
    pub notes: Vec<String>,
}

impl Flow {
    /// Searches the readers' output topics for records derived from `origin`.
    pub async fn derived(&self, admin: &Admin, origin: &ConsumerRecord) -> DerivedRecords {
        let topics: BTreeSet<&String> =
            self.readers.iter().flat_map(|reader| &reader.outputs).collect();
        let mut all = DerivedRecords::default();
        if !topics.is_empty() && origin.key.is_none() && trace(origin).is_none() {
            all.notes.push(
                "Derived records cannot be found: this record has neither a key nor a \
                 traceparent header."
                    .to_owned(),
            );
            return all;
        }
        let mut searches = Vec::new();
        for topic in topics.iter().take(TOPICS_MAX) {
            searches.push(in_topic(admin, origin, topic));
        }
        for item in join_all(searches).await {
            all.found.extend(item.found);
            all.notes.extend(item.notes);
        }
        if topics.len() > TOPICS_MAX {
            all.notes.push(format!(
                "Not searched: {}.",
                pluralize(topics.len() - TOPICS_MAX, "more topic")
            ));
        }
        all
    }
}

async fn in_topic(admin: &Admin, origin: &ConsumerRecord, topic: &str) -> DerivedRecords {
    let mut found = Vec::new();
    let mut gaps = with_timeout("the search", search(admin, origin, topic, &mut found))
        .await
        .unwrap_or_else(|error| vec![format!("{}.", error.to_string().trim_end_matches('.'))]);
    if found.is_empty() && gaps.is_empty() {
        gaps.push("none within a minute of this record's timestamp.".to_owned());
    }
    DerivedRecords { found, notes: gaps.iter().map(|gap| format!("In {topic}: {gap}")).collect() }
}

/// Appends matches to `found`, so that they survive a timeout. Returns the reasons why the result
/// may be incomplete.
async fn search(
    admin: &Admin,
    origin: &ConsumerRecord,
    topic: &str,
    found: &mut Vec<DerivedRecord>,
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
        Search::open(&source, StartPosition::Time(origin.timestamp.max(0)), &Cursor::default())
            .await?;
    let mut read = 0;
    while !search.is_done() {
        if read == READ_MAX || found.len() == FOUND_MAX {
            return Ok(vec![format!("the search ended after {} records.", count(read))]);
        }
        let Some(record) = search.take().await? else { continue };
        if record.timestamp > origin.timestamp.saturating_add(SEARCH_WINDOW_MS) {
            break;
        }
        read += 1;
        let Some(evidence) = evidence(origin, &record) else { continue };
        if evidence == Evidence::SameTrace {
            found.retain(|item| item.evidence == Evidence::SameTrace);
        } else if !found.is_empty() {
            continue;
        }
        found.push(DerivedRecord {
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

/// Checks whether `other` was derived from `origin`. A record from a different trace never matches,
/// even if it has the same key.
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
    let header = record.headers.iter().rfind(|header| *header.key == *TRACE_HEADER)?;
    header.value.as_deref().filter(|value| !value.is_empty())
}
