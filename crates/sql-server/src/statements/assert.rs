//! `ASSERT`, which waits until a topic or schema exists or no longer exists.

use std::sync::Arc;
use std::time::Duration;

use ottla_sql::json::Json;
use ottla_sql::parser::property;
use ottla_sql::parser::syntax::{Assertion, AssertionTarget, Properties};
use tokio::time::Instant;

use super::Session;
use crate::error::{ASSERTION_FAILED, ApiError, SERVER_ERROR};
use crate::json::{number, object, text};
use crate::server::Server;

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) async fn run(
    server: &Arc<Server>,
    assertion: &Assertion,
    session: &Session,
) -> Result<Json, ApiError> {
    let key = match assertion.subject {
        AssertionTarget::Topic(..) => "ksql.assert.topic.default.timeout.ms",
        AssertionTarget::Schema(..) => "ksql.assert.schema.default.timeout.ms",
    };
    let default = session.properties.get(key).cloned().unwrap_or_else(|| server.setting(key));
    let default = default.parse().unwrap_or(1000);
    let timeout = assertion.timeout.map_or(default, |timeout| u64::try_from(timeout).unwrap_or(0));
    let deadline = Instant::now() + Duration::from_millis(timeout);
    loop {
        let error = match &assertion.subject {
            AssertionTarget::Topic(name, expected) => {
                check_topic(server, name, expected, assertion.exists).await?
            }
            AssertionTarget::Schema(subject, id) => {
                check_schema(server, subject.as_deref(), *id, assertion.exists).await?
            }
        };
        let Some(error) = error else { break };
        if Instant::now() >= deadline {
            return Err(ApiError::new(ASSERTION_FAILED, error));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let exists = Json::Boolean(assertion.exists);
    Ok(match &assertion.subject {
        AssertionTarget::Topic(name, _) => {
            object([("@type", text("assert_topic")), ("topicName", text(name)), ("exists", exists)])
        }
        AssertionTarget::Schema(subject, id) => object([
            ("@type", text("assert_schema")),
            ("subject", Json::text_or_null(subject.clone())),
            ("id", id.map_or(Json::Null, number)),
            ("exists", exists),
        ]),
    })
}

async fn check_topic(
    server: &Server,
    name: &str,
    expected: &Properties,
    exists: bool,
) -> Result<Option<String>, ApiError> {
    let topics = server.topics().await?;
    let Some(size) = topics.get(name) else {
        return Ok(exists.then(|| format!("Topic {name} does not exist")));
    };
    if !exists {
        return Ok(Some(format!("Topic {name} exists")));
    }
    for (key, found) in
        [("PARTITIONS", i64::from(size.partitions)), ("REPLICAS", i64::from(size.replicas))]
    {
        if let Some(expected) =
            property(expected, key).filter(|expected| expected.as_i64() != Some(found))
        {
            let error = format!(
                "Mismatched configuration for topic {name}: For config {}, expected {expected} got {found}",
                key.to_lowercase()
            );
            return Ok(Some(error));
        }
    }
    Ok(None)
}

async fn check_schema(
    server: &Server,
    subject: Option<&str>,
    id: Option<i64>,
    exists: bool,
) -> Result<Option<String>, ApiError> {
    let schemas = server.metastore().engine.schemas.clone();
    let name = subject.map(str::to_owned);
    let look_up = move || {
        name.as_ref().is_none_or(|name| schemas.latest(name).is_some())
            && id.is_none_or(|id| u32::try_from(id).is_ok_and(|id| schemas.by_id(id).is_some()))
    };
    let is_registered = tokio::task::spawn_blocking(look_up)
        .await
        .map_err(|error| ApiError::new(SERVER_ERROR, format!("Error while asserting: {error}")))?;
    if is_registered == exists {
        return Ok(None);
    }
    let words =
        [subject.map(|subject| format!("subject name {subject}")), id.map(|id| format!("id {id}"))];
    let words: Vec<_> = words.into_iter().flatten().collect();
    let error = if exists { "does not exist" } else { "exists" };
    Ok(Some(format!("Schema with {} {error}", words.join(" and "))))
}
