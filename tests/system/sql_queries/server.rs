//! A node with SQL and a schema registry, and helpers for sending it requests.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddrV4;
use std::process::Output;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::OffsetReset;
use ottla_client::{
    Admin, ClientConfig, Cluster, Consumer, ConsumerConfig, ConsumerRecord, Producer,
    ProducerConfig, ProducerRecord, TopicPartition,
};
use ottla_http_client::{HttpClient, Method, OpenBody, Request};
use serde_json::{Value, json};
use tokio::time::{Instant, MissedTickBehavior};

use crate::harness::node::{Node, Setup};
use crate::harness::service::Service;
use crate::harness::wait::WAIT_TIMEOUT;

/// A timestamp exactly on the hour.
pub const START_MS: i64 = 1_600_002_000_000;

pub const SKIP: &str = "SET ottla.on_error = 'skip';";
pub const SQL_PORT: u16 = 8088;
pub const REGISTRY_PORT: u16 = 8081;
const POLL_INTERVAL: Duration = Duration::from_millis(25);

const SETTINGS: &str = "\
ksql.streams.state.dir=state
ksql.streams.commit.interval.ms=30
ksql.streams.poll.ms=30
ksql.streams.__emit.interval.ms.kstreams.windowed.aggregation__=0
ksql.server.command.response.timeout.ms=60000
ksql.logging.processing.topic.auto.create=true
ksql.logging.processing.stream.auto.create=true
";

pub type Row = Vec<Value>;
pub type Outcome<T> = Result<T, String>;

pub struct SqlNode {
    pub node: Node,
    pub admin: Admin,
    producer: Producer,
    http: HttpClient,
    setup: Setup,
}

/// A query's result stream. Dropping it ends the query.
pub struct ResultStream {
    body: OpenBody,
    buffer: Vec<u8>,
}

/// A query result row.
pub struct Change {
    pub columns: Row,
    pub is_tombstone: bool,
}

pub fn text(error: impl ToString) -> String {
    error.to_string()
}

/// Builds a record for a topic partition.
pub fn record(
    topic: &str,
    partition: i32,
    timestamp: i64,
    key: impl Into<Bytes>,
    value: impl Into<Bytes>,
) -> ProducerRecord {
    ProducerRecord {
        topic: topic.to_owned(),
        partition: Some(partition),
        timestamp: Some(timestamp),
        key: Some(key.into()),
        value: Some(value.into()),
        headers: Vec::new(),
    }
}

/// Repeats a check until it returns a result.
pub async fn until<T, F: Future<Output = Outcome<Option<T>>>>(
    what: &str,
    mut check: impl FnMut() -> F,
) -> Outcome<T> {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    let mut ticks = tokio::time::interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while Instant::now() < deadline {
        ticks.tick().await;
        if let Some(result) = check().await? {
            return Ok(result);
        }
    }
    Err(format!("timed out after {WAIT_TIMEOUT:?} waiting for: {what}"))
}

impl SqlNode {
    /// Starts a node whose queries read their sources from the earliest offset.
    pub async fn start() -> SqlNode {
        SqlNode::start_with("ksql.streams.auto.offset.reset=earliest").await
    }

    /// Starts a node with an extra line of SQL settings.
    pub async fn start_with(setting: &str) -> SqlNode {
        SqlNode::start_on(Setup::new(), setting).await
    }

    /// Like `start_with`, for a node that has further broker settings.
    pub async fn start_on(setup: Setup, setting: &str) -> SqlNode {
        SqlNode::start_with_delay(setup, setting, 0).await
    }

