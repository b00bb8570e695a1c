//! Rejects the records of an undeclared topic whose schema no longer fits the inferred columns.
//!
//! A codec reads a missing field as NULL or as its default, and converts what it can. That is right for
//! a record that is older than the columns. A later schema that has lost or retyped a field would
//! instead give a running query wrong values, so its records are errors for the queries that use the
//! field. A renamed field that the codec can find, and a widened number that fits, are still read.

mod comparison;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use ottla_registry::framing::SchemaId;
use ottla_registry::model::Model;
use ottla_registry::schema::SchemaType;

use self::comparison::Comparison;
use super::codec::{Codec, CodecRef, Layout, parse_framing};
use super::reader_schema::EARLIER_VERSIONS_MAX;
use super::{Format, FormatKind, INFERRED_SCHEMA_ID, USED_FIELDS, avro, json_schema, protobuf};
use crate::datum::{Datum, Row};
use crate::json::Json;
use crate::schemas::{OUTAGE, RegisteredSchema, Schemas, find, missing_schema_error};

const SCHEMA_CHANGED: &str = "The topic's schema has changed since the query inferred its columns. \
    Run the query again. For a view, use CREATE OR REPLACE MATERIALIZED VIEW, or drop it first if \
    its result only grows.";

/// The names that lead from a column to one of its nested fields.
type Path = Vec<String>;

/// A record's schema, and the indexes of its Protobuf message.
type Writer = (SchemaId, Vec<usize>);

/// The effect of a writer's schema on the columns.
#[derive(Default)]
struct Verdict {
    is_later: bool,
    /// The index of each column that cannot be read, with the reason.
    changes: Vec<(usize, String)>,
}

struct GuardedCodec {
    codec: CodecRef,
    is_protobuf: bool,
    /// The name of each column, with the paths that the query reads. An empty path is the column.
    columns: Vec<(String, Vec<Path>)>,
    is_unwrapped: bool,
    subject: String,
    /// In ascending order.
    inferred_ids: Vec<u32>,
    schemas: Arc<dyn Schemas>,
    verdicts: Mutex<HashMap<Writer, Arc<Verdict>>>,
}

/// Makes a codec check each record's schema, if its columns were inferred from one.
pub(super) fn guard(
    codec: CodecRef,
    format: &Format,
    layout: &Layout<'_>,
    schemas: &Arc<dyn Schemas>,
) -> CodecRef {
    let Some(ids) = format.property(INFERRED_SCHEMA_ID) else { return codec };
    let used = format.property(USED_FIELDS).and_then(|text| Json::parse_exact(text).ok());
    let paths_of = |column: &str| {
        let paths = used.iter().flat_map(Json::elements).filter_map(|path| {
            let mut names = path.elements().iter().filter_map(Json::as_str);
            (names.next()? == column).then(|| names.map(str::to_owned).collect())
        });
        let paths: Vec<Path> = paths.collect();
        if paths.is_empty() { vec![Path::new()] } else { paths }
    };
    Arc::new(GuardedCodec {
        codec,
        is_protobuf: format.kind == FormatKind::Protobuf,
        columns: layout.columns.iter().map(|(name, _)| (name.clone(), paths_of(name))).collect(),
        is_unwrapped: layout.is_unwrapped,
        subject: layout.subject.to_owned(),
        inferred_ids: ids.split(',').filter_map(|id| id.parse().ok()).collect(),
        schemas: Arc::clone(schemas),
        verdicts: Mutex::default(),
    })
}

impl Codec for GuardedCodec {
    fn write(&self, row: &[Datum]) -> Result<Bytes, String> {
        self.codec.write(row)
    }

    fn read(&self, bytes: &Bytes) -> Result<Row, String> {
        self.read_with_id(None, bytes)
    }

    fn read_with_id(&self, id: Option<&[u8]>, bytes: &Bytes) -> Result<Row, String> {
        self.read_columns(id, bytes, &|_| true)
    }

    fn read_columns(
        &self,
        id: Option<&[u8]>,
        bytes: &Bytes,
        is_used: &dyn Fn(usize) -> bool,
    ) -> Result<Row, String> {
        let verdict = self.verdict(id, bytes)?.filter(|verdict| verdict.is_later);
        let Some(verdict) = verdict else { return self.codec.read_columns(id, bytes, is_used) };
        let row = match verdict.changes.iter().find(|(column, _)| is_used(*column)) {
            Some((_, reason)) => Err(reason.clone()),
            None => self.codec.read_columns(id, bytes, is_used),
        };
        row.map_err(|error| format!("{error}. {SCHEMA_CHANGED}"))
    }

    fn recover_used(&self, id: Option<&[u8]>, bytes: &Bytes, used: &[bool]) -> Option<Row> {
        let is_changed = self.verdict(id, bytes).ok()?.is_some_and(|verdict| {
            verdict.is_later && verdict.changes.iter().any(|(column, _)| used[*column])
        });
        if is_changed { None } else { self.codec.recover_used(id, bytes, used) }
    }
}

