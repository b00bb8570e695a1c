//! Error handling for failed records (`errors.*`): retries, tolerance and logging.
//!
//! A retriable error, such as an outage of the schema registry, says nothing about the record. Unlike
//! in Kafka, it is therefore retried indefinitely unless the user has set `errors.retry.timeout`.

use std::fmt;
use std::time::Duration;

use ottla_client::ConsumerRecord;
use ottla_connect_api::config::Properties;
use ottla_connect_api::{BoxFuture, ConnectError, SourceRecord};
use ottla_connect_warnings::{resolve, retrying, skipped};
use ottla_time::ExponentialBackoff;
use tokio::time::{Instant, sleep};

use crate::store::TaskId;

/// The processing stage in which a record failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    KeyConverter,
    ValueConverter,
    HeaderConverter,
    Transformation,
    TaskPut,
}

impl Stage {
    /// Returns Kafka's name for the stage.
    pub fn name(self) -> &'static str {
        match self {
            Stage::KeyConverter => "KEY_CONVERTER",
            Stage::ValueConverter => "VALUE_CONVERTER",
            Stage::HeaderConverter => "HEADER_CONVERTER",
            Stage::Transformation => "TRANSFORMATION",
            Stage::TaskPut => "TASK_PUT",
        }
    }
}

/// A failure to report, whether or not the task continues.
pub struct RecordFailure<'a> {
    pub stage: Stage,
    /// Class of the converter or transform.
    pub class: &'a str,
    pub error: &'a ConnectError,
}

/// The record that caused a failure. The log shows only the position of a consumed record, but the
/// full contents of a source record.
pub enum FailedRecord<'a> {
    Consumed(&'a ConsumerRecord),
    Source(Option<&'a SourceRecord>),
}

impl fmt::Display for FailedRecord<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Consumed(record) => write!(
                formatter,
                ", where consumed record is {{topic='{}', partition={}, offset={}, timestamp={}}}",
                record.topic, record.partition, record.offset, record.timestamp
            ),
            Self::Source(None) => Ok(()),
            Self::Source(Some(SourceRecord { record, partition, offset })) => write!(
                formatter,
                ", where source record is = SourceRecord{{sourcePartition={partition}, sourceOffset={offset}}} \
                 ConnectRecord{{topic='{}', key={}, value={}}}",
                record.topic, record.key.value, record.value.value
            ),
        }
    }
}

/// The initial retry backoff, which doubles after each attempt.
const DELAY_MIN: Duration = Duration::from_millis(300);

/// The longest default backoff if `errors.retry.timeout` is not set, so that a task continues soon
/// after an outage.
const OUTAGE_DELAY_MAX_MS: i64 = 5000;

/// The subject of the warning about a converter or transform that is being retried.
pub const RETRY: &str = "record processing";

/// Reports that a record waits for a retry, until [`RETRY`] is resolved.
pub fn report_retry(error: &ConnectError) {
    retrying(RETRY, format!("cannot process a record, will retry: {}", with_causes(error)));
}

/// Formats an error and its causes on one line, without the exception classes.
pub fn with_causes(error: &ConnectError) -> String {
    let mut text = error.message.clone();
    for cause in error.causes() {
        if !text.contains(&cause.message) {
            text.extend([": ", cause.message.as_str()]);
        }
    }
    text
}

/// The `errors.*` settings.
#[derive(Clone, Debug)]
pub struct ErrorPolicy {
    /// `None` retries indefinitely.
    retry_timeout: Option<Duration>,
    retry_delay_max: Duration,
    /// Whether the caller, rather than this policy, retries indefinitely.
    defers_retries: bool,
    pub tolerates_all: bool,
    dead_letter_topic: Option<String>,
    logs: bool,
    logs_records: bool,
}

impl ErrorPolicy {
    /// Reads an already validated configuration.
    pub fn new(config: &Properties) -> Self {
        let number = |key: &str| config.get(key).and_then(|value| value.trim().parse::<i64>().ok());
        let flag = |key: &str| {
            config.get(key).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
        };
        let timeout_ms = number("errors.retry.timeout");
        let default_delay_ms = if timeout_ms.is_some() { 60_000 } else { OUTAGE_DELAY_MAX_MS };
        let delay_max_ms = number("errors.retry.delay.max.ms").unwrap_or(default_delay_ms);
        Self {
            retry_timeout: timeout_ms
                .and_then(|ms| u64::try_from(ms).ok())
                .map(Duration::from_millis),
            retry_delay_max: Duration::from_millis(delay_max_ms.max(0).unsigned_abs()),
            defers_retries: false,
            tolerates_all: config
                .get("errors.tolerance")
                .is_some_and(|value| value.trim() == "all"),
            dead_letter_topic: config
                .get("errors.deadletterqueue.topic.name")
                .map(|name| name.trim().to_owned())
                .filter(|name| !name.is_empty()),
            logs: flag("errors.log.enable"),
            logs_records: flag("errors.log.include.messages"),
        }
    }

