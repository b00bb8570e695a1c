//! Queries that stream rows to a client: ksqlDB's push queries, and the settings that forbid scans.

use std::cell::RefCell;
use std::sync::Arc;

use ottla_streams_core::dsl::StreamsBuilder;
use ottla_streams_core::{StreamsConfig, Topology};

use super::Engine;
use super::language::suggest_subscription;
use crate::catalog::Source;
use crate::environment::ResetPolicies;
use crate::error::{Error, Result, refuse};
use crate::expression::is_enabled;
use crate::parser::syntax::{Emit, Expr, Query, SelectItem, SourceKind};
use crate::plan::{Relation, Step, TABLE_FIRST};
use crate::processing_errors::{HANDLER, ReportingHandler};
use crate::topology::{NodeNumbers, RowReceiver, TopologyBuilder};
use crate::types::Column;

/// Suffix for pull query error messages.
pub(super) const PULL_HINT: &str = "See https://cnfl.io/queries for more info.\nAdd EMIT CHANGES if you intended to issue \
                                    a push query.";

/// An input topic for a client query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InputTopic {
    /// Topic name.
    pub name: String,
    /// Whether to start at the earliest offset instead of the latest.
    pub is_from_beginning: bool,
    /// True for a table whose existing records are read before any records from the other topics.
    pub is_read_first: bool,
    /// Whether the query reads the topic as a table. It may also read the topic as a stream.
    pub is_table: bool,
}

/// A query that returns its rows to a client.
pub struct ClientQuery {
    /// Result columns.
    pub columns: Vec<Column>,
    /// Input topics.
    pub topics: Vec<InputTopic>,
    /// Topology, which passes the result rows to the receiver.
    pub topology: Topology,
    /// Kafka Streams configuration.
    pub config: StreamsConfig,
    /// Maximum number of rows to return.
    pub limit: Option<usize>,
    /// Whether this is a scalable push query: a stateless query on the new output of one persistent
    /// query.
    pub is_scalable: bool,
    /// Whether the first source has key columns.
    pub has_key: bool,
}

impl Engine {
    /// Returns the ID for a push query. `number` must be unique.
    pub fn client_query_id(&self, query: &Query, number: u64) -> String {
        let source = self.catalog.sources.get(&query.from.name);
        let resets = ResetPolicies::new(&self.settings).ok();
        match (source, resets) {
            (Some(source), Some(resets)) if self.is_scalable(query, source, resets) => {
                self.id_with_prefix("SCALABLE_PUSH_QUERY", query, number)
            }
            _ => self.standard_query_id(query, number),
        }
    }

    /// Returns the ID for a subscription or a one-time query. `number` must be unique.
    pub fn standard_query_id(&self, query: &Query, number: u64) -> String {
        self.id_with_prefix(if query.emit.is_some() { "transient" } else { "query" }, query, number)
    }

    fn id_with_prefix(&self, prefix: &str, query: &Query, number: u64) -> String {
        let sources = self.query_sources(query);
        let topic = sources.first().map_or("", |source| &source.format.topic);
        // `TERMINATE` and `EXPLAIN` accept the ID without quotes.
        format!("{prefix}_{}_{number}", topic.replace(['.', '-'], "_"))
    }

    /// Builds a push query. The query reports processing errors without a query ID.
    pub fn client_query(&self, query: &Query, receiver: RowReceiver) -> Result<ClientQuery> {
        assert!(query.emit.is_some(), "only a push query runs as a topology");
        let planned = self.planner().plan_for_client(query);
        let planned = planned.map_err(|error| suggest_subscription(error, query))?;
        let to_error = |error: ottla_streams_core::Error| Error::new(error.message().to_owned());
        let mut config = self.client_config();
        let reporter = self.reporter.clone().unwrap_or_else(|| Arc::new(|_| {}));
        let handler = ReportingHandler { query: String::new(), reporter };
        config.register_handler(HANDLER, Arc::new(handler));
        let streams = StreamsBuilder::new(config.clone()).map_err(to_error)?;
        let mut builder = self.builder(&streams, "", self.query_sources(query))?;
        // The query does not write to a topic, so no topic limits apply.
        builder.environment.limits = None;
        builder.deliver(&planned, receiver).map_err(to_error)?;
        builder.environment.report_late_rows(&mut config);
        let topology = streams.build().map_err(to_error)?;
        let resets = ResetPolicies::new(&self.settings)?;
        let sources = self.query_sources(query);
        // A stream that starts at the latest offset contains only records written after the tables'
        // existing records.
        let has_newer_stream = !resets.is_earliest(SourceKind::Stream)
            && sources.iter().any(|source| source.kind == SourceKind::Stream);
        let reads_tables_first =
            self.setting(TABLE_FIRST).is_some_and(|on| on.eq_ignore_ascii_case("true"));
        let topics = sources.iter().map(|source| InputTopic {
            name: source.format.topic.clone(),
            is_from_beginning: resets.is_earliest(source.kind),
            is_table: source.kind == SourceKind::Table,
            is_read_first: source.kind == SourceKind::Table && has_newer_stream
                || reads_tables_first && is_repartitioned_for_lookups(&planned.rows, source),
        });
        Ok(ClientQuery {
            topics: topics.collect(),
            has_key: planned.first.key().next().is_some(),
            columns: planned.columns,
            topology,
            config,
            limit: query.limit.map(|limit| usize::try_from(limit).unwrap_or(0)),
            is_scalable: self.is_scalable(query, &planned.first, resets),
        })
    }

