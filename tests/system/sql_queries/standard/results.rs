//! Checks a view's topic and rows, and its query as a subscription and as a one-time query.

use std::time::Duration;

use ottla_client::admin::IsolationLevel;
use ottla_client::consumer::OffsetReset;
use ottla_client::{Consumer, ConsumerConfig, TopicPartition};
use ottla_sql_generator::{Case, Changes, Row, Value, compare_rows};
use serde_json::Value as Json;
use tokio::time::Instant;

use super::deployment::{Deployment, Message, Outcome};
use super::servers::Servers;
use crate::harness::wait::WAIT_TIMEOUT;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The number of rows that are also looked up by key.
const LOOKUPS: usize = 2;

/// The committed records of a result topic.
pub struct ResultTopic {
    consumer: Consumer,
    messages: Vec<Message>,
}

impl ResultTopic {
    pub async fn open(servers: &Servers, deployment: &Deployment<'_>) -> Outcome<Self> {
        let mut consumer = Consumer::new(ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            isolation: IsolationLevel::ReadCommitted,
            create_topics: false,
            ..ConsumerConfig::new(&servers.node.node.address.to_string(), None)
        })?;
        let view = deployment.view();
        let partition = |index| TopicPartition::new(view.format.topic.as_str(), index);
        consumer.assign(&(0..view.partitions).map(partition).collect::<Vec<_>>()).await?;
        Ok(Self { consumer, messages: Vec::new() })
    }

    /// Reads until the result is correct and no further record is available.
    pub async fn check(&mut self, deployment: &Deployment<'_>) -> Outcome<()> {
        retry(async || {
            loop {
                let records = self.consumer.poll(POLL_INTERVAL).await?;
                if records.is_empty() {
                    break;
                }
                self.messages.extend(records.into_iter().map(|record| Message {
                    topic: deployment.case.view.as_str().into(),
                    partition: record.partition,
                    timestamp: record.timestamp,
                    key: record.key,
                    value: record.value,
                }));
            }
            let rows = deployment.read_result(self.messages.iter().cloned())?;
            Ok(compare_rows(&rows, &deployment.case.expected.continuous)?)
        })
        .await
    }
}

/// Scans the view, and looks up some of its keys.
pub async fn check_select(servers: &Servers, deployment: &Deployment<'_>) -> Outcome<()> {
    let case = deployment.case;
    // A store is unavailable while its task is being restored.
    let check = async |statement: &str, expected: &[Row]| {
        retry(async || Ok(compare_rows(&rows(servers, case, statement).await?, expected)?))
            .await
            .map_err(|error| format!("{statement} {error}"))
    };
    let all = &case.expected.continuous;
    check(&format!("SELECT * FROM {};", case.view), all).await?;
    let Some(key) = deployment.visible_key() else { return Ok(()) };
    for row in all.iter().rev().take(LOOKUPS) {
        let Some(statement) = case.lookup_statement(&key, row) else { continue };
        check(&statement, std::slice::from_ref(row)).await?;
    }
    Ok(())
}

/// Reads a subscription until its changes amount to the correct result.
pub async fn check_subscription(servers: &Servers, deployment: &Deployment<'_>) -> Outcome<()> {
    let case = deployment.case;
    let mut stream = servers.select(case, &case.subscribe_statement()).await?;
    let mut changes = Changes::new(deployment.visible_key());
    while let Err(difference) = compare_rows(&changes.rows(), &case.expected.continuous) {
        let change = stream.next().await.map_err(|error| format!("{error}: {difference}"))?;
        let change = change.ok_or("the query ended")?;
        changes.apply(to_row(&change.columns), change.is_tombstone);
    }
    Ok(())
}

pub async fn check_one_time(servers: &Servers, case: &Case) -> Outcome<()> {
    Ok(case.check_one_time(&rows(servers, case, &case.one_time_statement()).await?)?)
}

async fn rows(servers: &Servers, case: &Case, statement: &str) -> Outcome<Vec<Row>> {
    let mut stream = servers.select(case, statement).await?;
    let mut rows = Vec::new();
    while let Some(change) = stream.next().await? {
        rows.push(to_row(&change.columns));
    }
    Ok(rows)
}

pub fn to_row(columns: &[Json]) -> Row {
    let value = |json: &Json| match json {
        Json::Null => Value::Null,
        Json::Bool(value) => i64::from(*value).into(),
        Json::String(text) => {
            parse_timestamp(text).map_or_else(|| Value::Text(text.clone()), Value::from)
        }
        number => number.as_f64().expect("all other generated types are numeric").into(),
    };
    columns.iter().map(value).collect()
}

/// Returns the milliseconds of a `TIMESTAMP`.
fn parse_timestamp(text: &str) -> Option<i64> {
    let instant = text.parse::<jiff::Timestamp>().or_else(|_| format!("{text}Z").parse());
    Some(instant.ok()?.as_millisecond())
}

/// Repeats a check until it passes, or returns its last error after the timeout.
async fn retry(mut check: impl AsyncFnMut() -> Outcome<()>) -> Outcome<()> {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    let mut ticks = tokio::time::interval(POLL_INTERVAL * 5);
    loop {
        ticks.tick().await;
        let outcome = check().await;
        if outcome.is_ok() || Instant::now() >= deadline {
            return outcome;
        }
    }
}