    /// Like `start_on`, for a node whose new groups wait for further members.
    pub async fn start_with_delay(setup: Setup, setting: &str, delay_ms: u32) -> SqlNode {
        let host = *setup.address().ip();
        let file = setup.directory().join("sql.properties");
        let registry = SocketAddrV4::new(host, REGISTRY_PORT);
        fs::write(
            &file,
            format!("{SETTINGS}{setting}\nksql.schema.registry.url=http://{registry}\n"),
        )
        .expect("the directory is writable");
        let setup = setup
            .set("group.initial.rebalance.delay.ms", delay_ms)
            .set("log.retention.ms", -1)
            .set("ottla.registry.listener", registry)
            .set("ottla.sql.listener", SocketAddrV4::new(host, SQL_PORT))
            .set("ottla.sql.config", file.display());
        let node = setup.start();
        let address = node.address.to_string();
        let admin =
            Admin::new(Cluster::new(ClientConfig::new(&address)).expect("the config is valid"));
        let producer = Producer::new(ProducerConfig::new(&address)).expect("valid settings");
        let sql = SqlNode { node, admin, producer, http: HttpClient::new(None), setup };
        let any_change = json!({ "compatibility": "NONE" });
        let is_ready = || async {
            let configured = sql.request(Method::PUT, REGISTRY_PORT, "/config", &any_change).await;
            Ok(configured.and(sql.execute("SHOW STREAMS;").await).ok())
        };
        until("SQL and the registry answer", is_ready).await.expect("a running node");
        sql
    }

    fn url(&self, port: u16, path: &str) -> String {
        format!("http://{}:{port}{path}", self.node.address.ip())
    }

    async fn open(&self, method: Method, port: u16, path: &str, body: &Value) -> Outcome<OpenBody> {
        let request = Request::builder()
            .method(method)
            .uri(self.url(port, path))
            .header("Content-Type", "application/json")
            .body(Bytes::from(body.to_string()))
            .map_err(text)?;
        let (head, response) =
            self.http.open(request, WAIT_TIMEOUT).await.map_err(text)?.into_parts();
        if head.status.is_success() {
            return Ok(response);
        }
        Err(format!("{path} answers {}: {}", head.status, read_to_end(response).await?))
    }

    pub async fn request(
        &self,
        method: Method,
        port: u16,
        path: &str,
        body: &Value,
    ) -> Outcome<Value> {
        let response = self.open(method, port, path, body).await?;
        serde_json::from_str(&read_to_end(response).await?).map_err(text)
    }

    /// Runs statements and returns the response to the last one.
    pub async fn execute(&self, statements: &str) -> Outcome<Value> {
        let body = json!({ "ksql": statements });
        let responses = self.request(Method::POST, SQL_PORT, "/ksql", &body).await?;
        Ok(responses.as_array().and_then(|responses| responses.last()).cloned().unwrap_or_default())
    }

    /// Runs statements, the last of which starts a persistent query, and returns that query's ID.
    pub async fn start_query(&self, statements: &str) -> Outcome<String> {
        let response = self.execute(statements).await?;
        let id = response["commandStatus"]["queryId"].as_str();
        id.map(str::to_owned).ok_or_else(|| format!("no query was started: {response}"))
    }

    /// Starts a push or pull query. `SET` statements may precede it.
    pub async fn select(&self, query: &str) -> Outcome<ResultStream> {
        self.select_at(SQL_PORT, &json!({ "ksql": query })).await
    }

    /// Sends a query request to the server on `port`.
    pub async fn select_at(&self, port: u16, request: &Value) -> Outcome<ResultStream> {
        let body = self.open(Method::POST, port, "/query", request).await?;
        Ok(ResultStream { body, buffer: Vec::new() })
    }

    /// Returns all rows from a terminating query.
    pub async fn rows(&self, query: &str) -> Outcome<Vec<Row>> {
        let mut result = self.select(query).await?;
        let mut rows = Vec::new();
        while let Some(change) = result.next().await? {
            rows.push(change.columns);
        }
        Ok(rows)
    }

    /// Starts another SQL server for the same service, as a separate process.
    pub async fn add_server(&self) -> Service {
        let address = SocketAddrV4::new(*self.setup.address().ip(), SQL_PORT + 1);
        let settings = format!(
            "{SETTINGS}bootstrap.servers={}\nksql.streams.auto.offset.reset=earliest\n",
            self.node.address
        );
        let mut server = Service::sql(&self.setup.directory().join("second"), address, &settings);
        let started = tokio::task::spawn_blocking(move || {
            server.start();
            server
        });
        started.await.expect("a running server")
    }

