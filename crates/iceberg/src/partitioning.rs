//! Table partitioning: the setting, the supported partition specs, and mapping rows to partitions.
//!
//! Every table has an unpartitioned spec. A spec with one field is added by the first commit whose
//! rows have the source column, and rows that cannot be partitioned use the unpartitioned spec.
//! Iceberg reads each file with its own spec.

use std::fmt;

use ottla_file_formats::parquet::Value;
use serde_json::json;

use crate::metadata::{Field, PartitionSpec, Primitive, Schema, TableMetadata, Type};

/// Maximum length of a string partition value, in bytes. Manifests repeat the value for each file.
const STRING_BYTES_MAX: usize = 256;

/// The column that `hour` and `day` use by default.
const TIMESTAMP: &str = "kafka.timestamp";

const HOUR_MICROS: i64 = 60 * 60 * 1_000_000;

/// Why a table cannot be partitioned as its topic requests.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PartitioningError {
    #[error("the table has no column {column}")]
    NoSuchColumn { column: String },
    #[error("the type of the column {column} is not supported by {partitioning}")]
    UnsupportedType { column: String, partitioning: String },
}

/// The value of `ottla.iceberg.partition.by`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionBy {
    transform: Transform,
    /// Nested field names are joined with dots.
    column: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transform {
    Identity,
    Hour,
    Day,
}

/// The value of a partition field. `int` and `long` share a variant, because a column may be
/// widened.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PartitionValue {
    /// Also represents the single partition of a spec with no fields.
    #[default]
    Null,
    Boolean(bool),
    Integer(i64),
    String(String),
}

/// A file's partition. A position delete applies only to data files in the same partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Partition {
    pub spec_id: i64,
    pub value: PartitionValue,
}

/// The field of a single-field spec.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionField {
    pub id: i32,
    pub name: String,
    /// The type of its values.
    pub kind: Primitive,
    source_id: i32,
    transform: Transform,
    /// The index path from a row to the source column.
    path: Vec<usize>,
}

/// A partition spec that Ottla can read and write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoundSpec {
    pub id: i64,
    pub field: Option<PartitionField>,
}

impl PartitionBy {
    /// Parses `hour`, `day`, `hour(COLUMN)`, `day(COLUMN)` or `identity(COLUMN)`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (name, column) = match text.split_once('(') {
            Some((name, rest)) => (name, rest.strip_suffix(')')?.trim()),
            None if text == "identity" => return None,
            None => (text, TIMESTAMP),
        };
        Some(Self { transform: Transform::parse(name)?, column: column.to_owned() })
    }

    /// Returns the spec for a table with these columns: a matching spec from `specs`, or else a new
    /// spec with the next IDs.
    ///
    /// # Errors
    /// Fails if the source column is missing or has an unsupported type.
    pub(crate) fn spec(
        &self,
        columns: &[Field],
        specs: &Specs,
    ) -> Result<BoundSpec, PartitioningError> {
        let is_source = |name: &str, _: &Field| name == self.column;
        let (path, source) = find_column(columns, "", &is_source)
            .ok_or_else(|| PartitioningError::NoSuchColumn { column: self.column.clone() })?;
        let kind = self.transform.result_type(&source.kind).ok_or_else(|| {
            PartitioningError::UnsupportedType {
                column: self.column.clone(),
                partitioning: self.to_string(),
            }
        })?;
        // A primitive column has no nested fields and no column has a dot in its name, so this name
        // cannot collide with a column name.
        let name = match self.transform {
            Transform::Identity => self.column.clone(),
            transform => format!("{}.{}", self.column, transform.name()),
        };
        let field = PartitionField {
            id: specs.last_field_id + 1,
            name,
            kind,
            source_id: source.id,
            transform: self.transform,
            path,
        };
        let mut known = specs.all.iter().filter_map(|spec| BoundSpec::bind(spec, columns));
        let is_same = |spec: &BoundSpec| {
            spec.field.as_ref().is_some_and(|known| {
                known.source_id == field.source_id && known.transform == field.transform
            })
        };
        let next_id = specs.all.iter().map(|spec| i64::from(spec.spec_id) + 1).max().unwrap_or(0);
        Ok(known.find(is_same).unwrap_or(BoundSpec { id: next_id, field: Some(field) }))
    }
}

impl fmt::Display for PartitionBy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}({})", self.transform.name(), self.column)
    }
}

/// A table's partition specs.
#[derive(Clone, Debug, PartialEq)]
pub struct Specs {
    pub all: Vec<PartitionSpec>,
    pub last_field_id: i32,
}

impl Specs {
    pub fn from_table(table: &TableMetadata) -> Self {
        Self { all: table.partition_specs.clone(), last_field_id: table.last_partition_id() }
    }
}

