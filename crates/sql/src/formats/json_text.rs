//! The `JSON` format.

mod documents;
mod flat;
mod inferred;
mod scanner;
mod writer;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use num_bigint::BigInt;
use ottla_java::decimal::{Decimal, Rounding};
use ottla_registry::decoding::Budget;
use ottla_registry::model::{JsonShape, JsonTarget, select_branches};

use self::flat::FlatReader;
pub(crate) use self::inferred::InferredJsonCodec;
pub use self::inferred::{reported_unknown_field, reports_unfit_value};
use self::writer::{member_prefixes, write_members, write_value};
use super::codec::{Codec, read_despite_encoding};
use super::exact;
use super::infer::{are_union_fields, union_field_index};
use crate::batch::{ValueRef, Vector};
use crate::datetime::record_text;
use crate::datum::{Datum, Row, heap_bytes, widened};
use crate::json::Json;
use crate::types::SqlType;
use crate::{numeric, time};

/// Initial buffer capacity for each column of a serialized row.
const COLUMN_BYTES: usize = 32;

/// The scales of a document's Base64-encoded decimals, keyed by the address of each JSON string.
pub(super) type Scales = BTreeMap<*const Json, i32>;

/// Receives a number whose fraction was dropped.
pub type TruncationListener = Box<dyn Fn(&str) + Send + Sync>;

/// Codec for the `JSON` format.
pub struct JsonCodec {
    columns: Vec<(String, SqlType)>,
    is_unwrapped: bool,
    /// The fast path for flat objects, if it applies to the columns.
    flat: Option<FlatReader>,
    /// The text that precedes each column's value in an object.
    member_prefixes: Vec<String>,
    truncates_fractions: bool,
    validates_unused: bool,
    on_truncation: Option<TruncationListener>,
}

impl JsonCodec {
    /// Creates a codec for the given columns.
    pub fn new(columns: Vec<(String, SqlType)>, is_unwrapped: bool) -> Self {
        let is_unwrapped = is_unwrapped && columns.len() == 1;
        let flat = FlatReader::new(&columns).filter(|_| !is_unwrapped);
        let member_prefixes = member_prefixes(columns.iter().map(|(name, _)| &name[..]));
        Self {
            columns,
            is_unwrapped,
            flat,
            member_prefixes,
            truncates_fractions: true,
            validates_unused: true,
            on_truncation: None,
        }
    }

    /// Rejects a fraction in an integer column. By default, the fraction is dropped, as in ksqlDB.
    pub(super) fn with_exact_integers(self) -> Self {
        Self { truncates_fractions: false, ..self }
    }

    /// Accepts any value in an unused column. By default, the value must fit, as in ksqlDB.
    pub(super) fn ignoring_unused_columns(self) -> Self {
        Self { validates_unused: false, ..self }
    }

    /// Calls `listener` for each row in which a used column loses a fraction.
    #[must_use]
    pub fn with_truncation_listener(self, listener: TruncationListener) -> Self {
        Self { on_truncation: Some(listener), ..self }
    }

    /// Converts a row to JSON.
    pub fn to_json(&self, row: &[Datum]) -> Json {
        if self.is_unwrapped {
            return row.first().map_or(Json::Null, value_to_json);
        }
        Json::Object(
            self.columns
                .iter()
                .zip(row)
                .map(|((name, _), value)| (name.clone(), value_to_json(value)))
                .collect(),
        )
    }

    /// Parses a JSON document into a row.
    pub fn parse_row(&self, text: &[u8]) -> Result<Row, String> {
        self.parse_used_columns(text, &|_| true)
    }

    /// Appends a flat object to the vectors of the used columns, which have `rows` rows. Returns
    /// false and changes nothing if the caller must use [`Codec::read_used`] instead.
    pub(crate) fn read_into(
        &self,
        text: &[u8],
        vectors: &mut [Option<Vector>],
        rows: usize,
    ) -> bool {
        self.flat.as_ref().is_some_and(|flat| flat.read_into(text, vectors, rows))
    }

