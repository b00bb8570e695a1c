//! Checks whether an Avro reader schema can read data from a writer schema, following Apache Avro's
//! `SchemaCompatibility`.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fmt;
use std::rc::Rc;

use crate::schema::avro::{AvroSchema, Field, Kind, Named, Primitive, Record, Symbols, TypeId};

/// The reason data cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IncompatibilityType {
    NameMismatch,
    FixedSizeMismatch,
    MissingEnumSymbols,
    ReaderFieldMissingDefaultValue,
    TypeMismatch,
    MissingUnionBranch,
    /// A reader field matches several writer fields through its name and aliases.
    AmbiguousField,
}

impl IncompatibilityType {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::NameMismatch => "NAME_MISMATCH",
            Self::FixedSizeMismatch => "FIXED_SIZE_MISMATCH",
            Self::MissingEnumSymbols => "MISSING_ENUM_SYMBOLS",
            Self::ReaderFieldMissingDefaultValue => "READER_FIELD_MISSING_DEFAULT_VALUE",
            Self::TypeMismatch => "TYPE_MISMATCH",
            Self::MissingUnionBranch => "MISSING_UNION_BRANCH",
            Self::AmbiguousField => "AMBIGUOUS_FIELD",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incompatibility {
    pub kind: IncompatibilityType,
    /// Path in the reader schema, such as `/fields/1/type`.
    pub location: String,
    pub message: String,
}

impl Incompatibility {
    /// Formats the client-facing message. `reader` and `writer` are the labels of the two schemas.
    #[must_use]
    pub fn describe(&self, reader: &str, writer: &str) -> String {
        let Self { kind, location, message } = self;
        let description = match kind {
            IncompatibilityType::NameMismatch => {
                format!(
                    "{location}: the {reader} and the {writer} schema name the type differently"
                )
            }
            IncompatibilityType::FixedSizeMismatch => {
                format!(
                    "{location}: the {reader} and the {writer} schema have fixed types of different size"
                )
            }
            IncompatibilityType::MissingEnumSymbols => {
                format!(
                    "{location}: the {reader} schema lacks symbols of the {writer} schema: {message}"
                )
            }
            IncompatibilityType::ReaderFieldMissingDefaultValue => format!(
                "{location}: field {message} of the {reader} schema needs a default value, because the {writer} schema \
                 has no such field"
            ),
            IncompatibilityType::TypeMismatch => {
                format!(
                    "{location}: the {reader} schema cannot read the type of the {writer} schema"
                )
            }
            IncompatibilityType::MissingUnionBranch => {
                format!(
                    "{location}: the union of the {reader} schema lacks a type of the {writer} schema"
                )
            }
            IncompatibilityType::AmbiguousField => {
                format!(
                    "{location}: the {reader} field matches several fields of the {writer} schema"
                )
            }
        };
        format!(
            "{{errorType:'{}', description:'{description}', additionalInfo:'{message}'}}",
            kind.name()
        )
    }
}

impl fmt::Display for Incompatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}: {}", self.kind.name(), self.location, self.message)
    }
}

/// Returns every reason why `reader` cannot read data written with `writer`.
#[must_use]
pub fn incompatibilities(reader: &AvroSchema, writer: &AvroSchema) -> Vec<Incompatibility> {
    let postponed = vec![(reader.root(), writer.root(), String::new())];
    let mut check = Checker { reader, writer, cache: HashMap::new(), depth: 0, postponed };
    let mut found = Vec::new();
    while let Some((reader, writer, location)) = check.postponed.pop() {
        found.extend_from_slice(&check.pair(reader, writer, &location));
    }
    found
}

type Incompatibilities = Rc<[Incompatibility]>;

/// Maximum recursion depth. Deeper pairs of types are postponed.
const DEPTH_MAX: usize = 100;

struct Checker<'a> {
    reader: &'a AvroSchema,
    writer: &'a AvroSchema,
    /// The result for each pair of types, empty while the pair is being checked. As in Apache Avro,
    /// a pair keeps the location where it was first seen.
    cache: HashMap<(TypeId, TypeId), Incompatibilities>,
    depth: usize,
    /// Pairs beyond `DEPTH_MAX`. They are assumed to be compatible until they are checked.
    postponed: Vec<(TypeId, TypeId, String)>,
}

