//! Checks for `--verify` that records do not refer to schemas which no mirror copies.

use bytes::Bytes;
use ottla_metadata::MetadataImage;
use ottla_mirror::config::{SCHEMAS_TOPIC, SCHEMAS_URL};
use ottla_mirror::protocol::Finding;
use ottla_mirror::state::{Mirror, MirrorTopic, Stored};
use ottla_registry::framing::{KEY_HEADER, SchemaId, VALUE_HEADER};
use ottla_wire::records::{Batches, RecordView};

use super::has_url;
use crate::link::Link;
use crate::source::MirrorError;

/// The number of records, and their decompressed bytes, that are examined in each sample.
const RECORDS_MAX: usize = 100;
const BATCH_BYTES_MAX: usize = 16 << 20;

/// A serialized `long` starts with a zero byte too. Its size, and an ID that no registry has reached,
/// tell it from a schema ID.
const LONG_BYTES: usize = 8;
const LIKELY_ID_MAX: i32 = 1 << 24;

/// Returns true if this or another mirror has copied the source's schemas.
pub(crate) fn are_copied(link: &Link, image: &MetadataImage) -> bool {
    let source_id = Mirror::get(image, &link.name).and_then(|mirror| mirror.source_cluster_id);
    let mirrors = Mirror::all(image);
    let topic = MirrorTopic::current(image, SCHEMAS_TOPIC);
    mirrors
        .iter()
        .any(|(_, other)| other.source_cluster_id == source_id && has_url(&other.properties))
        || topic.is_some_and(|topic| Some(topic.source.cluster_id) == source_id)
}

/// Returns true for a SQL query's internal topic, whose binary values can resemble schema IDs.
pub(crate) fn has_query_state(topic: &str) -> bool {
    topic.starts_with("_confluent-ksql-")
}

/// Returns true if one of the first records of a sample seems to have a schema ID.
pub(crate) fn has_schema_id(sample: Bytes) -> bool {
    let batches = Batches::new(sample).map_while(Result::ok);
    let mut left = RECORDS_MAX;
    for batch in batches.filter(|batch| !batch.view().header().is_control()) {
        let Ok(records) = batch.records(BATCH_BYTES_MAX) else { continue };
        for record in records.views().map_while(Result::ok) {
            if refers_to_schema(&record) {
                return true;
            }
            left -= 1;
            if left == 0 {
                return false;
            }
        }
    }
    false
}

/// Returns the finding for a topic whose records refer to schemas that are not copied.
pub(crate) async fn missing(link: &Link, topic: &str) -> Result<Finding, MirrorError> {
    let metadata = link.source.metadata(None).await?;
    let problem = format!(
        "The records of topic '{topic}' seem to have schema IDs, but no schemas are copied. A registry \
         on the destination would give these IDs to other schemas."
    );
    Ok(if !metadata.topics.contains_key(SCHEMAS_TOPIC) {
        Finding::unchecked(format!(
            "{problem} Set {}, unless the applications keep their registry.",
            SCHEMAS_URL.name
        ))
    } else if link.config.excludes_by_name(SCHEMAS_TOPIC) {
        Finding::excluded(problem)
    } else {
        Finding::difference(format!(
            "{problem} Use --start with the topic {SCHEMAS_TOPIC}, or add it to topics.exclude if the \
             applications keep their registry."
        ))
    })
}

fn refers_to_schema(record: &RecordView<'_>) -> bool {
    let has_id = |bytes: &[u8]| match SchemaId::split(bytes) {
        Some((SchemaId::Id(id), _)) => {
            (1..LIKELY_ID_MAX).contains(&id) && bytes.len() != LONG_BYTES
        }
        _ => false,
    };
    record.key.into_iter().chain(record.value).any(has_id)
        || record
            .headers()
            .any(|header| [KEY_HEADER, VALUE_HEADER].map(str::as_bytes).contains(&header.key))
}