    /// Runs statements with `ottla sql`, and returns its standard output and standard error.
    pub fn prompt(&self, statements: &str) -> (String, String) {
        self.prompt_at(SQL_PORT, statements)
    }

    /// Like `prompt`, in a session that skips failed rows.
    pub fn prompt_skipping(&self, statements: &str) -> (String, String) {
        let (rows, errors) = self.prompt(&format!("{SKIP} {statements}"));
        let (_, errors) = errors.split_once('\n').expect("SET has a status line");
        (rows, errors.to_owned())
    }

    /// Returns the standard error of statements that must fail on the server on `port`.
    pub fn prompt_error_at(&self, port: u16, statements: &str) -> String {
        let mut command = self.setup.command();
        command.args(["sql", &self.url(port, ""), "-e", statements]);
        let Output { status, stderr, .. } = command.output().expect("the SQL shell starts");
        assert!(!status.success(), "{statements} succeeds");
        String::from_utf8_lossy(&stderr).into_owned()
    }

    /// Like `prompt`, for the server on `port`.
    pub fn prompt_at(&self, port: u16, statements: &str) -> (String, String) {
        let mut command = self.setup.command();
        command.args(["sql", &self.url(port, ""), "-o", "csv", "-e", statements]);
        let Output { status, stdout, stderr } = command.output().expect("the SQL shell starts");
        let errors = String::from_utf8_lossy(&stderr).into_owned();
        assert!(status.success(), "{statements}: {errors}");
        (String::from_utf8_lossy(&stdout).into_owned(), errors)
    }

    /// Registers a schema, and returns its ID.
    pub async fn register(&self, subject: &str, schema_type: &str, schema: &str) -> Outcome<u32> {
        let body = json!({ "schemaType": schema_type, "schema": schema });
        let path = format!("/subjects/{subject}/versions");
        let response = self.request(Method::POST, REGISTRY_PORT, &path, &body).await?;
        serde_json::from_value(response["id"].clone()).map_err(text)
    }

    pub async fn produce(&self, records: Vec<ProducerRecord>) -> Outcome<()> {
        let mut deliveries = Vec::new();
        for record in records {
            deliveries.push(self.producer.send(record).await.map_err(text)?);
        }
        for delivery in deliveries {
            delivery.await.map_err(text)?;
        }
        Ok(())
    }

    /// Waits until a persistent query has processed all records in its source topics and everything
    /// derived from them.
    ///
    /// A query commits offsets after writing its results. It is therefore idle if the committed
    /// offsets for its source and repartition topics equal the end offsets, provided that the end
    /// offsets are read second.
    pub async fn wait_until_idle(&self, query_id: &str, sources: &[String]) -> Outcome<()> {
        let group = format!("_confluent-ksql-default_query_{query_id}");
        let prefix = format!("{group}-");
        let is_source = |topic: &str| sources.iter().any(|source| source == topic);
        let is_repartition =
            |topic: &str| topic.starts_with(&prefix) && !topic.ends_with("-changelog");
        let source_ends = self.end_offsets(is_source).await?;
        let is_idle = || async {
            let committed: BTreeMap<_, _> = self
                .admin
                .list_group_offsets(&group, None)
                .await
                .map_err(text)?
                .into_iter()
                .filter_map(|(partition, offset)| Some((partition, offset.ok()??.offset)))
                .collect();
            let has_reached = |ends: &BTreeMap<TopicPartition, i64>| {
                ends.iter().all(|(partition, end)| committed.get(partition).unwrap_or(&0) == end)
            };
            let is_idle = has_reached(&source_ends)
                && has_reached(&self.end_offsets(is_repartition).await?)
                && !self.has_unfinished_transaction(&prefix).await?;
            Ok(is_idle.then_some(()))
        };
        let Err(error) = until(&format!("{query_id} is idle"), is_idle).await else {
            return Ok(());
        };
        let explained = self.execute(&format!("EXPLAIN {query_id};")).await?;
        Err(format!("{error}; its errors: {}", explained["queryDescription"]["queryErrors"]))
    }

