//! Encodes a record as an operation for `POST /_bulk`. Performs no I/O.

use ottla_connect_api::data::Value;
use ottla_connect_api::data::text::to_text;
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, RecordPosition};

use crate::config::{IdStrategy, OnNull, Routing, SinkConfig};
use crate::document::DocumentBuilder;
use crate::indices::Indices;
use crate::origins::Origin;

/// How many times the server retries an upsert if another writer changes the document concurrently.
const UPSERT_RETRIES: i64 = 3;

/// An item in a bulk request.
#[derive(Clone, Debug)]
pub struct Operation {
    pub target: String,
    /// `None` lets the server generate the ID.
    pub id: Option<String>,
    /// The action line and, except for a delete, the document line, each ending in a newline.
    pub lines: String,
    pub versioning: Versioning,
}

/// The effect of an operation on its document's version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Versioning {
    /// Sets this version, which follows from the record's offset.
    Offset(i64),
    /// Increments the version.
    Update,
    /// Sets a version from a header, or leaves the version to the server.
    Other,
}

impl Operation {
    /// Returns an operation that also replaces a document with any version up to `version`.
    pub fn replacing(&self, version: i64) -> Operation {
        let Versioning::Offset(own) = self.versioning else { return self.clone() };
        let members = |version, kind| format!(r#""version":{version},"version_type":"{kind}""#);
        let lines =
            self.lines.replacen(&members(own, "external"), &members(version, "external_gte"), 1);
        Operation { lines, versioning: Versioning::Offset(version), ..self.clone() }
    }
}

/// Builds the operation for a record, or returns `None` if there is nothing to do.
///
/// # Errors
/// Fails if the record cannot be converted to a valid operation.
pub fn operation(
    config: &SinkConfig,
    documents: &DocumentBuilder<'_>,
    record: &ConnectRecord,
    position: &RecordPosition,
    origin: Origin,
    indices: &Indices,
) -> Result<Option<Operation>, ConnectError> {
    let ids = config.ids(&record.topic);
    match (record.value.value.is_null(), config.on_null) {
        (false, _) => {}
        (true, OnNull::Delete) if ids == IdStrategy::Key && !record.key.value.is_null() => {}
        (true, OnNull::Delete | OnNull::Ignore) => return Ok(None),
        (true, OnNull::Fail) => {
            return Err(ConnectError::data(
                "The record has a null value: set behavior.on.null.values to ignore or delete for such records",
            ));
        }
    }
    let target = config.targets.for_topic(&record.topic)?;
    let build = || documents.build(record, indices.mapping(&target));
    let mut document = (!record.value.value.is_null()).then(build).transpose()?;
    let mut is_update = config.upserts && document.is_some();
    if let Some(Json::Object(members)) = &mut document
        && (config.upserts || config.is_versioned(ids))
    {
        let unavailable = documents.unavailable_fields(&record.value.value);
        members.retain(|(name, _)| !unavailable.contains(&name.as_str()));
        is_update |= !unavailable.is_empty();
    }
    let id = match ids {
        IdStrategy::Key => Some(key_text(&record.key.value)?),
        IdStrategy::TopicPartitionOffset => Some(origin.id(record, position)),
        IdStrategy::Generated => None,
    };
    let mut metadata = vec![("_index", Json::from(target.as_str()))];
    metadata.extend(id.as_deref().map(|id| ("_id", Json::from(id))));
    metadata
        .extend(routing(config, record, document.as_ref())?.map(|by| ("routing", Json::from(by))));
    let (version, versioning) = match &config.version_header {
        Some(_) if is_update => {
            return Err(ConnectError::data(
                "The record lacks an unchanged value, which a write with external.version.header \
                 would erase; hint: set REPLICA IDENTITY FULL in PostgreSQL",
            ));
        }
        _ if is_update => (None, Versioning::Update),
        _ if !config.is_versioned(ids) => (None, Versioning::Other),
        Some(name) => (Some(header_version(name, record)?), Versioning::Other),
        None => {
            let version = origin.version(position.offset);
            (version, version.map_or(Versioning::Other, Versioning::Offset))
        }
    };
    if let Some(version) = version {
        metadata.push(("version", version.into()));
        metadata.push(("version_type", "external".into()));
    }
    let (action, source) = match document {
        None => ("delete", String::new()),
        Some(document) if is_update => {
            metadata.push(("retry_on_conflict", UPSERT_RETRIES.into()));
            let update = Json::object([("doc", document), ("doc_as_upsert", true.into())]);
            ("update", format!("{update}\n"))
        }
        Some(document) if config.targets.is_stream => ("create", format!("{document}\n")),
        Some(document) => ("index", format!("{document}\n")),
    };
    let lines = format!("{}\n{source}", Json::object([(action, Json::object(metadata))]));
    Ok(Some(Operation { target, id, lines, versioning }))
}

fn key_text(key: &Value) -> Result<String, ConnectError> {
    let reject =
        |reason: &str| Err(ConnectError::data(format!("Key is used as document id and {reason}")));
    match key {
        Value::Null => reject("can not be null."),
        Value::String(text) if text.is_empty() => reject("can not be empty."),
        Value::String(_) | Value::Int8(_) | Value::Int16(_) | Value::Int32(_) | Value::Int64(_) => {
            Ok(key.to_string())
        }
        _ => reject(&format!(
            "must be a string or an integer, not {}: extract a single field with \
             ExtractField$Key, or set key.ignore",
            key.kind().map_or("a logical type", |kind| kind.name())
        )),
    }
}

fn routing(
    config: &SinkConfig,
    record: &ConnectRecord,
    document: Option<&Json>,
) -> Result<Option<String>, ConnectError> {
    match &config.routing {
        Routing::None => Ok(None),
        Routing::Key => key_text(&record.key.value).map(Some),
        Routing::Value(pointer) => {
            match document.and_then(|document| resolve_pointer(document, pointer)) {
                Some(Json::String(text)) if !text.is_empty() => Ok(Some(text.clone())),
                Some(number @ (Json::Integer(_) | Json::Double(_) | Json::Number(_))) => {
                    Ok(Some(number.to_string()))
                }
                _ => Err(ConnectError::data(format!(
                    "The value has no string or number at {pointer} for its routing"
                ))),
            }
        }
    }
}

/// Resolves a JSON Pointer (RFC 6901).
fn resolve_pointer<'a>(document: &'a Json, pointer: &str) -> Option<&'a Json> {
    pointer.split('/').skip(1).try_fold(document, |json, step| match json {
        Json::Array(items) => items.get(step.parse::<usize>().ok()?),
        _ => json.get(&step.replace("~1", "/").replace("~0", "~")),
    })
}

