//! Reads JSON objects whose columns were inferred from a sample.
//!
//! The user did not choose these columns, so nothing may be lost silently. A field without a column
//! is reported once. A record is unreadable if a value that is used does not fit its column. For a
//! view that release 0.4.0 stored, such a value is NULL and is reported.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use ottla_registry::decoding::Budget;

use super::flat::FlatReader;
use super::{JsonCodec, Reader, Scales};
use crate::datetime::has_offset;
use crate::datum::{Datum, Row};
use crate::formats::codec::Codec;
use crate::json::Json;
use crate::names::are_similar;
use crate::types::{SqlType, quoted};

/// The start of the message about a field that has no column.
const UNKNOWN_FIELD: &str = "The inferred columns lack the field ";
/// The end of the message about a value that does not fit its column.
const READ_AS_NULL: &str = ", and is read as NULL.";
/// Maximum number of distinct fields that a codec reports.
const REPORTED_FIELDS_MAX: usize = 10;

/// Returns the field that a message is about, if the message reports a field without a column.
pub fn reported_unknown_field(message: &str) -> Option<&str> {
    message.strip_prefix(UNKNOWN_FIELD)
}

/// Returns true if a message reports a value that was read as NULL.
pub fn reports_unfit_value(message: &str) -> bool {
    message.ends_with(READ_AS_NULL)
}

/// Codec for the `JSON` format with inferred columns.
pub(crate) struct InferredJsonCodec {
    /// Its fast path declines every object that needs a report.
    json: JsonCodec,
    columns: Fields,
    topic: String,
    reads_unfit_as_null: bool,
    report: Box<dyn Fn(String) + Send + Sync>,
    reported_fields: Mutex<BTreeSet<String>>,
}

/// The columns, or the fields of a struct.
struct Fields {
    targets: Vec<(Arc<str>, Target)>,
    indexes: HashMap<String, usize>,
}

/// A type, with an index for the fields of each struct.
enum Target {
    Struct(Fields),
    Array(Box<Target>),
    Scalar(SqlType),
}

/// Reads one document.
struct Document<'a> {
    codec: &'a InferredJsonCodec,
    scalars: Reader<'a>,
    /// The topic and the members that lead to the current value.
    path: Vec<&'a str>,
}

impl InferredJsonCodec {
    pub fn new(
        columns: &[(String, SqlType)],
        topic: &str,
        reads_unfit_as_null: bool,
        report: Box<dyn Fn(String) + Send + Sync>,
    ) -> Self {
        let mut json = JsonCodec::new(columns.to_vec(), false);
        json.flat = json.flat.map(FlatReader::declining_unknown_members);
        Self {
            json,
            columns: Fields::new(columns),
            topic: topic.to_owned(),
            reads_unfit_as_null,
            report,
            reported_fields: Mutex::default(),
        }
    }

    fn read_row(&self, text: &[u8], is_used: &dyn Fn(usize) -> bool) -> Result<Row, String> {
        if let Some(row) = self.json.flat.as_ref().and_then(|flat| flat.read_row(text, is_used)) {
            return Ok(row);
        }
        let scales = Scales::new();
        let scalars = Reader::new(&scales, Budget::for_json(text)?, false);
        let object = Json::parse_exact(text)?;
        if !matches!(object, Json::Object(_) | Json::Null) {
            return Err("expected a JSON object".to_owned());
        }
        let mut document = Document { codec: self, scalars, path: vec![&self.topic] };
        document.read_members(object.members(), &self.columns, is_used)
    }

    fn report_unknown_field(&self, path: &[&str]) {
        let mut reported = self.reported_fields.lock().unwrap_or_else(PoisonError::into_inner);
        if reported.len() < REPORTED_FIELDS_MAX && reported.insert(path_text(path)) {
            (self.report)(format!("{UNKNOWN_FIELD}{}", path_text(path)));
        }
    }
}

impl Codec for InferredJsonCodec {
    fn write(&self, row: &[Datum]) -> Result<Bytes, String> {
        self.json.write(row)
    }

    fn as_json(&self) -> Option<&JsonCodec> {
        Some(&self.json)
    }

    fn read(&self, bytes: &Bytes) -> Result<Row, String> {
        self.read_row(bytes, &|_| true)
    }

    fn read_used(&self, _: Option<&[u8]>, bytes: &Bytes, used: &[bool]) -> Result<Row, String> {
        let row = self.read_row(bytes, &|index| used[index])?;
        Ok(if used.contains(&true) { row } else { Row::new() })
    }
}

impl Fields {
    fn new(fields: &[(String, SqlType)]) -> Self {
        let target = |(name, kind): &(String, SqlType)| (Arc::from(&name[..]), Target::new(kind));
        let names = fields.iter().map(|(name, _)| name.clone());
        Self { targets: fields.iter().map(target).collect(), indexes: names.zip(0..).collect() }
    }

