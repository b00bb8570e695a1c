//! Extracts records from a response with JSON pointers, orders them, and drops records that were
//! already seen. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use md5::{Digest as _, Md5};
use ottla_connect_api::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, Value};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, SourceRecord};
use ottla_connectors_common::instants::{format_instant, parse_instant};
use ottla_java::date_pattern::Pattern;

use super::offset::{self, KEY, Offset, TIMESTAMP, text_of};

/// Last millisecond of the year 9999.
const TIMESTAMP_MAX: i64 = 253_402_300_799_999;

/// The maximum number of elements, and of composite keys, that are remembered from earlier responses.
const REMEMBERED_MAX: usize = 100_000;

/// The hashes of the offsets in recent responses. A response can list its elements in any order, so
/// their times and positions decide only while none are known, as after a restart.
#[derive(Debug, Default)]
pub struct Seen(BTreeSet<u64>);

/// The parts of recent composite keys. Joining them is ambiguous if a part is empty or contains `+`.
#[derive(Debug, Default)]
pub struct CompositeKeys(BTreeMap<String, Vec<String>>);

impl CompositeKeys {
    /// Notes an element's key, and returns false if other parts have already produced that key.
    pub fn claim(&mut self, element: &Element) -> bool {
        if element.key_parts.is_empty() {
            return true;
        }
        if self.0.len() >= REMEMBERED_MAX {
            self.0.clear();
        }
        let owner = self.0.entry(element.offset.0[KEY].clone());
        *owner.or_insert_with(|| element.key_parts.clone()) == element.key_parts
    }
}

/// The order of the elements in a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    Ascending,
    Descending,
    /// Inferred from the timestamps of the first and last elements.
    Implicit,
}

/// Determines which elements are new.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Filter {
    /// Elements that were not [`Seen`], or at first, that are newer than the offset or follow its
    /// element.
    Offset,
    /// Elements that are newer than the offset.
    Timestamp,
    All,
}

/// Describes how to convert a response to records.
pub struct PageFormat {
    pub topic: String,
    pub list_pointer: String,
    pub value_pointer: String,
    /// Pointers to the parts of the key. They take precedence over the offset's `key` pointer.
    pub key_pointers: Vec<String>,
    /// Takes precedence over the offset's `timestamp` pointer.
    pub timestamp_pointer: Option<String>,
    /// The name and pointer of each offset field.
    pub offset_pointers: Vec<(String, String)>,
    /// Whether a numeric timestamp is read as epoch milliseconds.
    pub reads_milliseconds: bool,
    pub timestamp_pattern: Pattern,
    pub order: Order,
    pub filter: Filter,
    /// The key and value schemas; `None` if both are plain strings.
    pub schemas: Option<(Arc<Schema>, Arc<Schema>)>,
}

/// A list element.
#[derive(Debug)]
pub struct Element {
    pub offset: Offset,
    pub timestamp: Option<i64>,
    value: String,
    /// The parts of a composite key, and otherwise empty.
    key_parts: Vec<String>,
}

impl PageFormat {
    /// Returns whether the filter drops exactly the records that were already seen.
    pub fn deduplicates_exactly(&self) -> bool {
        let is_in_offset = self.offset_pointers.iter().any(|(name, _)| name == TIMESTAMP);
        self.filter == Filter::Offset && (is_in_offset || self.timestamp_pointer.is_some())
    }

    /// Parses the elements of a response. Each element can fail individually.
    ///
    /// # Errors
    /// Fails if the response is not JSON or has nothing at the list pointer.
    pub fn elements(
        &self,
        body: &[u8],
    ) -> Result<Vec<Result<Element, ConnectError>>, ConnectError> {
        if body.trim_ascii().is_empty() {
            return Ok(Vec::new());
        }
        let json = Json::parse_exact(body).map_err(|reason| {
            ConnectError::data(format!("the response is not valid JSON: {reason}"))
        })?;
        let list = match resolve_pointer(&json, &self.list_pointer) {
            Some(Json::Array(elements)) => elements.as_slice(),
            Some(Json::Null) => &[],
            Some(only) => std::slice::from_ref(only),
            None => {
                let message = format!("the response has nothing at {}", self.list_pointer);
                return Err(ConnectError::data(message));
            }
        };
        let element = |(index, json): (usize, &Json)| {
            let invalid =
                |reason| ConnectError::data(format!("element {index} of the response {reason}"));
            self.element(json).map_err(invalid)
        };
        Ok(list.iter().enumerate().map(element).collect())
    }

