//! The SQL engine, which executes one statement at a time.
//!
//! The engine updates the catalog and returns the work that the caller must do, such as running a
//! query or producing a record.

mod choices;
mod context;
mod create;
mod environment;
mod explain;
mod indexes;
mod language;
mod lifetimes;
mod local;
mod omissions;
mod partitions;
mod planning;
mod properties;
mod pull;
mod queries;
mod running;
mod select;
mod sink;
mod sorted_pull;
mod standard;
mod statement_plan;
mod store_query;
mod stored_scan;
mod stored_standard;
mod stream_pull;
mod table;
mod time_order;
mod topic_filter;
mod values;
mod versions;
mod views;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use ottla_streams_core::{StreamsConfig, Topology};

use crate::budget::MemoryBudget;
use crate::catalog::{Catalog, Source};
use crate::cuts::Cuts;
use crate::datetime::{ZONE_SETTING, Zone};
use crate::error::{Error, Result, refuse};
use crate::executor::QueryMonitor;
use crate::expression::{Settings, TypedExpr};
use crate::functions::{FunctionContext, FunctionRegistry};
use crate::limits::{CompressedSize, LimitsLookup};
use crate::parser::syntax::{AssertionTarget, Parsed, SourceKind, Statement};
use crate::parser::{Context, parse_in, substitute};
pub use crate::plan::QueryChoices;
use crate::plan::{JoinInputs, QueryShape};
use crate::processing_errors::{ErrorReporter, HANDLER};
pub use crate::row::{ResultRow, RowOutput};
use crate::schemas::Schemas;
use crate::time::{UTC, parse_server_zone, server_zone};
pub use crate::topology::{Materialization, RowReceiver};
pub use crate::version::PlanVersion;
use context::PlanningContext;
pub use explain::{Explanation, heading};
pub use language::{SelectPlan, ViewStores, requested_language};
pub use local::StandardClientQuery;
pub use planning::{ExecutedPlan, PlanError};
pub use properties::property_names;
pub use select::{ClientQuery, InputTopic};
pub use statement_plan::{Leftovers, PlannedSchemas, QueryPlan, StandardLayout, StatementPlan};
pub use statement_plan::{columns_from_json, columns_to_json};
pub use store_query::PullQuery;
pub use stored_scan::StoredView;
pub use topic_filter::{TopicFilter, processing_log_topic};
pub use views::QUERY_PREFIX as VIEW_QUERY_PREFIX;

/// Prefixes of the SQL server's own settings, which are not passed to the queries' Streams
/// applications.
const SERVER_SETTING_PREFIXES: [&str; 14] = [
    "access.control.",
    "allow.everyone.",
    "authentication.",
    "java.security.",
    "ksql.",
    "listener",
    "ottla.on_error",
    "ottla.sql.",
    "response.http.",
    "ssl.client.",
    "ssl.keystore.reload",
    "ssl.keystore.watch.",
    "super.users",
    ZONE_SETTING,
];

/// A topic's partition count and replication factor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicSize {
    /// Number of partitions.
    pub partitions: i32,
    /// Replication factor.
    pub replicas: i16,
}

/// A query that runs until it is terminated.
pub struct PersistentQuery {
    /// Query ID, such as `CSAS_COUNTS_0`.
    pub id: String,
    /// Topics that the query reads.
    pub source_topics: Vec<String>,
    /// Topic that the query writes to.
    pub sink_topic: String,
    /// Kafka Streams topology.
    pub topology: Topology,
    /// Kafka Streams configuration.
    pub config: StreamsConfig,
    /// The status of a standard query's tasks.
    pub monitor: QueryMonitor,
    /// Whether the query aggregates rows, so that a repeated row can change its result.
    pub has_aggregate: bool,
}

/// A record to write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InsertedRecord {
    /// Topic name.
    pub topic: String,
    /// Key, or null.
    pub key: Option<Bytes>,
    /// Value, or null.
    pub value: Option<Bytes>,
    /// Milliseconds since the Unix epoch.
    pub timestamp: i64,
}

/// The work that the caller must do after a statement is executed.
pub enum StatementOutcome {
    /// Nothing is left to do.
    Done,
    /// Run a query.
    Query(Box<PersistentQuery>),
    /// Write these records.
    Insert(Vec<InsertedRecord>),
    /// Terminate the queries with these IDs.
    Terminate(Vec<String>),
    /// Display the output of `EXPLAIN`.
    Explained(String),
}

/// The information about a persistent query that other statements need.
#[derive(Clone, Debug)]
pub struct RunningQuery {
    /// The query's group ID.
    pub application_id: String,
    /// Streams, tables and views that the query reads.
    pub reads: Vec<String>,
    /// Stream or table that the query writes to.
    pub writes: String,
    /// Output of `EXPLAIN`: the kind of query, its text and its plan.
    pub explanation: String,
    /// State store that holds the result, if the result is a table.
    pub materialization: Option<Materialization>,
    /// The layout of a standard query, or `None` for a ksqlDB query.
    pub standard: Option<StandardLayout>,
    /// Present for a stored view whose text has another meaning in a new statement.
    pub note: Option<String>,
    /// Whether it is a view that keeps the rules of an earlier release.
    has_earlier_rules: bool,
    /// The columns that the query reads from each materialized view.
    used_columns: BTreeMap<String, BTreeSet<String>>,
    /// Whether the query drops rows that are too far behind its watermark.
    uses_watermark: bool,
    /// Whether the query can stop at any offsets, as a view that has marks does.
    can_step: bool,
}

