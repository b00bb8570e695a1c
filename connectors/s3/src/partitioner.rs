//! Computes a record's directory and object key prefix. Performs no I/O.

use md5::{Digest as _, Md5};
use ottla_connect_api::config::{Settings, invalid};
use ottla_connect_api::data::instants::epoch_ms;
use ottla_connect_api::data::{SchemaAndValue, Value, long_decimal};
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, RecordPosition, SinkPartition};
use ottla_connectors_common::zone::Zone;
use ottla_java::calendar::DAY_MS;

use crate::keys::PARTITION_DURATION_MS;
use crate::time::{PathFormat, ms_of};

/// S3's maximum key length, minus room for the offset and extension.
const PREFIX_BYTES_MAX: usize = 1024 - 140;
const INVALID_DIRECTORY: &str = "a directory name cannot be . or .., or contain control characters";
const EXTRACTOR_CLASSES: &str = "io.confluent.connect.storage.partitioner.TimeBasedPartitioner$";

pub struct Partitioner {
    /// The top-level directory, which is either empty or ends with the delimiter.
    top: String,
    directory_delimiter: String,
    name_delimiter: String,
    directories: DirectoryLayout,
    schema_directory: Option<Affix>,
    tombstone_directory: String,
    extractor: Extractor,
}

enum DirectoryLayout {
    Partitions,
    Fields(Vec<String>),
    Times(TimeDirectories),
}

struct TimeDirectories {
    duration_ms: i64,
    pattern: String,
    format: PathFormat,
    zone: Zone,
    /// The local start time and name of the last record's directory, cached because the next record
    /// usually shares it.
    last: Option<(i64, String)>,
}

enum Affix {
    Prefix,
    Suffix,
}

enum Extractor {
    Wallclock,
    Record,
    Field(String),
}

impl Partitioner {
    pub fn new(settings: &Settings, zone: &Zone) -> Result<Self, ConnectError> {
        let topics_dir = settings.string("topics.dir");
        let directory_delimiter = settings.string("directory.delim");
        let top = normalize_slashes(&topics_dir);
        let top = if top.is_empty() { top } else { top + &directory_delimiter };
        if !is_key(&format!("{top}topic")) {
            return Err(ConnectError::config(invalid(
                "topics.dir",
                &topics_dir,
                INVALID_DIRECTORY,
            )));
        }
        let extractor = settings.string("timestamp.extractor");
        let extractor = match extractor
            .trim_start_matches(EXTRACTOR_CLASSES)
            .trim_end_matches("TimestampExtractor")
        {
            "Wallclock" => Extractor::Wallclock,
            "Record" => Extractor::Record,
            "RecordField" => Extractor::Field(settings.string("timestamp.field")),
            _ => {
                return Err(ConnectError::config(
                    "timestamp.extractor must be Wallclock, Record or RecordField",
                ));
            }
        };
        Ok(Self {
            top,
            directories: DirectoryLayout::new(settings, &directory_delimiter, zone)?,
            directory_delimiter,
            name_delimiter: settings.string("file.delim"),
            schema_directory: match settings
                .string("s3.schema.partition.affix.type")
                .to_ascii_uppercase()
                .as_str()
            {
                "PREFIX" => Some(Affix::Prefix),
                "SUFFIX" => Some(Affix::Suffix),
                _ => None,
            },
            tombstone_directory: settings.string("tombstone.encoded.partition"),
            extractor,
        })
    }

    /// Returns the prefix of all keys.
    pub fn top(&self) -> &str {
        &self.top
    }

    /// Returns the prefix of a topic's objects.
    pub fn topic_directory(&self, topic: &str) -> String {
        format!("{}{topic}{}", self.top, self.directory_delimiter)
    }

    /// Returns the prefix of a partition's [markers](crate::identity). Query engines skip
    /// directories that start with an underscore.
    ///
    /// Several clusters can archive topics of the same name under different `routed_topic` names or
    /// path formats. Their objects cannot collide, so each destination has its own markers.
    pub fn marker_directory(&self, key: &SinkPartition, routed_topic: &str) -> String {
        let pattern = match &self.directories {
            DirectoryLayout::Times(directories) => directories.pattern.as_str(),
            _ => "",
        };
        let directory = format!("{}_topic-ids/{}/{}", self.top, key.topic, key.partition);
        if pattern.is_empty() && routed_topic == &*key.topic {
            return format!("{directory}/");
        }
        let destination = Md5::digest(format!("{routed_topic}/{pattern}"));
        format!("{directory}-{:032x}/", u128::from_be_bytes(destination.into()))
    }

