//! The output of the verifiable producer and consumers: one JSON event per line.

use std::time::{SystemTime, UNIX_EPOCH};

use ottla_client::TopicPartition;
use ottla_tool_options::message_json::json_string;
use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::output;

/// Prints an event. `rest` holds its remaining fields, each preceded by a comma.
pub(crate) fn event(name: &str, rest: &str) -> Result<(), EarlyExit> {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    output::line(format_args!("{{\"timestamp\":{},\"name\":\"{name}\"{rest}}}", since.as_millis()))
}

/// Formats bytes as a JSON string or `null`.
pub(crate) fn text(bytes: Option<&[u8]>) -> String {
    bytes.map_or_else(|| "null".to_owned(), |bytes| json_string(&String::from_utf8_lossy(bytes)))
}

/// Formats partitions as a JSON array.
pub(crate) fn partitions(partitions: &[TopicPartition]) -> String {
    let formatted: Vec<String> =
        partitions.iter().map(|key| format!("{{{}}}", fields(key))).collect();
    format!("[{}]", formatted.join(","))
}

/// Formats the topic and partition fields, without braces.
pub(crate) fn fields(key: &TopicPartition) -> String {
    format!("\"topic\":{},\"partition\":{}", json_string(&key.topic), key.partition)
}
