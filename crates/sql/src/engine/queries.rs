//! `CREATE … AS SELECT` and `INSERT INTO … SELECT`.

use std::sync::Arc;

use ottla_streams_core::StreamsConfig;
use ottla_streams_core::dsl::StreamsBuilder;

use super::create::{check_replaced, is_bare_key};
use super::planning::convert;
use super::properties::With;
use super::{Built, Engine, Outcome, PersistentQuery, RunningQuery};
use crate::catalog::{Source, TopicFormat};
use crate::error::{Error, Result, refuse};
use crate::formats::registered;
use crate::functions::signature::widens;
use crate::parser::property;
use crate::parser::syntax::{CreateAs, Location, Properties, Query, SourceKind};
use crate::plan::{Planned, Planner, QueryShape, Target};
use crate::problems::{HANDLER, ReportUnreadable};
use crate::topology::{Materialization, Sink};
use crate::types::{Column, ColumnRole, SqlType, column_list};

impl Engine {
    /// Plans a query that writes to `sink`. `time` is the sink's timestamp column, if any.
    pub(super) fn planned(
        &self,
        id: &str,
        query: &Query,
        sink: &str,
        time: Option<&str>,
    ) -> Result<Planned> {
        let planner = Planner {
            catalog: &self.catalog,
            functions: &self.functions,
            settings: &self.settings,
        };
        let version = self.version_of(id);
        planner.plan(query, Target { name: sink, time, version, is_stored: self.is_replaying })
    }

    pub(super) fn create_as(&mut self, create: &CreateAs) -> Result<Outcome> {
        let kind = create.kind;
        let name = &create.name;
        if self.is_there(kind, name, create.or_replace, create.if_not_exists)? {
            return Ok(Outcome::Done);
        }
        if create.query.limit.is_some() {
            refuse!(
                "CREATE {} AS SELECT statements don't support LIMIT clause.",
                super::upper(kind)
            );
        }
        let time = With::new(&create.properties, false)?.timestamp().map(|time| time.name);
        let id = self.id_of(create);
        let planned = self.planned(&id, &create.query, name, time.as_deref())?;
        if planned.rows.kind != kind {
            let result = super::upper(planned.rows.kind);
            let wanted = super::upper(kind);
            refuse!(
                "Invalid result type. Your SELECT query produces a {result}. Please use CREATE {result} AS SELECT statement \
                 instead of CREATE {wanted} AS SELECT."
            );
        }
        let sink = self.sink_of(create, &planned, &id)?;
        if let Some(known) = self.catalog.sources.get(name).filter(|_| !self.is_replaying) {
            check_replaced(known, &sink)?;
        }
        self.check_state(&id, &planned)?;
        self.register(&sink)?;
        let query = self.run(id, &create.query, &planned, &sink)?;
        self.topics
            .entry(sink.format.topic.clone())
            .or_insert(super::TopicSize { partitions: sink.partitions, replicas: sink.replicas });
        self.catalog.sources.insert(name.clone(), Arc::new(sink));
        Ok(Outcome::Query(Box::new(query)))
    }

    /// Rejects a query that would inherit incompatible state from a running query with the same ID.
    fn check_state(&self, id: &str, planned: &Planned) -> Result<()> {
        // A terminated query leaves no state.
        let is_running = self.running.contains_key(id) && !self.is_replaying;
        match self.built.get(id).filter(|_| is_running) {
            Some(old) => old.shape.check_replaced(&QueryShape::of(planned, &self.functions)),
            None => Ok(()),
        }
    }

    /// Returns the stream or table that holds a query's result.
    fn sink_of(&self, create: &CreateAs, planned: &Planned, id: &str) -> Result<Source> {
        let with = With::new(&create.properties, false)?;
        let first = &planned.first.format;
        let default_key = self.setting("ksql.persistence.default.format.key");
        let inherited_key = match planned.rows.key_format.kind {
            crate::formats::FormatKind::None
                if planned.columns.iter().any(|column| column.role == ColumnRole::Key) =>
            {
                default_key.map_or(
                    Ok(crate::formats::FormatKind::Kafka),
                    crate::formats::FormatKind::named,
                )?
            }
            kind => kind,
        };
        let key = with.format("KEY")?.unwrap_or(inherited_key);
        let value = with.format("VALUE")?.unwrap_or(first.value.kind);
        let key = with.with_properties("KEY", key, Some(&planned.rows.key_format))?;
        let value = with.with_properties("VALUE", value, Some(&first.value))?;
        let values =
            planned.columns.iter().filter(|column| column.role == ColumnRole::Value).count();
        let has_bare_value = self.is_bare(&value, values, with.truth("WRAP_SINGLE_VALUE")?)?;
        let prefix = self.setting("ksql.output.topic.name.prefix").unwrap_or_default();
        let topic = with.text("KAFKA_TOPIC").unwrap_or_else(|| format!("{prefix}{}", create.name));
        let format = TopicFormat {
            topic,
            has_bare_key: is_bare_key(&key),
            key,
            value,
            has_bare_value,
            window: planned.rows.window,
        };
        let timestamp = with.timestamp();
        if planned.has_nested_state && value_is_flat(&format) {
            refuse!(
                "One of the functions used in the statement has an intermediate type that the value format can not handle. \
                 Please remove the function or change the format."
            );
        }
        let written = CreateAs { query: planned.shown.clone(), ..create.clone() };
        self.check_source(&planned.columns, &format, timestamp.as_ref())
            .map_err(|error| Error::new(format!("{error}\nStatement: {written}")))?;
        let partitions = with.number("PARTITIONS")?.and_then(|number| i32::try_from(number).ok());
        let replicas = with.number("REPLICAS")?.and_then(|number| i16::try_from(number).ok());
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
    pub fn application_id(&self, id: &str) -> String {
        let service = self.setting("ksql.service.id").unwrap_or("default_");
        format!("_confluent-ksql-{service}query_{id}")
    }

    /// Returns the builder and configuration for a query's Streams application.
    pub(super) fn application(&self, id: &str) -> Result<(StreamsBuilder, StreamsConfig)> {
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
            let handler = ReportUnreadable { query: id.to_owned(), reporter };
            config.register_handler(HANDLER, Arc::new(handler));
            config.set("default.deserialization.exception.handler", HANDLER);
        }
        let streams = StreamsBuilder::new(config.clone())
            .map_err(|error| Error::new(error.message().to_owned()))?;
        Ok((streams, config))
    }

