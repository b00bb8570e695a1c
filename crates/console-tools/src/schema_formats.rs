//! Console tools that use a schema registry, such as `kafka-avro-console-producer` and
//! `kafka-json-schema-console-consumer`.

use std::process::ExitCode;

use ottla_serializers::{ConfigError, RegistryClient, RegistryClientConfig, SchemaType};
use ottla_tool_options::connect::Properties;
use ottla_tool_options::{java_options, profile};

use crate::{console_consumer, console_producer};

/// The default registry URL, as in Confluent's scripts.
pub(crate) const DEFAULT_URL: &str = "http://localhost:8081";

/// Confluent's reader and formatter classes for each format.
const CLASSES: [(SchemaType, &str, &str); 3] = [
    (
        SchemaType::Avro,
        "io.confluent.kafka.formatter.AvroMessageReader",
        "io.confluent.kafka.formatter.AvroMessageFormatter",
    ),
    (
        SchemaType::Json,
        "io.confluent.kafka.formatter.json.JsonSchemaMessageReader",
        "io.confluent.kafka.formatter.json.JsonSchemaMessageFormatter",
    ),
    (
        SchemaType::Protobuf,
        "io.confluent.kafka.formatter.protobuf.ProtobufMessageReader",
        "io.confluent.kafka.formatter.protobuf.ProtobufMessageFormatter",
    ),
];

/// Returns the format of a message reader class.
pub(crate) fn reader_format(class: &str) -> Option<SchemaType> {
    CLASSES.iter().find(|(_, reader, _)| *reader == class).map(|(format, _, _)| *format)
}

/// Returns true for any of the formatter classes. The actual format comes from each record's
/// schema.
pub(crate) fn is_formatter(class: &str) -> bool {
    CLASSES.iter().any(|(_, _, formatter)| *formatter == class)
}

/// Adds the JAAS file from the variable that Confluent's scripts pass to these tools.
pub(crate) fn add_jaas_file(client: &mut Properties) {
    java_options::add_jaas_file(client, &["SCHEMA_REGISTRY_OPTS"]);
}

/// Creates a client for the registry configured in `properties` or in the selected profile.
pub(crate) fn registry(properties: &Properties) -> Result<RegistryClient, ConfigError> {
    let mut settings = profile::registry_settings();
    settings.extend(properties.clone());
    if !settings.contains_key(profile::REGISTRY_URL) {
        if let Some(profile) = profile::selected() {
            return Err(ConfigError(profile.missing_address(profile::REGISTRY_URL)));
        }
        settings.insert(profile::REGISTRY_URL.to_owned(), DEFAULT_URL.to_owned());
    }
    RegistryClient::new(RegistryClientConfig::from_properties(&settings)?)
}

/// Runs `avro-console-producer`.
pub fn avro_producer(arguments: &[String]) -> ExitCode {
    produce(SchemaType::Avro, arguments)
}

/// Runs `json-schema-console-producer`.
pub fn json_schema_producer(arguments: &[String]) -> ExitCode {
    produce(SchemaType::Json, arguments)
}

/// Runs `protobuf-console-producer`.
pub fn protobuf_producer(arguments: &[String]) -> ExitCode {
    produce(SchemaType::Protobuf, arguments)
}

/// Runs `avro-console-consumer`.
pub fn avro_consumer(arguments: &[String]) -> ExitCode {
    consume(SchemaType::Avro, arguments)
}

/// Runs `json-schema-console-consumer`.
pub fn json_schema_consumer(arguments: &[String]) -> ExitCode {
    consume(SchemaType::Json, arguments)
}

/// Runs `protobuf-console-consumer`.
pub fn protobuf_consumer(arguments: &[String]) -> ExitCode {
    consume(SchemaType::Protobuf, arguments)
}

fn produce(format: SchemaType, arguments: &[String]) -> ExitCode {
    let class = CLASSES.iter().find(|(known, _, _)| *known == format).map_or("", |row| row.1);
    console_producer::run(&with_default_option("--line-reader", class, arguments))
}

fn consume(format: SchemaType, arguments: &[String]) -> ExitCode {
    let class = CLASSES.iter().find(|(known, _, _)| *known == format).map_or("", |row| row.2);
    console_consumer::run(&with_default_option("--formatter", class, arguments))
}

/// Prepends an option to the arguments, unless they already contain it.
fn with_default_option(option: &str, value: &str, arguments: &[String]) -> Vec<String> {
    let is_specified = |word: &String| word == option || word.starts_with(&format!("{option}="));
    let own = if arguments.iter().any(is_specified) {
        Vec::new()
    } else {
        vec![option.to_owned(), value.to_owned()]
    };
    own.into_iter().chain(arguments.iter().cloned()).collect()
}
