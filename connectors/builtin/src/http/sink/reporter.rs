//! Confluent's reporter (`reporter.*`), which writes the server's response for each record to a
//! result topic or an error topic.

use bytes::Bytes;
use ottla_client::admin::NewTopic;
use ottla_client::producer::Delivery;
use ottla_client::{Admin, ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord};
use ottla_connect_api::config::{ConfigKey, ConfigType, ConfigValue, Properties, Settings, checks};
use ottla_connect_api::convert::{self, Converter};
use ottla_connect_api::data::SchemaAndValue;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, RecordPosition};
use ottla_connectors_common::keys::{is_set_to, non_empty_text, number, text};
use ottla_connectors_common::topics;
use ottla_http_client::Response;

const SERVERS: &str = "reporter.bootstrap.servers";

/// The size at which a reported body is truncated, so that brokers accept the report even after
/// JSON escaping.
const REPORTED_BYTES_MAX: usize = 100 * 1024;

/// Returns the reporter's settings.
pub fn keys() -> Vec<ConfigKey> {
    let format = |name, documentation| text(name, documentation).or("json").check(is_format);
    let count = |name, documentation| number(name, documentation).check(checks::at_least_one);
    let replicas = |name, documentation| {
        ConfigKey::new(name, ConfigType::Short, documentation).or("3").check(checks::at_least_one)
    };
    vec![
        text(SERVERS, "Bootstrap servers for the report topics. If not set, nothing is reported."),
        text(
            "reporter.result.topic.name",
            "Topic for responses to accepted records. Leave empty to disable.",
        )
        .or("${connector}-success"),
        replicas(
            "reporter.result.topic.replication.factor",
            "Replication factor of the result topic.",
        ),
        count("reporter.result.topic.partitions", "Number of partitions in the result topic.")
            .or("1"),
        format(
            "reporter.result.topic.key.format",
            "Key format of the result topic: json or string.",
        ),
        format(
            "reporter.result.topic.value.format",
            "Value format of the result topic: json or string.",
        ),
        text(
            "reporter.error.topic.name",
            "Topic for responses to rejected records. Leave empty to disable.",
        )
        .or("${connector}-error"),
        replicas(
            "reporter.error.topic.replication.factor",
            "Replication factor of the error topic.",
        ),
        count("reporter.error.topic.partitions", "Number of partitions in the error topic.")
            .or("1"),
        format("reporter.error.topic.key.format", "Key format of the error topic: json or string."),
        format(
            "reporter.error.topic.value.format",
            "Value format of the error topic: json or string.",
        ),
        text(
            "report.errors.as",
            "Content of an error report: error_string, or http_response for the response body.",
        )
        .or("error_string")
        .check(|name, value| {
            checks::one_of_any_case(name, value, &["error_string", "http_response"])
        }),
    ]
}

fn is_format(name: &str, value: &ConfigValue) -> Result<(), String> {
    checks::one_of_any_case(name, value, &["json", "string"])
}

/// Returns whether `name` is a setting for the reporter's clients or converters.
pub fn has_key(name: &str) -> bool {
    name.strip_prefix("reporter.").is_some_and(|rest| {
        rest.starts_with("producer.") || rest.starts_with("admin.") || rest.contains(".format.")
    })
}

/// The outcome for a record.
pub struct RecordOutcome<'a> {
    pub record: &'a ConnectRecord,
    pub position: &'a RecordPosition,
    /// The record's part of the body.
    pub payload: Option<&'a Bytes>,
    /// `None` for a record that was not sent.
    pub response: Option<&'a Response<Bytes>>,
    pub error: Option<&'a ConnectError>,
}

/// Writes reports.
pub struct Reporter {
    producer: Producer,
    results: Option<ReportTopic>,
    errors: Option<ReportTopic>,
    reports_errors_as_responses: bool,
    /// In-flight reports, at most one per record in the current batch.
    unacknowledged: Vec<Delivery>,
}

struct ReportTopic {
    topic: NewTopic,
    key: Box<dyn Converter>,
    value: Box<dyn Converter>,
}

impl Reporter {
    /// Creates the topics if necessary. Returns `None` if reporting is disabled.
    ///
    /// # Errors
    /// Fails if a setting is invalid or missing, or the cluster is unreachable.
    pub async fn open(
        settings: &Settings,
        properties: &Properties,
    ) -> Result<Option<Reporter>, ConnectError> {
        let Some(servers) = non_empty_text(settings, SERVERS) else {
            let is_named = |key: &str| properties.get(key).is_some_and(|name| !name.is_empty());
            return if is_named("reporter.result.topic.name")
                || is_named("reporter.error.topic.name")
            {
                Err(ConnectError::missing(SERVERS))
            } else {
                Ok(None)
            };
        };
        let results = ReportTopic::new("reporter.result.topic", settings, properties)?;
        let errors = ReportTopic::new("reporter.error.topic", settings, properties)?;
        let topics: Vec<NewTopic> =
            results.iter().chain(&errors).map(|report| report.topic.clone()).collect();
        if topics.is_empty() {
            return Ok(None);
        }
        let client = |prefix: &str| {
            let mut client = with_prefix_stripped(prefix, properties);
            client.entry("bootstrap.servers".to_owned()).or_insert_with(|| servers.to_owned());
            client
        };
        let admin = ClientConfig::from_properties(&client("reporter.admin.")).map_err(failed)?;
        let admin = Admin::new(Cluster::new(admin.with_logged_warnings()).map_err(failed)?);
        topics::create(&admin, topics).await.map_err(failed)?;
        let producer = ProducerConfig::from_properties(&client("reporter.producer."))
            .map_err(failed)?
            .with_logged_warnings();
        Ok(Some(Reporter {
            producer: Producer::new(producer).map_err(failed)?,
            results,
            errors,
            reports_errors_as_responses: is_set_to(settings, "report.errors.as", "http_response"),
            unacknowledged: Vec::new(),
        }))
    }