/// A session's streams, tables and queries.
#[derive(Clone)]
pub struct Engine {
    /// Streams, tables and types.
    pub catalog: Catalog,
    /// The topics that a `SELECT` or a new view reads without a declaration, by their names in it.
    pub inferred: BTreeMap<String, Arc<Source>>,
    /// Function registry.
    pub functions: Arc<FunctionRegistry>,
    /// Session settings.
    pub settings: Settings,
    /// The cluster's topics.
    pub topics: BTreeMap<String, TopicSize>,
    /// Schema registry.
    pub schemas: Arc<dyn Schemas>,
    /// Clock and random number generator.
    pub function_context: FunctionContext,
    /// Persistent queries by ID.
    pub running: BTreeMap<String, RunningQuery>,
    /// Callback for records that the queries skip.
    pub reporter: Option<ErrorReporter>,
    /// Limits of the topics that queries write to.
    pub limits: Option<LimitsLookup>,
    /// Measures records that fit their topic only if they compress well.
    pub compressed_size: Option<CompressedSize>,
    /// The `RETENTION_MS` in the statement that last created or replaced each stream or table.
    pub declared_retention_ms: BTreeMap<String, i64>,
    /// The service's cuts and marks. Without them, the tasks of a view advance separately.
    pub cuts: Option<Cuts>,
    /// The memory that all push queries and one-time queries share.
    pub memory_budget: Arc<MemoryBudget>,
    /// Whether the client of a one-time query accepts intervals, instead of their text.
    pub keeps_types: bool,
    /// Default time zone for new statements.
    zone: String,
    variables: HashMap<String, String>,
    /// The next query number.
    next_query_number: usize,
    /// Position of the next statement in the command topic, if statements are stored.
    command_offset: Option<usize>,
    /// State layout of each ksqlDB query that was built, by query ID.
    layouts: BTreeMap<String, QueryLayout>,
    /// The choices of each ksqlDB query, including those that cannot be built, by query ID.
    choices: BTreeMap<String, QueryChoices>,
    /// Whether plans are not stored, so that only the topics show how a query has run before.
    is_headless: bool,
    /// The context for the next statement.
    context: PlanningContext,
}

/// State layout of a running query, which a replacement inherits.
#[derive(Clone)]
struct QueryLayout {
    shape: QueryShape,
    /// Numbers in the names of the query's state stores and internal topics.
    node_numbers: BTreeMap<String, u32>,
    version: PlanVersion,
    /// The `HAVING` conditions of an aggregation and of all its predecessors, by their text.
    conditions: BTreeMap<String, Option<TypedExpr>>,
    /// Source topics for any of the query's joins whose sides are not co-partitioned.
    mispartitioned_topics: Vec<String>,
    join_inputs: Vec<JoinInputs>,
}

impl Engine {
    /// Creates an engine with an empty catalog.
    pub fn new(schemas: Arc<dyn Schemas>, function_context: FunctionContext) -> Self {
        let mut engine = Self {
            catalog: Catalog::default(),
            inferred: BTreeMap::new(),
            functions: Arc::new(FunctionRegistry::new(&function_context)),
            settings: Settings::new(),
            topics: BTreeMap::new(),
            schemas,
            function_context,
            running: BTreeMap::new(),
            reporter: None,
            limits: None,
            compressed_size: None,
            declared_retention_ms: BTreeMap::new(),
            cuts: None,
            memory_budget: MemoryBudget::unlimited(),
            keeps_types: false,
            zone: UTC.to_owned(),
            variables: HashMap::new(),
            next_query_number: 0,
            command_offset: None,
            layouts: BTreeMap::new(),
            choices: BTreeMap::new(),
            is_headless: false,
            context: PlanningContext::default(),
        };
        // Fall back to UTC if the rules of the server's time zone are unavailable.
        let _ = engine.set_zone(server_zone());
        engine
    }

    /// Sets the default time zone, from a name such as `Europe/Berlin` or a POSIX `TZ` rule.
    ///
    /// # Errors
    /// Fails if the time zone is unknown.
    pub fn set_zone(&mut self, name: &str) -> Result<()> {
        if self.zone != name {
            let zone = parse_server_zone(name).map_err(Error::new)?;
            Arc::make_mut(&mut self.functions).set_zone(zone);
            name.clone_into(&mut self.zone);
        }
        Ok(())
    }

    /// Substitutes variables and parses the statements.
    pub fn parse(&self, text: &str) -> Result<Vec<Parsed>> {
        let text = substitute(text, &self.variables)?;
        let language = requested_language(&self.settings);
        let context = Context { language, relations: Some(&self.catalog), parameters: &[] };
        parse_in(&text, &mut self.catalog.types.clone(), context)
    }

