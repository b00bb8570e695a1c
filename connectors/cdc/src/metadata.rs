//! Debezium's settings for optional metadata that the sources do not produce.
//!
//! Keys and rows are the same without this metadata, so a request for it only causes a warning.

use ottla_connect_api::config::{ConfigKey, ConfigType, Settings};

use crate::keys::{low, mode};

/// Each setting, and what is missing if it is enabled.
const UNSUPPORTED: [(&str, &str); 7] = [
    (
        "provide.transaction.metadata",
        "there is no transaction topic, and the transaction field is null",
    ),
    ("column.propagate.source.type", "schemas lack the __debezium.source.column parameters"),
    ("datatype.propagate.source.type", "schemas lack the __debezium.source.column parameters"),
    ("include.schema.comments", "schemas lack the comments of tables and columns"),
    ("extended.headers.enabled", "records lack the __debezium.context headers"),
    ("notification.sink.topic.name", "no notifications are written"),
    ("sourceinfo.struct.maker", "the source field has only its standard fields"),
];

/// Returns the definitions of the settings.
pub fn keys() -> impl Iterator<Item = ConfigKey> {
    let documentation = "Not supported. The task runs without this metadata and reports a warning.";
    UNSUPPORTED.iter().map(move |(name, _)| low(name, ConfigType::String, documentation).or(""))
}

/// Reports a warning for each setting that is enabled.
pub fn warn_if_requested(settings: &Settings) {
    for (name, consequence) in UNSUPPORTED {
        if !matches!(mode(settings, name).as_str(), "" | "false") {
            ottla_connect_warnings::warn(name, format!("{name} is not supported: {consequence}"));
        }
    }
}