    /// Makes the policy return a retriable error instead of retrying it indefinitely. A sink must
    /// keep polling while it waits, or it leaves its group.
    pub fn deferring_retries(self) -> Self {
        Self { defers_retries: self.retry_timeout.is_none(), ..self }
    }

    /// Counts a failed record as skipped if errors are tolerated, and logs it if
    /// `errors.log.enable` is set.
    pub fn report(&self, task: &TaskId, failure: &RecordFailure<'_>, record: FailedRecord<'_>) {
        if self.tolerates_all {
            let message = self.skip_message(failure, &record);
            skipped(&message, &message);
        }
        if !self.logs {
            return;
        }
        let record = if self.logs_records { record.to_string() } else { String::new() };
        tracing::error!(
            "Error encountered in task {task}. Executing stage '{}' with class '{}'{record}.\n{}",
            failure.stage.name(),
            failure.class,
            self.disclose(failure.error.clone()).trace()
        );
    }

    /// Returns an error as statuses and logs may show it: with a record's values only if
    /// `errors.log.include.messages` is set.
    pub fn disclose(&self, error: ConnectError) -> ConnectError {
        if self.logs_records { error.revealed() } else { error }
    }

    /// Describes a skipped record without its error, which may quote the record's contents.
    fn skip_message(&self, failure: &RecordFailure<'_>, record: &FailedRecord<'_>) -> String {
        let (origin, dead_letter_topic) = match record {
            FailedRecord::Consumed(record) => {
                (format!(" of topic {}", record.topic), self.dead_letter_topic.as_ref())
            }
            FailedRecord::Source(_) => (String::new(), None),
        };
        let hint = match dead_letter_topic {
            Some(topic) => format!("see the dead-letter topic {topic}"),
            None if self.logs => "see the worker's log".to_owned(),
            None => "set errors.log.enable=true to log the errors".to_owned(),
        };
        let stage = failure.stage.name();
        format!("skipped a record{origin} that failed in stage {stage}; hint: {hint}")
    }

    /// Copies a source record before it is transformed, if [`report`](Self::report) would need it.
    pub fn copy_for_log(&self, record: &SourceRecord) -> Option<SourceRecord> {
        (self.logs && self.logs_records).then(|| record.clone())
    }

    /// Runs an operation on a record, retrying retriable errors until the retry timeout. Returns
    /// `Ok(None)` if the operation failed and the record is skipped.
    ///
    /// # Errors
    /// Fails if the operation failed and errors are not tolerated. Only a
    /// [deferred](Self::deferring_retries) error is retriable.
    pub async fn attempt<T>(
        &self,
        stage: Stage,
        class: &str,
        mut operation: impl FnMut() -> Result<T, ConnectError>,
        report: &mut impl FnMut(RecordFailure<'_>),
    ) -> Result<Option<T>, ConnectError> {
        // Almost all operations succeed, and reading the clock costs as much as a small conversion.
        let mut error = match operation() {
            Ok(done) => return Ok(Some(done)),
            Err(error) => error,
        };
        let mut retry_budget = RetryBudget::new(self);
        while retry_budget.back_off(&error).await {
            match operation() {
                Ok(done) => return Ok(Some(done)),
                Err(next_error) => error = next_error,
            }
        }
        self.give_up(stage, class, error, report)
    }

    fn give_up<T>(
        &self,
        stage: Stage,
        class: &str,
        error: ConnectError,
        report: &mut impl FnMut(RecordFailure<'_>),
    ) -> Result<Option<T>, ConnectError> {
        if self.defers_retries && error.is_retriable() {
            return Err(error);
        }
        report(RecordFailure { stage, class, error: &error });
        self.tolerate(error).map(|()| None)
    }

    /// Swallows an error if `errors.tolerance` is `all`.
    ///
    /// # Errors
    /// Fails if errors are not tolerated.
    pub fn tolerate(&self, error: ConnectError) -> Result<(), ConnectError> {
        if self.tolerates_all {
            Ok(())
        } else {
            Err(ConnectError::connect("Tolerance exceeded in error handler").caused_by(error))
        }
    }

    /// Like [`attempt`](Self::attempt), for an asynchronous fetch that a conversion needs. `fetch`
    /// returns `None` if there is nothing to fetch.
    ///
    /// # Errors
    /// The same as for `attempt`. A configuration error, such as rejected credentials, is never
    /// tolerated, because every record would be skipped.
    pub async fn prepare<'a>(
        &self,
        stage: Stage,
        class: &str,
        fetch: impl Fn() -> Option<BoxFuture<'a, Result<(), ConnectError>>>,
        report: &mut impl FnMut(RecordFailure<'_>),
    ) -> Result<Option<()>, ConnectError> {
        let Some(mut pending) = fetch() else { return Ok(Some(())) };
        let mut retry_budget = RetryBudget::new(self);
        loop {
            let Err(error) = pending.await else { return Ok(Some(())) };
            if error.class == ConnectError::config("").class {
                return Err(error);
            }
            if !retry_budget.back_off(&error).await {
                return self.give_up(stage, class, error, report);
            }
            let Some(next) = fetch() else { return Ok(Some(())) };
            pending = next;
        }
    }
}

/// The backoff and remaining time for retries. The task has a warning from the first retry until
/// the budget is dropped.
struct RetryBudget<'a> {
    policy: &'a ErrorPolicy,
    started_at: Instant,
    backoff: ExponentialBackoff,
}

impl<'a> RetryBudget<'a> {
    fn new(policy: &'a ErrorPolicy) -> Self {
        let backoff = ExponentialBackoff::new(DELAY_MIN, policy.retry_delay_max);
        Self { policy, started_at: Instant::now(), backoff }
    }