    /// Returns the key of the marker for [native types](crate::native).
    pub fn native_types_marker(&self, topic: &str) -> String {
        format!("{}_native-types/{topic}", self.top)
    }

    pub fn is_by_time(&self) -> bool {
        matches!(self.directories, DirectoryLayout::Times(_))
    }

    /// Returns whether record timestamps come from the wall clock.
    pub fn is_by_clock(&self) -> bool {
        matches!(self.extractor, Extractor::Wallclock)
    }

    pub fn time_ms(&self, record: &ConnectRecord, now_ms: i64) -> Result<i64, ConnectError> {
        match &self.extractor {
            Extractor::Wallclock => Ok(now_ms),
            Extractor::Record => {
                record.timestamp.ok_or_else(|| ConnectError::data("the record has no timestamp"))
            }
            Extractor::Field(path) => field_ms(&record.value, path).ok_or_else(|| {
                ConnectError::data(format!(
                    "the field {path} contains neither milliseconds nor an ISO 8601 timestamp"
                ))
            }),
        }
    }

    /// Returns the object key up to the offset, such as `topics/t/partition=0/t+0+`. The directory
    /// uses the topic after transforms. The file name uses the original topic, because offsets are
    /// unique only there. `topic_id` follows that topic.
    pub fn prefix(
        &mut self,
        record: &ConnectRecord,
        position: &RecordPosition,
        topic_id: Option<&str>,
        time_ms: Option<i64>,
    ) -> Result<String, ConnectError> {
        let directory = if record.value.value.is_null() {
            self.tombstone_directory.clone()
        } else {
            self.directory(record, position, time_ms)?
        };
        let Self { top, directory_delimiter: slash, name_delimiter: plus, .. } = self;
        let RecordPosition { topic, partition, .. } = position;
        let id = topic_id.map(|id| format!("{plus}{id}")).unwrap_or_default();
        let prefix = format!(
            "{top}{}{slash}{directory}{slash}{topic}{id}{plus}{partition}{plus}",
            record.topic
        );
        if prefix.len() > PREFIX_BYTES_MAX || !is_key(&prefix) {
            return Err(ConnectError::data(
                "the record's directory path is too long, has control characters, or has a \
                 segment that is empty, . or ..",
            ));
        }
        Ok(prefix)
    }

    fn directory(
        &mut self,
        record: &ConnectRecord,
        position: &RecordPosition,
        time_ms: Option<i64>,
    ) -> Result<String, ConnectError> {
        let delimiter = &self.directory_delimiter;
        let directory = match &mut self.directories {
            DirectoryLayout::Partitions => format!("partition={}", position.partition),
            DirectoryLayout::Fields(paths) => {
                let directories =
                    paths.iter().map(|path| field_directory(&record.value.value, path));
                directories.collect::<Result<Vec<_>, _>>()?.join(delimiter)
            }
            DirectoryLayout::Times(directories) => {
                time_ms.and_then(|time_ms| directories.path_at(time_ms)).ok_or_else(|| {
                    ConnectError::data("the time of the record is beyond the year 9999")
                })?
            }
        };
        let schema = record
            .value
            .schema
            .as_ref()
            .and_then(|schema| schema.name.as_deref())
            .unwrap_or("null");
        Ok(match self.schema_directory {
            None => directory,
            Some(Affix::Prefix) => format!("schema_name={schema}{delimiter}{directory}"),
            Some(Affix::Suffix) => format!("{directory}{delimiter}schema_name={schema}"),
        })
    }
}

impl DirectoryLayout {
    fn new(settings: &Settings, delimiter: &str, zone: &Zone) -> Result<Self, ConnectError> {
        let days = ["'year'=YYYY", "'month'=MM", "'day'=dd"].join(delimiter);
        let (duration_ms, pattern) = match settings.string("partitioner.class").rsplit('.').next() {
            Some("FieldPartitioner") => {
                return match settings.list("partition.field.name") {
                    [] => Err(ConnectError::config("FieldPartitioner needs partition.field.name")),
                    paths => Ok(Self::Fields(paths.to_vec())),
                };
            }
            Some("TimeBasedPartitioner") => (
                settings.number(PARTITION_DURATION_MS).unwrap_or_default(),
                settings.string("path.format"),
            ),
            Some("HourlyPartitioner") => (DAY_MS / 24, format!("{days}{delimiter}'hour'=HH")),
            Some("DailyPartitioner") => (DAY_MS, days),
            _ => return Ok(Self::Partitions),
        };
        let format = PathFormat::new(
            pattern.strip_suffix(delimiter).unwrap_or(&pattern),
            &settings.string("locale"),
        )?;
        let example = normalize_slashes(&format.format(0, zone).unwrap_or_default());
        if example.is_empty() {
            return Err(ConnectError::config(
                "path.format must name at least one directory for TimeBasedPartitioner",
            ));
        }
        if !is_key(&example) {
            return Err(ConnectError::config(invalid("path.format", &pattern, INVALID_DIRECTORY)));
        }
        if duration_ms <= 0 {
            return Err(ConnectError::config(
                "partition.duration.ms must be positive for TimeBasedPartitioner",
            ));
        }
        Ok(Self::Times(TimeDirectories {
            duration_ms,
            pattern,
            format,
            zone: zone.clone(),
            last: None,
        }))
    }
}

