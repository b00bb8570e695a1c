//! Tests change data capture from MariaDB and MySQL.

mod alterations;
mod completeness;
mod crashes;
mod failover;
mod failures;
mod golden;
mod migrations;
mod snapshots;
mod transactions;
mod unlogged;
mod values;

use std::collections::BTreeSet;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use ottla_client::{Consumer, ConsumerConfig};
use ottla_connect::api::json::Json;

use super::Database;
use crate::clients::connect::Worker;
use crate::clients::node::Node;

/// The timeout when waiting for events.
const WAIT_TIMEOUT: Duration = Duration::from_secs(40);

impl Database {
    /// Starts statements in a separate session, without waiting for them.
    fn start_sql(&self, statements: &str) -> Child {
        let mut client = self.client("inventory");
        client.args(["--execute", statements]).stdin(Stdio::null()).stderr(Stdio::null());
        client.spawn().expect("the client starts")
    }

    /// Returns the ID of a session that meets a condition on the process list.
    fn session(&self, condition: &str) -> Option<String> {
        let id = self.sql(&format!(
            "SELECT id FROM information_schema.processlist WHERE {condition} LIMIT 1"
        ));
        Some(id).filter(|id| !id.is_empty())
    }
}

/// Returns the configuration for a connector whose name is also its topic prefix.
fn config(database: &Database, node: &Node, name: &str, extra: &[(&str, &str)]) -> Json {
    let class = if database.is_mariadb { "mariadb.MariaDb" } else { "mysql.MySql" };
    let id = name.bytes().fold(1_u32, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
    let base = [
        ("connector.class", format!("io.debezium.connector.{class}Connector")),
        ("database.hostname", "127.0.0.1".to_owned()),
        ("database.port", database.port().to_string()),
        ("database.user", "debezium".to_owned()),
        ("database.password", "dbz".to_owned()),
        ("database.server.id", id.to_string()),
        ("topic.prefix", name.to_owned()),
        ("database.include.list", "inventory".to_owned()),
        ("schema.history.internal.kafka.bootstrap.servers", node.address.clone()),
        ("schema.history.internal.kafka.topic", format!("history-{name}")),
    ];
    let base = base
        .into_iter()
        .filter(|(key, _)| extra.iter().all(|(other, _)| other != key))
        .map(|(key, value)| (key, Json::from(value)));
    Json::object(base.chain(extra.iter().map(|(key, value)| (*key, Json::from(*value)))))
}

/// Sends a request and asserts that it succeeds.
fn request(worker: &Worker, method: &str, path: &str, body: Option<&Json>) {
    let (status, response) = worker.send(method, path, body.map(Json::to_string).as_deref());
    assert!(status < 300, "{method} {path}: {response}");
}

/// Creates or reconfigures a connector.
fn put(worker: &Worker, name: &str, config: &Json) {
    request(worker, "PUT", &format!("/connectors/{name}/config"), Some(config));
}

fn parsed(bytes: Option<&[u8]>) -> Json {
    bytes.map_or(Json::Null, |bytes| Json::parse(bytes).expect("valid JSON"))
}

/// Returns the member at a path such as `value.payload.op`, or null if it is missing.
fn at<'a>(json: &'a Json, path: &str) -> &'a Json {
    static NULL: Json = Json::Null;
    path.split('.').try_fold(json, |json, name| json.get(name)).unwrap_or(&NULL)
}

/// The records of all topics with a given prefix, each with `topic`, `key` and `value`.
struct Events {
    consumer: Consumer,
    all: Vec<Json>,
}

impl Events {
    fn new(node: &Node, prefix: &str) -> Events {
        let config = ConsumerConfig::from_pairs([
            ("bootstrap.servers", node.address.as_str()),
            ("group.id", prefix),
            ("group.protocol", "classic"),
            ("heartbeat.interval.ms", "100"),
            ("auto.offset.reset", "earliest"),
            ("metadata.max.age.ms", "200"),
        ]);
        let mut consumer = Consumer::new(config.expect("the config is valid")).expect("an address");
        let prefix = prefix.to_owned();
        consumer
            .subscribe_matching(move |topic: &str| topic.starts_with(&prefix))
            .expect("subscribed");
        Events { consumer, all: Vec::new() }
    }

    /// Reads until the condition holds.
    async fn until(&mut self, worker: &Worker, condition: impl Fn(&Events) -> bool) {
        let started_at = Instant::now();
        while !condition(self) {
            if started_at.elapsed() > WAIT_TIMEOUT {
                let status = worker.send("GET", "/connectors?expand=status", None).1;
                let last: Vec<String> = self.all.iter().rev().take(12).map(summary).collect();
                panic!("{} events, newest first: {last:#?}\n{status}", self.all.len());
            }
            for record in
                self.consumer.poll(Duration::from_millis(100)).await.expect("the poll succeeds")
            {
                self.all.push(Json::object([
                    ("topic", Json::from(&*record.topic)),
                    ("key", parsed(record.key.as_deref())),
                    ("value", parsed(record.value.as_deref())),
                ]));
            }
        }
    }

    /// Reads until a row has the ID `last`, and returns the distinct IDs of all rows in ascending order.
    async fn ids_until(&mut self, worker: &Worker, last: i64) -> Vec<i64> {
        let ids = |events: &Events| -> BTreeSet<i64> {
            events
                .all
                .iter()
                .filter_map(|event| at(event, "value.payload.after.id").as_i64())
                .collect()
        };
        self.until(worker, |events| ids(events).contains(&last)).await;
        ids(self).into_iter().collect()
    }

    /// Reads until each of `summaries` matches the [`summary`] of an event.
    async fn expect(&mut self, worker: &Worker, summaries: &[&str]) {
        let has_all = |events: &Events| {
            let all: Vec<String> = events.all.iter().map(summary).collect();
            summaries.iter().all(|expected| all.iter().any(|summary| summary == expected))
        };
        self.until(worker, has_all).await;
    }
}

/// Summarizes an event as its table, operation and latest row image: `t c {"id":1}`.
fn summary(event: &Json) -> String {
    let table = at(event, "topic").as_str().and_then(|topic| topic.rsplit('.').next());
    let payload = at(event, "value.payload");
    let row =
        ["after", "before", "ddl"].iter().map(|part| at(payload, part)).find(|row| !row.is_null());
    let operation = at(payload, "op").as_str().unwrap_or("-");
    format!("{} {operation} {}", table.unwrap_or_default(), row.unwrap_or(&Json::Null))
}
