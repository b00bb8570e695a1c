//! The file source and sink, which map each line to one record.

mod content;
mod directory;
mod lines;
mod path_reader;
mod rotated;
mod single;
mod sink;
mod source;

use ottla_connect_api::config::{ConfigKey, ConfigType, Importance, Properties};
pub use sink::FileStreamSink;
pub use source::FileStreamSource;

const FILE: &str = "file";

fn file_key(documentation: &'static str) -> ConfigKey {
    ConfigKey::new(FILE, ConfigType::String, documentation).or_null().importance(Importance::High)
}

/// Returns a single task configuration, identical to the connector's.
fn one_task(config: &Properties) -> Vec<Properties> {
    vec![config.clone()]
}
