//! Parses a step's options: names, serdes, stores and windows. An option is `None` if the step sets
//! none of its fields.

use std::sync::Arc;

use ottla_streams::dsl::{
    AnyWindows, AutoOffsetReset, BufferConfig, Consumed, Grouped, Joined, Materialized, Produced,
    Repartitioned, StoreType, StreamJoined, Suppressed,
};
use ottla_streams::extractor::{
    ConsumedRecord, FailOnInvalidTimestamp, LogAndSkipOnInvalidTimestamp, TimestampExtractor,
    TimestampExtractorRef, UsePartitionTimeOnInvalidTimestamp,
};
use ottla_streams::serde::SerdeRef;
use ottla_streams::store::{StoreBuilder, StoreSupplier, Stores};
use ottla_streams::value::Value;
use ottla_streams::windows::{
    JoinWindows, SessionWindows, SlidingWindows, TimeWindows, UnlimitedWindows,
};
use ottla_streams::{Error, ErrorKind, Result};
use serde_json::Value as Json;

use crate::functions::{evaluate, scope};
use crate::types;

pub fn text<'a>(node: &'a Json, field: &str) -> Option<&'a str> {
    node.get(field)?.as_str()
}

pub fn owned(node: &Json, field: &str) -> Option<String> {
    text(node, field).map(str::to_owned)
}

pub fn names<'a>(node: &'a Json, field: &str) -> Vec<&'a str> {
    node[field].as_array().into_iter().flatten().filter_map(Json::as_str).collect()
}

pub fn has_any(node: &Json, fields: &[&str]) -> bool {
    fields.iter().any(|field| node.get(field).is_some())
}

fn millis(node: &Json, field: &str) -> Option<i64> {
    node.get(field)?.as_i64()
}

fn serde(node: &Json, field: &str) -> Option<SerdeRef> {
    text(node, field).map(types::serde)
}

/// Returns the topic's serde, unless the step names another serde or asks for the configured
/// default.
fn topic_serde(topics: &Json, step: &Json, part: &str) -> Option<SerdeRef> {
    let named = serde(step, &format!("{part}_serde"));
    if named.is_some() || step.get("serdes").is_some() {
        return named;
    }
    let topic = step.get("topics").map_or(&step["topic"], |topics| &topics[0]).as_str()?;
    text(&topics[topic], part).map(types::serde)
}

pub fn consumed(topics: &Json, step: &Json) -> Consumed {
    Consumed {
        name: owned(step, "name"),
        key_serde: topic_serde(topics, step, "key"),
        value_serde: topic_serde(topics, step, "value"),
        timestamp_extractor: text(step, "extractor").map(extractor),
        offset_reset_policy: text(step, "reset").map(|reset| match reset {
            "earliest" => AutoOffsetReset::Earliest,
            "latest" => AutoOffsetReset::Latest,
            _ => AutoOffsetReset::None,
        }),
    }
}

pub fn produced(topics: &Json, step: &Json) -> Produced {
    Produced {
        name: owned(step, "name"),
        key_serde: topic_serde(topics, step, "key"),
        value_serde: topic_serde(topics, step, "value"),
    }
}

pub fn repartitioned(step: &Json) -> Repartitioned {
    Repartitioned {
        name: owned(step, "name"),
        key_serde: serde(step, "key_serde"),
        value_serde: serde(step, "value_serde"),
        number_of_partitions: millis(step, "partitions").map(|number| number as i32),
    }
}

pub fn grouped(step: &Json) -> Option<Grouped> {
    has_any(step, &["name", "key_serde", "value_serde"]).then(|| Grouped {
        name: owned(step, "name"),
        key_serde: serde(step, "key_serde"),
        value_serde: serde(step, "value_serde"),
    })
}

pub fn joined(step: &Json) -> Joined {
    Joined {
        name: owned(step, "name"),
        key_serde: serde(step, "key_serde"),
        value_serde: serde(step, "value_serde"),
        other_value_serde: serde(step, "other_value_serde"),
        grace_period: millis(step, "grace"),
    }
}

pub fn stream_joined(step: &Json) -> Result<StreamJoined> {
    Ok(StreamJoined {
        name: owned(step, "name"),
        store_name: owned(step, "store_name"),
        key_serde: serde(step, "key_serde"),
        value_serde: serde(step, "value_serde"),
        other_value_serde: serde(step, "other_value_serde"),
        this_store_supplier: step.get("this_store").map(supplier).transpose()?,
        other_store_supplier: step.get("other_store").map(supplier).transpose()?,
        ..StreamJoined::default()
    })
}

pub fn materialized(step: &Json) -> Result<Option<Materialized>> {
    let Some(store) = step.get("store") else { return Ok(None) };
    Ok(Some(Materialized {
        store_name: owned(store, "name"),
        store_supplier: store.get("supplier").map(|_| supplier(store)).transpose()?,
        store_type: text(store, "type").map(|kind| match kind {
            "inMemory" => StoreType::InMemory,
            _ => StoreType::Persistent,
        }),
        key_serde: serde(store, "key_serde"),
        value_serde: serde(store, "value_serde"),
        retention: millis(store, "retention"),
        caching_disabled: store["caching"] == false,
        logging_disabled: store["logging"] == false,
        ..Materialized::default()
    }))
}

/// Options for `reduce` and `aggregate`, which accept a name only if a store is also given.
pub fn aggregate_store(step: &Json) -> Result<Option<Materialized>> {
    match materialized(step)? {
        None if step.get("name").is_some() => Ok(Some(Materialized::default())),
        materialized => Ok(materialized),
    }
}

