//! The pipeline between a connector and a topic: transforms, their predicates, and converters.

use bytes::Bytes;
use ottla_client::{ConsumerRecord, RecordHeader};
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;
use ottla_connect_api::convert::{Converter, TopicHeader};
use ottla_connect_api::data::SchemaAndValue;
use ottla_connect_api::record::{ConnectRecord, Header};
use ottla_connect_api::removal::has_former_names;
use ottla_connect_api::transform::{self, Found, Predicate, PredicatePlugin, Transform};

use super::Context;
use super::errors::{ErrorPolicy, RecordFailure, Stage};
use crate::settings::with_prefix;

/// A converter with its class.
struct NamedConverter {
    stage: Stage,
    class: &'static str,
    converter: Box<dyn Converter>,
}

impl NamedConverter {
    /// Fetches what the converter needs for a value, such as its schema, and converts the value.
    async fn write(
        &self,
        policy: &ErrorPolicy,
        topic: &str,
        headers: &mut Vec<TopicHeader>,
        value: &SchemaAndValue,
        report: &mut impl FnMut(RecordFailure<'_>),
    ) -> StageResult<Option<Bytes>> {
        let Self { stage, class, converter } = self;
        let fetch = || converter.prepare_to_bytes(topic, value);
        let Some(()) = policy.prepare(*stage, class, fetch, report).await? else { return Ok(None) };
        let convert = || converter.to_bytes_with_headers(topic, headers, value);
        policy.attempt(*stage, class, convert, report).await
    }

    /// The reverse of [`write`](Self::write).
    async fn read(
        &self,
        policy: &ErrorPolicy,
        topic: &str,
        headers: &[TopicHeader],
        bytes: Option<&Bytes>,
        report: &mut impl FnMut(RecordFailure<'_>),
    ) -> StageResult<SchemaAndValue> {
        let Self { stage, class, converter } = self;
        let fetch = || converter.prepare_to_value_with_headers(topic, headers, bytes);
        let Some(()) = policy.prepare(*stage, class, fetch, report).await? else { return Ok(None) };
        let convert = || converter.to_value_with_headers(topic, headers, bytes);
        policy.attempt(*stage, class, convert, report).await
    }
}

struct Step {
    class: String,
    transform: Box<dyn Transform>,
    can_merge_key_names: bool,
    /// The predicate, and the result for which the transform applies.
    condition: Option<(Predicate, bool)>,
}

/// A connector's transforms and converters.
pub struct Stages {
    steps: Vec<Step>,
    key: NamedConverter,
    value: NamedConverter,
    headers: NamedConverter,
}

/// The serialized key, value and headers of a record.
pub struct Converted {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<RecordHeader>,
}

/// The result of a stage. `Ok(None)` means that the record is skipped, for example after a
/// tolerated error.
pub type StageResult<T> = Result<Option<T>, ConnectError>;

impl Stages {
    /// Creates the plugins that the connector configures, falling back to the worker's converters.
    ///
    /// # Errors
    /// Fails if a plugin cannot be created.
    pub fn new(context: &Context, config: &Properties) -> Result<Stages, ConnectError> {
        Ok(Stages {
            steps: steps(config)?,
            key: converter(context, config, Stage::KeyConverter, "key")?,
            value: converter(context, config, Stage::ValueConverter, "value")?,
            headers: converter(context, config, Stage::HeaderConverter, "header")?,
        })
    }

    /// Applies all transforms. `Ok(None)` means that the record was dropped or skipped.
    ///
    /// # Errors
    /// An error fails the task.
    pub async fn transform(
        &self,
        policy: &ErrorPolicy,
        record: ConnectRecord,
        report: &mut impl FnMut(RecordFailure<'_>),
    ) -> StageResult<ConnectRecord> {
        let mut record = record;
        for step in &self.steps {
            if step
                .condition
                .as_ref()
                .is_some_and(|(predicate, result)| predicate.test(&record) != *result)
            {
                continue;
            }
            // The former key could become the key of a row that remains.
            if step.can_merge_key_names && has_former_names(&record) {
                return Ok(None);
            }
            let attempt = || step.transform.apply(record.clone());
            let result =
                policy.attempt(Stage::Transformation, &step.class, attempt, report).await?;
            match result.flatten() {
                Some(changed) => record = changed,
                None => return Ok(None),
            }
        }
        Ok(Some(record))
    }

    /// Converts a source record to bytes.
    ///
    /// # Errors
    /// An error fails the task.
    pub async fn to_bytes(
        &self,
        policy: &ErrorPolicy,
        record: &ConnectRecord,
        report: &mut impl FnMut(RecordFailure<'_>),
    ) -> StageResult<Converted> {
        let topic = &record.topic;
        let mut headers = Vec::with_capacity(record.headers.len());
        for header in &record.headers {
            let convert = || self.headers.converter.to_bytes(topic, &header.value);
            let bytes =
                policy.attempt(Stage::HeaderConverter, self.headers.class, convert, report).await?;
            let Some(value) = bytes else { return Ok(None) };
            headers.push(TopicHeader { key: header.key.clone().into(), value });
        }
        let key = self.key.write(policy, topic, &mut headers, &record.key, report).await?;
        let Some(key) = key else { return Ok(None) };
        let value = self.value.write(policy, topic, &mut headers, &record.value, report).await?;
        let header = |TopicHeader { key, value }| RecordHeader { key, value };
        let headers = headers.into_iter().map(header).collect();
        Ok(value.map(|value| Converted { key, value, headers }))
    }

    /// Converts a consumed record for a sink.
    ///
    /// # Errors
    /// An error fails the task.
    pub async fn to_record(
        &self,
        policy: &ErrorPolicy,
        record: &ConsumerRecord,
        report: &mut impl FnMut(RecordFailure<'_>),
    ) -> StageResult<ConnectRecord> {
        let topic = &record.topic;
        let header = |header: &RecordHeader| TopicHeader {
            key: header.key.clone(),
            value: header.value.clone(),
        };
        let raw_headers: Vec<TopicHeader> = record.headers.iter().map(header).collect();
        let key = self.key.read(policy, topic, &raw_headers, record.key.as_ref(), report).await?;
        let Some(key) = key else { return Ok(None) };
        let value =
            self.value.read(policy, topic, &raw_headers, record.value.as_ref(), report).await?;
        let Some(value) = value else { return Ok(None) };
        let mut headers = Vec::with_capacity(record.headers.len());
        for header in &record.headers {
            let convert = || self.headers.converter.to_value(topic, header.value.as_ref());
            let value =
                policy.attempt(Stage::HeaderConverter, self.headers.class, convert, report).await?;
            let Some(value) = value else { return Ok(None) };
            headers.push(Header { key: String::from_utf8_lossy(&header.key).into_owned(), value });
        }
        Ok(Some(ConnectRecord {
            topic: topic.to_string(),
            partition: Some(record.partition),
            offset: Some(record.offset),
            timestamp: (record.timestamp >= 0).then_some(record.timestamp),
            key,
            value,
            headers,
        }))
    }
}

fn converter(
    context: &Context,
    config: &Properties,
    stage: Stage,
    side: &str,
) -> Result<NamedConverter, ConnectError> {
    let name = format!("{side}.converter");
    // A converter takes its settings from whichever configuration selects it, the connector's or
    // the worker's, never both.
    let source = if config.contains_key(&name) { config } else { &context.config.properties };
    let class = source.get(&name).map_or("SimpleHeaderConverter", String::as_str);
    let plugin = context
        .plugins
        .converter(class)
        .ok_or_else(|| ConnectError::unknown_class(&name, class))?;
    let mut properties = with_prefix(source, &format!("{name}."));
    properties.insert("converter.type".to_owned(), side.to_owned());
    Ok(NamedConverter { stage, class: plugin.class, converter: plugin.create(&properties)? })
}

fn steps(config: &Properties) -> Result<Vec<Step>, ConnectError> {
    let aliases = config.get("transforms").map(String::as_str).unwrap_or_default();
    let aliases = aliases.split(',').map(str::trim).filter(|alias| !alias.is_empty());
    aliases.map(|alias| step(config, alias)).collect()
}

fn step(config: &Properties, alias: &str) -> Result<Step, ConnectError> {
    let own = with_prefix(config, &format!("transforms.{alias}."));
    let class = own.get("type").map(String::as_str).unwrap_or_default();
    let Found::Transform(plugin) = transform::find(class) else {
        return Err(ConnectError::unknown_class(&format!("transforms.{alias}.type"), class));
    };
    let condition = match own.get("predicate") {
        None => None,
        Some(name) => {
            let negate =
                own.get("negate").is_some_and(|negate| negate.eq_ignore_ascii_case("true"));
            Some((predicate(config, name)?, !negate))
        }
    };
    Ok(Step {
        class: plugin.class(),
        transform: plugin.create(&own)?,
        can_merge_key_names: plugin.can_merge_key_names(),
        condition,
    })
}

fn predicate(config: &Properties, alias: &str) -> Result<Predicate, ConnectError> {
    let own = with_prefix(config, &format!("predicates.{alias}."));
    let plugin = own.get("type").and_then(|class| PredicatePlugin::find(class));
    let unknown = || ConnectError::config(format!("Predicate alias {alias} is not in predicates"));
    plugin.ok_or_else(unknown)?.create(&own)
}
