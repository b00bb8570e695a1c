//! The stream or table that holds a persistent query's result: its columns, formats and topic.

use super::create::is_key_unwrapped;
use super::properties::WithClause;
use super::statement_plan::KSQL_OUTPUT_TOPIC_NAME_PREFIX;
use super::{Engine, uppercase_name};
use crate::catalog::{KeyWindow, Source, TopicFormat};
use crate::error::{Error, Result, refuse};
use crate::expression::Settings;
use crate::formats::{Format, FormatKind, NULLABLE, SCHEMA_ID};
use crate::functions::signature::widens;
use crate::parser::property;
use crate::parser::syntax::{CreateAs, CreateView, Properties, SourceKind, Statement};
use crate::plan::PlannedQuery;
use crate::types::{Column, ColumnRole, SqlType, column_list};

/// A sink's defaults from its query. The `WITH` clause can override the formats and the topic's size.
pub(super) struct SinkDefaults<'a> {
    pub columns: Vec<Column>,
    pub key: Format,
    pub value: Format,
    pub window: Option<KeyWindow>,
    /// The query's first source.
    pub first: &'a Source,
}

fn named_topic(properties: &Properties) -> Option<String> {
    property(properties, "KAFKA_TOPIC").map(ToString::to_string)
}

impl Engine {
    /// Returns the topic that a statement declares or lets its query write, without planning the
    /// statement. `overrides` take precedence over the engine's settings.
    pub fn created_topic(
        &self,
        statement: &Statement,
        overrides: Option<&Settings>,
    ) -> Option<String> {
        match statement {
            Statement::Create(create) => named_topic(&create.properties),
            Statement::CreateAs(create) => {
                Some(self.sink_topic(&create.name, &create.properties, overrides))
            }
            Statement::CreateView(create) if create.is_materialized => {
                Some(self.view_topic(create, overrides))
            }
            _ => None,
        }
    }

    /// Returns the topic of a materialized view. A replacement keeps its predecessor's by default.
    pub(super) fn view_topic(&self, create: &CreateView, overrides: Option<&Settings>) -> String {
        match self.catalog.sources.get(&create.name) {
            Some(replaced) if create.or_replace && named_topic(&create.properties).is_none() => {
                replaced.format.topic.clone()
            }
            _ => self.sink_topic(&create.spelling, &create.properties, overrides),
        }
    }

    fn sink_topic(
        &self,
        name: &str,
        properties: &Properties,
        overrides: Option<&Settings>,
    ) -> String {
        let mut settings = overrides.into_iter().chain([&self.settings]);
        let prefix = settings.find_map(|settings| settings.get(KSQL_OUTPUT_TOPIC_NAME_PREFIX));
        named_topic(properties)
            .unwrap_or_else(|| format!("{}{name}", prefix.map_or("", String::as_str)))
    }

    /// Returns the sink of a ksqlDB query.
    pub(super) fn ksqldb_sink(
        &self,
        create: &CreateAs,
        planned: &PlannedQuery,
        id: &str,
    ) -> Result<Source> {
        check_kind(planned.rows.kind, create.kind)?;
        let mut key = planned.rows.key_format.clone();
        if key.kind == FormatKind::None
            && planned.columns.iter().any(|column| column.role == ColumnRole::Key)
        {
            let default = self.setting("ksql.persistence.default.format.key");
            key = default.map_or(Ok(FormatKind::Kafka), FormatKind::from_name)?.into();
        }
        let defaults = SinkDefaults {
            columns: planned.columns.clone(),
            key,
            value: planned.first.format.value.clone(),
            window: planned.rows.window,
            first: &planned.first,
        };
        let mut sink = self.sink(create, defaults, id)?;
        if let Some(replaced) = self.catalog.sources.get(&create.name) {
            inherit_null_representation(create, &mut sink.format, &replaced.format)?;
        }
        if planned.has_nested_state
            && matches!(sink.format.value.kind, FormatKind::Delimited | FormatKind::Kafka)
        {
            refuse!(
                "One of the functions used in the statement has an intermediate type that the value format can not handle. \
                 Please remove the function or change the format."
            );
        }
        let written = CreateAs { query: planned.expanded_query.clone(), ..create.clone() };
        self.check_source(&sink.columns, &sink.format, sink.timestamp.as_ref()).map_err(
            |error| Error { message: format!("{}\nStatement: {written}", error.message), ..error },
        )?;
        Ok(sink)
    }

    /// Makes generated Protobuf schemas keep NULL, unless that changes how existing records are read.
    pub(super) fn select_null_representation(
        &self,
        create: &CreateAs,
        format: &mut TopicFormat,
        key_has_nulls: bool,
        representation: &str,
    ) -> Result<()> {
        let sources = &self.catalog.sources;
        let TopicFormat { topic, key, value, .. } = format;
        let sharing = || sources.values().find(|source| source.format.topic == *topic);
        if let Some(existing) = sources.get(&create.name).or_else(sharing) {
            return inherit_null_representation(create, format, &existing.format);
        }
        // Only a request's validation can tell whether the topic is older than the statement. The
        // server plans the command with its topic in place, and a queries file runs at every startup.
        let is_validating = self.command_offset.is_none()
            && !self.is_replay()
            && self.setting("ksql.queries.file").is_none_or(str::is_empty);
        let may_have_records = is_validating && self.topics.contains_key(topic);
        for (part, format, has_nulls) in [("KEY", key, key_has_nulls), ("VALUE", value, true)] {
            if !has_nulls || !writes_null_as_default(format) || format.property(SCHEMA_ID).is_some()
            {
                continue;
            }
            // With a registry, each record identifies its own schema.
            if may_have_records && format.kind == FormatKind::ProtobufNosr {
                refuse!(
                    "The topic {topic} already exists, and PROTOBUF_NOSR records do not show whether an absent \
                     field is NULL or zero. If the topic is empty or a view created it, set \
                     {part}_PROTOBUF_NULLABLE_REPRESENTATION='{representation}'. Otherwise, first declare a stream or \
                     table over the topic, whose representation the query then uses."
                );
            }
            format.properties.insert(NULLABLE.to_owned(), representation.to_owned());
        }
        Ok(())
    }