    /// Appends a serialized row to a buffer.
    pub(crate) fn write_values<'a>(
        &self,
        mut values: impl Iterator<Item = ValueRef<'a>>,
        out: &mut BytesMut,
    ) {
        if self.is_unwrapped {
            write_value(values.next().unwrap_or(ValueRef::Null), out);
        } else {
            write_members(&self.member_prefixes, values, out);
        }
    }

    /// Converts a parsed document with Base64-encoded decimals to a row.
    pub(super) fn document_to_row(
        &self,
        document: &Json,
        scales: &Scales,
        budget: Budget,
        is_used: &dyn Fn(usize) -> bool,
    ) -> Result<Row, String> {
        let mut reader = Reader::new(scales, budget, self.truncates_fractions);
        self.read_columns(document, &mut reader, is_used, self.validates_unused)
    }

    /// Parses a JSON document into a row and sets unused columns to null.
    pub(super) fn parse_used_columns(
        &self,
        text: &[u8],
        is_used: &dyn Fn(usize) -> bool,
    ) -> Result<Row, String> {
        if let Some(flat) = &self.flat
            && let Some(row) = flat.read_row(text, is_used)
        {
            return Ok(row);
        }
        self.parse_document(text, is_used, self.validates_unused)
    }

    /// Reads the used columns of a document whose other columns may be invalid.
    pub(super) fn recover_used_columns(&self, text: &[u8], used: &[bool]) -> Option<Row> {
        let is_used = |index: usize| used[index];
        read_despite_encoding(text, |text| {
            self.parse_document(text.as_bytes(), &is_used, false).ok()
        })
    }

    fn parse_document(
        &self,
        text: &[u8],
        is_used: &dyn Fn(usize) -> bool,
        validates_unused: bool,
    ) -> Result<Row, String> {
        let scales = Scales::new();
        let mut reader = Reader::new(&scales, Budget::for_json(text)?, self.truncates_fractions);
        let document = Json::parse_exact(text)?;
        let row = self.read_columns(&document, &mut reader, is_used, validates_unused)?;
        if let (Some(listener), Some(number)) = (&self.on_truncation, &reader.truncated) {
            listener(number);
        }
        Ok(row)
    }

    fn read_columns(
        &self,
        document: &Json,
        reader: &mut Reader<'_>,
        is_used: &dyn Fn(usize) -> bool,
        validates_unused: bool,
    ) -> Result<Row, String> {
        if self.is_unwrapped && !validates_unused && !is_used(0) {
            return Ok(vec![Datum::Null]);
        }
        if self.is_unwrapped {
            return Ok(vec![reader.read(document, &self.columns[0].1)?]);
        }
        let members = match document {
            Json::Null => return Ok(vec![Datum::Null; self.columns.len()]),
            _ if is_branch(document, &self.columns) => {
                return reader.union(document, &self.columns);
            }
            Json::Object(members) => members,
            _ => return Err("expected a JSON object".to_owned()),
        };
        let mut row = Row::with_capacity(self.columns.len());
        for (index, (name, kind)) in self.columns.iter().enumerate() {
            let is_used = is_used(index);
            // An unused column is read only to validate it, and a STRING is always valid.
            let is_validated = validates_unused && *kind != SqlType::String;
            let value = (is_used || is_validated).then(|| member(members, name));
            let earlier = reader.truncated.take();
            let value = value.flatten().map(|value| reader.read(value, kind)).transpose()?;
            reader.truncated = earlier.or(reader.truncated.take().filter(|_| is_used));
            row.push(value.filter(|_| is_used).unwrap_or_default());
        }
        Ok(row)
    }
}

impl Codec for JsonCodec {
    fn write(&self, row: &[Datum]) -> Result<Bytes, String> {
        let mut out = BytesMut::with_capacity(COLUMN_BYTES * row.len());
        self.write_into(row, &mut out)?;
        Ok(out.freeze())
    }

    fn write_into(&self, row: &[Datum], out: &mut BytesMut) -> Result<bool, String> {
        self.write_values(row.iter().map(ValueRef::from), out);
        Ok(true)
    }

    fn as_json(&self) -> Option<&Self> {
        Some(self)
    }

    fn read(&self, bytes: &Bytes) -> Result<Row, String> {
        self.parse_row(bytes)
    }

    fn read_used(&self, _: Option<&[u8]>, bytes: &Bytes, used: &[bool]) -> Result<Row, String> {
        let row = self.parse_used_columns(bytes, &|index| used[index])?;
        Ok(if used.contains(&true) { row } else { Row::new() })
    }

    fn recover_used(&self, _: Option<&[u8]>, bytes: &Bytes, used: &[bool]) -> Option<Row> {
        self.recover_used_columns(bytes, used)
    }
}

/// Finds a column's JSON member by exact name, or else by the member's name in uppercase.
fn member<'m>(members: &'m [(String, Json)], name: &str) -> Option<&'m Json> {
    let exact = members.iter().rev().find(|(member, _)| member == name);
    let upper = || members.iter().rev().find(|(member, _)| uppercase_equals(member, name));
    exact.or_else(upper).map(|(_, value)| value)
}

