//! The code shared by all converters: registry access, schema ID framing, and schema caches.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use ottla_connect_api::config::Properties;
use ottla_connect_api::convert::{Converter, TopicHeader};
use ottla_connect_api::data::{Schema, SchemaAndValue, Value};
use ottla_connect_api::{BoxFuture, ConnectError};
use ottla_connect_warnings as warnings;
use ottla_registry::rules::FAILED_RULE_HEADER;
use ottla_registry::schema::{ParsedSchema, SchemaType};
use ottla_registry_client::ClientError;
use ottla_serializers::framing::Framed;
use ottla_serializers::{
    Error, Field, ReaderSchema, ReaderSettings, RegistryClient, RegistryClientConfig,
    Schema as RegistrySchema, SchemaId, WriterSchema, WriterSettings,
};
use parking_lot::Mutex;

use crate::evolution::{self, Registration};
use crate::{options, untyped};

/// Maximum number of cached schemas. A full cache is cleared.
const SCHEMAS_MAX: usize = 1000;

/// Maximum number of structs in a recursive schema. With mutual recursion, each type is expanded
/// again inside every other type.
pub const STRUCTS_MAX: usize = 10_000;

/// The mapping between Connect data and a serialization format.
pub trait Format: Send + Sync + Sized + 'static {
    /// The format's name in messages.
    const NAME: &'static str;
    const TYPE: SchemaType;

    /// Creates the mapping from the converter's settings.
    fn new(properties: &Properties) -> Self;

    /// Converts a Connect schema to schema text. `None` means schemaless data.
    fn to_schema_text(&self, schema: Option<&Arc<Schema>>) -> Result<String, ConnectError>;

    /// Returns the text that a subject from Ottla 0.1.0 has for the same schema, if such a subject
    /// can reject the current text.
    fn to_legacy_schema_text(&self, schema: &Schema) -> Option<String> {
        let _ = schema;
        None
    }

    /// Returns a variant of a struct's schema that can also read the records of the subject's
    /// latest version. Returns `None` if the two schemas are unrelated.
    fn evolved(&self, schema: &Schema, latest: &ParsedSchema) -> Option<Schema> {
        let latest = self.to_connect_schema(latest, &[], None).ok()??;
        Some(evolution::relaxed(schema, &latest))
    }

    /// Returns the path to a value's type in a schema that defines several types.
    fn path(&self, value: &SchemaAndValue) -> Option<Vec<usize>> {
        let _ = value;
        None
    }

    /// Serializes a value and appends it to `out`.
    fn write(
        &self,
        writer: &ParsedSchema,
        value: &SchemaAndValue,
        out: &mut Vec<u8>,
    ) -> Result<(), ConnectError>;

    /// Separates the value's type path from the data.
    fn split<'a>(&self, framed: Framed<'a>) -> Result<(Vec<usize>, &'a [u8]), ConnectError> {
        Ok((Vec::new(), framed.data()))
    }

    /// Converts a registry schema to a Connect schema.
    fn to_connect_schema(
        &self,
        writer: &ParsedSchema,
        path: &[usize],
        version: Option<i32>,
    ) -> Result<Option<Arc<Schema>>, ConnectError>;

    /// Deserializes a value.
    fn read(
        &self,
        writer: &ParsedSchema,
        path: &[usize],
        schema: Option<&Arc<Schema>>,
        data: &[u8],
    ) -> Result<Value, ConnectError>;

    /// Like [`read`](Self::read), but also returns the value's schema, which has more fields than
    /// `schema` if the data has undeclared members.
    fn read_with_schema(
        &self,
        writer: &ParsedSchema,
        path: &[usize],
        schema: Option<&Arc<Schema>>,
        data: &[u8],
    ) -> Result<SchemaAndValue, ConnectError> {
        let value = self.read(writer, path, schema, data)?;
        Ok(SchemaAndValue { schema: schema.cloned(), value })
    }
}

/// Converts the error of an encoder, which may quote the value.
pub fn unfit_value(error: impl ToString) -> ConnectError {
    ConnectError::data("a value does not match the registered schema")
        .with_sensitive_message(error.to_string())
}

/// A cached schema for serialization.
struct Writer {
    topic: String,
    connect: Option<Arc<Schema>>,
    schema: WriterSchema,
    /// The values' schema with the types that the subject knows for its untyped fields, if any.
    completed: Option<Arc<Schema>>,
    /// The schema that values must be written with instead of their own.
    evolved: Option<Arc<Schema>>,
    /// Time of the last registry lookup.
    looked_up_at: Mutex<Instant>,
}

