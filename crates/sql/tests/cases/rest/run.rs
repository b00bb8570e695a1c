//! Runs a REST case: executes its statements and queries, produces its records and checks the
//! results.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use hyper::Method;
use ottla_client::admin::{CreateTopicsOptions, IsolationLevel, NewTopic};
use ottla_client::consumer::OffsetReset;
use ottla_client::{Consumer, ConsumerConfig, ProducerRecord, RecordHeader, TopicPartition};
use ottla_sql::Engine;
use ottla_sql::json::Json;

use super::cluster::{Cluster, Server};
use super::protobuf;
use super::responses::{check_rows, matches};
use crate::NOT_REFUSED;
use crate::case::Case;
use crate::compare::check_record;
use crate::records::{Record, record};

/// Timeout for a query to consume the inputs.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for a result once the inputs are consumed.
const RESULT_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const OBJECTS: &str = "application/vnd.ksql.v1+json";

fn list<'j>(json: &'j Json, name: &str) -> &'j [Json] {
    json.get(name).map_or(&[], Json::elements)
}

fn string_member<'j>(json: &'j Json, name: &str) -> &'j str {
    json.get(name).and_then(Json::as_str).unwrap_or_default()
}

fn quoted(text: &str) -> String {
    Json::String(text.to_owned()).to_string()
}

/// A running case with its own topics.
struct Run<'c> {
    cluster: &'c Cluster,
    server: &'c Server,
    case: &'c Case,
    /// The topics' new names.
    topics: BTreeMap<String, String>,
    statements: Vec<String>,
}

pub fn run(cluster: &Cluster, case: &Case, number: usize) -> Result<(), String> {
    let server = cluster.server(number, crate::case::ksqldb_defaults());
    let outcome = Run::new(cluster, &server, case).and_then(|run| run.run_all());
    cluster.runtime.block_on(async {
        server.sql.stop().await;
        server.registry.stop().await;
    });
    outcome
}

impl<'c> Run<'c> {
    fn new(cluster: &'c Cluster, server: &'c Server, case: &'c Case) -> Result<Self, String> {
        let mut topics = BTreeMap::new();
        let mut name = |topic: &str| {
            topics.insert(topic.to_owned(), format!("{topic}-{}", server.service));
        };
        list(&case.json, "inputs").iter().for_each(|record| name(string_member(record, "topic")));
        list(&case.json, "topics").iter().for_each(|topic| name(string_member(topic, "name")));
        for statement in &case.statements {
            let upper = statement.to_uppercase();
            if let Some(index) = upper.find("KAFKA_TOPIC") {
                let mut parts = statement[index..].split('\'');
                parts.next();
                parts.next().into_iter().for_each(&mut name);
            }
        }
        let renamed = |statement: &String| {
            topics.iter().fold(statement.clone(), |text, (old, new)| {
                text.replace(&format!("'{old}'"), &format!("'{new}'"))
            })
        };
        let statements = case.statements.iter().map(renamed).collect();
        let run = Self { cluster, server, case, topics, statements };
        run.create_topics()?;
        run.register_schemas()?;
        Ok(run)
    }

    /// Returns a topic's new name. Unknown topics are sink topics.
    fn topic(&self, name: &str) -> String {
        let own = self.topics.get(name).cloned();
        own.unwrap_or_else(|| format!("{}{name}", self.server.service))
    }

    fn renamed(&self, record: &Json) -> Json {
        let member = |(name, value): &(String, Json)| match (&name[..], value) {
            ("topic", Json::String(topic)) => (name.clone(), Json::String(self.topic(topic))),
            _ => (name.clone(), value.clone()),
        };
        Json::Object(record.members().iter().map(member).collect())
    }

    fn create_topics(&self) -> Result<(), String> {
        let listed = list(&self.case.json, "topics");
        let mut new = Vec::new();
        for (old, topic) in &self.topics {
            let known = listed.iter().find(|topic| string_member(topic, "name") == old);
            let has_size = self.statements.iter().any(|statement| {
                statement.contains(&format!("'{topic}'"))
                    && statement.to_uppercase().contains("PARTITIONS")
            });
            if known.is_none() && has_size {
                continue;
            }
            let partitions = known
                .map_or(4, |known| known.get("partitions").and_then(Json::as_i64).unwrap_or(1));
            new.push(NewTopic {
                name: topic.clone(),
                partitions: i32::try_from(partitions).ok(),
                replication_factor: Some(1),
                ..NewTopic::default()
            });
        }
        let created = self.cluster.admin.create_topics(&new, CreateTopicsOptions::default());
        let created = self.cluster.runtime.block_on(created).map_err(|error| error.to_string())?;
        created
            .into_iter()
            .try_for_each(|(_, outcome)| outcome.map(drop).map_err(|error| error.to_string()))
    }