/// Returns true if `text` in uppercase equals `name`. Does not allocate for ASCII text.
fn uppercase_equals(text: &str, name: &str) -> bool {
    if !text.is_ascii() {
        return text.to_uppercase() == name;
    }
    text.len() == name.len() && text.bytes().map(|byte| byte.to_ascii_uppercase()).eq(name.bytes())
}

fn value_to_json(value: &Datum) -> Json {
    match value {
        Datum::Null => Json::Null,
        Datum::Boolean(value) => Json::Boolean(*value),
        Datum::Double(number) => Json::Double(*number),
        Datum::Integer(_) | Datum::Bigint(_) | Datum::Decimal(_) => Json::Number(value.to_string()),
        Datum::Date(number) | Datum::Time(number) => Json::Number(number.to_string()),
        Datum::Timestamp(number) => Json::Number(number.to_string()),
        Datum::Real(number) => Json::Double(widened(*number)),
        Datum::LocalTime(_) | Datum::LocalTimestamp(_) | Datum::Timestamptz(_) => {
            record_text(value).map_or(Json::Null, Json::String)
        }
        Datum::String(_) | Datum::Char(_) | Datum::Bytes(_) | Datum::Interval(_) => {
            Json::String(value.to_string())
        }
        Datum::Json(_) | Datum::Jsonb(_) => documents::embedded(value),
        Datum::Array(elements) => Json::Array(elements.iter().map(value_to_json).collect()),
        Datum::Map(entries) => Json::Object(
            entries.iter().map(|(key, value)| (key.to_string(), value_to_json(value))).collect(),
        ),
        Datum::Struct(fields) => Json::Object(
            fields.iter().map(|(name, value)| (name.to_string(), value_to_json(value))).collect(),
        ),
    }
}

/// Converts a value for a string column. Arrays are formatted as lists, and objects as JSON.
fn coerce_to_string(value: &Json) -> Cow<'_, str> {
    match value {
        Json::String(text) => Cow::Borrowed(text),
        Json::Array(elements) => {
            let elements: Vec<_> = elements.iter().map(coerce_to_string).collect();
            Cow::Owned(format!("[{}]", elements.join(", ")))
        }
        other => Cow::Owned(format!("{other:#}")),
    }
}

/// Parses a number that is a 64-bit integer.
fn parse_integer(text: &str) -> Option<i64> {
    text.parse().ok().or_else(|| exact::decimal_to_integer(&Decimal::parse(text.trim())?))
}

/// Returns true if the fields represent a union's branches and the value is a bare branch value. A
/// query writes such a struct as an ordinary object.
fn is_branch(value: &Json, fields: &[(String, SqlType)]) -> bool {
    are_union_fields(fields)
        && value.members().iter().all(|(name, _)| union_field_index(name).is_none())
}

/// Reads the values in a document.
struct Reader<'a> {
    scales: &'a Scales,
    budget: Budget,
    truncates_fractions: bool,
    /// A number whose fraction was dropped.
    truncated: Option<String>,
}

impl<'a> Reader<'a> {
    fn new(scales: &'a Scales, budget: Budget, truncates_fractions: bool) -> Self {
        Self { scales, budget, truncates_fractions, truncated: None }
    }

    /// Reads a column value. Numbers may be given as strings.
    fn read(&mut self, value: &Json, kind: &SqlType) -> Result<Datum, String> {
        self.budget.spend_values(1)?;
        Ok(match (kind, value) {
            (_, Json::Null) => Datum::Null,
            (SqlType::String, _) => {
                let text = coerce_to_string(value);
                self.budget.spend(text.len())?;
                Datum::string(text)
            }
            (SqlType::Array(element), Json::Array(elements)) => {
                let elements = elements.iter().map(|value| self.read(value, element));
                Datum::Array(elements.collect::<Result<Arc<[_]>, _>>()?)
            }
            (SqlType::Map(_, value_type), Json::Object(members)) => {
                let entry = |(key, value): &(String, Json)| {
                    self.budget.spend(key.len())?;
                    Ok::<_, String>((Datum::string(key), self.read(value, value_type)?))
                };
                Datum::Map(Arc::new(members.iter().map(entry).collect::<Result<_, _>>()?))
            }
            (SqlType::Struct(fields), _) if is_branch(value, fields) => {
                let names = fields.iter().map(|(name, _)| Arc::from(&name[..]));
                Datum::Struct(names.zip(self.union(value, fields)?).collect())
            }
            (SqlType::Struct(fields), Json::Object(members)) => {
                let field = |(name, kind): &(String, SqlType)| {
                    self.budget.spend(name.len())?;
                    let value = self.read(member(members, name).unwrap_or(&Json::Null), kind)?;
                    Ok::<_, String>((Arc::from(&name[..]), value))
                };
                Datum::Struct(fields.iter().map(field).collect::<Result<_, _>>()?)
            }
            _ => {
                self.budget.spend(value.as_str().map_or(0, str::len))?;
                let scalar = self.scalar(value, kind).ok_or_else(|| mismatch(value, kind))?;
                self.spend_expansion(&scalar)?;
                scalar
            }
        })
    }