    pub(super) fn run(
        &mut self,
        id: String,
        query: &Query,
        planned: &Planned,
        sink: &Source,
    ) -> Result<PersistentQuery> {
        let refused = |error: ottla_streams_core::Error| Error::new(error.message().to_owned());
        let (streams, mut config) = self.application(&id)?;
        let builder = self.builder(&streams, &id, self.sources_of(query))?;
        builder.write(&Sink { source: sink, planned }).map_err(refused)?;
        let topology = streams.build().map_err(refused)?;
        builder.guard(&topology, &mut config).map_err(refused)?;
        let numbers = builder.numbers.take().planned;
        let topic = |name: &String| {
            self.catalog.sources.get(name).map(|source| source.format.topic.clone())
        };
        let reads: Vec<_> = query.sources().map(str::to_owned).collect();
        let source_topics = reads.iter().filter_map(topic).collect();
        let explanation = format!(
            "{}\n\nResult: {}\n{}\n{}",
            planned.shown,
            column_list(&planned.columns),
            planned.rows,
            topology.describe()
        );
        let materialization = match sink.kind {
            SourceKind::Table => Some(Materialization::of_result(planned, sink, &self.schemas)?),
            SourceKind::Stream => None,
        };
        let running =
            RunningQuery { reads, writes: sink.name.clone(), explanation, materialization };
        let version = self.version_of(&id);
        self.running.insert(id.clone(), running);
        let shape = QueryShape::of(planned, &self.functions);
        let mispartitioned_topics = planned.rows.mispartitioned_topics();
        self.built.insert(id.clone(), Built { shape, numbers, version, mispartitioned_topics });
        self.queries += 1;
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
        at: Location,
        properties: &Properties,
        query: &Query,
    ) -> Result<Outcome> {
        let Some(sink) = self.catalog.sources.get(target).cloned() else {
            refuse!("Line: {}, Col: {}: Source `{target}` does not exist.", at.line, at.column);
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
        let id = self.id_of_insert(properties);
        let mut planned = self.planned(&id, query, target, None)?;
        if planned.rows.kind == SourceKind::Table {
            refuse!(
                "INSERT INTO can only be used to insert into a stream. The query produces a \
                 table."
            );
        }
        check_columns(&planned.columns, &sink.columns)?;
        convert(&mut planned, &sink)?;
        for (part, format) in [("key", &sink.format.key), ("value", &sink.format.value)] {
            let subject = format!("{}-{part}", sink.format.topic);
            registered::check_writer(format, &subject, &*self.schemas)?;
        }
        self.check_state(&id, &planned)?;
        let query = self.run(id, query, &planned, &sink)?;
        Ok(Outcome::Query(Box::new(query)))
    }

    /// Returns the query ID for `INSERT INTO … SELECT`, which the `QUERY_ID` property can override.
    pub(super) fn id_of_insert(&self, properties: &Properties) -> String {
        let named = property(properties, "QUERY_ID").map(|id| id.to_string().to_uppercase());
        named.unwrap_or_else(|| format!("INSERTQUERY_{}", self.queries))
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
fn becomes(from: &SqlType, to: &SqlType) -> bool {
    let rank = |kind: &SqlType| match kind {
        SqlType::Integer => Some(1),
        SqlType::Bigint => Some(2),
        SqlType::Decimal(..) => Some(3),
        SqlType::Double => Some(4),
        _ => None,
    };
    let are_decimals = matches!((from, to), (SqlType::Decimal(..), SqlType::Decimal(..)));
    let rises = matches!((rank(from), rank(to)), (Some(from), Some(to)) if from < to);
    if are_decimals { widens(from, to) } else { rises }
}

/// Rejects a result whose columns do not match the sink's. Value types may be widened.
fn check_columns(result: &[Column], sink: &[Column]) -> Result<()> {
    let fits = |(one, two): (&Column, &Column)| {
        let is_value = one.role == ColumnRole::Value;
        one.name == two.name
            && one.role == two.role
            && (one.kind == two.kind || is_value && becomes(&one.kind, &two.kind))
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
