//! Reconstructs rows from the change events in a topic.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_client::admin::IsolationLevel;
use ottla_client::consumer::{Consumer, ConsumerConfig, OffsetReset};
use ottla_connect::api::data::long_decimal;
use ottla_connect::api::json::Json;

use super::kinds::ColumnType;
use crate::clients::node::Node;

/// The placeholder for a large value that an update did not change.
const PLACEHOLDER: &str = "__debezium_unavailable_value";

/// A row's columns and their values.
pub type Row = BTreeMap<String, Json>;

/// Applies all events in a topic and returns the resulting rows by key.
pub async fn rows(node: &Node, topic: &str) -> BTreeMap<String, Row> {
    let config = ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        isolation: IsolationLevel::ReadCommitted,
        ..ConsumerConfig::new(&node.address, None)
    };
    let mut consumer = Consumer::new(config).expect("the config is valid");
    let partitions = consumer.partitions_of(topic).await.expect("the server responds");
    consumer.assign(&partitions).await.expect("assign succeeds");
    let mut rows = BTreeMap::new();
    for (partition, end) in consumer.end_offsets(&partitions).await.expect("the server responds") {
        while consumer.position(&partition).await.expect("the lookup succeeds") < end {
            for record in consumer.poll(Duration::from_millis(50)).await.expect("the poll succeeds")
            {
                let payload = |bytes: &[u8]| {
                    Json::parse(bytes)
                        .expect("valid JSON")
                        .get("payload")
                        .cloned()
                        .expect("a payload")
                };
                let key = payload(record.key.as_ref().expect("a key")).to_string();
                // A tombstone follows the deletion.
                if let Some(value) = &record.value {
                    apply(&mut rows, key, &payload(value));
                }
            }
        }
    }
    rows
}

fn apply(rows: &mut BTreeMap<String, Row>, key: String, event: &Json) {
    let Some(Json::Object(after)) = event.get("after") else {
        rows.remove(&key);
        return;
    };
    let known = rows.remove(&key).unwrap_or_default();
    let value = |(column, value): &(String, Json)| {
        let value = match known.get(column) {
            Some(known) if is_unchanged_placeholder(value) => known,
            _ => value,
        };
        (column.clone(), value.clone())
    };
    rows.insert(key, after.iter().map(value).collect());
}

fn is_unchanged_placeholder(value: &Json) -> bool {
    match value {
        Json::String(text) => *text == PLACEHOLDER || *text == BASE64_STANDARD.encode(PLACEHOLDER),
        Json::Array(items) => {
            let placeholder_bytes = PLACEHOLDER.bytes().map(|byte| Some(i64::from(byte)));
            items.len() == PLACEHOLDER.len() && items.iter().map(Json::as_i64).eq(placeholder_bytes)
        }
        _ => false,
    }
}

/// Formats a value to match [`ColumnType::event`].
pub fn text(kind: &ColumnType, value: &Json) -> String {
    match value {
        Json::Null => "-".to_owned(),
        // Events encode the decimal as bytes.
        Json::String(bytes) if kind.name == "amount" => {
            long_decimal::text(&BASE64_STANDARD.decode(bytes).expect("bytes"), 30)
        }
        Json::String(text) => text.clone(),
        other => other.to_string(),
    }
}
