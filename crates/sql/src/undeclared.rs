//! Topics that a query reads without a declaration.
//!
//! The caller finds the topic with [`find_topic`], and passes some of its records to a [`Sample`].
//! [`InferredSource`] turns the sample into a stream or table that exists only for one statement.
//! This module does not read topics.

mod declaration;
mod names;
mod registry;
mod sample;
mod shape;
mod used_fields;

use std::sync::Arc;

use crate::catalog::{Source, TopicFormat};
use crate::error::{Result, refuse};
use crate::formats::{Format, FormatKind, INFERRED, INFERRED_EXACTLY};
use crate::parser::syntax::{Query, SourceKind};
use crate::rules::Language;
use crate::schemas::Schemas;
use crate::types::{Column, Columns};
use names::{KEY_COLUMN, VALUE_COLUMN, own_name};
pub use sample::Sample;
pub(crate) use used_fields::with_used_fields;

/// Maximum number of columns that a notice lists.
const NOTICE_COLUMNS_MAX: usize = 8;

/// The name by which a statement reads a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicName<'n> {
    pub name: &'n str,
    /// Whether it has no quotes in PostgreSQL's language, and therefore prefers a lowercase topic.
    pub is_folded: bool,
}

impl<'n> TopicName<'n> {
    /// Returns each of the names once, as a query has written it.
    pub fn all_in(query: &Query, names: &[&'n str]) -> Vec<Self> {
        let references = query.references();
        let is_folded = |name: &str| {
            references
                .iter()
                .any(|reference| reference.name == name && reference.location.is_folded)
        };
        let distinct =
            names.iter().enumerate().filter(|(index, name)| !names[..*index].contains(name));
        distinct.map(|(_, name)| Self { name, is_folded: is_folded(name) }).collect()
    }

    /// Returns the topic that the name refers to.
    ///
    /// # Errors
    /// Fails as [`find_topic`] does.
    pub fn find<'t>(
        self,
        topics: impl Iterator<Item = &'t str> + Clone,
    ) -> Result<Option<&'t str>> {
        let lowercase = self.name.to_lowercase();
        let folded = topics.clone().find(|topic| self.is_folded && *topic == lowercase);
        folded.map_or_else(|| find_topic(self.name, topics), |topic| Ok(Some(topic)))
    }
}

/// Returns the topic with exactly this name, or else the only one whose name differs in case.
///
/// # Errors
/// Fails if several topics differ from the name only in case.
pub fn find_topic<'t>(
    name: &str,
    topics: impl IntoIterator<Item = &'t str>,
) -> Result<Option<&'t str>> {
    let similar: Vec<_> =
        topics.into_iter().filter(|topic| topic.eq_ignore_ascii_case(name)).collect();
    let exact = similar.iter().copied().find(|topic| *topic == name);
    if exact.is_none() && similar.len() > 1 {
        refuse!(
            AmbiguousAlias,
            "{name} is ambiguous, because it matches the topics `{}`. Write the topic's exact \
             name in backticks.",
            similar.join("`, `")
        );
    }
    Ok(exact.or(similar.first().copied()))
}

/// A topic's metadata.
#[derive(Clone, Debug)]
pub struct TopicDescription {
    /// Topic name.
    pub name: String,
    /// Number of partitions.
    pub partitions: i32,
    /// Replication factor.
    pub replicas: i16,
    /// `None` if the server may not read the topic's cleanup policy.
    pub is_compacted: Option<bool>,
}

/// A stream or table whose columns were inferred.
#[derive(Clone, Debug)]
pub struct InferredSource {
    /// The stream or table.
    pub source: Arc<Source>,
    /// The topic that was sampled.
    pub topic: TopicDescription,
    /// One line that says what was inferred, and from what.
    pub notice: String,
}

/// The format and the columns of a topic's values.
struct ValueLayout {
    format: Format,
    columns: Columns,
    is_unwrapped: bool,
    /// Where the columns come from, as the notice says it.
    origin: String,
}