fn header_version(name: &str, record: &ConnectRecord) -> Result<i64, ConnectError> {
    let header = record.headers.iter().rfind(|header| header.key == name);
    let version = header.and_then(|header| to_text(&header.value.value).parse::<i64>().ok());
    version.filter(|version| *version >= 0).ok_or_else(|| {
        ConnectError::data(format!(
            "The record has no header '{name}' with a whole number for its version"
        ))
    })
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::SchemaAndValue;
    use ottla_connect_api::record::Header;

    use super::*;
    use crate::keys::Vendor::{self, Aiven, Confluent};
    use crate::tests::{config, position, record};

    /// Returns the bulk lines for a record from the topic `read`, with `'` for quotes and `|` for
    /// newlines.
    fn lines(vendor: Vendor, pairs: &[(&str, &str)], record: &ConnectRecord) -> String {
        let config = config(vendor, pairs).expect("valid");
        let location = RecordPosition { topic: "read".into(), ..position(9) };
        match operation(
            &config,
            &DocumentBuilder::new(&config),
            record,
            &location,
            Origin::default(),
            &Indices::default(),
        ) {
            Ok(built) => built
                .map(|built| built.lines)
                .unwrap_or_default()
                .replace('"', "'")
                .replace('\n', "|"),
            Err(error) => error.message,
        }
    }

    #[test]
    fn only_key_based_ids_are_versioned() {
        let record = record("5", r#"{"a":[1]}"#, 9);
        let by_key =
            "{'index':{'_index':'t','_id':'5','version':9,'version_type':'external'}}|{'a':[1]}|";
        assert_eq!(lines(Confluent, &[], &record), by_key);
        let by_position = "{'index':{'_index':'t','_id':'t+0+9'}}|{'a':[1]}|";
        assert_eq!(lines(Confluent, &[("topic.key.ignore", "t")], &record), by_position);
        let generated = "{'index':{'_index':'t'}}|{'a':[1]}|";
        assert_eq!(lines(Confluent, &[("use.autogenerated.ids", "true")], &record), generated);
        for (strategy, expected) in [("none", generated), ("record.key", by_key)] {
            let pairs = [("key.ignore", "true"), ("key.ignore.id.strategy", strategy)];
            assert_eq!(lines(Aiven, &pairs, &record), expected);
        }
        let pairs = [
            ("data.stream.enabled", "true"),
            ("routing.type", "value"),
            ("routing.type.record.value.path", "/a/0"),
        ];
        let created =
            "{'create':{'_index':'t','_id':'5','routing':'1'}}|{'a':[1],'@timestamp':1000}|";
        assert_eq!(lines(Aiven, &pairs, &record), created);
    }

    #[test]
    fn deletions_have_a_version_only_where_documents_have_one() {
        let pairs = [("behavior.on.null.values", "delete"), ("write.method", "upsert")];
        let tombstone = record("5", "null", 9);
        let versioned =
            "{'delete':{'_index':'t','_id':'5','version':9,'version_type':'external'}}|";
        assert_eq!(lines(Confluent, &pairs[..1], &tombstone), versioned);
        assert_eq!(lines(Confluent, &pairs, &tombstone), "{'delete':{'_index':'t','_id':'5'}}|");
        assert_eq!(
            lines(Confluent, &pairs, &record("5", "{}", 9)),
            "{'update':{'_index':'t','_id':'5','retry_on_conflict':3}}|{'doc':{},'doc_as_upsert':true}|"
        );
        assert_eq!(lines(Confluent, &pairs, &record("null", "null", 9)), "");
        assert_eq!(lines(Aiven, &[], &tombstone), "");
        assert!(lines(Confluent, &[], &tombstone).contains("behavior.on.null.values"));
    }

    #[test]
    fn unavailable_values_never_replace_stored_values() {
        let record = record("5", r#"{"a":1,"b":"__debezium_unavailable_value"}"#, 9);
        for method in ["insert", "upsert"] {
            assert_eq!(
                lines(Confluent, &[("write.method", method)], &record),
                "{'update':{'_index':'t','_id':'5','retry_on_conflict':3}}|{'doc':{'a':1},'doc_as_upsert':true}|"
            );
        }
        let versioned = lines(Confluent, &[("external.version.header", "v")], &record);
        assert!(versioned.contains("would erase"), "{versioned}");
    }

    #[test]
    fn records_without_an_id_or_a_version_are_invalid() {
        for (key, expected) in
            [("null", "not be null"), ("\"\"", "not be empty"), ("{}", "not MAP")]
        {
            assert!(lines(Aiven, &[], &record(key, "{}", 9)).contains(expected), "{key}");
        }
        let pairs = [("external.version.header", "v")];
        let mut record = record("5", "{}", 9);
        assert!(lines(Confluent, &pairs, &record).contains("no header 'v'"));
        let header = |text| Header { key: "v".to_owned(), value: SchemaAndValue::string(text) };
        record.headers = vec![header("1"), header("42")];
        assert!(lines(Confluent, &pairs, &record).contains("'version':42"));
    }
}
