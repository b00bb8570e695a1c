//! The formatter classes from Kafka's tools.

use ottla_client::consumer::ConsumerRecord;
use ottla_tool_options::connect::Properties;
use ottla_wire::records::TimestampType;

use super::internal_topics::InternalTopic;
use super::plain::DefaultFormatter;
use super::schema::SchemaFormatter;
use crate::schema_formats;

/// The default formatter class.
pub(in crate::console_consumer) const DEFAULT_FORMATTER: &str =
    "org.apache.kafka.tools.consumer.DefaultMessageFormatter";

const PACKAGE: &str = "org.apache.kafka.tools.consumer.";

/// A failure to format a record, as a Java exception class and message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::console_consumer) struct FormatError(pub(in crate::console_consumer) String);

/// The output formats.
#[derive(Debug)]
pub(in crate::console_consumer) enum Formatter {
    Plain(DefaultFormatter),
    /// Like `Plain`, but also logs each record.
    Logging(DefaultFormatter),
    /// Prints nothing.
    NoOp,
    Internal(InternalTopic),
    Schema(Box<SchemaFormatter>),
    /// Fails for every record, because a property is invalid.
    Misconfigured(FormatError),
}

impl Formatter {
    /// Returns the formatter for a Java class name, or `None` if the class is unknown.
    pub(in crate::console_consumer) fn new(class: &str, properties: &Properties) -> Option<Self> {
        if schema_formats::is_formatter(class) {
            return Some(match SchemaFormatter::new(properties) {
                Ok(formatter) => Self::Schema(Box::new(formatter)),
                Err(error) => Self::Misconfigured(error),
            });
        }
        // Kafka 3 had these classes in a different package, which the Apache tools still accept.
        let name = class.strip_prefix(PACKAGE).or_else(|| class.strip_prefix("kafka.tools."));
        Some(match name? {
            "DefaultMessageFormatter" => Self::Plain(DefaultFormatter::new(properties)),
            "LoggingMessageFormatter" => Self::Logging(DefaultFormatter::new(properties)),
            "NoOpMessageFormatter" => Self::NoOp,
            other => Self::Internal(InternalTopic::from_class_name(other)?),
        })
    }

    /// Appends a record to `out`. As in Java, partial output remains after a failure. Only share
    /// groups have a delivery count.
    pub(in crate::console_consumer) async fn write(
        &self,
        record: &ConsumerRecord,
        delivery_count: Option<i16>,
        out: &mut Vec<u8>,
    ) -> Result<(), FormatError> {
        match self {
            Self::Plain(plain) => plain.write(record, delivery_count, out),
            Self::Logging(plain) => {
                plain.write(record, delivery_count, out)?;
                log(record);
                Ok(())
            }
            Self::NoOp => Ok(()),
            Self::Internal(topic) => topic.write(record, out),
            Self::Schema(formatter) => formatter.write(record, out).await,
            Self::Misconfigured(error) => Err(error.clone()),
        }
    }
}

fn log(record: &ConsumerRecord) {
    let text = |bytes: &Option<bytes::Bytes>| {
        let bytes = bytes.as_deref().unwrap_or(b"null");
        String::from_utf8_lossy(bytes).into_owned()
    };
    let key = text(&record.key);
    let value = text(&record.value);
    let timestamp = match record.timestamp_type {
        _ if record.timestamp < 0 => String::new(),
        TimestampType::CreateTime => format!("CreateTime:{}, ", record.timestamp),
        TimestampType::LogAppendTime => format!("LogAppendTime:{}, ", record.timestamp),
    };
    // As in the Apache tools, this is below the default log level.
    tracing::info!("{timestamp}key:{key}, value:{value}");
}
