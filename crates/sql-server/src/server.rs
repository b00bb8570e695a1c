//! The server's state, which is built by applying the command topic. `follow` reads the topic, and
//! `changes` finds what a command has changed.

mod changes;
mod follow;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_audit::Resource;
use ottla_client::admin::DescribeClusterOptions;
use ottla_client::{Admin, Cluster, Error, Producer, ProducerConfig};
use ottla_http_client::HttpClient;
use ottla_sql::engine::{
    ExecutedPlan, PersistentQuery, StatementPlan, TopicSize, VIEW_QUERY_PREFIX,
};
use ottla_sql::functions::FunctionContext;
use ottla_sql::parser::request::{Command as Parsed, Request};
use ottla_sql::parser::syntax::Statement;
use ottla_sql::{Engine, StatementOutcome};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::commands::{Command, CommandLog};
use crate::config::{SqlConfig, strip_streams_prefix};
use crate::drop_counters::DropCounters;
use crate::error::StartError;
use crate::extensions;
use crate::history::History;
use crate::keys;
use crate::legacy::WaitReason;
use crate::limits;
use crate::overrides;
use crate::peers::{self, Peers};
use crate::persistent::{PartitioningCheck, Queries, QueryHandle, now_ms};
use crate::processing_log;
use crate::rights::Acls;
use crate::schemas;
use crate::select::ClientQueries;
use crate::statements;
use crate::views::{self, CutLog};
use changes::Snapshot;

/// Number of command outcomes kept for waiting requests.
const OUTCOMES_MAX: usize = 10_000;

/// Outcome of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CommandOutcome {
    /// `SUCCESS` or `ERROR`.
    pub status: &'static str,
    pub message: String,
    /// ID of the query that the command started, if any.
    pub query: Option<String>,
    /// The objects that the command changed, for the audit log.
    pub changes: Vec<Resource>,
}

impl CommandOutcome {
    fn new(status: &'static str, message: String, query: Option<String>) -> Self {
        Self { status, message, query, changes: Vec::new() }
    }
}

/// Status of a command that was planned without seeing the preceding command. Its server must plan
/// it again.
pub(crate) const VOID: &str = "VOID";
/// The property of a `TERMINATE` command that is the first half of a view's replacement.
pub(crate) const PRECEDES_REPLACEMENT: &str = "ottla.sql.precedes.replacement";

/// Streams, tables and the statements that created them.
#[derive(Clone)]
pub(crate) struct Metastore {
    pub engine: Engine,
    /// The statement that created each source, by source name.
    pub statements: BTreeMap<String, String>,
    /// Streams and tables whose columns are not known yet, and why.
    pub waiting: BTreeMap<String, WaitReason>,
    /// The principal that created each stream, table and view, if ACLs restricted it.
    pub creators: Arc<BTreeMap<String, Option<String>>>,
    /// The application ID of each view's query that was terminated for a replacement which has not
    /// followed yet, by the view's topic. Its marks still hold.
    pub replaced_writers: BTreeMap<Arc<str>, Arc<str>>,
}

impl Metastore {
    pub fn new(engine: Engine) -> Self {
        Self {
            engine,
            statements: BTreeMap::new(),
            waiting: BTreeMap::new(),
            creators: Arc::default(),
            replaced_writers: BTreeMap::new(),
        }
    }

    /// Attributes the catalog's new names to a command's principal, and forgets the dropped names.
    fn update_creators(&mut self, command: &Command) {
        let catalog = &self.engine.catalog;
        let names = catalog.sources.keys().chain(catalog.plain_views.keys());
        let creator = |name: &String| self.creators.get(name).unwrap_or(&command.principal).clone();
        self.creators = Arc::new(names.map(|name| (name.clone(), creator(name))).collect());
    }
}

/// The streams, tables and queries that result from a sequence of commands.
struct ServiceState {
    metastore: RwLock<Arc<Metastore>>,
    queries: Arc<Queries>,
    /// Queries that were terminated while this server was down.
    terminated: Mutex<Vec<Arc<QueryHandle>>>,
    /// Terminated queries that may still be cleaning up. A new query with the same ID waits for the
    /// cleanup.
    terminating: Mutex<BTreeMap<String, Weak<QueryHandle>>>,
}