    /// Sends a report without waiting for its acknowledgment.
    ///
    /// # Errors
    /// Fails if the record's key cannot be converted or the producer rejects the report.
    pub async fn report(&mut self, outcome: RecordOutcome<'_>) -> Result<(), ConnectError> {
        let Some(report) = self.record(&outcome)? else { return Ok(()) };
        let delivery = self.producer.send(report).await.map_err(failed)?;
        self.unacknowledged.push(delivery);
        Ok(())
    }

    /// Waits until all reports have been acknowledged.
    ///
    /// # Errors
    /// Fails if a report could not be written.
    pub async fn flush(&mut self) -> Result<(), ConnectError> {
        for delivery in std::mem::take(&mut self.unacknowledged) {
            delivery.await.map_err(failed)?;
        }
        Ok(())
    }

    fn record(&self, outcome: &RecordOutcome<'_>) -> Result<Option<ProducerRecord>, ConnectError> {
        let RecordOutcome { record, position, payload, response, error } = *outcome;
        let to = if error.is_some() { &self.errors } else { &self.results };
        let Some(ReportTopic { topic, key, value }) = to else { return Ok(None) };
        let content = response.map(|response| truncated_text(response.body()));
        let text = match error {
            Some(error) if content.is_none() || !self.reports_errors_as_responses => {
                error.message.clone()
            }
            _ => content.clone().unwrap_or_default(),
        };
        let mut headers = vec![
            ("input_record_offset", Some(position.offset.to_string())),
            ("input_record_timestamp", record.timestamp.map(|ms| ms.to_string())),
            ("input_record_partition", Some(position.partition.to_string())),
            ("input_record_topic", Some(position.topic.to_string())),
        ];
        if error.is_some() {
            let status = response.map(Response::status);
            headers.extend([
                ("response_content", content),
                ("status_code", status.map(|status| status.as_str().to_owned())),
                ("payload", payload.map(truncated_text)),
                ("reason_phrase", status.and_then(|it| it.canonical_reason()).map(str::to_owned)),
            ]);
        }
        let report = ProducerRecord {
            topic: topic.name.clone(),
            key: if record.key.value.is_null() {
                None
            } else {
                key.to_bytes(&topic.name, &record.key)?
            },
            value: value.to_bytes(&topic.name, &SchemaAndValue::string(text))?,
            ..ProducerRecord::default()
        };
        let known = headers.into_iter().filter_map(|(name, value)| Some((name, value?)));
        Ok(Some(known.fold(report, |report, (name, value)| report.with_header(name, value))))
    }
}

impl ReportTopic {
    /// Reads the topic settings under `prefix`. Returns `None` if the topic name is empty.
    fn new(
        prefix: &str,
        settings: &Settings,
        properties: &Properties,
    ) -> Result<Option<ReportTopic>, ConnectError> {
        let Some(name) = non_empty_text(settings, &format!("{prefix}.name")) else {
            return Ok(None);
        };
        let number = |end: &str| settings.number(&format!("{prefix}.{end}"));
        let converter = |side: &str| {
            let key = format!("{prefix}.{side}.format");
            let class =
                if is_set_to(settings, &key, "json") { "JsonConverter" } else { "StringConverter" };
            let mut own = with_prefix_stripped(&format!("{key}."), properties);
            own.entry("schemas.enable".to_owned()).or_insert_with(|| "false".to_owned());
            own.insert("converter.type".to_owned(), side.to_owned());
            convert::find(class)
                .ok_or_else(|| ConnectError::unknown_class(&key, class))?
                .create(&own)
        };
        let topic = NewTopic {
            name: name.replace("${connector}", properties.get("name").map_or("", String::as_str)),
            partitions: number("partitions").map(|count| count as i32),
            replication_factor: number("replication.factor").map(|count| count as i16),
            ..NewTopic::default()
        };
        Ok(Some(ReportTopic { topic, key: converter("key")?, value: converter("value")? }))
    }
}

/// Returns the properties that start with `prefix`, with the prefix removed.
fn with_prefix_stripped(prefix: &str, properties: &Properties) -> Properties {
    let own = properties.iter().filter_map(|(key, value)| Some((key.strip_prefix(prefix)?, value)));
    own.map(|(key, value)| (key.to_owned(), value.clone())).collect()
}

fn truncated_text(bytes: &Bytes) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(REPORTED_BYTES_MAX)]).into_owned()
}

fn failed(error: impl std::fmt::Display) -> ConnectError {
    ConnectError::connect(format!("cannot write to the topics of reporter.*: {error}"))
}
