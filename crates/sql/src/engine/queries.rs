//! `CREATE … AS SELECT` and `INSERT INTO … SELECT`.

use std::sync::Arc;

use ottla_streams_core::StreamsConfig;
use ottla_streams_core::dsl::StreamsBuilder;

use super::create::{check_replacement, is_key_unwrapped};
use super::planning::convert_to_sink_types;
use super::properties::WithClause;
use super::statement_plan::KSQL_OUTPUT_TOPIC_NAME_PREFIX;
use super::{Engine, PersistentQuery, QueryLayout, RunningQuery, StatementOutcome};
use crate::catalog::{Source, TopicFormat};
use crate::error::{Error, Result, refuse};
use crate::formats::registered;
use crate::functions::signature::widens;
use crate::parser::property;
use crate::parser::syntax::{CreateAs, Location, Properties, Query, SourceKind};
use crate::plan::{PlannedQuery, Planner, QueryShape, Step, Target};
use crate::processing_errors::{HANDLER, ReportingHandler};
use crate::topology::{Materialization, Sink};
use crate::types::{Column, ColumnRole, SqlType, column_list};

impl Engine {
    /// Plans a query that writes to `sink`. `time` is the sink's timestamp column, if any.
    pub(super) fn plan_query(
        &self,
        id: &str,
        query: &Query,
        sink: &str,
        time: Option<&str>,
    ) -> Result<PlannedQuery> {
        let planner = Planner {
            catalog: &self.catalog,
            functions: &self.functions,
            settings: &self.settings,
        };
        let version = self.plan_version(id);
        planner.plan(
            query,
            Target { name: sink, timestamp_column: time, version, is_stored: self.is_replaying },
        )
    }

    pub(super) fn create_as(&mut self, create: &CreateAs) -> Result<StatementOutcome> {
        let kind = create.kind;
        let name = &create.name;
        if self.check_existing(kind, name, create.or_replace, create.if_not_exists)? {
            return Ok(StatementOutcome::Done);
        }
        if create.query.limit.is_some() {
            refuse!(
                "CREATE {} AS SELECT statements don't support LIMIT clause.",
                super::uppercase_name(kind)
            );
        }
        let time = WithClause::new(&create.properties, false)?.timestamp().map(|time| time.name);
        let id = self.query_id_for(create);
        let planned = self.plan_query(&id, &create.query, name, time.as_deref())?;
        if planned.rows.kind != kind {
            let result = super::uppercase_name(planned.rows.kind);
            let expected = super::uppercase_name(kind);
            refuse!(
                "Invalid result type. Your SELECT query produces a {result}. Please use CREATE {result} AS SELECT statement \
                 instead of CREATE {expected} AS SELECT."
            );
        }
        let sink = self.build_sink(create, &planned, &id)?;
        if let Some(existing) = self.catalog.sources.get(name).filter(|_| !self.is_replaying) {
            check_replacement(existing, &sink)?;
        }
        self.check_state(&id, &planned)?;
        self.register_schemas(&sink)?;
        let query = self.build_query(id, &create.query, &planned, &sink)?;
        self.topics
            .entry(sink.format.topic.clone())
            .or_insert(super::TopicSize { partitions: sink.partitions, replicas: sink.replicas });
        self.catalog.sources.insert(name.clone(), Arc::new(sink));
        Ok(StatementOutcome::Query(Box::new(query)))
    }

    /// Rejects a query that would inherit incompatible state from a running query with the same ID.
    fn check_state(&self, id: &str, planned: &PlannedQuery) -> Result<()> {
        // A terminated query leaves no state.
        let is_running = self.running.contains_key(id) && !self.is_replaying;
        match self.layouts.get(id).filter(|_| is_running) {
            Some(old) => old.shape.check_replacement(&QueryShape::new(planned, &self.functions)),
            None => Ok(()),
        }
    }