    fn register_schemas(&self) -> Result<(), String> {
        let registry = self.server.registry.addresses[0].to_string();
        let send = |method: Method, path: String, body: String| {
            let (status, text) = self.cluster.send(&registry, method, &path, "*/*", body);
            if status < 300 { Ok(()) } else { Err(format!("{path}: {text}")) }
        };
        for topic in list(&self.case.json, "topics") {
            for part in ["key", "value"] {
                let Some(schema) = topic.get(&format!("{part}Schema")) else { continue };
                let kind = |format: &str| match format {
                    "PROTOBUF" => "PROTOBUF",
                    "JSON" | "JSON_SR" => "JSON",
                    _ => "AVRO",
                };
                let text = |schema: &Json, kind: &str| match schema {
                    Json::String(text) if kind == "PROTOBUF" => text.clone(),
                    other => other.to_string(),
                };
                let mut references = Vec::new();
                for reference in list(topic, &format!("{part}SchemaReferences")) {
                    let name = string_member(reference, "name");
                    let kind = kind(string_member(reference, "format"));
                    let schema = text(reference.get("schema").unwrap_or(&Json::Null), kind);
                    let body = format!(
                        r#"{{"schemaType":"{kind}","schema":{},"references":[{}]}}"#,
                        quoted(&schema),
                        references.join(",")
                    );
                    send(
                        Method::POST,
                        format!("/subjects/{}/versions", name.replace('/', "%2F")),
                        body,
                    )?;
                    references
                        .push(format!(r#"{{"name":{0},"subject":{0},"version":1}}"#, quoted(name)));
                }
                let subject = format!("{}-{part}", self.topic(string_member(topic, "name")));
                let kind = kind(string_member(topic, &format!("{part}Format")));
                let mut id = String::new();
                if let Some(expected) = topic.get(&format!("{part}SchemaId")).and_then(Json::as_i64)
                {
                    send(
                        Method::PUT,
                        format!("/mode/{subject}"),
                        r#"{"mode":"IMPORT"}"#.to_owned(),
                    )?;
                    id = format!(r#","id":{expected},"version":1"#);
                }
                let body = format!(
                    r#"{{"schemaType":"{kind}","schema":{},"references":[{}]{id}}}"#,
                    quoted(&text(schema, kind)),
                    references.join(",")
                );
                send(Method::POST, format!("/subjects/{subject}/versions"), body)?;
                if !id.is_empty() {
                    send(
                        Method::PUT,
                        format!("/mode/{subject}"),
                        r#"{"mode":"READWRITE"}"#.to_owned(),
                    )?;
                }
            }
        }
        Ok(())
    }

    fn body(&self, member: &str, properties: &str, statement: &str) -> String {
        let settings: Vec<_> = self
            .case
            .properties
            .iter()
            .map(|(name, value)| format!("{}:{}", quoted(name), quoted(value)))
            .collect();
        format!(r#"{{"{member}":{},"{properties}":{{{}}}}}"#, quoted(statement), settings.join(","))
    }

    fn run_all(&self) -> Result<(), String> {
        let is_query =
            |statement: &&String| statement.trim_start().to_uppercase().starts_with("SELECT ");
        let first = self.statements.iter().position(|statement| is_query(&statement));
        let (before, queries) = self.statements.split_at(first.unwrap_or(self.statements.len()));
        let mut responses = Vec::new();
        if !before.is_empty() {
            let body = self.body("ksql", "streamsProperties", &before.join("\n"));
            let (status, text) = self.cluster.post(self.server, "/ksql", OBJECTS, body);
            if status != 200 {
                return self.check_rejection(
                    status,
                    &text,
                    before.last().map_or("", String::as_str),
                );
            }
            responses.extend(Json::parse_exact(&text)?.elements().iter().cloned());
        }
        let target = |kind: &'static str| {
            list(&self.case.json, "responses").iter().filter_map(move |response| response.get(kind))
        };
        for expected in target("admin") {
            if responses.is_empty() {
                return Err(format!("no answer like {expected}"));
            } else {
                let actual = responses.remove(0);
                if !matches(&actual, expected) {
                    return Err(format!("{actual} instead of {expected}"));
                }
            }
        }
        let waits = self
            .case
            .json
            .get("inputConditions")
            .and_then(|conditions| conditions.get("waitForActivePushQuery"));
        if waits == Some(&Json::Boolean(true)) {
            return self.push(queries, &mut target("query"));
        }
        self.write_inputs()?;
        let mut expected = target("query");
        for query in queries {
            let expected = expected.next();
            let is_rejected =
                self.query(query, expected, "ksql", "streamsProperties", "/query", OBJECTS)?;
            if is_rejected {
                return Ok(());
            }
        }
        if self.case.json.get("testPullWithProtoFormat") == Some(&Json::Boolean(true)) {
            let protobuf = "application/vnd.ksql.v1+protobuf";
            for (query, expected) in queries.iter().zip(target("queryProto")) {
                self.query(query, Some(expected), "sql", "properties", "/query-stream", protobuf)?;
            }
        }
        if let Some(expected) = self.case.json.get("expectedError") {
            return Err(format!("{NOT_REFUSED}: {}", string_member(expected, "message")));
        }
        self.check_outputs()
    }

    fn check_rejection(&self, status: u16, text: &str, statement: &str) -> Result<(), String> {
        let Some(expected) = self.case.json.get("expectedError") else {
            return Err(format!("refused with {status}: {text}"));
        };
        let actual = Json::parse_exact(text)?;
        if !string_member(&actual, "message").contains(string_member(expected, "message")) {
            return Err(format!(
                "refused with other words: {}\n    instead of: {}",
                string_member(&actual, "message"),
                string_member(expected, "message")
            ));
        }
        let is_statement = string_member(expected, "type").ends_with("KsqlStatementErrorMessage");
        let text = string_member(&actual, "statementText").replace(char::is_whitespace, "");
        if is_statement && !text.contains(&statement.replace(char::is_whitespace, "")) {
            return Err(format!("the refusal has another statement: {actual}"));
        }
        match expected.get("status").and_then(Json::as_i64) {
            Some(target) if target != i64::from(status) => Err(format!("status {status}")),
            _ => Ok(()),
        }
    }

    /// Retries a query until the response matches or the timeout expires. Returns true if an
    /// expected error occurred.
    fn query(
        &self,
        query: &str,
        expected: Option<&Json>,
        member: &str,
        properties: &str,
        path: &str,
        accept: &str,
    ) -> Result<bool, String> {
        let deadline = Instant::now() + RESULT_TIMEOUT;
        loop {
            let body = self.body(member, properties, query);
            let (status, text) = self.cluster.post(self.server, path, accept, body);
            if status != 200 {
                return self.check_rejection(status, &text, query).map(|()| true);
            }
            let Some(expected) = expected else { return Ok(false) };
            let mut parts = Json::parse_exact(&text)?.elements().to_vec();
            if accept.ends_with("protobuf") {
                parts = protobuf::readable(&parts)?;
            }
            match check_rows(&parts, expected.elements(), self.is_ordered()) {
                Ok(()) => return Ok(false),
                Err(error) if Instant::now() >= deadline => {
                    return Err(format!("{query}: {error}"));
                }
                Err(_) => std::thread::sleep(POLL_INTERVAL),
            }
        }
    }

    fn is_ordered(&self) -> bool {
        let conditions = self.case.json.get("outputConditions");
        conditions.and_then(|conditions| conditions.get("verifyOrder"))
            == Some(&Json::Boolean(true))
    }

    /// Produces the inputs once the case's single push query is running.
    fn push(
        &self,
        queries: &[String],
        expected: &mut dyn Iterator<Item = &Json>,
    ) -> Result<(), String> {
        let query = queries.first().ok_or("there is no query")?;
        let body = self.body("ksql", "streamsProperties", query);
        std::thread::scope(|scope| {
            let request = scope.spawn(|| self.cluster.post(self.server, "/query", OBJECTS, body));
            let is_ready =
                || self.server.sql.client_query_count() > 0 && self.server.sql.is_running();
            while !request.is_finished() && !is_ready() {
                std::thread::sleep(POLL_INTERVAL);
            }
            if !request.is_finished() {
                self.write_inputs()?;
            }
            let (status, text) = request.join().map_err(|_| "the request has failed")?;
            if status != 200 {
                return self.check_rejection(status, &text, query);
            }
            let parts = Json::parse_exact(&text)?;
            let expected = expected.next().ok_or("not refused")?;
            check_rows(parts.elements(), expected.elements(), self.is_ordered())
        })
    }

    fn engine(&self) -> Result<Engine, String> {
        self.cluster.runtime.block_on(self.server.sql.engine()).map_err(|error| error.to_string())
    }

    /// Writes the inputs, and waits until the queries have read them.
    fn write_inputs(&self) -> Result<(), String> {
        let inputs = list(&self.case.json, "inputs");
        if inputs.is_empty() {
            return Ok(());
        }
        let engine = self.engine()?;
        let mut written = BTreeMap::new();
        for input in inputs {
            let input = self.renamed(input);
            let Record { key, value, timestamp, headers } =
                record(&engine, &input).map_err(|error| format!("input {input}: {error}"))?;
            let header = |(key, value): (String, Option<bytes::Bytes>)| RecordHeader {
                key: key.into(),
                value,
            };
            let record = ProducerRecord {
                topic: string_member(&input, "topic").to_owned(),
                partition: None,
                timestamp: Some(timestamp),
                key,
                value,
                headers: headers.into_iter().map(header).collect(),
            };
            let index = self
                .cluster
                .runtime
                .block_on(async { self.cluster.producer.send(record).await?.await })
                .map_err(|error| error.to_string())?;
            written.insert(index.partition, index.offset + 1);
        }
        for id in engine.running.keys() {
            self.wait_for(id, &written)?;
        }
        Ok(())
    }

    /// Waits until a query has committed its input offsets.
    fn wait_for(&self, query: &str, written: &BTreeMap<TopicPartition, i64>) -> Result<(), String> {
        let group = format!("_confluent-ksql-{}query_{query}", self.server.service);
        let source_topics = self.server.sql.source_topics(query);
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let committed = self.cluster.admin.list_group_offsets(&group, None);
            let committed = self.cluster.runtime.block_on(committed).unwrap_or_default();
            let is_read = |(partition, end): (&TopicPartition, &i64)| {
                !source_topics.iter().any(|topic| **topic == *partition.topic)
                    || committed.iter().any(|(known, offset)| {
                        known == partition
                            && matches!(offset, Ok(Some(offset)) if offset.offset >= *end)
                    })
            };
            if written.iter().all(is_read) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let body = r#"{"ksql":"SHOW QUERIES;"}"#.to_owned();
                let (_, queries) = self.cluster.post(self.server, "/ksql", OBJECTS, body);
                return Err(format!("{query} has not read its inputs: {committed:?}\n{queries}"));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn check_outputs(&self) -> Result<(), String> {
        let outputs = list(&self.case.json, "outputs");
        let mut expected: BTreeMap<String, Vec<Json>> = BTreeMap::new();
        for output in outputs {
            let output = self.renamed(output);
            expected.entry(string_member(&output, "topic").to_owned()).or_default().push(output);
        }
        if expected.is_empty() {
            return Ok(());
        }
        let engine = self.engine()?;
        for (topic, expected) in expected {
            let actual = self.cluster.runtime.block_on(self.read(&topic, expected.len()))?;
            let mut left = actual;
            for target in &expected {
                // Records are not ordered across partitions.
                let mut message = "there is no record".to_owned();
                let index = left.iter().position(|record| {
                    let outcome = check_record(&engine, &topic, record, target, true, false);
                    outcome.map_err(|error| message = error).is_ok()
                });
                match index {
                    Some(index) => drop(left.remove(index)),
                    None => return Err(format!("output {target}: {message}")),
                }
            }
        }
        Ok(())
    }

    async fn read(&self, topic: &str, count: usize) -> Result<Vec<Record>, String> {
        let config = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            isolation: IsolationLevel::ReadCommitted,
            ..ConsumerConfig::new(&self.cluster.broker, None)
        };
        let mut consumer = Consumer::new(config).map_err(|error| error.to_string())?;
        let partitions = consumer.partitions_for(topic).await.map_err(|error| error.to_string())?;
        consumer.assign(&partitions).await.map_err(|error| error.to_string())?;
        let deadline = Instant::now() + WAIT_TIMEOUT;
        let mut actual = Vec::new();
        while actual.len() < count && Instant::now() < deadline {
            let records = consumer.poll(POLL_INTERVAL).await.map_err(|error| error.to_string())?;
            actual.extend(records.into_iter().map(|record| Record {
                key: record.key,
                value: record.value,
                timestamp: record.timestamp,
                headers: Vec::new(),
            }));
        }
        Ok(actual)
    }
}