impl Checker<'_> {
    fn pair(&mut self, reader: TypeId, writer: TypeId, location: &str) -> Incompatibilities {
        if let Some(found) = self.cache.get(&(reader, writer)) {
            return Rc::clone(found);
        }
        if self.depth == DEPTH_MAX {
            self.postponed.push((reader, writer, location.to_owned()));
            return Rc::default();
        }
        self.cache.insert((reader, writer), Rc::default());
        self.depth += 1;
        let found: Incompatibilities = self.types(reader, writer, location).into();
        self.depth -= 1;
        self.cache.insert((reader, writer), Rc::clone(&found));
        found
    }

    fn types(
        &mut self,
        reader_id: TypeId,
        writer_id: TypeId,
        location: &str,
    ) -> Vec<Incompatibility> {
        let reader = self.reader.kind(reader_id);
        let writer = self.writer.kind(writer_id);
        match (reader, writer) {
            (_, Kind::Union(branches)) => {
                let branches = branches.iter().enumerate();
                branches
                    .flat_map(|(index, branch)| {
                        self.pair(reader_id, *branch, &step(location, index)).to_vec()
                    })
                    .collect()
            }
            (Kind::Union(branches), _) => {
                // A union can have many records, so skip those whose names do not match.
                let fits = |branch: &TypeId| {
                    let has_matching_name =
                        match (self.reader.kind(*branch).named(), writer.named()) {
                            (Some(reader), Some(writer)) => names_match(reader, writer),
                            _ => true,
                        };
                    has_matching_name && self.pair(*branch, writer_id, "").is_empty()
                };
                if branches.iter().any(fits) {
                    return Vec::new();
                }
                let message = format!("reader union lacking writer type: {}", upper(writer));
                vec![incompatibility(IncompatibilityType::MissingUnionBranch, location, message)]
            }
            (Kind::Primitive(reader), Kind::Primitive(writer)) if can_read(*reader, *writer) => {
                Vec::new()
            }
            (Kind::Array(reader), Kind::Array(writer)) => {
                self.pair(*reader, *writer, &step(location, "items")).to_vec()
            }
            (Kind::Map(reader), Kind::Map(writer)) => {
                self.pair(*reader, *writer, &step(location, "values")).to_vec()
            }
            (Kind::Fixed(reader, reader_size), Kind::Fixed(writer, writer_size)) => {
                let mut all = names(reader, writer, location);
                if reader_size != writer_size {
                    let message = format!("expected: {writer_size}, found: {reader_size}");
                    all.push(incompatibility(
                        IncompatibilityType::FixedSizeMismatch,
                        &step(location, "size"),
                        message,
                    ));
                }
                all
            }
            (Kind::Enum(reader, reader_symbols), Kind::Enum(writer, writer_symbols)) => {
                let mut all = names(reader, writer, location);
                all.extend(symbols(reader_symbols, writer_symbols, location));
                all
            }
            (Kind::Record(reader, reader_record), Kind::Record(writer, writer_record)) => {
                let mut all = names(reader, writer, location);
                self.fields(reader_record, writer_record, writer_id, location, &mut all);
                all
            }
            _ => {
                let message = format!(
                    "reader type: {} not compatible with writer type: {}",
                    upper(reader),
                    upper(writer)
                );
                vec![incompatibility(IncompatibilityType::TypeMismatch, location, message)]
            }
        }
    }

    fn fields(
        &mut self,
        reader: &Record,
        writer: &Record,
        writer_id: TypeId,
        location: &str,
        all: &mut Vec<Incompatibility>,
    ) {
        let written: HashMap<&str, &Field> =
            writer.fields.iter().map(|field| (field.name.as_str(), field)).collect();
        for (index, field) in reader.fields.iter().enumerate() {
            let location = step(&step(location, "fields"), index);
            let names: BTreeSet<&String> =
                [&field.name].into_iter().chain(&field.aliases).collect();
            let matching: Vec<&Field> =
                names.into_iter().filter_map(|name| written.get(name.as_str()).copied()).collect();
            match *matching {
                [written] => {
                    all.extend_from_slice(&self.pair(
                        field.schema,
                        written.schema,
                        &step(&location, "type"),
                    ));
                }
                [] if field.default.is_some() => {}
                [] => match self.reader.kind(field.schema) {
                    // Apache Avro compares such a field with the whole record, which never matches.
                    Kind::Enum(_, Symbols { default: Some(_), .. }) => {
                        all.extend_from_slice(&self.pair(
                            field.schema,
                            writer_id,
                            &step(&location, "type"),
                        ));
                    }
                    _ => all.push(incompatibility(
                        IncompatibilityType::ReaderFieldMissingDefaultValue,
                        &location,
                        field.name.clone(),
                    )),
                },
                _ => all.push(incompatibility(
                    IncompatibilityType::AmbiguousField,
                    &location,
                    field.name.clone(),
                )),
            }
        }
    }
}

fn incompatibility(kind: IncompatibilityType, location: &str, message: String) -> Incompatibility {
    let location = if location.is_empty() { "/" } else { location };
    Incompatibility { kind, location: location.to_owned(), message }
}

fn step(location: &str, step: impl fmt::Display) -> String {
    format!("{location}/{step}")
}

fn upper(kind: &Kind) -> String {
    kind.word().to_ascii_uppercase()
}

fn can_read(reader: Primitive, writer: Primitive) -> bool {
    use Primitive::{Bytes, Double, Float, Int, Long, String};
    reader == writer
        || matches!(
            (reader, writer),
            (Long, Int)
                | (Float, Int | Long)
                | (Double, Int | Long | Float)
                | (String, Bytes)
                | (Bytes, String)
        )
}

/// Returns true if the unqualified names are equal, or a reader alias equals the writer's full
/// name.
fn names_match(reader: &Named, writer: &Named) -> bool {
    reader.name.simple == writer.name.simple || reader.aliases.contains(&writer.name)
}

fn names(reader: &Named, writer: &Named, location: &str) -> Vec<Incompatibility> {
    if names_match(reader, writer) {
        return Vec::new();
    }
    let message = format!("expected: {}", writer.name.full());
    vec![incompatibility(IncompatibilityType::NameMismatch, &step(location, "name"), message)]
}

fn symbols(reader: &Symbols, writer: &Symbols, location: &str) -> Option<Incompatibility> {
    let known: HashSet<&String> = reader.symbols.iter().collect();
    let mut missing: Vec<&str> = writer
        .symbols
        .iter()
        .filter(|symbol| !known.contains(symbol))
        .map(String::as_str)
        .collect();
    if missing.is_empty() || reader.default.is_some() {
        return None;
    }
    missing.sort_unstable();
    let message = format!("[{}]", missing.join(", "));
    Some(incompatibility(
        IncompatibilityType::MissingEnumSymbols,
        &step(location, "symbols"),
        message,
    ))
}