pub fn store_builder(store: &Json) -> Result<StoreBuilder> {
    let key = serde(store, "key_serde");
    let value = serde(store, "value_serde");
    let mut builder = if store["timestamped"] == true {
        Stores::timestamped_store_builder(supplier(store)?, key, value)
    } else {
        Stores::store_builder(supplier(store)?, key, value)
    };
    if store["caching"] == true {
        builder = builder.with_caching_enabled();
    }
    Ok(if store["logging"] == false { builder.with_logging_disabled() } else { builder })
}

fn supplier(store: &Json) -> Result<StoreSupplier> {
    let name = text(store, "name").expect("expected a store name");
    let retention = millis(store, "retention").unwrap_or_default();
    let size = millis(store, "size").unwrap_or_default();
    let duplicates = store["duplicates"] == true;
    match text(store, "supplier").expect("a supplier") {
        "persistentKeyValueStore" => Ok(Stores::persistent_key_value_store(name)),
        "inMemoryKeyValueStore" => Ok(Stores::in_memory_key_value_store(name)),
        "lruMap" => {
            Ok(Stores::lru_map(name, millis(store, "entries").unwrap_or_default() as usize))
        }
        "persistentVersionedKeyValueStore" => match millis(store, "segment") {
            Some(segment) => {
                Stores::persistent_versioned_key_value_store_with_segments(name, retention, segment)
            }
            None => Stores::persistent_versioned_key_value_store(name, retention),
        },
        "persistentWindowStore" => {
            Stores::persistent_window_store(name, retention, size, duplicates)
        }
        "inMemoryWindowStore" => Stores::in_memory_window_store(name, retention, size, duplicates),
        "persistentSessionStore" => Stores::persistent_session_store(name, retention),
        "inMemorySessionStore" => Stores::in_memory_session_store(name, retention),
        other => panic!("no such supplier: {other}"),
    }
}

pub fn windows(step: &Json) -> Result<AnyWindows> {
    let windows = &step["windows"];
    let duration = |field: &str| millis(windows, field).unwrap_or_default();
    Ok(match text(windows, "type") {
        Some("TimeWindows") => {
            let time = TimeWindows::of_size_and_grace(duration("size"), duration("grace"))?;
            match millis(windows, "advance") {
                Some(advance) => time.advance_by(advance)?.into(),
                None => time.into(),
            }
        }
        Some("SlidingWindows") => {
            SlidingWindows::of_time_difference_and_grace(duration("difference"), duration("grace"))?
                .into()
        }
        Some("SessionWindows") => {
            SessionWindows::of_inactivity_gap_and_grace(duration("gap"), duration("grace"))?.into()
        }
        _ => UnlimitedWindows::of().start_on(duration("start"))?.into(),
    })
}

pub fn join_windows(step: &Json) -> Result<JoinWindows> {
    let windows = &step["windows"];
    let duration = |field: &str| millis(windows, field).unwrap_or_default();
    let mut join =
        JoinWindows::of_time_difference_and_grace(duration("difference"), duration("grace"))?;
    if let Some(before) = millis(windows, "before") {
        join = join.before(before)?;
    }
    match millis(windows, "after") {
        Some(after) => join.after(after),
        None => Ok(join),
    }
}

pub fn suppressed(step: &Json) -> Result<Suppressed> {
    let buffer_json = &step["buffer"];
    let limit = |field: &str| millis(buffer_json, field).map(|limit| limit as usize);
    let mut buffer = match (limit("records"), limit("bytes")) {
        (Some(records), _) => BufferConfig::max_records(records),
        (_, Some(bytes)) => BufferConfig::max_bytes(bytes),
        _ => BufferConfig::unbounded(),
    };
    match text(buffer_json, "full") {
        Some("emitEarlyWhenFull") => buffer = buffer.emit_early_when_full(),
        Some(_) => buffer = buffer.shut_down_when_full(),
        None => {}
    }
    let suppressed = match text(step, "until") {
        Some("windowCloses") => Suppressed::until_window_closes(buffer)?,
        _ => Suppressed::until_time_limit(millis(step, "time").unwrap_or_default(), buffer),
    };
    Ok(match text(step, "name") {
        Some(name) => suppressed.with_name(name),
        None => suppressed,
    })
}

fn extractor(name: &str) -> TimestampExtractorRef {
    match name {
        "FailOnInvalidTimestamp" => Arc::new(FailOnInvalidTimestamp),
        "LogAndSkipOnInvalidTimestamp" => Arc::new(LogAndSkipOnInvalidTimestamp),
        "UsePartitionTimeOnInvalidTimestamp" => Arc::new(UsePartitionTimeOnInvalidTimestamp),
        expression => Arc::new(ExpressionExtractor(expression.to_owned())),
    }
}

/// Timestamp extractor that evaluates an expression.
struct ExpressionExtractor(String);

impl TimestampExtractor for ExpressionExtractor {
    fn extract(&self, record: &ConsumedRecord, partition_time: i64) -> Result<i64> {
        let mut scope = scope(record.key.as_ref(), record.value.as_ref());
        scope.insert("timestamp".to_owned(), Some(Value::new(record.timestamp)));
        scope.insert("partition_time".to_owned(), Some(Value::new(partition_time)));
        let missing = || Error::new(ErrorKind::NullPointer, "a timestamp cannot be null");
        Ok(*evaluate(&self.0, &scope)?.ok_or_else(missing)?.cast::<i64>()?)
    }
}
