//! Manages queries, streams and tables through the ksqlDB REST API.

pub(crate) mod command_topic;
mod processing_log;
mod views;

use futures_util::future::try_join3;
use ottla_http_client::Method;
use serde_json::{Value, json};

pub use self::processing_log::{ENTRIES_MAX, SkippedRecord, skipped_records};
pub use self::views::{Materialization, View};
use super::{Service, ServiceError, elements, text};
use crate::records::{HIDDEN_REASON, Masks};

/// ksqlDB's state names.
pub const RUNNING: &str = "RUNNING";
pub const PAUSED: &str = "PAUSED";
pub const ERROR: &str = "ERROR";
/// The status of a materialized view that may have missed records.
pub const INCOMPLETE: &str = "INCOMPLETE";

const LOG_TOPIC: &str = "ksql.logging.processing.topic.name";

/// The queries, streams and tables of a SQL server.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// Persistent queries, by ID.
    pub queries: Vec<Query>,
    /// Queries that return rows to a client, by ID. They have no group, sinks or errors.
    pub push_queries: Vec<Query>,
    /// Streams and tables, by name.
    pub sources: Vec<Source>,
    /// Plain and materialized views, by name.
    pub views: Vec<View>,
    /// Name of the processing log topic, which exists only if the log is enabled.
    pub processing_log: String,
}

/// A persistent query or a push query.
#[derive(Clone, Debug, Default)]
pub struct Query {
    pub id: String,
    pub statement: String,
    /// ksqlDB's state name, such as [`RUNNING`].
    pub state: String,
    /// Why the query is currently failed or waiting.
    pub cause: Option<String>,
    /// Recent errors with their timestamps, newest first.
    pub errors: Vec<(i64, String)>,
    pub sources: Vec<Source>,
    pub sinks: Vec<Source>,
    /// Its consumer group.
    pub group: String,
    /// The names and values of the query's figures, such as its watermark.
    pub statistics: Vec<(String, String)>,
    /// The rows that the query has dropped since it started. ksqlDB does not report them.
    pub dropped_rows: Vec<DroppedRows>,
    /// The materialized view that the query maintains.
    pub view: Option<View>,
}

/// The rows that a query has dropped for one reason.
#[derive(Clone, Debug)]
pub struct DroppedRows {
    /// The name of the reason, such as `late`.
    pub reason: String,
    pub rows: u64,
    pub last_drop_ms: i64,
}

/// A stream or a table.
#[derive(Clone, Debug, Default)]
pub struct Source {
    pub name: String,
    pub is_table: bool,
    pub topic: String,
    pub key_format: String,
    pub value_format: String,
}

impl Query {
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.state == ERROR
    }

    /// Returns the query's input topics.
    #[must_use]
    pub fn topics(&self) -> Vec<String> {
        let mut topics: Vec<_> = self.sources.iter().map(|source| source.topic.clone()).collect();
        // A view can also read topics that are not declared.
        let view = self.view.as_ref().and_then(|view| view.materialization.as_ref());
        topics.extend(view.into_iter().flat_map(|view| view.source_topics.iter().cloned()));
        topics.sort();
        topics.dedup();
        topics
    }

    /// Hides why the query or its view needs attention, if that may quote a masked record.
    pub fn hide_causes(&mut self, masks: &Masks) {
        if masks.covers_any(&self.topics()) {
            let view = self.view.as_mut().and_then(|view| view.materialization.as_mut());
            let causes = self.cause.iter_mut().chain(view.and_then(|view| view.cause.as_mut()));
            causes.for_each(|cause| HIDDEN_REASON.clone_into(cause));
        }
    }

    fn from_json(described: &Value, listed: &Value, sources: &[Source], service_id: &str) -> Self {
        let id = text(&described["id"]);
        let named = |names: &Value| {
            let source = |name: &Value| sources.iter().find(|source| *name == source.name);
            elements(names).filter_map(source).cloned().collect()
        };
        let error = |error: &Value| {
            (error["timestamp"].as_i64().unwrap_or_default(), text(&error["errorMessage"]))
        };
        let mut errors: Vec<_> = elements(&described["queryErrors"]).map(error).collect();
        errors.sort_by_key(|(time_ms, _)| std::cmp::Reverse(*time_ms));
        // Each server in the SQL cluster reports its own state.
        let hosts = described["ksqlHostQueryStatus"].as_object().into_iter().flatten();
        let states: Vec<_> = hosts.filter_map(|(_, state)| state.as_str()).collect();
        let worst = states
            .iter()
            .find(|state| **state == ERROR)
            .or_else(|| states.iter().find(|state| **state != RUNNING));
        let state = worst
            .copied()
            .or(states.first().copied())
            .or(described["state"].as_str())
            .unwrap_or("UNKNOWN")
            .to_owned();
        let latest = errors.first().filter(|_| state == ERROR).map(|(_, message)| message.clone());
        let lines = described["statistics"].as_str().unwrap_or_default().lines();
        let statistics = lines.filter_map(|line| line.split_once(": "));
        let dropped = |entry: &Value| DroppedRows {
            reason: text(&entry["reason"]),
            rows: entry["rows"].as_u64().unwrap_or_default(),
            last_drop_ms: entry["lastDropMs"].as_i64().unwrap_or_default(),
        };
        Self {
            dropped_rows: elements(&described["droppedRows"]).map(dropped).collect(),
            statistics: statistics
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            statement: text(&described["statementText"]),
            cause: listed["cause"].as_str().map(str::to_owned).or(latest),
            sources: named(&described["sources"]),
            sinks: named(&described["sinks"]),
            // ksqlDB does not report the application ID.
            group: described["applicationId"]
                .as_str()
                .map_or_else(|| format!("_confluent-ksql-{service_id}query_{id}"), str::to_owned),
            view: None,
            id,
            state,
            errors,
        }
    }
}

