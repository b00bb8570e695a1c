//! `CREATE … AS SELECT` and `INSERT INTO … SELECT`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_streams_core::StreamsConfig;
use ottla_streams_core::dsl::StreamsBuilder;

use super::choices::COMMIT_INTERVAL;
use super::create::check_replacement;
use super::explain::KSQLDB_HEADING;
use super::language::suggest_view;
use super::planning::convert_to_sink_types;
use super::properties::WithClause;
use super::sink::check_columns;
use super::versions::is_stateless;
use super::{Engine, PersistentQuery, QueryLayout, RunningQuery, StatementOutcome};
use crate::catalog::Source;
use crate::error::{Error, Result, refuse};
use crate::executor::{LoweredQuery, QueryMonitor};
use crate::formats::registered;
use crate::parser::property;
use crate::parser::syntax::{CreateAs, Location, Properties, Query, SourceKind};
use crate::plan::{PlannedQuery, QueryChoices, QueryShape, Step, Target};
use crate::planner::Planner;
use crate::processing_errors::{HANDLER, ReportingHandler};
use crate::rules::Language;
use crate::topology::{Materialization, Sink, aggregate_below};
use crate::types::column_list;

impl Engine {
    pub(super) fn planner(&self) -> Planner<'_> {
        Planner {
            catalog: &self.catalog,
            functions: &self.functions,
            settings: &self.settings,
            rules: self.context.rules,
            statement_time: None,
            keeps_types: false,
        }
    }

    /// Returns the planner for a `SELECT` without `EMIT`.
    pub(super) fn finite_planner(&self, language: Language) -> Planner<'_> {
        Planner {
            rules: language.rules(),
            statement_time: Some((self.function_context.now)()),
            keeps_types: self.keeps_types,
            ..self.planner()
        }
    }

    /// Plans a ksqlDB query that writes to `sink`. `time` is the sink's timestamp column, if any.
    pub(super) fn plan_query(
        &self,
        id: &str,
        query: &Query,
        sink: &str,
        time: Option<&str>,
    ) -> Result<PlannedQuery> {
        let version = self.plan_version(id);
        let choices = self.query_choices(id, QueryChoices::NEW);
        let is_stored = self.is_replay();
        let mut target = Target { name: sink, timestamp_column: time, version, choices, is_stored };
        let planned = self.planner().plan(query, target)?;
        if !self.must_repartition(id, query, &planned) {
            return Ok(planned);
        }
        target.choices.repartitions_joins = true;
        self.planner().plan(query, target)
    }

    pub(super) fn create_as(&mut self, create: &CreateAs) -> Result<StatementOutcome> {
        let kind = create.kind;
        let name = &create.name;
        if self.check_existing(kind, name, create.or_replace, create.if_not_exists)? {
            return Ok(StatementOutcome::Done);
        }
        let suggest = |error| {
            let is_taken = self.catalog.sources.contains_key(name);
            let view = if is_taken { format!("{name}_VIEW") } else { name.clone() };
            suggest_view(error, &view, &create.properties, &create.query)
        };
        if create.query.limit.is_some() {
            return Err(suggest(Error::new(format!(
                "CREATE {} AS SELECT statements don't support LIMIT clause.",
                super::uppercase_name(kind)
            ))));
        }
        let time = WithClause::new(&create.properties, false)?.timestamp().map(|time| time.name);
        let id = self.query_id_for(create);
        let (query, sink) = if self.has_run_as_standard(&id, &create.query) {
            self.resume_standard_create(id, create)?
        } else {
            let planned =
                self.plan_query(&id, &create.query, name, time.as_deref()).map_err(suggest)?;
            let sink = self.ksqldb_sink(create, &planned, &id).map_err(suggest)?;
            if let Some(existing) = self.catalog.sources.get(name).filter(|_| !self.is_replay()) {
                check_replacement(existing, &sink)?;
            }
            self.check_state(&id, &planned)?;
            self.register_schemas(&sink)?;
            (self.build_query(id, &create.query, &planned, &sink)?, sink)
        };
        self.topics
            .entry(sink.format.topic.clone())
            .or_insert(super::TopicSize { partitions: sink.partitions, replicas: sink.replicas });
        self.catalog.sources.insert(name.clone(), Arc::new(sink));
        Ok(StatementOutcome::Query(Box::new(query)))
    }

    /// Rejects a query that would inherit incompatible state from a running query with the same ID.
    fn check_state(&self, id: &str, planned: &PlannedQuery) -> Result<()> {
        // A terminated query leaves no state.
        let is_running = self.running.contains_key(id) && !self.is_replay();
        if is_running && self.running[id].standard.is_some() {
            return self.check_standard_replacement(id, has_no_state(planned));
        }
        match self.layouts.get(id).filter(|_| is_running) {
            Some(old) => old.shape.check_replacement(&QueryShape::new(planned, &self.functions)),
            None => Ok(()),
        }
    }

    /// Returns a query's application ID, which is its group ID and the name prefix of its state
    /// stores and internal topics.
    ///
    /// A replacement keeps its predecessor's. Otherwise, it includes the command's offset, so that a
    /// query never finds the offsets or topics of a terminated query with the same `QUERY_ID`.
    pub fn application_id(&self, id: &str) -> String {
        let service = self.setting("ksql.service.id").unwrap_or("default_");
        let derived = format!("_confluent-ksql-{service}query_{id}");
        if let Some(replay) = &self.context.replay {
            return replay.application_id.clone().unwrap_or(derived);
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
            (COMMIT_INTERVAL, "2000"),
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
        self.apply_choices(&id, planned.choices, &mut config);
        let mut builder = self.builder(&streams, &id, self.query_sources(query))?;
        builder.environment.skips_unused_columns = planned.choices.skips_unused_columns;
        let replaced = self.layouts.get(&id).filter(|_| self.running.contains_key(&id));
        let mut conditions = replaced.map(|layout| layout.conditions.clone()).unwrap_or_default();
        let having =
            planned.expanded_query.having.as_ref().map(ToString::to_string).unwrap_or_default();
        conditions.remove(&having);
        let earlier_conditions: &Vec<_> = &conditions.values().cloned().collect();
        let topology = match LoweredQuery::new(planned, sink) {
            Some(lowered) if !self.has_record_hooks() => {
                lowered.topology(&builder.environment, &self.settings)?
            }
            _ => {
                let sink = Sink { source: sink, planned, earlier_conditions };
                builder.write(&sink).and_then(|()| streams.build()).map_err(to_error)?
            }
        };
        let condition = match &*planned.rows.step {
            Step::Filter(_, condition) if query.having.is_some() => Some(condition.clone()),
            _ => None,
        };
        conditions.insert(having, condition);
        builder.environment.install_gates(&topology, &mut config).map_err(to_error)?;
        builder.environment.report_late_rows(&mut config);
        let numbers = builder.numbers.take().planned;
        let topic = |name: &String| {
            self.catalog.sources.get(name).map(|source| source.format.topic.clone())
        };
        let reads: Vec<_> = query.sources().map(str::to_owned).collect();
        let source_topics = reads.iter().filter_map(topic).collect();
        let explanation = format!(
            "{KSQLDB_HEADING}\n{}\n\nResult: {}\n{}\n{}",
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
            standard: None,
            note: None,
            has_earlier_rules: false,
            used_columns: BTreeMap::new(),
            uses_watermark: false,
            can_step: false,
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
                join_inputs: planned.rows.join_inputs(),
            },
        );
        self.next_query_number += 1;
        Ok(PersistentQuery {
            id,
            source_topics,
            sink_topic: sink.format.topic.clone(),
            topology,
            config,
            monitor: QueryMonitor::default(),
            has_aggregate: aggregate_below(&planned.rows).is_some(),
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
                UndefinedTable,
                "Line: {}, Col: {}: Source `{target}` does not exist.",
                location.line,
                location.column
            );
        };
        if sink.kind == SourceKind::Table {
            refuse!("INSERT INTO can only be used to insert into a stream. {target} is a table.");
        }
        if sink.is_read_only {
            refuse!(InsufficientPrivilege, "Cannot insert into read-only stream: {target}");
        }
        if query.limit.is_some() {
            refuse!("INSERT INTO statements don't support LIMIT clause.");
        }
        let id = self.insert_query_id(properties);
        if self.has_run_as_standard(&id, query) {
            let query = self.resume_standard_insert(id, query, &sink)?;
            return Ok(StatementOutcome::Query(Box::new(query)));
        }
        let planned = self.plan_query(&id, query, target, None);
        let mut planned = planned.map_err(|error| {
            suggest_view(error, &format!("{target}_VIEW"), &Properties::new(), query)
        })?;
        if planned.rows.kind == SourceKind::Table {
            refuse!(
                "INSERT INTO can only be used to insert into a stream. The query produces a table."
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
        named.unwrap_or_else(|| {
            // In a queries file, each view restarts the numbers, on which stored queries depend.
            let id = format!("INSERTQUERY_{}", self.next_query_number);
            let numbered = (2..usize::MAX).map(|number| format!("{id}_{number}"));
            let mut ids = std::iter::once(id.clone()).chain(numbered);
            ids.find(|id| !self.running.contains_key(id)).expect("some numbered ID is unused")
        })
    }
}

fn has_no_state(planned: &PlannedQuery) -> bool {
    planned.rows.kind == SourceKind::Stream && is_stateless(&planned.expanded_query)
}
