//! Converts a record's value to a document. Performs no I/O.
//!
//! The output matches JsonConverter's, except that decimals become numbers, maps may become lists
//! of entries, and days and microseconds are converted for a field that is mapped as a date.

use ottla_connect_api::ConnectError;
use ottla_connect_api::convert::JsonConverter;
use ottla_connect_api::data::instants::{MICRO_TIMESTAMP, epoch_ms};
use ottla_connect_api::data::java_text::hash_map_order;
use ottla_connect_api::data::{Schema, SchemaType, Value, logical, long_decimal};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connectors_common::time::zoned_timestamp_text;

use crate::config::SinkConfig;
use crate::keys::Vendor;

/// A data stream's timestamp field, unless its template names a different field.
pub const TIMESTAMP: &str = "@timestamp";

/// Builds documents from records.
pub struct DocumentBuilder<'a> {
    config: &'a SinkConfig,
    converter: JsonConverter,
    fills_defaults: bool,
    has_compact_maps: bool,
}

impl<'a> DocumentBuilder<'a> {
    pub fn new(config: &'a SinkConfig) -> DocumentBuilder<'a> {
        let fills_defaults = config.settings.flag("replace.null.with.default");
        let converter = JsonConverter::without_schemas(false).keeping_nulls(!fills_defaults);
        let has_compact_maps = config.settings.flag("compact.map.entries");
        DocumentBuilder { config, converter, fills_defaults, has_compact_maps }
    }

    /// Builds the document for a record with a non-null value, given the mapping of its index.
    ///
    /// # Errors
    /// Fails if the value does not match its schema or is not valid for a data stream.
    pub fn build(&self, record: &ConnectRecord, mapping: &Json) -> Result<Json, ConnectError> {
        let value = &record.value.value;
        let mut document = match record.value.schema.as_deref() {
            Some(schema) if !self.config.ignores_schema(&record.topic) => {
                self.json(schema, value, mapping)?
            }
            schema => self.converter.to_json(schema, value)?,
        };
        if self.config.targets.is_stream {
            self.add_timestamp(&mut document, record)?;
        }
        Ok(document)
    }

    /// Converts a value to the JSON that its field's mapping expects.
    ///
    /// # Errors
    /// Fails if the value does not match the schema.
    pub fn json(
        &self,
        schema: &Schema,
        value: &Value,
        mapping: &Json,
    ) -> Result<Json, ConnectError> {
        let value = match (value, &schema.default) {
            (Value::Null, Some(default)) if self.fills_defaults => default,
            _ => value,
        };
        let is_date =
            || matches!(mapping.get("type").and_then(Json::as_str), Some("date" | "date_nanos"));
        let format = || mapping.get("format").and_then(Json::as_str);
        let reads_iso = || format().is_none_or(|format| format.contains("date_optional_time"));
        let date = |ms: i64| match ms {
            // The server tries ISO 8601 first, and would take these numbers for years.
            -999_999_999..=-1000 | 1000..=9999 if reads_iso() => {
                zoned_timestamp_text(ms * 1000, 3).into()
            }
            _ => Json::Integer(ms),
        };
        Ok(match (value, schema.key.as_deref(), schema.element.as_deref()) {
            (Value::Date(ms), ..) if is_date() => date(*ms),
            (Value::Int64(us), ..)
                if schema.is(MICRO_TIMESTAMP)
                    && format().is_some_and(|format| format.contains("epoch_micros")) =>
            {
                Json::Integer(*us)
            }
            // The server would read a number as milliseconds.
            (Value::Int64(us), ..) if schema.is(MICRO_TIMESTAMP) && is_date() && reads_iso() => {
                zoned_timestamp_text(*us, 6).into()
            }
            (Value::Int32(_) | Value::Int64(_), ..)
                if is_date()
                    && let Some(ms) = epoch_ms(schema, value) =>
            {
                date(ms)
            }
            (Value::Decimal(number), ..)
                if number.unscaled.unsigned_abs() < 10_u128.pow(f64::DIGITS) =>
            {
                Json::Double(number.to_f64())
            }
            (Value::Decimal(number), ..) => long_number(&number.to_bytes(), number.scale),
            (Value::Bytes(bytes), ..) if schema.is(logical::DECIMAL) => {
                long_number(bytes, schema.scale().unwrap_or(0))
            }
            // An existing index may have mapped the struct as an object.
            (Value::Struct(_), ..)
                if mapping.get("properties").is_none()
                    && let Some((bytes, scale)) = long_decimal::variable(value) =>
            {
                long_number(bytes, scale)
            }
            (Value::String(json), ..)
                if schema.is_undeclared()
                    && let Ok(text @ Json::String(_)) = Json::parse(json.as_bytes()) =>
            {
                text
            }
            (Value::Array(items), _, Some(element)) => {
                let items = items.iter().map(|item| self.json(element, item, mapping));
                Json::Array(items.collect::<Result<_, _>>()?)
            }
            (Value::Map(entries), Some(key), Some(element)) => {
                self.map(key, element, entries, mapping)?
            }
            (Value::Struct(record), ..) => {
                let members = record.fields().map(|(field, value)| {
                    let json = self.json(&field.schema, value, property(mapping, &field.name));
                    json.map(|json| (field.name.clone(), json))
                });
                Json::Object(members.collect::<Result<_, _>>()?)
            }
            _ => self.converter.to_json(Some(schema), value)?,
        })
    }

    /// Returns the schema's default if defaults replace nulls.
    pub fn default_of<'s>(&self, schema: &'s Schema) -> Option<&'s Value> {
        schema.default.as_ref().filter(|_| self.fills_defaults)
    }

    fn map(
        &self,
        key: &Schema,
        element: &Schema,
        entries: &[(Value, Value)],
        mapping: &Json,
    ) -> Result<Json, ConnectError> {
        let is_compact = self.has_compact_maps && key.kind == SchemaType::String;
        let mut members = Vec::new();
        let mut listed = Vec::new();
        for (name, value) in hash_map_order(entries) {
            if is_compact {
                let name = name.to_string();
                let value = self.json(element, value, property(mapping, &name))?;
                members.push((name, value));
            } else {
                let name = self.json(key, name, property(mapping, "key"))?;
                let value = self.json(element, value, property(mapping, "value"))?;
                listed.push(Json::object([("key", name), ("value", value)]));
            }
        }
        Ok(if is_compact { Json::Object(members) } else { Json::Array(listed) })
    }

    /// Returns the fields that hold the placeholder for an unavailable value.
    pub fn unavailable_fields<'v>(&self, value: &'v Value) -> Vec<&'v str> {
        let placeholders = &self.config.placeholders;
        match value {
            Value::Struct(record) => {
                let unavailable = record
                    .fields()
                    .filter(|(field, value)| placeholders.is_placeholder(&field.schema, value));
                unavailable.map(|(field, _)| field.name.as_str()).collect()
            }
            Value::Map(entries) => {
                let text = Schema::new(SchemaType::String);
                let unavailable =
                    entries.iter().filter(|(_, value)| placeholders.is_placeholder(&text, value));
                unavailable.filter_map(|(name, _)| name.as_str()).collect()
            }
            _ => Vec::new(),
        }
    }

    fn add_timestamp(
        &self,
        document: &mut Json,
        record: &ConnectRecord,
    ) -> Result<(), ConnectError> {
        const KEY: &str = "data.stream.timestamp.field";
        let settings = &self.config.settings;
        let record_timestamp = || {
            let missing = || ConnectError::data("The record has no timestamp for its data stream");
            record.timestamp.map(Json::Integer).ok_or_else(missing)
        };
        let timestamp = match (self.config.vendor, settings.list(KEY)) {
            (Vendor::Confluent, []) => Some(record_timestamp()?),
            (Vendor::Confluent, fields) => fields.iter().find_map(|field| {
                Some(match document.get(field)? {
                    text @ Json::String(_) => text.clone(),
                    _ if let Some(ms) = field_ms(record, field) => ms.to_string().into(),
                    other => other.to_string().into(),
                })
            }),
            (Vendor::Aiven, _) => {
                let is_missing =
                    settings.text(KEY) == Some(TIMESTAMP) && document.get(TIMESTAMP).is_none();
                is_missing.then(record_timestamp).transpose()?
            }
        };
        let Json::Object(members) = document else {
            return Err(ConnectError::data(
                "The value of a record for a data stream must be an object",
            ));
        };
        if let Some(timestamp) = timestamp {
            members.retain(|(name, _)| name != TIMESTAMP);
            members.push((TIMESTAMP.to_owned(), timestamp));
        }
        Ok(())
    }
}