impl ServiceState {
    fn new(metastore: Metastore) -> Arc<Self> {
        let metastore = RwLock::new(Arc::new(metastore));
        Arc::new(Self {
            metastore,
            queries: Arc::default(),
            terminated: Mutex::default(),
            terminating: Mutex::default(),
        })
    }

    fn metastore(&self) -> Arc<Metastore> {
        Arc::clone(&self.metastore.read())
    }

    /// Terminates a query permanently. During a replay, it has not been started.
    fn remove_query(&self, id: &str, is_started: bool) {
        let Some(running) = self.queries.lock().remove(id) else { return };
        if !is_started {
            return self.terminated.lock().push(running);
        }
        let mut terminating = self.terminating.lock();
        terminating.retain(|_, running| running.strong_count() > 0);
        terminating.insert(running.query.id.clone(), Arc::downgrade(&running));
        running.terminate();
    }

    /// Returns the terminated queries that may still be writing to a topic, oldest first.
    fn terminating_writers(&self, topic: &str) -> Vec<Arc<QueryHandle>> {
        let mut writers: Vec<_> =
            self.terminating.lock().values().filter_map(Weak::upgrade).collect();
        writers.retain(|running| running.query.sink_topic == topic);
        writers.sort_by_key(|running| running.created_at_ms);
        writers
    }

    /// Changes the query with this ID or of the view with this name, or else all queries.
    fn for_each_query(
        &self,
        id: Option<&str>,
        change: impl Fn(&QueryHandle),
    ) -> Result<(), String> {
        let metastore = self.metastore();
        let view = id.and_then(|name| metastore.engine.catalog.sources.get(name));
        let view_query =
            view.filter(|view| view.view.is_some()).and_then(|view| view.query.as_deref());
        let queries = self.queries.lock();
        match id.filter(|id| queries.contains_key(*id)).or(view_query).or(id) {
            None => queries.values().for_each(|running| change(running)),
            Some(id) => match queries.get(id) {
                Some(running) => change(running),
                None => return Err(format!("Unknown queryId: {id}")),
            },
        }
        Ok(())
    }
}

#[derive(Default)]
struct Outcomes {
    by_offset: BTreeMap<i64, (String, CommandOutcome)>,
    /// The latest outcome for each command ID.
    by_id: BTreeMap<String, CommandOutcome>,
}

/// The state of a running server, shared by the HTTP handlers.
pub(crate) struct Server {
    pub config: SqlConfig,
    pub admin: Admin,
    pub cluster_id: String,
    pub acls: Arc<Acls>,
    pub producer: Producer,
    /// Client for the other servers in the service.
    pub http: HttpClient,
    pub client_queries: ClientQueries,
    pub drop_counters: DropCounters,
    /// The command topic, or `None` if the statements come from a file.
    pub log: Option<CommandLog>,
    state: Arc<ServiceState>,
    /// The initial state, before any statement.
    initial_metastore: Metastore,
    /// Offset after the last accepted command. It is written after `metastore` and must be read before
    /// `metastore`.
    end: AtomicI64,
    history: tokio::sync::Mutex<History>,
    /// Why the command topic cannot be read, during an outage.
    outage: Mutex<Option<String>>,
    /// The error for new statements if the topic has commands from a later release.
    newer_release_error: Mutex<Option<String>>,
    outcomes: Mutex<Outcomes>,
    /// Offset after the last applied command.
    applied: watch::Sender<i64>,
    background_tasks: Mutex<Vec<JoinHandle<()>>>,
    next_query_number: AtomicU64,
    pub peers: Peers,
    pub cuts: CutLog,
}

impl Server {
    /// Replays the command topic and starts the queries that have not been terminated.
    pub async fn start(config: &SqlConfig) -> Result<Arc<Self>, StartError> {
        let mut started_server = None;
        let starting =
            tokio::time::timeout(config.start_timeout, Self::load(config, &mut started_server));
        let started = starting.await.unwrap_or_else(|_| {
            let limit = config.start_timeout.as_millis();
            Err(StartError::new(
                "cannot read the command topic",
                format!("timed out after {limit} ms"),
            ))
        });
        if started.is_err()
            && let Some(server) = started_server
        {
            // Stop this attempt's queries, because they hold resources that the next attempt needs.
            server.stop().await;
        }
        started
    }