impl Writer {
    fn is_for(&self, topic: &str, schema: Option<&Arc<Schema>>) -> bool {
        let is_same = match (&self.connect, schema) {
            // Most records from a source share the same schema.
            (Some(known), Some(schema)) => Arc::ptr_eq(known, schema) || known == schema,
            (known, schema) => known.is_none() && schema.is_none(),
        };
        self.topic == topic && is_same
    }

    /// Returns true if this writer omits a field for which `schema` has a type.
    fn lacks_types_of(&self, schema: &Schema) -> bool {
        let own = self.completed.as_ref().or(self.connect.as_ref());
        own.is_some_and(|own| untyped::with_types(own, schema).is_some())
    }
}

/// A cached schema for deserialization, with the Connect schema for each of its types.
struct Reader {
    schema: ReaderSchema,
    version: Option<i32>,
    connect_schemas: Mutex<HashMap<Vec<usize>, Option<Arc<Schema>>>>,
}

/// The converter for a given format.
pub struct RegistryConverter<F> {
    format: F,
    field: Field,
    writing: WriterSettings,
    reading: ReaderSettings,
    registry: Arc<RegistryClient>,
    writers: Mutex<Vec<Arc<Writer>>>,
    /// Keyed by topic, because a topic's subject may be in a schema context with its own IDs.
    readers: Mutex<HashMap<String, HashMap<SchemaId, Arc<Reader>>>>,
}

impl<F: Format> RegistryConverter<F> {
    /// Creates a converter.
    ///
    /// # Errors
    /// A setting is missing, invalid or unsupported.
    pub fn new(properties: &Properties) -> Result<Self, ConnectError> {
        let invalid =
            |error: ottla_serializers::ConfigError| ConnectError::config(error.to_string());
        options::check(properties)?;
        let field = if options::is_key(properties) { Field::Key } else { Field::Value };
        let client = RegistryClientConfig::from_properties(properties).map_err(invalid)?;
        Ok(Self {
            format: F::new(properties),
            field,
            writing: WriterSettings::from_properties(field, properties).map_err(invalid)?,
            reading: ReaderSettings::from_properties(field, properties).map_err(invalid)?,
            registry: Arc::new(RegistryClient::new(client).map_err(invalid)?),
            writers: Mutex::default(),
            readers: Mutex::default(),
        })
    }

    fn writer(&self, topic: &str, schema: Option<&Arc<Schema>>) -> Option<Arc<Writer>> {
        self.writers.lock().iter().find(|one| one.is_for(topic, schema)).cloned()
    }

    fn reader(&self, topic: &str, id: SchemaId) -> Option<Arc<Reader>> {
        self.readers.lock().get(topic).and_then(|known| known.get(&id)).cloned()
    }

    async fn find_writer(
        &self,
        topic: &str,
        schema: Option<&Arc<Schema>>,
    ) -> Result<(), ConnectError> {
        let failed = |error: Error| self.failed("serialize", topic, &error);
        let registration = Registration {
            format: &self.format,
            settings: &self.writing,
            registry: &self.registry,
            topic,
        };
        let searched = untyped::completed(&registration, schema).await;
        let completed = searched.as_ref().ok().cloned().flatten();
        let own = completed.as_ref().or(schema);
        let typed = own.and_then(|own| evolution::without_untyped(own));
        let written = typed.as_ref().or(own).cloned();
        let described = RegistrySchema::new(F::TYPE, self.format.to_schema_text(written.as_ref())?);
        let resolved = match searched {
            Ok(_) => registration.resolve(written.as_deref(), &described).await,
            Err(outage) => Err(outage),
        };
        let subject = format!("the schema for {}", self.describe(topic));
        if let (Err(error), Some(known)) = (&resolved, self.writer(topic, schema))
            && error.is_outage()
        {
            warnings::warn(
                &subject,
                format_args!("cannot refresh {subject}, so the cached schema is used: {error}"),
            );
            *known.looked_up_at.lock() = Instant::now();
            return Ok(());
        }
        warnings::resolve(&subject);
        let (registered, evolved) = resolved.map_err(failed)?;
        // Only Avro's encoding depends on whether a field is optional.
        let evolved = evolved.filter(|_| F::TYPE == SchemaType::Avro).or(typed);
        let found = Mutex::new(Instant::now());
        let topic = topic.to_owned();
        let connect = schema.cloned();
        let writer =
            Writer { topic, connect, schema: registered, completed, evolved, looked_up_at: found };
        let mut writers = self.writers.lock();
        writers.retain(|one| !one.is_for(&writer.topic, schema));
        if let Some(written) = written.filter(|_| self.writing.config().auto_register) {
            writers.retain(|one| one.topic != writer.topic || !one.lacks_types_of(&written));
        }
        if writers.len() == SCHEMAS_MAX {
            writers.clear();
        }
        writers.push(Arc::new(writer));
        Ok(())
    }