    /// Returns the stream or table that holds a query's result.
    fn build_sink(&self, create: &CreateAs, planned: &PlannedQuery, id: &str) -> Result<Source> {
        let with_clause = WithClause::new(&create.properties, false)?;
        let first = &planned.first.format;
        let default_key = self.setting("ksql.persistence.default.format.key");
        let inherited_key = match planned.rows.key_format.kind {
            crate::formats::FormatKind::None
                if planned.columns.iter().any(|column| column.role == ColumnRole::Key) =>
            {
                default_key.map_or(
                    Ok(crate::formats::FormatKind::Kafka),
                    crate::formats::FormatKind::from_name,
                )?
            }
            kind => kind,
        };
        let key = with_clause.format("KEY")?.unwrap_or(inherited_key);
        let value = with_clause.format("VALUE")?.unwrap_or(first.value.kind);
        let key = with_clause.with_properties("KEY", key, Some(&planned.rows.key_format))?;
        let value = with_clause.with_properties("VALUE", value, Some(&first.value))?;
        let values =
            planned.columns.iter().filter(|column| column.role == ColumnRole::Value).count();
        let is_value_unwrapped =
            self.is_value_unwrapped(&value, values, with_clause.boolean("WRAP_SINGLE_VALUE")?)?;
        let prefix = self.setting(KSQL_OUTPUT_TOPIC_NAME_PREFIX).unwrap_or_default();
        let topic =
            with_clause.string("KAFKA_TOPIC").unwrap_or_else(|| format!("{prefix}{}", create.name));
        let mut format = TopicFormat {
            topic,
            is_key_unwrapped: is_key_unwrapped(&key),
            key,
            value,
            is_value_unwrapped,
            window: planned.rows.window,
        };
        self.select_bytes_encoding(&create.name, &mut format);
        let timestamp = with_clause.timestamp();
        if planned.has_nested_state && value_is_flat(&format) {
            refuse!(
                "One of the functions used in the statement has an intermediate type that the value format can not handle. \
                 Please remove the function or change the format."
            );
        }
        let written = CreateAs { query: planned.expanded_query.clone(), ..create.clone() };
        self.check_source(&planned.columns, &format, timestamp.as_ref())
            .map_err(|error| Error::new(format!("{error}\nStatement: {written}")))?;
        let partitions =
            with_clause.integer("PARTITIONS")?.and_then(|number| i32::try_from(number).ok());
        let replicas =
            with_clause.integer("REPLICAS")?.and_then(|number| i16::try_from(number).ok());
        Ok(Source {
            name: create.name.clone(),
            kind: create.kind,
            columns: planned.columns.clone(),
            format,
            timestamp,
            is_read_only: false,
            query: Some(id.to_owned()),
            partitions: partitions.unwrap_or(planned.first.partitions),
            replicas: replicas.unwrap_or(planned.first.replicas),
        })
    }

    /// Returns a query's application ID, which is its group ID and the name prefix of its state
    /// stores and internal topics.
    ///
    /// A replacement keeps its predecessor's. Otherwise, it includes the command's offset, so that a
    /// query never finds the offsets or topics of a terminated query with the same `QUERY_ID`.
    pub fn application_id(&self, id: &str) -> String {
        let service = self.setting("ksql.service.id").unwrap_or("default_");
        let derived = format!("_confluent-ksql-{service}query_{id}");
        if self.is_replaying {
            return self.planned_application_id.clone().unwrap_or(derived);
        }
        if let Some(replaced) = self.running.get(id) {
            return replaced.application_id.clone();
        }
        match self.command_offset {
            // A generated ID already ends with the offset. No `QUERY_ID` contains lowercase letters.
            Some(offset) if !id.ends_with(&format!("_{offset}")) => {
                format!("{derived}_at_{offset}")
            }
            _ => derived,
        }
    }

    /// Returns the builder and configuration for a query's Streams application.
    pub(super) fn new_application(&self, id: &str) -> Result<(StreamsBuilder, StreamsConfig)> {
        let application = self.application_id(id);
        let mut config = StreamsConfig::new([
            ("application.id", &application[..]),
            (
                "default.deserialization.exception.handler",
                "org.apache.kafka.streams.errors.LogAndContinueExceptionHandler",
            ),
            // The topics already exist. A deleted topic must not be auto-created with different
            // settings.
            ("producer.allow.auto.create.topics", "false"),
        ]);
        for (key, value) in self.application_settings() {
            config.set(key, value);
        }
        if let Some(reporter) = self.reporter.clone() {
            let handler = ReportingHandler { query: id.to_owned(), reporter };
            config.register_handler(HANDLER, Arc::new(handler));
            config.set("default.deserialization.exception.handler", HANDLER);
        }
        let streams = StreamsBuilder::new(config.clone())
            .map_err(|error| Error::new(error.message().to_owned()))?;
        Ok((streams, config))
    }