    fn setting(&self, key: &str) -> Option<&str> {
        self.settings.get(key).map(String::as_str)
    }

    /// Returns the settings for the queries' Streams applications.
    fn application_settings(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = self
            .settings
            .iter()
            .map(|(key, value)| (key.strip_prefix("ksql.streams.").unwrap_or(key), value));
        all.filter(|(key, _)| !SERVER_SETTING_PREFIXES.iter().any(|start| key.starts_with(start)))
            .map(|(key, value)| (key, value.as_str()))
    }

    /// Returns the Streams configuration for a query that returns its rows to a client.
    pub fn client_config(&self) -> StreamsConfig {
        let handler = ("default.deserialization.exception.handler", HANDLER);
        StreamsConfig::new(
            [("application.id", "push"), handler].into_iter().chain(self.application_settings()),
        )
    }

    /// Validates and executes a statement.
    pub fn execute(&mut self, parsed: &Parsed) -> Result<StatementOutcome> {
        match &parsed.statement {
            Statement::Create(create) => self.create(create),
            Statement::CreateAs(create) => self.create_as(create),
            Statement::CreateView(create) => self.create_view(create, &parsed.text),
            Statement::DropView { name, if_exists } => self.drop_view(name, *if_exists),
            Statement::AlterView { name, properties } => self.alter_view(name, properties),
            Statement::CreateIndex(create) => self.create_index(create),
            Statement::DropIndex { name, if_exists } => self.drop_index(name, *if_exists),
            Statement::InsertSelect { target, location, properties, query } => {
                self.insert_select(target, *location, properties, query)
            }
            Statement::InsertValues { target, columns, rows } => {
                let now_ms = (self.function_context.now)();
                let records = rows.iter().map(|values| {
                    self.build_insert_record(target, columns, values, &self.settings, now_ms)
                });
                records.collect::<Result<_>>().map(StatementOutcome::Insert)
            }
            Statement::Drop { kind, name, if_exists, deletes_topic } => {
                self.drop(*kind, name, *if_exists, *deletes_topic)
            }
            Statement::Alter { kind, name, columns, limits } => {
                self.alter(*kind, name, columns, limits)
            }
            Statement::CreateType { name, if_not_exists, kind } => {
                if self.catalog.types.contains_key(name) && !if_not_exists {
                    refuse!(
                        "Cannot register custom type '{name}' since it is already registered with type: {kind}"
                    );
                }
                self.catalog.types.entry(name.clone()).or_insert_with(|| kind.clone());
                Ok(StatementOutcome::Done)
            }
            Statement::DropType { name, if_exists } => {
                if self.catalog.types.remove(name).is_none() && !if_exists {
                    refuse!(UndefinedObject, "Type {name} does not exist.");
                }
                Ok(StatementOutcome::Done)
            }
            Statement::Set(key, value) => {
                if key == ZONE_SETTING {
                    Zone::from_setting(value).map_err(Error::new)?;
                }
                self.settings.insert(key.clone(), value.clone());
                Ok(StatementOutcome::Done)
            }
            Statement::Unset(key) => {
                self.settings.remove(key);
                Ok(StatementOutcome::Done)
            }
            Statement::Define(name, text) => {
                self.variables.insert(name.clone(), text.clone());
                Ok(StatementOutcome::Done)
            }
            Statement::Undefine(name) => {
                self.variables.remove(name);
                Ok(StatementOutcome::Done)
            }
            Statement::Select(_) => {
                refuse!("SELECT queries are not run by this engine: use CREATE STREAM … AS SELECT")
            }
            Statement::Explain(explained) => {
                self.explain(explained).map(|explained| StatementOutcome::Explained(explained.plan))
            }
            Statement::ExplainQuery(id) => match self.running.get(id) {
                Some(query) => Ok(StatementOutcome::Explained(query.explanation.clone())),
                None => refuse!(
                    UndefinedObject,
                    "Query with id:{id} does not exist, use SHOW QUERIES to view the full set of queries."
                ),
            },
            Statement::Terminate(query) => self.terminate(query.as_deref()),
            Statement::Assert(assertion) => {
                let exists = match &assertion.subject {
                    AssertionTarget::Topic(name, _) => self.topics.contains_key(name),
                    AssertionTarget::Schema(subject, id) => {
                        subject
                            .as_ref()
                            .is_none_or(|subject| self.schemas.latest(subject).is_some())
                            && id.is_none_or(|id| {
                                u32::try_from(id).is_ok_and(|id| self.schemas.by_id(id).is_some())
                            })
                    }
                };
                if exists != assertion.exists {
                    let error = if exists { "exists" } else { "does not exist" };
                    refuse!("The asserted topic or schema {error}.");
                }
                Ok(StatementOutcome::Done)
            }
        }
    }
}

fn uppercase_name(kind: SourceKind) -> &'static str {
    match kind {
        SourceKind::Stream => "STREAM",
        SourceKind::Table => "TABLE",
    }
}