impl TimeDirectories {
    fn path_at(&mut self, time_ms: i64) -> Option<String> {
        let local_ms = self.zone.local_us(time_ms.checked_mul(1000)?) / 1000;
        let start_ms = local_ms.checked_sub(local_ms.rem_euclid(self.duration_ms))?;
        if self.last.as_ref().is_none_or(|(last_ms, _)| *last_ms != start_ms) {
            self.last =
                Some((start_ms, normalize_slashes(&self.format.format(start_ms, &self.zone)?)));
        }
        self.last.as_ref().map(|(_, directory)| directory.clone())
    }
}

fn field_directory(value: &Value, path: &str) -> Result<String, ConnectError> {
    match field(value, path) {
        Some(
            found @ (Value::Null
            | Value::Int8(_)
            | Value::Int16(_)
            | Value::Int32(_)
            | Value::Int64(_)
            | Value::Boolean(_)
            | Value::String(_)),
        ) => Ok(format!("{path}={found}")),
        Some(found) if let Some((unscaled, scale)) = long_decimal::variable(found) => {
            Ok(format!("{path}={}", long_decimal::text(unscaled, scale)))
        }
        _ => Err(ConnectError::data(format!(
            "the value has no field {path} with an integer, a string or a boolean"
        ))),
    }
}

/// Returns the time at a dotted path. A number is in milliseconds, unless its schema has a unit.
fn field_ms(row: &SchemaAndValue, path: &str) -> Option<i64> {
    let value = field(&row.value, path)?;
    let schema = row
        .schema
        .as_ref()
        .and_then(|root| path.split('.').try_fold(root, |outer, name| Some(outer.field(name)?.1)));
    match (value, schema) {
        (Value::Int32(_) | Value::Int64(_), Some(schema)) => {
            epoch_ms(schema, value).or_else(|| ms_of(value))
        }
        _ => ms_of(value),
    }
}

/// Returns the value at a dotted path. A missing map entry is null, as is anything nested in a
/// null.
fn field<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    const NULL: &Value = &Value::Null;
    path.split('.').try_fold(value, |outer, name| match outer {
        Value::Struct(fields) => fields.get(name),
        Value::Map(_) | Value::Null => Some(outer.entry(name).unwrap_or(NULL)),
        _ => None,
    })
}

/// Removes leading, trailing and repeated slashes. Confluent's sink keeps them as unnamed
/// directories, which the storage client and most query engines cannot address.
fn normalize_slashes(path: &str) -> String {
    path.split('/').filter(|directory| !directory.is_empty()).collect::<Vec<_>>().join("/")
}

/// Returns whether `text` is a valid object key that cannot resolve to a different directory.
fn is_key(text: &str) -> bool {
    !text.contains(char::is_control) && !text.split('/').any(|part| matches!(part, "" | "." | ".."))
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::{Field, Schema, SchemaType, Struct};

    use super::*;

    #[test]
    fn decimal_without_a_fixed_scale_names_its_directory() {
        let fields = [("scale", SchemaType::Int32), ("value", SchemaType::Bytes)];
        let fields = fields.map(|(name, kind)| Field::new(name, Schema::new(kind)));
        let schema =
            Schema::structure(fields.into()).named("io.debezium.data.VariableScaleDecimal");
        let values = vec![Value::Int32(1), Value::Bytes(vec![19].into())];
        let price = Value::Struct(Struct { schema: schema.into(), values });
        let row = Value::Map(vec![(Value::String("p".to_owned()), price)]);
        assert_eq!(field_directory(&row, "p").expect("a directory"), "p=1.9");
    }
}