    fn element(&self, json: &Json) -> Result<Element, String> {
        let text_at = |pointer: &str| {
            resolve_pointer(json, pointer)
                .map(text_of)
                .ok_or_else(|| format!("has nothing at {pointer}"))
        };
        let value = text_at(&self.value_pointer)?;
        let mut offset = Offset::default();
        for (name, pointer) in &self.offset_pointers {
            offset.0.insert(name.clone(), text_at(pointer)?);
        }
        let mut key = Vec::new();
        for pointer in &self.key_pointers {
            key.push(text_at(pointer)?);
        }
        let key_parts = if key.len() > 1 { key.clone() } else { Vec::new() };
        key.retain(|part| !part.is_empty());
        if !key.is_empty() {
            offset.0.insert(KEY.to_owned(), key.join("+"));
        }
        offset.0.entry(KEY.to_owned()).or_insert_with(|| name_uuid(&value));
        let time = match &self.timestamp_pointer {
            Some(pointer) => Some(text_at(pointer)?),
            None => offset.0.get(TIMESTAMP).cloned(),
        };
        let timestamp = time.map(|text| self.timestamp(&text)).transpose()?;
        offset.0.extend(timestamp.map(|ms| (TIMESTAMP.to_owned(), format_instant(ms))));
        Ok(Element { offset, timestamp, value, key_parts })
    }

    fn timestamp(&self, text: &str) -> Result<i64, String> {
        let number = text.parse::<i64>().ok().filter(|_| self.reads_milliseconds);
        let by_pattern = || self.timestamp_pattern.parse(text).ok()?.utc_ms();
        let ms = number.or_else(by_pattern).or_else(|| parse_instant(text));
        // Kafka does not support timestamps before 1970.
        ms.filter(|ms| (0..=TIMESTAMP_MAX).contains(ms))
            .ok_or_else(|| "has a timestamp that is invalid or earlier than 1970".to_owned())
    }

    /// Returns the new elements, oldest first, and adds all elements to `seen`.
    pub fn unseen(
        &self,
        mut elements: Vec<Element>,
        offset: &Offset,
        seen: &mut Seen,
    ) -> Vec<Element> {
        let time = |element: Option<&Element>| element.and_then(|element| element.timestamp);
        let is_descending = time(elements.first()) > time(elements.last());
        if self.order == Order::Descending || (self.order == Order::Implicit && is_descending) {
            elements.reverse();
        }
        if self.filter == Filter::All {
            return elements;
        }
        let last_time = offset.timestamp();
        let mut is_past_offset = false;
        let mut listed = Vec::new();
        elements.retain(|element| {
            let is_later = element.timestamp.is_none() || element.timestamp > last_time;
            if element.timestamp.is_none() || self.filter == Filter::Timestamp {
                return is_later;
            }
            let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&element.offset.0);
            listed.push(hash);
            let is_new = if seen.0.is_empty() {
                is_later || is_past_offset
            } else {
                !seen.0.contains(&hash)
            };
            is_past_offset |= element.offset == *offset;
            is_new && element.offset != *offset
        });
        if seen.0.len() > REMEMBERED_MAX && !listed.is_empty() {
            seen.0.clear();
        }
        seen.0.extend(listed);
        elements.sort_by_key(|element| element.timestamp);
        elements
    }

    /// Converts an element to a record, using `now_ms` if it has no timestamp.
    pub fn record(&self, element: Element, now_ms: i64) -> SourceRecord {
        let Element { offset, timestamp, value, .. } = element;
        let timestamp = timestamp.unwrap_or(now_ms);
        let key = offset.0.get(KEY).cloned().unwrap_or_default();
        let structure = |schema: &Arc<Schema>, values: Vec<Value>| {
            let fields = Struct { schema: Arc::clone(schema), values };
            SchemaAndValue::new(Arc::clone(schema), Value::Struct(fields))
        };
        let (key, value) = match &self.schemas {
            Some((key_schema, value_schema)) => {
                let key = Value::String(key);
                let values = vec![Value::String(value), key.clone(), Value::Int64(timestamp)];
                (structure(key_schema, vec![key]), structure(value_schema, values))
            }
            None => {
                let text = |text| {
                    SchemaAndValue::new(Schema::new(SchemaType::String), Value::String(text))
                };
                (text(key), text(value))
            }
        };
        let record = ConnectRecord::new(self.topic.as_str(), value);
        let record = ConnectRecord { key, timestamp: Some(timestamp), ..record };
        SourceRecord { record, partition: offset::partition(), offset: offset.to_json() }
    }
}

/// Returns the key and value schemas of castorm's connector. The doc strings must match too, or a
/// registry would treat the schemas as different.
pub fn schemas() -> (Arc<Schema>, Arc<Schema>) {
    let described = |doc: &str, schema: Schema| Schema { doc: Some(doc.to_owned()), ..schema };
    let field = |name: &str, doc: &str, schema: Schema| Field::new(name, described(doc, schema));
    let key = field("key", "HTTP Record Key", Schema::optional(SchemaType::String));
    let value = field("value", "HTTP Record Value", Schema::new(SchemaType::String));
    let time = field("timestamp", "HTTP Record Timestamp", Schema::optional(SchemaType::Int64));
    let structure = |name: &str, fields: Vec<Field>| {
        let class = format!("com.github.castorm.kafka.connect.http.{name}");
        Arc::new(described(&format!("Message {name}"), Schema::structure(fields).named(&class)))
    };
    (structure("Key", vec![key.clone()]), structure("Value", vec![value, key, time]))
}