impl InferredSource {
    /// Infers the source that a statement calls `name`.
    ///
    /// # Errors
    /// Fails if the records need the schema registry and it is unavailable, or if their schema has
    /// no SQL type.
    pub fn new(
        name: &str,
        topic: &TopicDescription,
        sample: Sample,
        schemas: &dyn Schemas,
        language: Language,
    ) -> Result<Self> {
        let (key_format, key_type) =
            match registry::key(&topic.name, &sample.keys, schemas, language)? {
                Some(key) => key,
                None => (FormatKind::Kafka.into(), sample.keys.key_type()),
            };
        let value = match registry::value(&topic.name, &sample.values, schemas, language)? {
            Some(value) => value,
            None => sampled_value(sample, language),
        };
        let key = own_name(KEY_COLUMN, language);
        let is_taken = value.columns.iter().any(|(name, _)| *name == key);
        let mut columns = vec![Column::key(if is_taken { KEY_COLUMN } else { &key }, key_type)];
        columns.extend(value.columns.into_iter().map(|(name, kind)| Column::value(name, kind)));
        let is_table = topic.is_compacted == Some(true);
        let source = Source {
            name: name.to_owned(),
            kind: if is_table { SourceKind::Table } else { SourceKind::Stream },
            columns,
            format: TopicFormat {
                topic: topic.name.clone(),
                key: key_format,
                value: value.format,
                is_key_unwrapped: true,
                is_value_unwrapped: value.is_unwrapped,
                window: None,
            },
            timestamp: None,
            watermark_delay_ms: None,
            view: None,
            rules: None,
            has_exact_names: language == Language::Postgresql,
            is_read_only: true,
            query: None,
            partitions: topic.partitions,
            replicas: topic.replicas,
        };
        let notice = notice(&source, topic, &value.origin);
        Ok(Self { source: Arc::new(source), topic: topic.clone(), notice })
    }

    /// Returns the `CREATE STREAM` or `CREATE TABLE` statement that declares the same columns.
    pub fn declaration(&self) -> String {
        declaration::statement(&self.source)
    }
}

/// Returns the layout of values that have no schema in the registry.
fn sampled_value(sample: Sample, language: Language) -> ValueLayout {
    let count = sample.values.count;
    let plain_type = sample.values.plain_type();
    let records = format!("{count} sampled record{}", if count == 1 { "" } else { "s" });
    let mut columns = sample.into_json_columns(language);
    if columns.is_empty() {
        return ValueLayout {
            format: FormatKind::Kafka.into(),
            columns: vec![(own_name(VALUE_COLUMN, language), plain_type)],
            is_unwrapped: false,
            origin: if count == 0 { "no values to sample".to_owned() } else { records },
        };
    }
    let mut format = Format::from(FormatKind::Json);
    let inference = if language == Language::Ksqldb {
        // That language has no JSON type, and reads a value that does not fit as NULL.
        columns.iter_mut().for_each(|(_, kind)| *kind = kind.for_ksqldb_clients());
        "true"
    } else {
        INFERRED_EXACTLY
    };
    format.properties.insert(INFERRED.to_owned(), inference.to_owned());
    ValueLayout { format, columns, is_unwrapped: false, origin: format!("JSON, {records}") }
}

fn notice(source: &Source, topic: &TopicDescription, origin: &str) -> String {
    let describe = |column: &Column| {
        format!("{} {}", declaration::name(&column.name), column.kind.base_type_name())
    };
    let listed: Vec<_> = source.columns.iter().take(NOTICE_COLUMNS_MAX).map(describe).collect();
    let more = match source.columns.len() - listed.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    let kind = match topic.is_compacted {
        Some(true) => "a table, because it is compacted,",
        Some(false) => "a stream",
        None => "a stream, because the server may not read its cleanup.policy,",
    };
    format!(
        "Topic '{}' is read as {kind} with inferred columns ({origin}): {}{more}.",
        topic.name,
        listed.join(", ")
    )
}