    pub(super) fn sink(
        &self,
        create: &CreateAs,
        defaults: SinkDefaults<'_>,
        id: &str,
    ) -> Result<Source> {
        let SinkDefaults { columns, key, value, window, first } = defaults;
        let with_clause = WithClause::new(&create.properties, false)?;
        let key_kind = with_clause.format("KEY")?.unwrap_or(key.kind);
        let value_kind = with_clause.format("VALUE")?.unwrap_or(value.kind);
        let key = with_clause.with_properties("KEY", key_kind, Some(&key))?;
        let value = with_clause.with_properties("VALUE", value_kind, Some(&value))?;
        let values = columns.iter().filter(|column| column.role == ColumnRole::Value).count();
        let is_value_unwrapped =
            self.is_value_unwrapped(&value, values, with_clause.boolean("WRAP_SINGLE_VALUE")?)?;
        let mut format = TopicFormat {
            topic: self.sink_topic(&create.name, &create.properties, None),
            is_key_unwrapped: is_key_unwrapped(&key),
            key,
            value,
            is_value_unwrapped,
            window,
        };
        self.select_bytes_encoding(&create.name, &mut format);
        let partitions =
            with_clause.integer("PARTITIONS")?.and_then(|number| i32::try_from(number).ok());
        let replicas =
            with_clause.integer("REPLICAS")?.and_then(|number| i16::try_from(number).ok());
        Ok(Source {
            name: create.name.clone(),
            kind: create.kind,
            columns,
            format,
            timestamp: with_clause.timestamp(),
            watermark_delay_ms: None,
            view: None,
            rules: None,
            has_exact_names: false,
            is_read_only: false,
            query: Some(id.to_owned()),
            partitions: partitions.unwrap_or(first.partitions),
            replicas: replicas.unwrap_or(first.replicas),
        })
    }
}

pub(super) fn check_kind(result: SourceKind, expected: SourceKind) -> Result<()> {
    if result == expected {
        return Ok(());
    }
    let result = uppercase_name(result);
    let expected = uppercase_name(expected);
    refuse!(
        "Invalid result type. Your SELECT query produces a {result}. Please use CREATE {result} AS SELECT statement \
         instead of CREATE {expected} AS SELECT."
    )
}

/// Copies an existing source's Protobuf representation of NULL, unless the statement specifies one.
fn inherit_null_representation(
    create: &CreateAs,
    format: &mut TopicFormat,
    existing: &TopicFormat,
) -> Result<()> {
    let with_clause = WithClause::new(&create.properties, false)?;
    for (part, new, old) in
        [("KEY", &mut format.key, &existing.key), ("VALUE", &mut format.value, &existing.value)]
    {
        let specified = with_clause.string(&format!("{part}_PROTOBUF_NULLABLE_REPRESENTATION"));
        if new.kind == old.kind && specified.is_none() {
            match old.property(NULLABLE) {
                Some(name) => new.properties.insert(NULLABLE.to_owned(), name.to_owned()),
                None => new.properties.remove(NULLABLE),
            };
        }
    }
    Ok(())
}

pub(super) fn writes_null_as_default(format: &Format) -> bool {
    matches!(format.kind, FormatKind::Protobuf | FormatKind::ProtobufNosr)
        && format.property(NULLABLE).is_none()
}

/// Returns the error for a result that does not fit its sink.
pub(super) fn schema_mismatch(result: &[Column], sink: &[Column]) -> Error {
    Error::new(format!(
        "Incompatible schema between results and sink.\nResult schema is {}\nSink schema is {}",
        column_list(result),
        column_list(sink)
    ))
}

/// Returns true if `from` widens to `to`. Numbers widen in the order INTEGER, BIGINT, DECIMAL,
/// DOUBLE.
pub(super) fn widens_to(from: &SqlType, to: &SqlType) -> bool {
    let rank = |kind: &SqlType| match kind {
        SqlType::Integer => Some(1),
        SqlType::Bigint => Some(2),
        SqlType::Decimal(..) => Some(3),
        SqlType::Numeric => Some(4),
        SqlType::Double => Some(5),
        _ => None,
    };
    let are_decimals = matches!((from, to), (SqlType::Decimal(..), SqlType::Decimal(..)));
    let is_wider = matches!((rank(from), rank(to)), (Some(from), Some(to)) if from < to);
    if are_decimals { widens(from, to) } else { is_wider }
}

/// Rejects a ksqlDB query whose columns do not match the sink's. Value types may be widened.
pub(super) fn check_columns(result: &[Column], sink: &[Column]) -> Result<()> {
    let fits = |(left, right): (&Column, &Column)| {
        let is_value = left.role == ColumnRole::Value;
        left.name == right.name
            && left.role == right.role
            && (left.kind == right.kind || is_value && widens_to(&left.kind, &right.kind))
    };
    if result.len() == sink.len() && result.iter().zip(sink).all(fits) {
        return Ok(());
    }
    Err(schema_mismatch(result, sink))
}