/// Resolves an RFC 6901 JSON pointer. As in castorm's connector, `/` refers to the whole document.
fn resolve_pointer<'a>(json: &'a Json, pointer: &str) -> Option<&'a Json> {
    if pointer == "/" {
        return Some(json);
    }
    pointer.split('/').skip(1).try_fold(json, |json, step| match json {
        Json::Array(elements) => elements.get(step.parse::<usize>().ok()?),
        _ => json.get(&step.replace("~1", "/").replace("~0", "~")),
    })
}

/// Java's `UUID.nameUUIDFromBytes`.
fn name_uuid(text: &str) -> String {
    let mut bytes = Md5::digest(text.as_bytes()).to_vec();
    bytes[6] = (bytes[6] & 0x0f) | 0x30;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    let hex =
        format!("{:032x}", bytes.iter().fold(0_u128, |all, byte| (all << 8) | u128::from(*byte)));
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

#[cfg(test)]
mod tests {
    use super::super::config::page_format;
    use super::*;

    fn format(settings: &[(&str, &str)]) -> PageFormat {
        let base = [("kafka.topic", "t"), ("http.request.url", "http://h.invalid")];
        let pairs = base.iter().chain(settings);
        let properties = pairs.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        page_format(&properties.collect()).expect("valid")
    }

    fn unseen_keys(settings: &[(&str, &str)], body: &str) -> Vec<String> {
        unseen_keys_after(settings, body, &mut Seen::default())
    }

    fn unseen_keys_after(settings: &[(&str, &str)], body: &str, seen: &mut Seen) -> Vec<String> {
        let format = format(settings);
        let elements = format.elements(body.as_bytes()).expect("a list");
        let members = [(KEY, "b"), (TIMESTAMP, "1970-01-01T00:00:02Z")];
        let offset = Offset(members.map(|(name, text)| (name.to_owned(), text.to_owned())).into());
        let unseen = format.unseen(elements.into_iter().flatten().collect(), &offset, seen);
        unseen.iter().map(|element| element.offset.0[KEY].clone()).collect()
    }

    #[test]
    fn unsorted_lists_neither_lose_nor_repeat_elements() {
        let settings = [("http.response.record.offset.pointer", "key=/0, timestamp=/1")];
        let unsorted = r#"[["d",4000],["a",1000],["b",2000],["e",1500],["c",5000]]"#;
        let mut seen = Seen::default();
        assert_eq!(unseen_keys_after(&settings, unsorted, &mut seen), ["e", "d", "c"]);
        let late = r#"[["a",1000],["f",1200],["b",2000],["e",1500],["c",5000]]"#;
        assert_eq!(unseen_keys_after(&settings, late, &mut seen), ["f"]);
        let mut seen = Seen::default();
        assert!(unseen_keys_after(&settings, r#"[["a",2000],["b",2000]]"#, &mut seen).is_empty());
        let shuffled = r#"[["c",2000],["b",2000],["a",2000]]"#;
        assert_eq!(unseen_keys_after(&settings, shuffled, &mut seen), ["c"]);
    }

    #[test]
    fn only_keys_that_really_collide_are_rejected() {
        let format = format(&[("http.response.record.key.pointer", "/0,/1")]);
        let body = br#"[["a+b","c"],["a",""],["a+b","c"],["a","b+c"],["","a"]]"#;
        let mut keys = CompositeKeys::default();
        let elements = format.elements(body).expect("a list").into_iter().flatten();
        let claims = Vec::from_iter(elements.map(|element| keys.claim(&element)));
        assert_eq!(claims, [true, true, true, false, false]);
    }

    #[test]
    fn lists_are_sorted_and_filtered() {
        let pointers = ("http.response.record.offset.pointer", "key=/a~1b, timestamp=/at/0");
        let element = |(key, at): (&str, i64)| format!(r#"{{"a/b":"{key}","at":[{at}]}}"#);
        let newest_first = [("d", 3000), ("c", 2000), ("b", 2000), ("bad", -1), ("a", 2000)];
        let body = format!("[{}]", newest_first.map(element).join(","));
        let filter = |class| [pointers, ("http.record.filter.factory", class)];
        assert_eq!(unseen_keys(&[pointers], &body), ["c", "d"]);
        let class =
            "com.github.castorm.kafka.connect.http.record.OffsetTimestampRecordFilterFactory";
        assert_eq!(unseen_keys(&filter(class), &body), ["d"]);
        let class = "com.github.castorm.kafka.connect.http.record.PassthroughRecordFilterFactory";
        assert_eq!(unseen_keys(&filter(class), &body), ["a", "b", "c", "d"]);
        // The MD5 of `abc` is 900150983cd24fb0d6963f7d28e17f72.
        assert_eq!(unseen_keys(&[], r#"["abc"]"#), ["90015098-3cd2-3fb0-9696-3f7d28e17f72"]);
    }
}