    /// Returns true if the query qualifies as a scalable push query.
    fn is_scalable(&self, query: &Query, source: &Source, resets: ResetPolicies) -> bool {
        let is_enabled = self.setting("ksql.query.push.v2.enabled") == Some("true");
        let is_plain = query.joins.is_empty()
            && query.window.is_none()
            && query.group_by.is_none()
            && query.partition_by.is_none()
            && query.having.is_none()
            && query.emit == Some(Emit::Changes);
        let is_location_column = |part: &Expr| matches!(part, Expr::Column(_, name, _) if name == "ROWPARTITION" || name == "ROWOFFSET");
        let selects_location = query.items.iter().any(|item| match item {
            SelectItem::Expression(expression, _) | SelectItem::Fields(expression) => {
                expression.any(&is_location_column)
            }
            SelectItem::Star(..) => false,
        });
        let writers = self.running.values().filter(|running| running.writes == source.name).count();
        is_enabled
            && is_plain
            && !selects_location
            && writers == 1
            && !resets.is_earliest(source.kind)
    }

    /// Rejects a one-time query that the settings for pull queries forbid. Such a query scans all of
    /// its sources, whatever its conditions are.
    pub(super) fn check_scans_enabled(&self, query: &Query) -> Result<()> {
        self.check_pull_enabled()?;
        for source in self.query_sources(query) {
            if source.kind == SourceKind::Stream {
                self.check_stream_pull_enabled()?;
            } else if !is_enabled(&self.settings, "ksql.query.pull.table.scan.enabled") {
                refuse!(
                    "Query requires table scan to be enabled, because it reads all of {}. Table \
                     scans can be enabled by setting ksql.query.pull.table.scan.enabled=true",
                    source.name
                );
            }
        }
        Ok(())
    }

    pub(super) fn check_pull_enabled(&self) -> Result<()> {
        if !is_enabled(&self.settings, "ksql.pull.queries.enable") {
            refuse!(
                "Pull queries are disabled. {PULL_HINT}\nPlease set ksql.pull.queries.enable=true to enable this feature."
            );
        }
        Ok(())
    }

    pub(super) fn check_stream_pull_enabled(&self) -> Result<()> {
        if !is_enabled(&self.settings, "ksql.query.pull.stream.enabled") {
            refuse!(
                "Pull queries on streams are disabled. To create a push query on the stream, add EMIT CHANGES to the end. \
                 To enable pull queries on streams, set the ksql.query.pull.stream.enabled config to 'true'."
            );
        }
        Ok(())
    }

    /// Returns the sources that a query reads, in the order of its `FROM` clause.
    pub(super) fn query_sources(&self, query: &Query) -> Vec<Arc<Source>> {
        query.sources().filter_map(|name| self.catalog.sources.get(name)).cloned().collect()
    }

    /// Returns a topology builder for a query.
    pub(super) fn builder<'b>(
        &self,
        streams: &'b StreamsBuilder,
        id: &str,
        sources: Vec<Arc<Source>>,
    ) -> Result<TopologyBuilder<'b>> {
        let numbers = self.context.replay.as_ref().map(|replay| replay.node_numbers.clone());
        Ok(TopologyBuilder {
            streams,
            application_id: self.application_id(id),
            sources,
            environment: self.environment(id)?,
            numbers: RefCell::new(NodeNumbers::new(numbers.unwrap_or_default())),
        })
    }
}

/// Returns true if a stream joins with `table` after the table has passed through a repartition
/// topic.
fn is_repartitioned_for_lookups(relation: &Relation, table: &Source) -> bool {
    let input = match &*relation.step {
        Step::Join { left, right, .. } => {
            if let Step::Repartition { input, .. } = &*right.step
                && (left.kind, right.kind) == (SourceKind::Stream, SourceKind::Table)
                && input.source().is_some_and(|source| source.name == table.name)
            {
                return true;
            }
            left
        }
        Step::Filter(input, _)
        | Step::Rekey(input, _)
        | Step::TableFunctions(input, _)
        | Step::Repartition { input, .. } => input,
        Step::Aggregate(step) => &step.input,
        Step::Source(_) | Step::ForeignKeyJoin { .. } => return false,
    };
    is_repartitioned_for_lookups(input, table)
}