    /// Counts a value that can be much larger than its text, as `1e9999` is.
    fn spend_expansion(&mut self, value: &Datum) -> Result<(), String> {
        if matches!(value, Datum::Decimal(_) | Datum::Jsonb(_)) {
            self.budget.spend(heap_bytes(value))?;
        }
        Ok(())
    }

    /// Returns a value for each branch of a union, which is null unless the branch holds `value`.
    fn union(&mut self, value: &Json, fields: &[(String, SqlType)]) -> Result<Vec<Datum>, String> {
        let branches: Vec<_> = fields.iter().map(|(_, kind)| Branch(kind)).collect();
        let mut selected = select_branches(&branches, value, &mut self.budget)?;
        if self.scales.contains_key(&std::ptr::from_ref(value)) {
            let decimal =
                branches.iter().position(|branch| matches!(branch.0, SqlType::Decimal(..)));
            selected = decimal.map_or(selected, |index| vec![index]);
        }
        if selected.is_empty() {
            return Err(mismatch(value, &SqlType::Struct(fields.to_vec())));
        }
        self.budget.spend_values(2 * fields.len())?;
        let mut values = vec![Datum::Null; fields.len()];
        for index in selected {
            values[index] = self.read(value, branches[index].0)?;
        }
        Ok(values)
    }

    fn number(&self, value: &Json) -> Option<Decimal> {
        match (value, self.scales.get(&std::ptr::from_ref(value))) {
            (Json::String(text), Some(scale)) => {
                let Ok(bytes) = STANDARD.decode(text) else { return Decimal::parse(text.trim()) };
                let unscaled = BigInt::from_signed_bytes_be(&bytes);
                // Parsing rejects a scale large enough to exhaust memory.
                Decimal::parse(&format!("{unscaled}e{}", -i64::from(*scale)))
            }
            (Json::Number(text) | Json::String(text), _) => Decimal::parse(text.trim()),
            _ => None,
        }
    }

    fn integer(&mut self, value: &Json) -> Option<i64> {
        if let Json::Number(text) = value
            && let Ok(integer) = text.parse()
        {
            return Some(integer);
        }
        let mut number = self.number(value)?;
        if self.truncates_fractions && number.with_exact_scale(0).is_none() {
            self.truncated = Some(value.to_string());
            number = number.with_scale(0, Rounding::Down);
        }
        exact::decimal_to_integer(&number)
    }

    fn scalar(&mut self, value: &Json, kind: &SqlType) -> Option<Datum> {
        match (kind, value) {
            (SqlType::Boolean, Json::Boolean(value)) => Some(Datum::Boolean(*value)),
            (SqlType::Integer, _) => Some(Datum::Integer(self.integer(value)?.try_into().ok()?)),
            (SqlType::Bigint, _) => Some(Datum::Bigint(self.integer(value)?)),
            (SqlType::Double, _) if self.scales.contains_key(&std::ptr::from_ref(value)) => {
                Some(Datum::Double(self.number(value)?.to_double()))
            }
            (SqlType::Double, Json::Number(text) | Json::String(text)) => exact::parse_double(text),
            (SqlType::Decimal(precision, scale), _) => {
                exact::decimal(&self.number(value)?, *precision, *scale)
            }
            (SqlType::Numeric, _) => numeric::checked(self.number(value)?).ok().map(Datum::Decimal),
            (SqlType::Json | SqlType::Jsonb, _) => documents::read(value, kind),
            (SqlType::Smallint, _) => {
                exact::convert(&Datum::Bigint(self.integer(value)?), kind).ok()
            }
            (
                SqlType::Uuid | SqlType::Interval | SqlType::Char(_) | SqlType::Real,
                Json::String(text),
            )
            | (SqlType::Real, Json::Number(text)) => {
                exact::convert(&Datum::string(text), kind).ok()
            }
            (SqlType::Bytes, Json::String(text)) => {
                STANDARD.decode(text).ok().map(|bytes| Datum::Bytes(bytes.into()))
            }
            (SqlType::Date | SqlType::Time | SqlType::Timestamp, _) => instant(value, kind),
            (_, Json::Number(text) | Json::String(text)) if kind.has_microseconds() => {
                exact::time_from_text(text, kind, |kind| instant(value, kind))
            }
            _ => None,
        }
    }
}