/// Returns a field that has one of Debezium's date or time types, in milliseconds.
fn field_ms(record: &ConnectRecord, name: &str) -> Option<i64> {
    let Value::Struct(row) = &record.value.value else { return None };
    epoch_ms(row.schema.field(name)?.1, row.get(name)?)
}

/// Returns the mapping of an object's field, or null. The server nests a name that has dots.
pub fn property<'a>(mapping: &'a Json, name: &str) -> &'a Json {
    let found = name.split('.').try_fold(mapping, |outer, part| outer.get("properties")?.get(part));
    found.unwrap_or(&Json::Null)
}

/// Converts a decimal to a double if that loses no digits, and otherwise writes all digits.
fn long_number(unscaled: &[u8], scale: i32) -> Json {
    let digits = long_decimal::text(unscaled, scale);
    let significant =
        if scale > 0 { digits.trim_end_matches('0').trim_end_matches('.') } else { &digits };
    match digits.parse::<f64>() {
        Ok(double) if double.to_string() == significant => Json::Double(double),
        _ if scale > 0 => Json::Number(digits),
        // Dynamic mapping must still see a floating-point number.
        _ => Json::Number(digits + ".0"),
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::calendar::DAY_MS;

    use super::*;
    use crate::tests::{config, record, typed};

    fn document(vendor: Vendor, pairs: &[(&str, &str)], record: &ConnectRecord) -> String {
        let config = config(vendor, pairs).expect("valid");
        DocumentBuilder::new(&config)
            .build(record, &Json::Null)
            .map_or_else(|error| error.message, |json| json.to_string())
    }

    #[test]
    fn decimals_keep_the_digits_that_a_double_lacks() {
        let number =
            |unscaled: i128, scale| long_number(&unscaled.to_be_bytes(), scale).to_string();
        assert_eq!(number(123_456_789_012_345_678_901, 2), "1234567890123456789.01");
        assert_eq!(number(9_007_199_254_740_993, 0), "9007199254740993.0");
        assert_eq!(number(1_500_000_000_000_000_000, 18), "1.5");
    }

    #[test]
    fn a_variable_scale_decimal_is_a_number_unless_it_is_mapped_as_an_object() {
        let json = r#"{"schema":{"type":"struct","name":"io.debezium.data.VariableScaleDecimal",
            "fields":[{"field":"scale","type":"int32"},{"field":"value","type":"bytes"}]},
            "payload":{"scale":2,"value":"B88="}}"#;
        let parse = |text: &str| Json::parse(text.as_bytes()).expect("JSON");
        let read = JsonConverter::with_schemas().read(&parse(json)).expect("a value");
        let schema = read.schema.as_deref().expect("a schema");
        let config = config(Vendor::Confluent, &[]).expect("valid");
        for (mapping, expected) in
            [("{}", "19.99"), (r#"{"properties":{}}"#, r#"{"scale":2,"value":"B88="}"#)]
        {
            let written = DocumentBuilder::new(&config).json(schema, &read.value, &parse(mapping));
            assert_eq!(written, Ok(parse(expected)));
        }
    }

    #[test]
    fn documents_match_the_java_connectors() {
        let with = |key, value| document(Vendor::Confluent, &[(key, value)], &typed());
        assert_eq!(
            with("name", "plain"),
            r#"{"price":12.34,"long":1.0E40,"day":2,"at":1500,"count":null,"tags":{"a":true},"sizes":[{"key":1,"value":"AQ=="}],"parts":[{"weight":0.5}]}"#
        );
        for (key, value, expected) in [
            ("compact.map.entries", "false", r#""tags":[{"key":"a","value":true}]"#),
            ("replace.null.with.default", "true", r#""count":7"#),
            ("topic.schema.ignore", "t", r#""price":"BNI=""#),
            ("schema.ignore", "true", r#""sizes":[[1,"AQ=="]]"#),
        ] {
            assert!(with(key, value).contains(expected), "{key}: {}", with(key, value));
        }
    }

    #[test]
    fn days_become_milliseconds_only_in_date_fields() {
        let config = config(Vendor::Confluent, &[]).expect("valid");
        for (kind, expected) in [("date", 2 * DAY_MS), ("long", 2)] {
            let mapping = format!(r#"{{"properties":{{"day":{{"type":"{kind}"}}}}}}"#);
            let mapping = Json::parse(mapping.as_bytes()).expect("JSON");
            let document = DocumentBuilder::new(&config).build(&typed(), &mapping).expect("valid");
            assert_eq!(document.get("day"), Some(&Json::Integer(expected)));
        }
    }

    #[test]
    fn data_stream_documents_get_a_timestamp() {
        let own = record("1", r#"{"@timestamp":5}"#, 0);
        let other = record("1", r#"{"at":6}"#, 0);
        let confluent = [
            ("data.stream.type", "logs"),
            ("data.stream.dataset", "d"),
            ("data.stream.timestamp.field", "missing,at"),
        ];
        assert_eq!(document(Vendor::Confluent, &confluent[..2], &own), r#"{"@timestamp":1000}"#);
        assert_eq!(document(Vendor::Confluent, &confluent, &other), r#"{"at":6,"@timestamp":"6"}"#);
        let micros = r#"{"schema":{"type":"struct","fields":[{"field":"at","type":"int64",
            "name":"io.debezium.time.MicroTimestamp"}]},"payload":{"at":6001}}"#;
        let value = JsonConverter::with_schemas().read(&Json::parse(micros.as_bytes()).unwrap());
        let precise = ConnectRecord { value: value.unwrap(), ..other.clone() };
        let expected = r#"{"at":6001,"@timestamp":"6"}"#;
        assert_eq!(document(Vendor::Confluent, &confluent, &precise), expected);
        let aiven = [("data.stream.enabled", "true"), ("data.stream.timestamp.field", "at")];
        assert_eq!(document(Vendor::Aiven, &aiven[..1], &own), r#"{"@timestamp":5}"#);
        assert_eq!(document(Vendor::Aiven, &aiven[..1], &other), r#"{"at":6,"@timestamp":1000}"#);
        assert_eq!(document(Vendor::Aiven, &aiven, &other), r#"{"at":6}"#);
        assert!(
            document(Vendor::Aiven, &aiven, &record("1", "7", 0)).contains("must be an object")
        );
    }
}