impl BoundSpec {
    /// Returns a table's supported specs. Other programs may have added unsupported ones.
    pub fn all_supported(table: &TableMetadata, schema: &Schema) -> Vec<Self> {
        table.partition_specs.iter().filter_map(|spec| Self::bind(spec, &schema.fields)).collect()
    }

    fn bind(spec: &PartitionSpec, columns: &[Field]) -> Option<Self> {
        let id = spec.spec_id.into();
        let field = match spec.fields.as_slice() {
            [] => return Some(Self { id, field: None }),
            [field] => field,
            _ => return None,
        };
        let source_id = i32::try_from(field["source-id"].as_i64()?).ok()?;
        let (path, source) = find_column(columns, "", &|_, column| column.id == source_id)?;
        let transform = Transform::parse(field["transform"].as_str()?)?;
        let field = PartitionField {
            id: i32::try_from(field["field-id"].as_i64()?).ok()?,
            name: field["name"].as_str()?.to_owned(),
            kind: transform.result_type(&source.kind)?,
            source_id,
            transform,
            path,
        };
        Some(Self { id, field: Some(field) })
    }

    /// Converts the spec to its table metadata form.
    pub fn to_metadata(&self) -> PartitionSpec {
        let fields = self.field.iter().map(|field| {
            json!({
                "source-id": field.source_id,
                "field-id": field.id,
                "name": field.name,
                "transform": field.transform.name(),
            })
        });
        PartitionSpec { spec_id: self.id as i32, fields: fields.collect() }
    }

    /// Returns a row's partition, or `None` if its value is not a valid partition value.
    pub fn partition_of(&self, row: &[Value]) -> Option<Partition> {
        let field = self.field.as_ref()?;
        let value = match (field.transform, value_at(row, &field.path)) {
            (Transform::Hour, Value::Long(micros)) => {
                let hours = i32::try_from(micros.div_euclid(HOUR_MICROS)).ok()?;
                PartitionValue::Integer(hours.into())
            }
            (Transform::Day, Value::Long(micros)) => {
                PartitionValue::Integer(micros.div_euclid(24 * HOUR_MICROS))
            }
            (_, Value::String(text)) if text.len() > STRING_BYTES_MAX => return None,
            (_, value) => PartitionValue::from_value(value)?,
        };
        Some(Partition { spec_id: self.id, value })
    }
}

impl PartitionValue {
    pub fn from_value(value: &Value) -> Option<Self> {
        Some(match value {
            Value::Null => Self::Null,
            Value::Boolean(flag) => Self::Boolean(*flag),
            Value::Int(number) => Self::Integer((*number).into()),
            Value::Long(number) => Self::Integer(*number),
            Value::String(text) => Self::String(text.clone()),
            _ => return None,
        })
    }

    /// Encodes the value in Iceberg's single-value serialization. Returns `None` for null.
    pub fn to_bound(&self, kind: &Primitive) -> Option<Vec<u8>> {
        Some(match self {
            Self::Null => return None,
            Self::Boolean(flag) => vec![u8::from(*flag)],
            Self::Integer(number) if *kind == Primitive::Long => number.to_le_bytes().into(),
            Self::Integer(number) => (*number as i32).to_le_bytes().into(),
            Self::String(text) => text.clone().into_bytes(),
        })
    }
}

impl Transform {
    fn parse(name: &str) -> Option<Self> {
        [Self::Identity, Self::Hour, Self::Day].into_iter().find(|known| known.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Identity => "identity",
            Self::Hour => "hour",
            Self::Day => "day",
        }
    }

    fn result_type(self, source: &Type) -> Option<Primitive> {
        use Primitive::{Boolean, Date, Int, Long, String, Timestamp, Timestamptz};
        let Type::Primitive(source) = source else { return None };
        match (self, source) {
            (Self::Identity, Boolean | Int | Long | Date | String) => Some(source.clone()),
            (Self::Hour, Timestamp | Timestamptz) => Some(Int),
            (Self::Day, Timestamp | Timestamptz | Date) => Some(Date),
            _ => None,
        }
    }
}

/// Finds a column or nested struct field by its full name or its definition. Also returns its path.
fn find_column<'a>(
    fields: &'a [Field],
    prefix: &str,
    predicate: &dyn Fn(&str, &Field) -> bool,
) -> Option<(Vec<usize>, &'a Field)> {
    fields.iter().enumerate().find_map(|(index, field)| {
        let name = format!("{prefix}{}", field.name);
        if predicate(&name, field) {
            return Some((vec![index], field));
        }
        let Type::Struct { fields } = &field.kind else { return None };
        let (mut path, found) = find_column(fields, &format!("{name}."), predicate)?;
        path.insert(0, index);
        Some((path, found))
    })
}

fn value_at<'a>(values: &'a [Value], path: &[usize]) -> &'a Value {
    let Some((index, rest)) = path.split_first() else { return &Value::Null };
    match &values[*index] {
        Value::Struct(nested) => value_at(nested, rest),
        value => value,
    }
}
