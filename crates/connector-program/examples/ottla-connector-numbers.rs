//! A source connector that runs as an external program. It emits one number per second and resumes
//! where it left off after a restart.
//!
//! Build it with `cargo build --release --example ottla-connector-numbers`, add the program's
//! directory to the worker's `plugin.path`, and create a connector with the class `Numbers`.

use std::process::ExitCode;
use std::time::Duration;

use ottla_connector_program::api::config::{ConfigDef, ConfigKey, ConfigType, Properties, checks};
use ottla_connector_program::api::data::{Schema, SchemaAndValue, SchemaType, Value};
use ottla_connector_program::api::json::Json;
use ottla_connector_program::api::record::ConnectRecord;
use ottla_connector_program::api::{
    BoxFuture, ConnectError, Connector, SourceConnector, SourceOffsets, SourceRecord, SourceTask,
};

struct Numbers;

impl Connector for Numbers {
    fn class(&self) -> &'static str {
        "com.acme.NumbersConnector"
    }

    fn task_class(&self) -> &'static str {
        "com.acme.NumbersTask"
    }

    fn version(&self) -> &'static str {
        env!("CARGO_PKG_VERSION")
    }

    fn config(&self) -> ConfigDef {
        ConfigDef::new([ConfigKey::new(
            "topic",
            ConfigType::String,
            "Topic to write the numbers to.",
        )
        .check(checks::non_empty)])
    }

    fn task_configs(
        &self,
        config: &Properties,
        _tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        Ok(vec![config.clone()])
    }
}

impl SourceConnector for Numbers {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async move {
            let settings = self.config().parse(config)?;
            let offset = offsets.offset(&partition());
            let next = offset.and_then(|offset| offset.get("next")?.as_i64());
            let task = Task { topic: settings.string("topic"), next: next.unwrap_or(0) };
            Ok(Box::new(task) as Box<dyn SourceTask>)
        })
    }
}

/// Returns the only source partition, under which the offset is stored.
fn partition() -> Json {
    Json::object([("series", Json::from("numbers"))])
}

struct Task {
    topic: String,
    next: i64,
}

impl SourceTask for Task {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let number =
                SchemaAndValue::new(Schema::new(SchemaType::Int64), Value::Int64(self.next));
            self.next += 1;
            Ok(vec![SourceRecord {
                record: ConnectRecord::new(&self.topic, number),
                partition: partition(),
                offset: Json::object([("next", Json::Integer(self.next))]),
            }])
        })
    }
}

fn main() -> ExitCode {
    ottla_connector_program::source(Numbers)
}