    /// Sleeps before the next attempt. Returns `false` if there should be no further attempt.
    async fn back_off(&mut self, error: &ConnectError) -> bool {
        let timeout = self.policy.retry_timeout.unwrap_or(Duration::MAX);
        let remaining = timeout.saturating_sub(self.started_at.elapsed());
        if !error.is_retriable() || remaining.is_zero() || self.policy.defers_retries {
            return false;
        }
        report_retry(error);
        sleep(self.backoff.next_delay().min(remaining)).await;
        true
    }
}

impl Drop for RetryBudget<'_> {
    fn drop(&mut self) {
        if !self.policy.defers_retries {
            resolve(RETRY);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(pairs: &[(&str, &str)]) -> ErrorPolicy {
        let pairs = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        ErrorPolicy::new(&pairs.collect())
    }

    #[tokio::test(start_paused = true)]
    async fn retriable_failures_are_retried_until_the_timeout() {
        let retrying = policy(&[("errors.retry.timeout", "1000"), ("errors.tolerance", "all")]);
        let mut attempts = 0;
        let mut operation = || {
            attempts += 1;
            if attempts < 3 { Err(ConnectError::retriable("busy")) } else { Ok(attempts) }
        };
        let done = retrying.attempt(Stage::KeyConverter, "C", &mut operation, &mut |_| ()).await;
        assert_eq!(done, Ok(Some(3)));
        let mut reported = 0;
        let failing = || Err::<(), _>(ConnectError::retriable("busy"));
        let skipped =
            retrying.attempt(Stage::KeyConverter, "C", failing, &mut |_| reported += 1).await;
        assert_eq!((skipped, reported), (Ok(None), 1));
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_skips_a_record_only_after_an_explicit_timeout() {
        let tolerant = ("errors.tolerance", "all");
        for (policy, expected) in [
            (policy(&[]), Ok(Some(()))),
            (policy(&[tolerant]), Ok(Some(()))),
            (policy(&[tolerant]).deferring_retries(), Err(ConnectError::retriable("down"))),
            (policy(&[tolerant, ("errors.retry.timeout", "0")]).deferring_retries(), Ok(None)),
        ] {
            let end = Instant::now() + Duration::from_hours(1);
            let fetch = || {
                let failure = std::future::ready(Err(ConnectError::retriable("down")));
                (Instant::now() < end).then(|| Box::pin(failure) as BoxFuture<'_, _>)
            };
            assert_eq!(
                policy.prepare(Stage::KeyConverter, "C", fetch, &mut |_| ()).await,
                expected
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_whole_timeout_is_used_and_a_configuration_error_is_never_skipped() {
        let policy = policy(&[("errors.tolerance", "all"), ("errors.retry.timeout", "18000")]);
        let rejected = ConnectError::config("wrong password");
        for (error, expected) in
            [(ConnectError::retriable("down"), Ok(Some(()))), (rejected.clone(), Err(rejected))]
        {
            let end = Instant::now() + Duration::from_millis(17_999);
            let fetch = || {
                let failure = std::future::ready(Err(error.clone()));
                (Instant::now() < end).then(|| Box::pin(failure) as BoxFuture<'_, _>)
            };
            let prepared = policy.prepare(Stage::KeyConverter, "C", fetch, &mut |_| ()).await;
            assert_eq!(prepared, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_retried_failure_is_a_warning_until_it_ends() {
        let warnings = ottla_connect_warnings::Warnings::new("task");
        let busy = ConnectError::retriable("busy").caused_by(ConnectError::connect("503"));
        let operation = || warnings.list().pop().ok_or_else(|| busy.clone());
        let policy = policy(&[("errors.retry.timeout", "1000")]);
        let seen =
            warnings.scope(policy.attempt(Stage::KeyConverter, "C", operation, &mut |_| ())).await;
        assert_eq!(
            seen.unwrap().unwrap().message,
            "cannot process a record, will retry: busy: 503"
        );
        assert!(warnings.list().is_empty());
    }

    #[tokio::test]
    async fn the_first_failure_ends_a_task_that_tolerates_none() {
        let failing = || Err::<(), _>(ConnectError::data("no JSON"));
        let result = policy(&[]).attempt(Stage::ValueConverter, "C", failing, &mut |_| ()).await;
        let trace = result.expect_err("not tolerated").trace();
        let start = "org.apache.kafka.connect.errors.ConnectException: Tolerance exceeded in error handler\n";
        assert_eq!(
            trace,
            format!("{start}Caused by: org.apache.kafka.connect.errors.DataException: no JSON\n")
        );
    }
}