    async fn find_reader(&self, topic: &str, id: SchemaId) -> Result<(), ConnectError> {
        let failed = |error: Error| {
            let failed = self.failed("deserialize", topic, &error);
            // Only some subjects may be denied, and older registries have no route for GUIDs.
            match (error_code(&error), id) {
                (Some(403 | 40300..=40399), _) | (Some(404), SchemaId::Guid(_)) => {
                    ConnectError { cause: failed.cause, ..ConnectError::data(failed.message) }
                }
                _ => failed,
            }
        };
        let schema = self.reading.find(&self.registry, topic, id).await.map_err(failed)?;
        let version = schema.version(&self.registry).await.map_err(failed)?;
        let reader = Reader { schema, version, connect_schemas: Mutex::default() };
        let mut readers = self.readers.lock();
        if readers.values().map(HashMap::len).sum::<usize>() >= SCHEMAS_MAX {
            readers.clear();
        }
        readers.entry(topic.to_owned()).or_default().insert(id, Arc::new(reader));
        Ok(())
    }

    /// Names the data that this converter handles in a topic.
    fn describe(&self, topic: &str) -> String {
        let part = if matches!(self.field, Field::Key) { "keys" } else { "values" };
        format!("the {part} of topic {topic}")
    }

    fn failed(&self, operation: &str, topic: &str, error: &Error) -> ConnectError {
        let message = match operation {
            "serialize" => format!("Failed to serialize {} data from topic {topic} :", F::NAME),
            _ => format!("Failed to deserialize data for topic {topic} to {}:", F::NAME),
        };
        let cause = ConnectError::with_class(
            "org.apache.kafka.common.errors.SerializationException",
            error.to_string(),
        );
        if error.is_outage() {
            ConnectError::retriable(message).caused_by(cause)
        } else if rejects_client(error) {
            ConnectError::config(message).caused_by(cause)
        } else {
            ConnectError::data(message).caused_by(cause)
        }
    }

    /// Separates the data from its schema ID, which may be in a header.
    fn split<'a>(
        &'a self,
        topic: &str,
        headers: &'a [TopicHeader],
        bytes: &'a [u8],
    ) -> Result<Framed<'a>, ConnectError> {
        let split = self.reading.split(header(headers, self.field.id_header()), bytes);
        split.map_err(|error| self.failed("deserialize", topic, &error))
    }

    /// Replaces the schema ID header. If `id` is `None`, only removes any ID left over from another
    /// record.
    fn set_header(&self, headers: &mut Vec<TopicHeader>, id: Option<Bytes>) {
        let name = self.field.id_header().as_bytes();
        headers.retain(|header| *header.key != *name);
        let key = Bytes::from_static(name);
        headers.extend(id.map(|id| TopicHeader { key, value: Some(id) }));
    }
}

/// Returns true if the registry has refused the client rather than the schema: it rejects the
/// credentials, is read-only, or the URL leads to another server.
fn rejects_client(error: &Error) -> bool {
    matches!(error, Error::Registry(ClientError::Response(_)))
        || matches!(error_code(error), Some(300..=399 | 401 | 403..=405 | 40100..=40399 | 42205))
}

fn error_code(error: &Error) -> Option<u32> {
    match error {
        Error::Registry(ClientError::Refused { code, .. }) => Some(*code),
        _ => None,
    }
}

/// Returns the value of the last header with this name.
fn header<'a>(headers: &'a [TopicHeader], name: &str) -> Option<&'a [u8]> {
    let found = headers.iter().rev().find(|header| *header.key == *name.as_bytes());
    found.and_then(|header| header.value.as_deref())
}

