//! Reruns join and aggregation cases with four partitions and checks that the results match the
//! single-partition run.

use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_client::wire::murmur2::partition_for_key;
use ottla_sql::Engine;
use ottla_sql::catalog::KeyWindow;
use ottla_sql::engine::PersistentQuery;
use ottla_sql::formats::codec;
use ottla_sql::stored::write_row;
use ottla_streams_core::task::ProducerRecord;

use crate::case::Case;
use crate::partitioned;
use crate::records::{Part, Record, source_of};

/// The number of queries compared.
pub static COMPARED: AtomicUsize = AtomicUsize::new(0);
/// The number of join or aggregation queries skipped.
pub static SKIPPED: AtomicUsize = AtomicUsize::new(0);

/// Compares the results of a query over its input records.
pub fn compare(
    engine: &Engine,
    case: &Case,
    query: &PersistentQuery,
    records: &[(String, Record)],
) -> Result<(), String> {
    let sql = case.statements.join(" ").to_uppercase();
    if records.is_empty() || !(sql.contains("JOIN ") || sql.contains("GROUP BY")) {
        return Ok(());
    }
    if depends_on_partitions(&sql, records) {
        SKIPPED.fetch_add(1, Ordering::Relaxed);
        return Ok(());
    }
    COMPARED.fetch_add(1, Ordering::Relaxed);
    let inputs: Vec<_> =
        records.iter().map(|(topic, record)| input(engine, topic, record)).collect();
    // Protobuf writes map entries in arbitrary order.
    let part = Part::value(source_of(engine, &query.sink_topic).ok_or("there is no sink")?);
    let codec =
        codec(part.format, &part.layout(), &engine.schemas).map_err(|error| error.message)?;
    let normalize = |result: ProducerRecord| {
        let row = result.value.as_ref().and_then(|value| codec.read(value).ok());
        ProducerRecord { value: row.map(|row| write_row(&row).into()).or(result.value), ..result }
    };
    partitioned::compare(&query.topology, &query.config, &inputs, normalize).map(drop)
}

/// Returns true if the results legitimately depend on the number of partitions: they include a
/// record's position, or they depend on stream time, which is tracked per partition. Stream time
/// determines when a window closes, and therefore when a final result or an unmatched outer join
/// row is emitted, and whether an out-of-order record is late. The test function `BAD_UDF` counts
/// its calls, so a query that uses it is not repeatable.
fn depends_on_partitions(sql: &str, records: &[(String, Record)]) -> bool {
    let has = |words: &[&str]| words.iter().any(|word| sql.contains(word));
    let is_in_order =
        records.is_sorted_by_key(|(_, record)| record.timestamp) && !has(&["TIMESTAMP="]);
    let is_outer_join = has(&["LEFT ", "RIGHT ", "FULL "]);
    has(&["ROWPARTITION", "ROWOFFSET", "EMIT FINAL", "BAD_UDF"])
        || has(&["GRACE PERIOD"]) && (is_outer_join || !is_in_order)
}

fn input(engine: &Engine, topic: &str, record: &Record) -> ProducerRecord {
    let format = source_of(engine, topic).map(|source| &source.format);
    let window_bytes = match format.and_then(|format| format.window) {
        None => 0,
        Some(KeyWindow::Session) => 16,
        Some(_) => 8,
    };
    let key = record.key.as_ref().map(|key| key.slice(..key.len().saturating_sub(window_bytes)));
    // A query must not rely on how keys with a schema ID are partitioned, so each such topic uses
    // its own hash.
    let has_schema_id = format.is_some_and(|format| format.key.kind.uses_registry());
    let salted =
        key.as_ref().filter(|_| has_schema_id).map(|key| [topic.as_bytes(), &key[..]].concat());
    ProducerRecord {
        topic: topic.into(),
        partition: salted.map(|key| partition_for_key(&key, 4)),
        partition_by: key,
        key: record.key.clone(),
        value: record.value.clone(),
        timestamp: Some(record.timestamp),
        headers: record.headers.clone(),
    }
}