fn mismatch(value: &Json, kind: &SqlType) -> String {
    format!("Can't convert type. value: {value:.100}, expected: {kind}")
}

/// A column's type, as the branch of a union that a JSON value can belong to.
#[derive(Clone, Copy)]
struct Branch<'a>(&'a SqlType);

impl JsonTarget for Branch<'_> {
    fn shape(&self) -> JsonShape<'_, Self> {
        match self.0 {
            SqlType::Boolean => JsonShape::Boolean,
            SqlType::Smallint | SqlType::Integer | SqlType::Bigint => JsonShape::Integer,
            SqlType::Date
            | SqlType::Time
            | SqlType::Timestamp
            | SqlType::LocalTime
            | SqlType::LocalTimestamp
            | SqlType::Timestamptz => JsonShape::Integer,
            SqlType::Real | SqlType::Double => JsonShape::Double,
            SqlType::Decimal(..) | SqlType::Numeric => JsonShape::Decimal,
            SqlType::String
            | SqlType::Char(_)
            | SqlType::Interval
            | SqlType::Uuid
            | SqlType::Json
            | SqlType::Jsonb => JsonShape::Text,
            SqlType::Bytes => JsonShape::Base64,
            SqlType::Array(element) => JsonShape::Array(Self(element)),
            SqlType::Map(_, value) => JsonShape::Map(Self(value)),
            SqlType::Struct(fields) if are_union_fields(fields) => {
                JsonShape::Union(fields.iter().map(|(_, kind)| Self(kind)).collect())
            }
            SqlType::Struct(_) => JsonShape::Record,
        }
    }

    fn member(&self, name: &str) -> Option<Self> {
        let SqlType::Struct(fields) = self.0 else { return None };
        let upper = name.to_uppercase();
        let field = fields.iter().find(|(field, _)| field == name || *field == upper);
        field.map(|(_, kind)| Self(kind))
    }
}

fn instant(value: &Json, kind: &SqlType) -> Option<Datum> {
    let (Json::Number(text) | Json::String(text)) = value else { return None };
    let number = parse_integer(text);
    Some(match kind {
        SqlType::Date => Datum::Date(match number {
            Some(number) => i32::try_from(number).ok()?,
            None => time::parse_date(text)?,
        }),
        SqlType::Time => match number {
            Some(number) => exact::time(number)?,
            None => Datum::Time(time::parse_time(text)?),
        },
        _ => Datum::Timestamp(number.or_else(|| time::parse_timestamp(text))?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_bigint(column: &str, document: &str) -> Option<i64> {
        let codec = JsonCodec::new(vec![(column.to_owned(), SqlType::Bigint)], false);
        codec.parse_row(document.as_bytes()).expect(document)[0].as_i64()
    }

    #[test]
    fn exact_name_wins_and_then_the_last_uppercase_match() {
        assert_eq!(read_bigint("ID", r#"{"ID":1,"id":2}"#), Some(1));
        assert_eq!(read_bigint("ID", r#"{"Id":1,"id":2}"#), Some(2));
        assert_eq!(read_bigint("id", r#"{"ID":1}"#), None);
        assert_eq!(read_bigint("MASS", r#"{"maß":1}"#), Some(1));
    }

    #[test]
    fn integers_are_truncated_but_never_wrapped() {
        for (text, expected) in [("-0", 0), ("-1.9", -1), ("1e3", 1000)] {
            assert_eq!(read_bigint("N", &format!(r#"{{"n":{text}}}"#)), Some(expected), "{text}");
        }
        for (kind, text) in [
            (SqlType::Bigint, "9223372036854775808"),
            (SqlType::Integer, "4294967297"),
            (SqlType::array(SqlType::Integer), r#"["4294967297"]"#),
            (SqlType::Timestamp, "18446744073709551617"),
            (SqlType::Time, "86400000"),
        ] {
            let codec = JsonCodec::new(vec![("N".to_owned(), kind)], false);
            assert!(codec.parse_row(format!(r#"{{"n":{text}}}"#).as_bytes()).is_err(), "{text}");
        }
    }
}
