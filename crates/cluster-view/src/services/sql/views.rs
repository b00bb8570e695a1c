//! Fetches the views of a SQL server.

use ottla_http_client::StatusCode;
use serde_json::Value;

use super::{Source, send};
use crate::services::{Service, ServiceError, elements, text};

/// A plain or materialized view.
#[derive(Clone, Debug)]
pub struct View {
    pub name: String,
    pub statement: String,
    /// Absent for a plain view.
    pub materialization: Option<Materialization>,
}

/// The topic and the condition of a materialized view.
#[derive(Clone, Debug)]
pub struct Materialization {
    pub topic: String,
    /// A name such as [`super::RUNNING`] or [`super::INCOMPLETE`].
    pub status: String,
    /// Why the view needs attention.
    pub cause: Option<String>,
    /// Present if the view's text has another meaning in a new statement.
    pub note: Option<String>,
    /// Absent if the view's query has been terminated.
    pub query_id: Option<String>,
    pub source_topics: Vec<String>,
    /// The number of offsets that the view has not processed.
    pub lag: Option<i64>,
    pub state_bytes: Option<i64>,
    pub skipped_rows: Option<i64>,
    pub late_rows: Option<i64>,
    /// The partition that keeps the watermark from advancing.
    pub held_back_by: Option<String>,
}

impl View {
    #[must_use]
    pub fn query_id(&self) -> Option<&String> {
        self.materialization.as_ref()?.query_id.as_ref()
    }

    /// Returns the name and the topic of a materialized view.
    pub(super) fn as_source(&self) -> Option<Source> {
        let topic = self.materialization.as_ref()?.topic.clone();
        Some(Source { name: self.name.clone(), topic, ..Source::default() })
    }

    fn from_json(view: &Value) -> Self {
        let optional = |name: &str| view[name].as_str().map(str::to_owned);
        let materialization = optional("topic").map(|topic| Materialization {
            topic,
            status: text(&view["status"]),
            cause: optional("cause"),
            note: optional("note"),
            query_id: optional("queryId"),
            source_topics: elements(&view["sourceTopics"]).map(text).collect(),
            lag: view["lag"].as_i64(),
            state_bytes: view["stateBytes"].as_i64(),
            skipped_rows: view["skippedRows"].as_i64(),
            late_rows: view["lateRows"].as_i64(),
            held_back_by: optional("heldBackBy"),
        });
        Self { name: text(&view["name"]), statement: text(&view["statement"]), materialization }
    }
}

pub(super) async fn fetch(service: &Service) -> Result<Vec<View>, ServiceError> {
    match send(service, "SHOW VIEWS;").await {
        Ok(entities) => Ok(elements(&entities[0]["views"]).map(View::from_json).collect()),
        // ksqlDB does not know the statement.
        Err(ServiceError::Rejected { status: StatusCode::BAD_REQUEST, .. }) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}