    pub(super) fn build_query(
        &mut self,
        id: String,
        query: &Query,
        planned: &PlannedQuery,
        sink: &Source,
    ) -> Result<PersistentQuery> {
        let to_error = |error: ottla_streams_core::Error| Error::new(error.message().to_owned());
        let (streams, mut config) = self.new_application(&id)?;
        let builder = self.builder(&streams, &id, self.query_sources(query))?;
        let replaced = self.layouts.get(&id).filter(|_| self.running.contains_key(&id));
        let mut conditions = replaced.map(|layout| layout.conditions.clone()).unwrap_or_default();
        let having =
            planned.expanded_query.having.as_ref().map(ToString::to_string).unwrap_or_default();
        conditions.remove(&having);
        let earlier_conditions: &Vec<_> = &conditions.values().cloned().collect();
        builder.write(&Sink { source: sink, planned, earlier_conditions }).map_err(to_error)?;
        let condition = match &*planned.rows.step {
            Step::Filter(_, condition) if query.having.is_some() => Some(condition.clone()),
            _ => None,
        };
        conditions.insert(having, condition);
        let topology = streams.build().map_err(to_error)?;
        builder.install_gates(&topology, &mut config).map_err(to_error)?;
        let numbers = builder.numbers.take().planned;
        let topic = |name: &String| {
            self.catalog.sources.get(name).map(|source| source.format.topic.clone())
        };
        let reads: Vec<_> = query.sources().map(str::to_owned).collect();
        let source_topics = reads.iter().filter_map(topic).collect();
        let explanation = format!(
            "{}\n\nResult: {}\n{}\n{}",
            planned.expanded_query,
            column_list(&planned.columns),
            planned.rows,
            topology.describe()
        );
        let materialization = match sink.kind {
            SourceKind::Table => Some(Materialization::for_result(planned, sink, &self.schemas)?),
            SourceKind::Stream => None,
        };
        let application_id = config.application_id().to_owned();
        let running = RunningQuery {
            application_id,
            reads,
            writes: sink.name.clone(),
            explanation,
            materialization,
        };
        let version = self.plan_version(&id);
        self.running.insert(id.clone(), running);
        let shape = QueryShape::new(planned, &self.functions);
        let mispartitioned_topics = planned.rows.mispartitioned_topics();
        self.layouts.insert(
            id.clone(),
            QueryLayout {
                shape,
                node_numbers: numbers,
                version,
                conditions,
                mispartitioned_topics,
            },
        );
        self.next_query_number += 1;
        Ok(PersistentQuery {
            id,
            source_topics,
            sink_topic: sink.format.topic.clone(),
            topology,
            config,
        })
    }

    pub(super) fn insert_select(
        &mut self,
        target: &str,
        location: Location,
        properties: &Properties,
        query: &Query,
    ) -> Result<StatementOutcome> {
        let Some(sink) = self.catalog.sources.get(target).cloned() else {
            refuse!(
                "Line: {}, Col: {}: Source `{target}` does not exist.",
                location.line,
                location.column
            );
        };
        if sink.kind == SourceKind::Table {
            refuse!("INSERT INTO can only be used to insert into a stream. {target} is a table.");
        }
        if sink.is_read_only {
            refuse!("Cannot insert into read-only stream: {target}");
        }
        if query.limit.is_some() {
            refuse!("INSERT INTO statements don't support LIMIT clause.");
        }
        let id = self.insert_query_id(properties);
        let mut planned = self.plan_query(&id, query, target, None)?;
        if planned.rows.kind == SourceKind::Table {
            refuse!(
                "INSERT INTO can only be used to insert into a stream. The query produces a \
                 table."
            );
        }
        check_columns(&planned.columns, &sink.columns)?;
        convert_to_sink_types(&mut planned, &sink)?;
        for (part, format) in [("key", &sink.format.key), ("value", &sink.format.value)] {
            let subject = format!("{}-{part}", sink.format.topic);
            registered::check_writer(format, &subject, &*self.schemas)?;
        }
        self.check_value_fields(&sink)?;
        self.check_state(&id, &planned)?;
        let query = self.build_query(id, query, &planned, &sink)?;
        Ok(StatementOutcome::Query(Box::new(query)))
    }

    /// Returns the query ID for `INSERT INTO … SELECT`, which the `QUERY_ID` property can override.
    pub(super) fn insert_query_id(&self, properties: &Properties) -> String {
        let named = property(properties, "QUERY_ID").map(|id| id.to_string().to_uppercase());
        named.unwrap_or_else(|| format!("INSERTQUERY_{}", self.next_query_number))
    }
}

fn value_is_flat(format: &TopicFormat) -> bool {
    matches!(
        format.value.kind,
        crate::formats::FormatKind::Delimited | crate::formats::FormatKind::Kafka
    )
}

/// Returns true if `from` widens to `to`. Numbers widen in the order INTEGER, BIGINT, DECIMAL,
/// DOUBLE.
fn widens_to(from: &SqlType, to: &SqlType) -> bool {
    let rank = |kind: &SqlType| match kind {
        SqlType::Integer => Some(1),
        SqlType::Bigint => Some(2),
        SqlType::Decimal(..) => Some(3),
        SqlType::Double => Some(4),
        _ => None,
    };
    let are_decimals = matches!((from, to), (SqlType::Decimal(..), SqlType::Decimal(..)));
    let is_wider = matches!((rank(from), rank(to)), (Some(from), Some(to)) if from < to);
    if are_decimals { widens(from, to) } else { is_wider }
}

/// Rejects a result whose columns do not match the sink's. Value types may be widened.
fn check_columns(result: &[Column], sink: &[Column]) -> Result<()> {
    let fits = |(left, right): (&Column, &Column)| {
        let is_value = left.role == ColumnRole::Value;
        left.name == right.name
            && left.role == right.role
            && (left.kind == right.kind || is_value && widens_to(&left.kind, &right.kind))
    };
    if result.len() == sink.len() && result.iter().zip(sink).all(fits) {
        return Ok(());
    }
    refuse!(
        "Incompatible schema between results and sink.\nResult schema is {}\nSink schema is {}",
        column_list(result),
        column_list(sink)
    )
}