impl<F: Format> Converter for RegistryConverter<F> {
    fn prepare_to_bytes<'a>(
        &'a self,
        topic: &'a str,
        value: &'a SchemaAndValue,
    ) -> Option<BoxFuture<'a, Result<(), ConnectError>>> {
        let schema = value.schema.as_ref();
        let interval = self.writing.refresh_interval(&self.registry);
        let is_fresh = |writer: Arc<Writer>| {
            interval.is_none_or(|interval| writer.looked_up_at.lock().elapsed() < interval)
        };
        if value.value.is_null() || self.writer(topic, schema).is_some_and(is_fresh) {
            return None;
        }
        Some(Box::pin(self.find_writer(topic, schema)))
    }

    fn to_bytes(&self, topic: &str, value: &SchemaAndValue) -> Result<Option<Bytes>, ConnectError> {
        let mut headers = Vec::new();
        let bytes = self.to_bytes_with_headers(topic, &mut headers, value)?;
        if headers.is_empty() {
            Ok(bytes)
        } else {
            Err(ConnectError::data(
                "the schema ID must be written to a header, but headers are not available here",
            ))
        }
    }

    fn to_bytes_with_headers(
        &self,
        topic: &str,
        headers: &mut Vec<TopicHeader>,
        value: &SchemaAndValue,
    ) -> Result<Option<Bytes>, ConnectError> {
        if value.value.is_null() {
            return Ok(None);
        }
        let writer = self
            .writer(topic, value.schema.as_ref())
            .ok_or_else(|| ConnectError::connect("the schema was not fetched beforehand"))?;
        let mut out = Vec::with_capacity(64);
        let path = self.format.path(value);
        let id = self
            .writing
            .frame(&writer.schema, path.as_deref(), &mut out)
            .map_err(|error| self.failed("serialize", topic, &error))?;
        let completed = writer.completed.as_ref().map(|schema| {
            SchemaAndValue::new(Arc::clone(schema), untyped::with_schema(&value.value, schema))
        });
        let value = completed.as_ref().unwrap_or(value);
        let evolved = writer.evolved.as_ref().map(|schema| {
            SchemaAndValue::new(Arc::clone(schema), evolution::with_schema(&value.value, schema))
        });
        self.format.write(writer.schema.parsed(), evolved.as_ref().unwrap_or(value), &mut out)?;
        self.set_header(headers, id);
        Ok(Some(out.into()))
    }

    fn prepare_to_value<'a>(
        &'a self,
        topic: &'a str,
        bytes: Option<&'a Bytes>,
    ) -> Option<BoxFuture<'a, Result<(), ConnectError>>> {
        self.prepare_to_value_with_headers(topic, &[], bytes)
    }

    fn prepare_to_value_with_headers<'a>(
        &'a self,
        topic: &'a str,
        headers: &'a [TopicHeader],
        bytes: Option<&'a Bytes>,
    ) -> Option<BoxFuture<'a, Result<(), ConnectError>>> {
        // Invalid framing is reported later, during conversion.
        let id = self.split(topic, headers, bytes?).ok()?.id;
        if self.reader(topic, id).is_some() {
            return None;
        }
        Some(Box::pin(self.find_reader(topic, id)))
    }

    fn to_value(&self, topic: &str, bytes: Option<&Bytes>) -> Result<SchemaAndValue, ConnectError> {
        self.to_value_with_headers(topic, &[], bytes)
    }

    fn to_value_with_headers(
        &self,
        topic: &str,
        headers: &[TopicHeader],
        bytes: Option<&Bytes>,
    ) -> Result<SchemaAndValue, ConnectError> {
        let Some(bytes) = bytes else { return Ok(SchemaAndValue::NULL) };
        let framed = self.split(topic, headers, bytes)?;
        let reader = self
            .reader(topic, framed.id)
            .ok_or_else(|| ConnectError::connect("the schema was not fetched beforehand"))?;
        let checked = reader.schema.check(header(headers, FAILED_RULE_HEADER));
        checked.map_err(|error| self.failed("deserialize", topic, &error))?;
        let (path, data) = self.format.split(framed)?;
        let parsed = reader.schema.parsed();
        let known = reader.connect_schemas.lock().get(&path).cloned();
        let schema = match known {
            Some(schema) => schema,
            None => {
                let schema = self.format.to_connect_schema(parsed, &path, reader.version)?;
                reader.connect_schemas.lock().insert(path.clone(), schema.clone());
                schema
            }
        };
        self.format.read_with_schema(parsed, &path, schema.as_ref(), data)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::{TcpListener, TcpStream};

    use super::*;
    use crate::avro::Avro;

    /// Reads a request, ignoring its body, and returns its first line.
    fn request(stream: &mut TcpStream) -> String {
        let mut read = Vec::new();
        let mut part = [0; 4096];
        loop {
            let size = stream.read(&mut part).expect("a request");
            read.extend_from_slice(&part[..size]);
            let text = String::from_utf8_lossy(&read).to_lowercase();
            let Some((head, body)) = text.split_once("\r\n\r\n") else { continue };
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
            let length = length.map_or(0, |length| length.parse().expect("a number"));
            if body.len() >= length {
                return head.lines().next().unwrap_or_default().to_owned();
            }
        }
    }

    /// Starts a mock registry that cannot reach its brokers on the first version lookup, and that
    /// responds to association requests with the given status. It does not have schema 2 at first.
    /// Returns its address and the request lines it receives.
    fn registry(associations: u16) -> (String, Arc<Mutex<Vec<String>>>) {
        let requests = Arc::<Mutex<Vec<String>>>::default();
        let seen = Arc::clone(&requests);
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("bound").to_string();
        std::thread::spawn(move || {
            let mut is_unavailable = true;
            let mut is_lagging = true;
            for stream in listener.incoming() {
                let mut stream = stream.expect("a connection");
                let request_line = request(&mut stream);
                seen.lock().push(request_line.clone());
                let is_rejected =
                    request_line.starts_with("post ") && std::mem::take(&mut is_unavailable);
                let (status, body) = if is_rejected {
                    (500, r#"{"error_code":50001,"message":"no broker"}"#)
                } else if request_line.contains("/ids/2") && std::mem::take(&mut is_lagging) {
                    (404, r#"{"error_code":40403,"message":"Schema 2 not found"}"#)
                } else if request_line.contains("/associations/") {
                    (associations, "")
                } else {
                    (200, r#"{"version":3,"id":1,"schema":"\"string\""}"#)
                };
                let head = format!(
                    "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
                    body.len()
                );
                stream.write_all((head + body).as_bytes()).expect("read by the client");
            }
        });
        (address, requests)
    }

    #[tokio::test]
    async fn schemas_are_fetched_once_if_a_gateway_rejects_associations() {
        for status in [403, 405] {
            let (address, requests) = registry(status);
            let url = format!("http://{address}");
            let properties = Properties::from([("schema.registry.url".to_owned(), url)]);
            let converter = RegistryConverter::<Avro>::new(&properties).expect("valid");
            let bytes = Bytes::from_static(&[0, 0, 0, 0, 1, 2, b'x']);
            let prepare = || {
                converter.prepare_to_value("t", Some(&bytes)).expect("the schema is not cached yet")
            };
            // The registry is unavailable at first.
            assert!(prepare().await.expect_err("the brokers are unavailable").is_retriable());
            requests.lock().clear();
            prepare().await.expect("the lookup succeeds");
            let requests = requests.lock();
            let count = |part: &str| requests.iter().filter(|line| line.contains(part)).count();
            assert_eq!(count("/associations/"), 1, "{requests:?}");
            assert_eq!(count("/subjects/t%2dvalue"), 1, "{requests:?}");
        }
    }

    #[tokio::test]
    async fn schema_is_found_if_the_registry_lags() {
        let url = format!("http://{}", registry(404).0);
        let properties = Properties::from([("schema.registry.url".to_owned(), url)]);
        let converter = RegistryConverter::<Avro>::new(&properties).expect("valid");
        let found = converter.reading.find(&converter.registry, "t", SchemaId::Id(2)).await;
        found.expect("the second request succeeds");
    }

    #[tokio::test]
    async fn outage_is_retriable_and_leaves_no_schema_without_its_version() {
        let url = format!("http://{}", registry(404).0);
        let properties = Properties::from([("schema.registry.url".to_owned(), url)]);
        let converter = RegistryConverter::<Avro>::new(&properties).expect("valid");
        let bytes = Bytes::from_static(&[0, 0, 0, 0, 1, 2, b'x']);
        let prepared = converter
            .prepare_to_value("t", Some(&bytes))
            .expect("the schema is not cached yet")
            .await;
        assert!(prepared.expect_err("the brokers are unavailable").is_retriable());
        let prepared = converter
            .prepare_to_value("t", Some(&bytes))
            .expect("the schema is not cached yet")
            .await;
        prepared.expect("the lookup succeeds");
        let read = converter.to_value("t", Some(&bytes)).expect("the data is readable");
        assert_eq!(read.value, Value::String("x".to_owned()));
        assert_eq!(read.schema.expect("a schema").version, Some(3));
    }
}