    async fn load(
        config: &SqlConfig,
        started_server: &mut Option<Arc<Self>>,
    ) -> Result<Arc<Self>, StartError> {
        let servers = config.client.bootstrap_servers.join(",");
        let failed = |error: Error| {
            StartError::new(format!("cannot read the command topic at {servers}"), error)
                .hint("check bootstrap.servers, and that a broker is running at that address")
        };
        let admin = Admin::new(Cluster::new(config.client.clone()).map_err(failed)?);
        let cluster = admin.describe_cluster(DescribeClusterOptions::default());
        let cluster_id = cluster.await.map_err(failed)?.cluster_id;
        let acls = Acls::open(config, &admin, &cluster_id).await;
        let opened = match &config.queries_file {
            None => {
                let topic = config.command_topic();
                let found = ottla_state_topic::find_mirror(admin.cluster(), &topic).await;
                if let Some(mirrored) = found.map_err(failed)? {
                    let error = StartError::new("cannot run SQL statements yet", &mirrored);
                    return Err(error.hint(mirrored.hint()));
                }
                Some(CommandLog::open(config, &admin).await.map_err(failed)?)
            }
            Some(_) => None,
        };
        let (log, consumer) = opened.unzip();
        let producer = ProducerConfig {
            client: config.client.clone(),
            linger: Duration::ZERO,
            max_block: Duration::from_secs(30),
            // A deleted topic must not be auto-created with different settings.
            create_topics: false,
            ..ProducerConfig::new("")
        };
        let mut engine = Engine::new(schemas::schemas(config)?, function_context(&admin));
        engine.settings = config.settings.clone();
        if let Some(directory) = config.extension_dir() {
            extensions::load(directory, Arc::make_mut(&mut engine.functions))?;
        }
        let producer = Producer::with_cluster(admin.cluster().clone(), producer);
        processing_log::create_topic(config, &admin).await.map_err(failed)?;
        let now = Arc::clone(&engine.function_context.now);
        let drop_counters = DropCounters::default();
        engine.reporter = Some(processing_log::start(
            config,
            Arc::clone(&acls),
            producer.clone(),
            drop_counters.clone(),
            now,
        ));
        engine.limits = Some(limits::start(admin.clone()));
        let cuts = CutLog::default();
        engine.cuts = Some(cuts.history.clone());
        engine.compressed_size = Some(limits::compressed_size);
        // Query numbers start at random, so that the IDs of push queries differ between servers.
        let first_query_number = (engine.function_context.random)() >> 24;
        let initial_metastore = Metastore::new(engine);
        let server = Arc::new(Self {
            config: config.clone(),
            http: HttpClient::new(config.client_tls.clone()),
            producer,
            admin,
            cluster_id,
            acls: Arc::clone(&acls),
            client_queries: ClientQueries::new(drop_counters.clone()),
            drop_counters,
            log,
            state: ServiceState::new(initial_metastore.clone()),
            initial_metastore,
            end: AtomicI64::new(0),
            history: tokio::sync::Mutex::new(History::retaining_entries()),
            outage: Mutex::default(),
            newer_release_error: Mutex::default(),
            outcomes: Mutex::default(),
            applied: watch::Sender::new(0),
            background_tasks: Mutex::default(),
            next_query_number: AtomicU64::new(first_query_number),
            peers: Peers::default(),
            cuts,
        });
        *started_server = Some(Arc::clone(&server));
        peers::start(&server);
        let following = acls.follow(server.admin.clone(), Arc::downgrade(&server));
        server.background_tasks.lock().push(tokio::spawn(following));
        server.background_tasks.lock().push(tokio::spawn(views::follow_all(Arc::clone(&server))));
        let (Some(log), Some(mut consumer)) = (&server.log, consumer) else {
            statements::run_file(&server).await?;
            views::follow_new(&server);
            return Ok(server);
        };
        let end = log.end_offset().await.map_err(failed)?;
        let mut history = server.history.lock().await;
        while history.next_offset < end {
            follow::read(&mut consumer, log, &mut history).await.map_err(failed)?;
        }
        let waits = server.replay(&mut history, &mut consumer).await.map_err(failed)?;
        drop(history);
        let mut background_tasks =
            vec![tokio::spawn(Arc::clone(&server).follow_with_retries(consumer))];
        if waits {
            background_tasks.push(tokio::spawn(Arc::clone(&server).plan_pending()));
        }
        server.background_tasks.lock().extend(background_tasks);
        Ok(server)
    }