impl GuardedCodec {
    /// Returns `None` if the record has one of the schemas from which the columns were inferred.
    fn verdict(&self, header: Option<&[u8]>, bytes: &[u8]) -> Result<Option<Arc<Verdict>>, String> {
        let framed = parse_framing(header, bytes)?;
        let id = framed.id;
        if matches!(id, SchemaId::Id(id) if self.inferred_ids.contains(&id.cast_unsigned())) {
            return Ok(None);
        }
        let message = self.is_protobuf.then(|| framed.message()).flatten();
        let writer = (id, message.map(|(indexes, _)| indexes).unwrap_or_default());
        let mut verdicts = self.verdicts.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(verdict) = verdicts.get(&writer) {
            return Ok(Some(Arc::clone(verdict)));
        }
        let verdict = Arc::new(match find(&*self.schemas, id) {
            // The format decides whether a record can be read without its schema.
            Err(error) if error == missing_schema_error(id) => Verdict::default(),
            found => self.compare(&found?, &writer.1)?,
        });
        verdicts.insert(writer, Arc::clone(&verdict));
        Ok(Some(verdict))
    }

    fn compare(&self, written: &RegisteredSchema, indexes: &[usize]) -> Result<Verdict, String> {
        for id in self.inferred_ids.iter().rev() {
            let inferred = self.schemas.try_by_id(*id).map_err(outage)?;
            let Some(inferred) = inferred.filter(|inferred| inferred.kind == written.kind) else {
                continue;
            };
            let Some((old, new)) = models(&inferred, written, indexes) else { continue };
            let change = |(index, (name, paths)): (usize, &(String, Vec<Path>))| {
                let change = Comparison::new(&old, &new).column(name, paths, self.is_unwrapped)?;
                Some((index, change))
            };
            let changes: Vec<_> = self.columns.iter().enumerate().filter_map(change).collect();
            let has_higher_id = written.id > inferred.id;
            // Without changes, the order only decides whether an error gets the advice.
            if changes.is_empty() {
                return Ok(Verdict { is_later: has_higher_id, changes });
            }
            // Outside one subject, only the name shows that two schemas describe the same records.
            let has_same_name = old.get(old.root()).name == new.get(new.root()).name;
            match self.is_later_version(written, &inferred)? {
                Some(is_later) => return Ok(Verdict { is_later, changes }),
                None if has_same_name => return Ok(Verdict { is_later: has_higher_id, changes }),
                None => {}
            }
        }
        Ok(Verdict::default())
    }

    /// Returns the order of two of the subject's versions, or `None` if the subject lacks `written`.
    /// IDs need not have that order, because subjects share them.
    fn is_later_version(
        &self,
        written: &RegisteredSchema,
        inferred: &RegisteredSchema,
    ) -> Result<Option<bool>, String> {
        let mut has_passed_inferred = false;
        for distance in 0..=EARLIER_VERSIONS_MAX {
            let version = self.schemas.try_current(&self.subject, distance);
            let Some(version) = version.map_err(outage)? else {
                if distance == 0 {
                    break;
                }
                continue;
            };
            if version.text == written.text && version.dependencies == written.dependencies {
                return Ok(Some(!has_passed_inferred));
            }
            has_passed_inferred |= version.id == inferred.id;
            if has_passed_inferred && written.id < inferred.id {
                return Ok(Some(false));
            }
        }
        Ok(None)
    }
}

fn outage(reason: String) -> String {
    format!("{OUTAGE}: {reason}")
}

/// Returns the models of a record's type in the inferred schema and in its own. Returns `None` if a
/// schema is invalid, or if the record is a new Protobuf message, which has other columns.
fn models(
    inferred: &RegisteredSchema,
    written: &RegisteredSchema,
    indexes: &[usize],
) -> Option<(Model, Model)> {
    match written.kind {
        SchemaType::Avro => {
            let model = |schema| Some(Model::from_avro(&avro::parse(schema).ok()?));
            model(inferred).zip(model(written))
        }
        SchemaType::Json => {
            let model = |schema| json_schema::parse_model(schema).ok();
            model(inferred).zip(model(written))
        }
        SchemaType::Protobuf => {
            let old_schema = protobuf::parse(inferred).ok()?;
            let new_schema = protobuf::parse(written).ok()?;
            let new = new_schema.message_at(indexes)?;
            let renamed = || {
                let old = old_schema.message_at(indexes)?;
                new.parent_pool().get_message_by_name(old.full_name()).is_none().then_some(old)
            };
            let same = old_schema.file().parent_pool().get_message_by_name(new.full_name());
            let old = Model::from_protobuf(&same.or_else(renamed)?, Some(&old_schema));
            Some((old, Model::from_protobuf(&new, Some(&new_schema))))
        }
    }
}
