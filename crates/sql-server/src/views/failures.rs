//! Reads the number of a view's failed rows from its failure topic.
//!
//! The tasks of a view commit separately, so one of them can fail on half of a change while the other
//! half is still in a repartition topic. A new failure is therefore believed only if it is still there
//! once the view has processed everything that existed when the failure was found.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::{ConsumerConfig, Error, ErrorCode};
use ottla_sql::executor::FailedRows;
use ottla_sql::parser::quoted;
use ottla_sql::row_error::{ON_ERROR_PROPERTY, OnError};
use tokio::time::{Instant, timeout};

use super::{RunningView, catch_up, offsets};
use crate::persistent::ranges;
use crate::server::Server;

/// How long a check waits for the brokers, or for a transaction that a crash has left open.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// After this time, a new failure is believed although the view still has a backlog.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(3);

/// The part of a failure topic that this server has read.
#[derive(Default)]
pub(super) struct FailureCounts {
    by_task: BTreeMap<Bytes, FailedRows>,
    offset: i64,
    /// The start of the last check.
    checked_at: Option<Instant>,
    /// Whether the view has had failed rows ever since they were confirmed.
    is_confirmed: bool,
}

impl FailureCounts {
    fn total(&self) -> FailedRows {
        let mut total = FailedRows::default();
        self.by_task.values().for_each(|rows| total.add(rows.count, &rows.message));
        total
    }

    async fn read(&mut self, server: &Server, topic: &str) -> Result<(), Error> {
        // The topic is created when the view starts.
        let partitions = offsets::partitions(&server.admin, &[topic]).await?;
        let Some(partition) = partitions.first() else { return Ok(()) };
        let end = offsets::high_watermarks(&server.admin, &partitions).await?[partition];
        if end < self.offset {
            self.by_task.clear();
            self.offset = 0;
        }
        let client = server.config.client.clone();
        let config = ConsumerConfig { client, ..ConsumerConfig::new("", None) };
        ranges::read(&config, [(partition.clone(), self.offset..end)].into(), |record| {
            let rows = record.value.and_then(|value| FailedRows::decode(&value));
            self.by_task.extend(record.key.zip(rows));
        })
        .await?;
        self.offset = end;
        Ok(())
    }

    /// Reads the new records. If that takes too long, the counts stay as far as they are known.
    async fn refresh(&mut self, server: &Server, topic: &str) -> Result<(), Error> {
        let outcome = timeout(READ_TIMEOUT, Box::pin(self.read(server, topic))).await;
        let outcome = outcome.unwrap_or_else(|_| Err(ErrorCode::RequestTimedOut.into()));
        self.is_confirmed &= self.total().count > 0;
        match outcome {
            Err(error) if self.checked_at.is_some() || !self.by_task.is_empty() => {
                tracing::debug!(topic, %error, "cannot read a view's latest failed rows");
                Ok(())
            }
            outcome => outcome,
        }
    }
}

impl RunningView {
    pub fn on_error(&self, server: &Server) -> OnError {
        let metastore = server.metastore();
        let source = metastore.engine.catalog.sources.get(&self.name);
        source.and_then(|source| Some(source.view.as_ref()?.on_error)).unwrap_or_default()
    }

    /// Returns the view's own failed rows, as of at most `age_max` ago.
    pub async fn failed_rows(
        &self,
        server: &Server,
        age_max: Duration,
    ) -> Result<FailedRows, Error> {
        let monitor = &self.query.query.monitor;
        let Some(topic) = &monitor.failure_topic else { return Ok(FailedRows::default()) };
        let called_at = Instant::now();
        let mut counts = self.query.view.failures.lock().await;
        if counts.checked_at.is_some_and(|time| time + age_max > called_at) {
            return Ok(counts.total());
        }
        let started_at = Instant::now();
        counts.refresh(server, topic).await?;
        let may_be_intermediate = monitor.shuffle_depth > 0
            && self.query.state() == "RUNNING"
            && self.on_error(server) == OnError::Fail;
        if may_be_intermediate && !counts.is_confirmed && counts.total().count > 0 {
            let settled = Box::pin(catch_up::wait_with(server, self, &|_| {}));
            // Without the confirmation, the failure counts.
            let _ = timeout(CONFIRMATION_TIMEOUT, settled).await;
            counts.is_confirmed = true;
            counts.refresh(server, topic).await?;
        }
        counts.checked_at = Some(started_at);
        Ok(counts.total())
    }
}

/// Describes a view's failed rows in one line.
pub(crate) fn describe_failures(failed: &FailedRows) -> String {
    let cause = failed.message.replace('\n', " ");
    match failed.count {
        1 => format!("1 row has an error: {cause}"),
        count => format!("{count} rows have errors, such as: {cause}"),
    }
}

/// Says how to make a view with failed rows readable.
pub(crate) fn skip_hint(name: &str) -> String {
    format!(
        "The view recovers when the rows are corrected or deleted. To let all its readers go without \
         them, run ALTER MATERIALIZED VIEW {} SET ({ON_ERROR_PROPERTY}='skip');",
        quoted(name)
    )
}