impl Catalog {
    fn from_json(entities: &Value, views: Vec<View>, service_id: &str) -> Self {
        let all =
            |list: &'static str| elements(entities).flat_map(move |item| elements(&item[list]));
        let source = |source: &Value| Source {
            name: text(&source["name"]),
            is_table: source["type"] == "TABLE",
            topic: text(&source["topic"]),
            key_format: text(&source["keyFormat"]),
            value_format: text(&source["valueFormat"]),
        };
        let mut sources: Vec<_> = all("streams").chain(all("tables")).map(source).collect();
        sources.sort_by(|item, other| item.name.cmp(&other.name));
        let materialized = views.iter().filter_map(View::as_source);
        let readable: Vec<_> = sources.iter().cloned().chain(materialized).collect();
        let query = |described: &Value| {
            let listed = all("queries").find(|listed| listed["id"] == described["id"]);
            let listed = listed.unwrap_or(&Value::Null);
            let query = Query::from_json(described, listed, &readable, service_id);
            let view = views.iter().find(|view| view.query_id() == Some(&query.id));
            Query { view: view.cloned(), ..query }
        };
        let mut described: Vec<_> = all("queryDescriptions").collect();
        described.sort_by_key(|described| described["id"].as_str());
        let (push, persistent): (Vec<_>, Vec<_>) =
            described.into_iter().partition(|described| described["queryType"] == "PUSH");
        let queries = persistent.into_iter().map(query).collect();
        let push_queries = push.into_iter().map(query).collect();
        let log = all("properties")
            .find(|property| property["name"] == LOG_TOPIC)
            .map(|property| text(&property["value"]))
            .filter(|name| !name.is_empty());
        let processing_log = log.unwrap_or_else(|| format!("{service_id}ksql_processing_log"));
        Self { queries, push_queries, sources, views, processing_log }
    }
}

/// Fetches all queries, views, streams and tables.
///
/// # Errors
/// Fails if the server does not respond or rejects the request.
pub async fn catalog(service: &Service) -> Result<Catalog, ServiceError> {
    let statements =
        "SHOW QUERIES; SHOW QUERIES EXTENDED; SHOW STREAMS; SHOW TABLES; SHOW PROPERTIES;";
    let (info, entities, views) =
        try_join3(service.get("/info"), send(service, statements), views::fetch(service)).await?;
    let service_id = text(&info["KsqlServerInfo"]["ksqlServiceId"]);
    Ok(Catalog::from_json(&entities, views, &service_id))
}

/// Sends statements other than `SELECT` and returns their results.
///
/// # Errors
/// Same as [`catalog`].
pub async fn send(service: &Service, statements: &str) -> Result<Value, ServiceError> {
    service.send(Method::POST, "/ksql", Some(&json!({ "ksql": statements }))).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_that_has_failed_on_one_server_has_failed() {
        let errors = json!([{"timestamp": 1, "errorMessage": "old"}, {"timestamp": 2, "errorMessage": "new"}]);
        let query = json!({
            "id": "CSAS_B_1", "sources": ["A"], "sinks": ["B"], "queryErrors": errors,
            "ksqlHostQueryStatus": {"a:8088": "RUNNING", "b:8088": "ERROR"},
        });
        let entities = json!([
            {"queryDescriptions": [query, {"id": "transient_1", "queryType": "PUSH"}]},
            {"streams": [{"name": "A", "topic": "a"}]},
            {"tables": [{"name": "B", "topic": "b", "type": "TABLE"}]},
        ]);
        let catalog = Catalog::from_json(&entities, Vec::new(), "shop_");
        let [query] = &catalog.queries[..] else { panic!("{catalog:?}") };
        assert!(query.has_failed() && query.sinks[0].is_table);
        assert_eq!((query.cause.as_deref(), query.topics()), (Some("new"), vec!["a".to_owned()]));
        assert_eq!(query.group, "_confluent-ksql-shop_query_CSAS_B_1");
        assert_eq!(catalog.push_queries[0].id, "transient_1");
        assert_eq!(catalog.processing_log, "shop_ksql_processing_log");
    }
}