    /// A transaction's offsets can become visible before its records.
    async fn has_unfinished_transaction(&self, prefix: &str) -> Outcome<bool> {
        let listed = self.admin.list_transactions(&Default::default()).await.map_err(text)?;
        Ok(listed.iter().flat_map(|(_, listings)| listings).any(|one| {
            one.transactional_id.starts_with(prefix) && one.state.starts_with("Prepare")
        }))
    }

    async fn end_offsets(
        &self,
        is_selected: impl Fn(&str) -> bool,
    ) -> Outcome<BTreeMap<TopicPartition, i64>> {
        let image = self.admin.cluster().metadata_of_all().await.map_err(text)?;
        let queries: Vec<_> = image
            .topics
            .values()
            .filter(|topic| is_selected(&topic.name))
            .flat_map(|topic| image.partitions_of(&topic.name))
            .map(|partition| (partition, OffsetSpec::Latest))
            .collect();
        let ends = self.admin.list_offsets(&queries, IsolationLevel::ReadUncommitted).await;
        ends.map_err(text)?
            .into_iter()
            .map(|(partition, end)| Ok((partition, end.map_err(text)?.offset)))
            .collect()
    }

    /// Returns all committed records in a topic.
    pub async fn consume(&self, topic: &str) -> Outcome<Vec<ConsumerRecord>> {
        let ends = self.end_offsets(|name| name == topic).await?;
        let mut consumer = Consumer::new(ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            isolation: IsolationLevel::ReadCommitted,
            create_topics: false,
            ..ConsumerConfig::new(&self.node.address.to_string(), None)
        })
        .map_err(text)?;
        consumer.assign(&ends.keys().cloned().collect::<Vec<_>>()).await.map_err(text)?;
        let deadline = Instant::now() + WAIT_TIMEOUT;
        let mut records = Vec::new();
        for (partition, end) in &ends {
            while consumer.position(partition).await.map_err(text)? < *end {
                if Instant::now() >= deadline {
                    return Err(format!("{partition} does not reach offset {end}"));
                }
                records.extend(consumer.poll(POLL_INTERVAL).await.map_err(text)?);
            }
        }
        Ok(records)
    }
}

impl ResultStream {
    /// Returns the next row, or `None` at the end of the result. A message that ksqlDB clients
    /// would not recognize is an error.
    pub async fn next(&mut self) -> Outcome<Option<Change>> {
        while let Some(line) = self.next_line().await? {
            let object = line.trim_matches(['[', ']', ',', '\n']);
            if object.is_empty() {
                continue;
            }
            let part: Value = serde_json::from_str(object).map_err(text)?;
            if let Some(columns) = part["row"]["columns"].as_array() {
                let is_tombstone = part["row"]["tombstone"] == true;
                return Ok(Some(Change { columns: columns.clone(), is_tombstone }));
            }
            if part.get("header").is_none() && part.get("finalMessage").is_none() {
                return Err(format!("the result contains {part}"));
            }
        }
        Ok(None)
    }

    async fn next_line(&mut self) -> Outcome<Option<String>> {
        loop {
            if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                let line = self.buffer.drain(..=end).collect();
                return String::from_utf8(line).map(Some).map_err(text);
            }
            let bytes = tokio::time::timeout(WAIT_TIMEOUT, self.body.next())
                .await
                .map_err(|_| format!("no further row in {WAIT_TIMEOUT:?}"))?;
            match bytes.map_err(text)? {
                Some(bytes) => self.buffer.extend_from_slice(&bytes),
                None => return Ok(None),
            }
        }
    }
}

async fn read_to_end(mut body: OpenBody) -> Outcome<String> {
    let mut all = Vec::new();
    while let Some(bytes) = body.next().await.map_err(text)? {
        all.extend_from_slice(&bytes);
    }
    String::from_utf8(all).map_err(text)
}