    /// Finds a member's field by exact name, or else by the member's name in uppercase or in any case.
    fn index_of(&self, member: &str, ignores_case: bool) -> Option<usize> {
        let similar = || {
            self.targets
                .iter()
                .position(|(name, _)| are_similar(name, member))
                .filter(|_| ignores_case)
        };
        self.indexes
            .get(member)
            .or_else(|| self.indexes.get(&member.to_uppercase()))
            .copied()
            .or_else(similar)
    }
}

impl Target {
    fn new(kind: &SqlType) -> Self {
        match kind {
            SqlType::Struct(fields) => Self::Struct(Fields::new(fields)),
            SqlType::Array(element) => Self::Array(Box::new(Self::new(element))),
            other => Self::Scalar(other.clone()),
        }
    }

    fn is_number(&self) -> bool {
        matches!(self, Self::Scalar(kind) if kind.is_numeric())
    }

    fn type_name(&self) -> &'static str {
        match self {
            Self::Struct(_) => "STRUCT",
            Self::Array(_) => "ARRAY",
            Self::Scalar(kind) => kind.base_type_name(),
        }
    }
}

impl<'a> Document<'a> {
    fn read_members(
        &mut self,
        members: &'a [(String, Json)],
        fields: &Fields,
        is_used: &dyn Fn(usize) -> bool,
    ) -> Result<Row, String> {
        self.scalars.budget.spend_values(fields.targets.len())?;
        let mut values = vec![None; fields.targets.len()];
        for (name, value) in members {
            self.path.push(name);
            // Of two members whose names differ only in case, the second has no field.
            // A column that keeps its spelling takes another one only if the object lacks its own.
            let has_own = |index: &usize| {
                let own = &*fields.targets[*index].0;
                own != name && members.iter().any(|(other, _)| other == own)
            };
            let index = fields.index_of(name, !self.codec.reads_unfit_as_null);
            match index
                .filter(|index| self.codec.reads_unfit_as_null || !has_own(index))
                .filter(|index| values[*index].is_none())
            {
                Some(index) if is_used(index) => {
                    values[index] = Some(self.read_value(value, &fields.targets[index].1)?);
                }
                Some(index) => values[index] = Some(Datum::Null),
                None => self.codec.report_unknown_field(&self.path),
            }
            self.path.pop();
        }
        Ok(values.into_iter().map(Option::unwrap_or_default).collect())
    }

    fn read_value(&mut self, value: &'a Json, target: &Target) -> Result<Datum, String> {
        self.scalars.budget.spend_values(1)?;
        let converted = match (target, value) {
            (_, Json::Null) => Some(Datum::Null),
            (Target::Struct(fields), Json::Object(members)) => {
                let values = self.read_members(members, fields, &|_| true)?;
                let names = fields.targets.iter().map(|(name, _)| Arc::clone(name));
                Some(Datum::Struct(names.zip(values).collect()))
            }
            (Target::Array(target), Json::Array(elements)) => {
                let elements = elements.iter().map(|element| self.read_value(element, target));
                Some(Datum::Array(elements.collect::<Result<_, _>>()?))
            }
            (Target::Scalar(SqlType::Timestamptz), _)
                if !value.as_str().is_some_and(has_offset) =>
            {
                None
            }
            // A declared column would drop the quotes of the elements, as ksqlDB does.
            (Target::Scalar(SqlType::String), Json::Array(_)) => {
                Some(Datum::string(format!("{value:#}")))
            }
            (Target::Scalar(kind @ SqlType::String), _) => Some(self.scalars.read(value, kind)?),
            (Target::Scalar(kind), _) => self.scalars.scalar(value, kind),
            _ => None,
        };
        if let Some(converted) = converted {
            self.scalars.spend_expansion(&converted)?;
            return Ok(converted);
        }
        let message = format!(
            "The value {value:.100} of {} does not fit the inferred type {}",
            path_text(&self.path),
            target.type_name()
        );
        if !self.codec.reads_unfit_as_null {
            let wider = if matches!(value, Json::Number(_)) && target.is_number() {
                "NUMERIC"
            } else {
                "JSONB"
            };
            return Err(format!(
                "{message}. Declare the column as {wider}, in the statement that DESCRIBE {} shows.",
                quoted(&self.codec.topic)
            ));
        }
        (self.codec.report)(format!("{message}{READ_AS_NULL}"));
        Ok(Datum::Null)
    }
}

/// Formats a path for a message of one line.
fn path_text(path: &[&str]) -> String {
    let names: Vec<_> = path.iter().map(|name| format!("{name:.100}")).collect();
    names.join(".").escape_debug().to_string()
}