    /// Stops this server's queries. Other servers may take over their tasks.
    pub async fn stop(&self) {
        self.background_tasks.lock().drain(..).for_each(|follower| follower.abort());
        self.client_queries.cancel_all();
        let queries: Vec<_> = self.state.queries.lock().values().cloned().collect();
        queries.iter().for_each(|running| running.stop());
        for running in queries {
            running.wait_until_stopped().await;
        }
    }

    /// Returns the offset after the last accepted command. Call this before [`metastore`](Self::metastore):
    /// a stale offset only makes a plan void, whereas a stale catalog would go undetected.
    pub fn end_offset(&self) -> i64 {
        self.end.load(Ordering::SeqCst)
    }

    /// Returns each component of the health check with its error, if any.
    pub fn health(&self) -> [(&'static str, Option<String>); 3] {
        let outage = self.outage.lock().clone();
        let waits = self.metastore().waiting.first_key_value().map(|(name, wait)| {
            format!("the statement that created {name} is waiting: {}", wait.cause)
        });
        let error = outage.clone().or_else(|| self.newer_release_error()).or(waits);
        let kafka = outage.or_else(|| self.acls.current().err().map(|error| error.message));
        [("metastore", None), ("kafka", kafka), ("commandRunner", error)]
    }

    /// Returns the error for new statements if the topic has commands from a later release.
    pub fn newer_release_error(&self) -> Option<String> {
        self.newer_release_error.lock().clone()
    }

    /// Returns a snapshot of the current streams and tables.
    pub fn metastore(&self) -> Arc<Metastore> {
        self.state.metastore()
    }

    /// Returns a setting's current value, including changes made by `ALTER SYSTEM`.
    pub fn setting(&self, key: &str) -> String {
        self.metastore().engine.settings.get(key).cloned().unwrap_or_default()
    }

    pub fn queries(&self) -> Vec<Arc<QueryHandle>> {
        self.state.queries.lock().values().cloned().collect()
    }

    pub fn query(&self, id: &str) -> Option<Arc<QueryHandle>> {
        self.state.queries.lock().get(id).cloned()
    }

    /// Waits until terminated queries have stopped writing to a topic on every server.
    pub async fn wait_for_writers(&self, topic: &str) {
        for running in self.state.terminating_writers(topic) {
            running.wait_until_stopped().await;
        }
    }

    /// Returns another server's URL. All servers use the same scheme.
    pub fn peer_url(&self, host: &str) -> String {
        let protocol = if self.config.client_tls.is_some() { "https" } else { "http" };
        format!("{protocol}://{host}")
    }

    /// Returns a query number that is unique on this server, and very likely in the service.
    pub fn next_query_number(&self) -> u64 {
        self.next_query_number.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the outcome of the latest command with this ID.
    pub fn outcome(&self, id: &str) -> Option<CommandOutcome> {
        self.outcomes.lock().by_id.get(id).cloned()
    }

    pub fn outcomes(&self) -> BTreeMap<String, CommandOutcome> {
        self.outcomes.lock().by_id.clone()
    }

    /// Waits for a command to be applied. Returns `None` on timeout.
    pub async fn wait_until_applied(
        &self,
        offset: i64,
        timeout: Duration,
    ) -> Option<CommandOutcome> {
        let mut applied = self.applied.subscribe();
        let executed = applied.wait_for(|applied| *applied > offset);
        tokio::time::timeout(timeout, executed).await.ok()?.ok()?;
        self.outcomes.lock().by_offset.get(&offset).map(|(_, outcome)| outcome.clone())
    }

    /// Applies a command immediately, according to its plan.
    pub fn apply(&self, command: &Command, plan: &StatementPlan) -> Result<CommandOutcome, String> {
        self.apply_to(&self.state, command, plan, None, true)
    }

    /// Applies a command according to its plan. The outcome depends only on the preceding commands.
    ///
    /// For a statement that cannot be planned yet, `wait` gives the reason and the plan has no
    /// columns.
    fn apply_to(
        &self,
        state: &ServiceState,
        command: &Command,
        plan: &StatementPlan,
        wait: Option<WaitReason>,
        starts_queries: bool,
    ) -> Result<CommandOutcome, String> {
        let before = Snapshot::new(state);
        let mut metastore = Metastore::clone(&state.metastore());
        let server_settings = metastore.engine.settings.clone();
        prepare(&mut metastore.engine, command);
        let types = &mut metastore.engine.catalog.types.clone();
        let parsed = ottla_sql::parser::parse_script_verbatim(&command.statement, types);
        let mut last = CommandOutcome::new("SUCCESS", String::new(), None);
        let mut altered = Vec::new();
        let parsed = match parsed {
            Ok(parsed) => parsed,
            Err(error) => {
                // A later release may be unable to parse a statement that an earlier release
                // accepted.
                let source_name = plan.source.as_ref().map(|source| source.name.clone());
                if plan.query.is_none() && source_name.is_none() {
                    return Err(error.to_string());
                }
                if let Some(name) = source_name {
                    metastore.statements.entry(name).or_insert_with(|| command.statement.clone());
                }
                if let Some(query) = metastore.engine.execute_unparsed(plan, &error) {
                    last.query = Some(query.id.clone());
                    let message = Some(error.to_string());
                    let partitioning = PartitioningCheck::default();
                    let text = &command.statement;
                    let running = new_query(state, query, message, text, partitioning, plan);
                    self.start_query(state, &running, starts_queries);
                }
                Vec::new()
            }
        };
        for statement in parsed {
            last = self.apply_statement(
                state,
                &mut metastore,
                command,
                &statement,
                plan,
                wait.clone(),
                starts_queries,
            )?;
            if let Parsed::Request(Request::AlterSystem(key, value), _) = statement {
                altered.push((strip_streams_prefix(&key).to_owned(), value));
            }
        }
        metastore.engine.settings = server_settings;
        metastore.engine.settings.extend(altered);
        metastore.engine.topics.clear();
        metastore.update_creators(command);
        *state.metastore.write() = Arc::new(metastore);
        Ok(CommandOutcome { changes: before.changes_until(&Snapshot::new(state)), ..last })
    }

    fn apply_statement(
        &self,
        state: &ServiceState,
        metastore: &mut Metastore,
        command: &Command,
        statement: &Parsed,
        plan: &StatementPlan,
        wait: Option<WaitReason>,
        starts_queries: bool,
    ) -> Result<CommandOutcome, String> {
        let done = |message: String| Ok(CommandOutcome::new("SUCCESS", message, None));
        let parsed = match statement {
            Parsed::Statement(parsed) => parsed,
            Parsed::Request(Request::Pause(id), _) => {
                state.for_each_query(id.as_deref(), |running| running.pause())?;
                return done("Query paused.".to_owned());
            }
            Parsed::Request(Request::Resume(id), _) => {
                state.for_each_query(id.as_deref(), |running| running.resume())?;
                return done("Query resumed.".to_owned());
            }
            Parsed::Request(Request::AlterSystem(key, value), _) => {
                overrides::check_stored(&self.config.settings, key, value)?;
                return done(format!("System property {key} was set to {value}."));
            }
            other => {
                return Err(format!("{} is not a state-changing statement", other.text()));
            }
        };
        let named = parsed.statement.source();
        let existed = named.and_then(|name| metastore.engine.catalog.sources.get(name).cloned());
        let has_name = named.is_some_and(|name| metastore.engine.catalog.type_name(name).is_some());
        let index = parsed.statement.index();
        let has_index =
            index.is_some_and(|name| metastore.engine.catalog.indexes.contains_key(name));
        let ExecutedPlan { outcome, error, .. } =
            metastore.engine.execute_plan(parsed, plan).map_err(|error| error.to_string())?;
        if let Some(name) = named {
            let current = metastore.engine.catalog.sources.get(name);
            if current.is_none_or(|source| source.query.is_some())
                && let Some(source) = &existed
            {
                metastore.replaced_writers.remove(&source.format.topic[..]);
            }
            metastore.waiting.remove(name);
            metastore.waiting.extend(wait.clone().map(|wait| (name.to_owned(), wait)));
            let text = format!("{};", parsed.text);
            match (&parsed.statement, has_name) {
                (Statement::Drop { .. } | Statement::DropView { .. }, _) => {
                    metastore.statements.remove(name);
                }
                (statement, true) if !replaces(statement) => {}
                _ => drop(metastore.statements.insert(name.to_owned(), text)),
            }
        }
        let message = success_message(&parsed.statement, has_name || has_index);
        match outcome {
            StatementOutcome::Query(query) => {
                let id = query.id.clone();
                let cause = wait.map(|wait| wait.cause);
                let error = cause.or(error.map(|error| error.to_string()));
                let partitioning =
                    PartitioningCheck::new(&metastore.engine, &id, &command.properties);
                let running = new_query(state, *query, error, &parsed.text, partitioning, plan);
                let replaced = existed.as_ref().filter(|source| source.view.is_some());
                if let Some(old_id) = replaced.and_then(|view| view.query.as_ref()) {
                    state.remove_query(old_id, starts_queries);
                }
                self.start_query(state, &running, starts_queries);
                let message = match &parsed.statement {
                    Statement::Create(_) => message,
                    _ => format!("Created query with ID {id}"),
                };
                return Ok(CommandOutcome::new("SUCCESS", message, Some(id)));
            }
            StatementOutcome::Terminate(ids) => {
                if command.properties.contains_key(PRECEDES_REPLACEMENT) {
                    let queries = state.queries.lock();
                    let writers = ids.iter().filter_map(|id| queries.get(id)?.mark_writer());
                    metastore.replaced_writers.extend(writers);
                }
                ids.iter().for_each(|id| state.remove_query(id, starts_queries));
                if let [id] = &ids[..]
                    && matches!(parsed.statement, Statement::Terminate(_))
                {
                    return Ok(CommandOutcome::new("TERMINATED", message, Some(id.clone())));
                }
            }
            StatementOutcome::Done
            | StatementOutcome::Insert(_)
            | StatementOutcome::Explained(_) => {}
        }
        done(match (&parsed.statement, existed) {
            (Statement::Drop { name, .. }, Some(source)) => {
                format!("Source `{name}` (topic: {}) was dropped.", source.format.topic)
            }
            _ => message,
        })
    }

    /// Adds a query in place of any query with the same ID, and starts it if `starts` is true.
    fn start_query(&self, state: &ServiceState, running: &Arc<QueryHandle>, starts: bool) {
        let id = running.query.id.clone();
        running.is_restored.store(!starts, Ordering::Relaxed);
        let terminating = state.terminating.lock().remove(&id).and_then(|old| old.upgrade());
        // A view's replacement has another ID, but must not write together with its predecessor.
        let terminating = terminating.or_else(|| {
            let sink = &running.query.sink_topic;
            let is_view = running.query.id.starts_with(VIEW_QUERY_PREFIX);
            state.terminating_writers(sink).pop().filter(|_| is_view)
        });
        let replaced = state.queries.lock().insert(id, Arc::clone(running));
        if let Some(replaced) = &replaced {
            replaced.stop();
        }
        let replaced = replaced.or(terminating);
        if starts {
            self.launch(running, replaced);
        }
    }

    /// Returns the partition count and replication factor of every topic.
    pub async fn topics(&self) -> Result<BTreeMap<String, TopicSize>, Error> {
        let image = self.admin.cluster().metadata_of_all().await?;
        let size = |topic: &ottla_client::cluster::TopicMetadata| TopicSize {
            partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
            replicas: topic
                .partitions
                .first()
                .map_or(1, |partition| i16::try_from(partition.replicas.len()).unwrap_or(i16::MAX)),
        };
        Ok(image.topics.values().map(|topic| (topic.name.to_string(), size(topic))).collect())
    }
}

/// Creates the handle of a query, or a placeholder if `error` prevents the query from running.
fn new_query(
    state: &ServiceState,
    query: PersistentQuery,
    error: Option<String>,
    statement: &str,
    partitioning: PartitioningCheck,
    plan: &StatementPlan,
) -> Arc<QueryHandle> {
    // During replay, `state` is separate from the server's current state.
    let metastore = state.metastore();
    let backoff = ["ksql.query.retry.backoff.initial.ms", "ksql.query.retry.backoff.max.ms"];
    let backoff = backoff.map(|key| keys::millis(&metastore.engine.settings, key)).into();
    let id = query.id.clone();
    let statement = format!("{};", statement.trim_end_matches(';'));
    // A replacement that continues its predecessor's state also continues its deletions.
    let inherited = || {
        let replaced = state.queries.lock().get(&id).cloned()?;
        let is_same = replaced.query.config.application_id() == query.config.application_id();
        replaced.leftovers.clone().filter(|_| is_same)
    };
    let leftovers = plan.query.as_ref().and_then(|plan| plan.leftovers.clone()).or_else(inherited);
    let running = match error {
        None => QueryHandle::new(query, statement, backoff, partitioning, leftovers),
        Some(error) => {
            tracing::warn!(query = id, error, "query cannot run");
            QueryHandle::placeholder(query, statement, error)
        }
    };
    if plan.query.as_ref().is_some_and(|query| query.is_paused) {
        running.pause();
    }
    running
}

/// Applies a command's settings and topic sizes to an engine.
pub(crate) fn prepare(engine: &mut Engine, command: &Command) {
    engine.settings.extend(overrides::filter_stored(&command.properties));
    for (topic, size) in &command.topics {
        engine.topics.entry(topic.clone()).or_insert(*size);
    }
}

fn replaces(statement: &Statement) -> bool {
    match statement {
        Statement::Create(create) => create.or_replace,
        Statement::CreateAs(create) => create.or_replace,
        Statement::CreateView(create) => create.or_replace && !create.if_not_exists,
        _ => false,
    }
}

fn success_message(statement: &Statement, existed: bool) -> String {
    let exists = |name: &str, kind: &str| {
        format!("Cannot add {kind} `{name}`: A {kind} with the same name already exists.")
    };
    match statement {
        Statement::Create(create) if existed && create.if_not_exists => {
            exists(&create.name, create.kind.name())
        }
        Statement::CreateAs(create) if existed && create.if_not_exists => {
            exists(&create.name, create.kind.name())
        }
        Statement::Create(create) => {
            let kind = create.kind.name();
            format!("{}{} created", kind[..1].to_uppercase(), &kind[1..])
        }
        Statement::CreateView(create) if existed && create.if_not_exists => {
            format!("`{}` already exists.", create.name)
        }
        Statement::CreateView(_) => "View created".to_owned(),
        Statement::AlterView { .. } => "View altered".to_owned(),
        Statement::DropView { name, .. } if existed => format!("View `{name}` was dropped."),
        Statement::DropView { name, .. } => format!("View `{name}` does not exist."),
        Statement::CreateIndex(_) if existed => "The index already exists.".to_owned(),
        Statement::CreateIndex(_) => "Index created".to_owned(),
        Statement::DropIndex { name, .. } if existed => format!("Index `{name}` was dropped."),
        Statement::DropIndex { name, .. } => format!("Index `{name}` does not exist."),
        Statement::Drop { name, .. } => format!("Source `{name}` does not exist."),
        Statement::Alter { kind, .. } => {
            let kind = kind.name();
            format!("{}{} altered", kind[..1].to_uppercase(), &kind[1..])
        }
        Statement::CreateType { name, kind, .. } => {
            format!("Registered custom type with name '{name}' and SQL type {kind}")
        }
        Statement::DropType { name, .. } => format!("Dropped type '{name}'"),
        Statement::Terminate(_) => "Query terminated.".to_owned(),
        _ => String::new(),
    }
}

fn function_context(admin: &Admin) -> FunctionContext {
    let random = Arc::clone(admin.cluster().random());
    FunctionContext {
        now: Arc::new(now_ms),
        random: Arc::new(move || {
            let mut bytes = [0; 8];
            random.fill(&mut bytes);
            u64::from_le_bytes(bytes)
        }),
    }
}
