//! Reads and writes Parquet data files, whose columns carry the table's field IDs.

mod statistics;

use bytes::Bytes;
use ottla_file_formats::parquet::{self, Codec, Options, Reader, TimeUnit, Value, Writer};

use crate::columns::{Budget, Placement};
use crate::error::Error;
use crate::files::FileIo;
use crate::manifest::DataFile;
use crate::metadata::{Field, Primitive, Type};
use crate::partitioning::Partition;

/// The file name suffix of data files written by Ottla.
pub const DATA_FILE_SUFFIX: &str = "-ottla.parquet";

/// A data file being built in memory.
pub struct OpenFile {
    location: String,
    partition: Partition,
    writer: Writer,
}

impl OpenFile {
    pub fn new(location: String, fields: &[Field], partition: Partition) -> Result<Self, Error> {
        let schema = parquet::Schema { name: "table".to_owned(), fields: parquet_fields(fields)? };
        let options = Options { codec: Codec::Zstd, ..Options::default() };
        Ok(Self {
            location,
            partition,
            writer: Writer::new(schema, &options).map_err(write_error)?,
        })
    }

    pub fn push(&mut self, row: &[Value]) -> Result<(), Error> {
        self.writer.append(row).map_err(write_error)
    }

    /// Returns the number of buffered bytes.
    pub fn bytes(&self) -> usize {
        self.writer.buffered_bytes()
    }

    /// Finishes and uploads the file. Returns `None` if it has no rows.
    pub async fn write(self, files: &dyn FileIo) -> Result<Option<DataFile>, Error> {
        if self.writer.row_count() == 0 {
            return Ok(None);
        }
        let (bytes, summary) = self.writer.finish().map_err(write_error)?;
        files.write(&self.location, bytes.into()).await?;
        let file = statistics::describe(self.location, &summary);
        Ok(Some(DataFile { partition: self.partition, ..file }))
    }
}

/// Converts a Parquet write error. Rows always match their columns unless another program has added
/// a required column.
fn write_error(error: ottla_file_formats::Error) -> Error {
    Error::Unsupported(error.to_string())
}

/// Calls `on_row` with each row of a file, projected onto `fields` regardless of the schema that the
/// file was written with.
pub fn read(
    location: &str,
    bytes: Bytes,
    fields: &[Field],
    mut on_row: impl FnMut(Vec<Value>) -> Result<(), Error>,
) -> Result<(), Error> {
    rows(location, bytes, fields)?.try_for_each(|row| on_row(row?))
}

/// Like `read`, but returns an iterator.
pub fn rows(location: &str, bytes: Bytes, fields: &[Field]) -> Result<RowIter, Error> {
    let reader = Reader::new(bytes).map_err(|error| Error::invalid(location, error))?;
    let placement = placement_by_id(&reader.schema().fields, fields);
    Ok(RowIter { location: location.to_owned(), reader, placement })
}

pub struct RowIter {
    location: String,
    reader: Reader,
    placement: Placement,
}

impl Iterator for RowIter {
    type Item = Result<Vec<Value>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let row = self.reader.next()?.map_err(|error| Error::invalid(&self.location, error));
        Some(row.map(|row| {
            self.placement.map_row(row, Budget::unlimited()).expect("the budget is unlimited")
        }))
    }
}

fn placement_by_id(stored: &[parquet::Field], fields: &[Field]) -> Placement {
    let indexes = stored.iter().map(|stored| {
        let index = fields.iter().position(|field| Some(field.id) == stored.id)?;
        Some((index, placement(stored, &fields[index].kind)))
    });
    Placement::Struct { width: fields.len(), positions: indexes.collect(), copies: Vec::new() }
}

fn placement(stored: &parquet::Field, kind: &Type) -> Placement {
    match (&stored.kind, kind) {
        (parquet::Type::Struct(stored), Type::Struct { fields }) => placement_by_id(stored, fields),
        (parquet::Type::List(stored), Type::List { element, .. }) => {
            Placement::List { leaves: 0, element: Box::new(placement(stored, element)) }
        }
        (parquet::Type::Map(_, stored), Type::Map { value, .. }) => {
            Placement::Map { leaves: 0, value: Box::new(placement(stored, value)) }
        }
        (_, Type::Primitive(Primitive::Long | Primitive::Double)) => Placement::Widened,
        _ => Placement::Same,
    }
}

fn parquet_fields(fields: &[Field]) -> Result<Vec<parquet::Field>, Error> {
    fields
        .iter()
        .map(|field| parquet_field(field.id, &field.name, field.required, &field.kind))
        .collect()
}

fn parquet_field(
    id: i32,
    name: &str,
    is_required: bool,
    kind: &Type,
) -> Result<parquet::Field, Error> {
    let kind = match kind {
        Type::Struct { fields } => parquet::Type::Struct(parquet_fields(fields)?),
        Type::List { element_id, element, element_required } => parquet::Type::List(
            parquet_field(*element_id, "element", *element_required, element)?.into(),
        ),
        Type::Map { key_id, key, value_id, value, value_required } => parquet::Type::Map(
            parquet_field(*key_id, "key", true, key)?.into(),
            parquet_field(*value_id, "value", *value_required, value)?.into(),
        ),
        Type::Primitive(primitive) => {
            let unknown = || Error::Unsupported(format!("field {name} has the type {primitive}"));
            parquet_primitive(primitive).ok_or_else(unknown)?.into()
        }
    };
    Ok(parquet::Field { name: name.to_owned(), id: Some(id), is_optional: !is_required, kind })
}

fn parquet_primitive(primitive: &Primitive) -> Option<parquet::Primitive> {
    use parquet::Primitive as Stored;
    let unit = TimeUnit::Microseconds;
    Some(match primitive {
        Primitive::Boolean => Stored::Boolean,
        Primitive::Int => Stored::Int,
        Primitive::Long => Stored::Long,
        Primitive::Float => Stored::Float,
        Primitive::Double => Stored::Double,
        Primitive::Decimal { precision, scale } => {
            Stored::Decimal { precision: (*precision).into(), scale: (*scale).into() }
        }
        Primitive::Date => Stored::Date,
        Primitive::Time => Stored::Time { unit, is_utc: false },
        Primitive::Timestamp => Stored::Timestamp { unit, is_utc: false },
        Primitive::Timestamptz => Stored::Timestamp { unit, is_utc: true },
        Primitive::String => Stored::String,
        Primitive::Binary => Stored::Bytes,
        Primitive::Other(name) if name == "uuid" => Stored::Uuid,
        Primitive::Other(name) => {
            Stored::Fixed(name.strip_prefix("fixed[")?.strip_suffix(']')?.trim().parse().ok()?)
        }
    })
}
