//! Confirms that a thread still belongs to its group while it writes the rounds of an atomic commit.
//!
//! Without transactions, the brokers accept the writes of a thread that was frozen for longer than
//! its session, and those writes would overwrite the state of its tasks' new owner. The thread
//! therefore treats its session as a lease. It passes records to the producer only within a third of
//! the session timeout after a confirmation, and the producer discards them after the other two
//! thirds. This cannot stop a request that the producer has already passed to its connection.

use std::time::Duration;

use ottla_client::wire::Message as _;
use ottla_client::wire::messages::HeartbeatRequest;
use ottla_client::{ApiError, Cluster, Consumer, ErrorCode, GroupMetadata, ProducerConfig, Target};
use ottla_streams_core::{Result, StreamsConfig};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::ThreadHandle;
use crate::errors::client_error;

/// How long a confirmation is reused. A member can also be removed before its session expires.
const CONFIRMATION_AGE_MAX: Duration = Duration::from_secs(3);

pub(super) struct Membership {
    /// Not the consumer's cluster, whose connection to the coordinator is blocked during a join.
    cluster: Cluster,
    lease: Duration,
    has_streams_group: bool,
    /// When the last confirmation that succeeded was started.
    confirmed_at: Mutex<Option<Instant>>,
}

impl Membership {
    pub fn new(cluster: Cluster, session_timeout: Duration, has_streams_group: bool) -> Self {
        let lease = lease(session_timeout);
        Self { cluster, lease, has_streams_group, confirmed_at: Mutex::default() }
    }

    /// Returns the time until which records may be passed to the producer. Fails if the thread has
    /// been removed from the group. `consumer` is `None` inside the rebalance listener.
    pub async fn confirm(
        &self,
        thread: &ThreadHandle,
        consumer: Option<&mut Consumer>,
    ) -> Result<Instant> {
        let now = Instant::now();
        if let Some(confirmed_at) = *self.confirmed_at.lock()
            && now - confirmed_at < CONFIRMATION_AGE_MAX.min(self.lease)
        {
            return Ok(confirmed_at + self.lease);
        }
        match consumer {
            Some(consumer) if self.has_streams_group => repeat_commit(consumer).await?,
            consumer => self.heartbeat(thread, consumer).await?,
        }
        *self.confirmed_at.lock() = Some(now);
        Ok(now + self.lease)
    }

    /// Renews the session in a classic group. Unlike an offset commit, this works during a rebalance.
    async fn heartbeat(
        &self,
        thread: &ThreadHandle,
        consumer: Option<&mut Consumer>,
    ) -> Result<()> {
        let is_joining = consumer.as_deref().is_some_and(Consumer::is_rebalancing);
        let mut retry = self.cluster.retry("Heartbeat");
        loop {
            let group = current_group(thread, consumer.as_deref())?;
            let target = Target::Group(group.group_id.clone());
            let build = |version| HeartbeatRequest {
                group_id: group.group_id.clone(),
                generation_id: group.generation,
                member_id: group.member_id.clone(),
                group_instance_id: group.instance_id.clone().filter(|_| version >= 3),
                ..HeartbeatRequest::default()
            };
            let versions = HeartbeatRequest::VERSIONS;
            let sent = self.cluster.attempt(&target, &versions, &build, None).await;
            let checked =
                sent.and_then(|(response, _)| Ok(ApiError::check(response.error_code, None)?));
            let Err(error) = checked else { return Ok(()) };
            let retried = match error.code() {
                Some(ErrorCode::RebalanceInProgress) => return Ok(()),
                // The response with the new generation is on its way.
                Some(ErrorCode::IllegalGeneration) if is_joining => retry.pause(error).await,
                _ => {
                    self.cluster.invalidate_on_error(&target, &error);
                    retry.again(error).await
                }
            };
            retried.map_err(|error| client_error(&error))?;
        }
    }
}

/// Returns the identity under which a thread owns its tasks.
///
/// A join starts a new generation long before the thread polls its assignment, and the coordinator
/// rejects the old generation from then on. Rebalances are cooperative, so a member that has kept its
/// ID still owns its tasks in the new generation.
pub(super) fn current_group(
    thread: &ThreadHandle,
    consumer: Option<&Consumer>,
) -> Result<GroupMetadata> {
    let assigned = thread.group()?;
    let joining = consumer.filter(|consumer| consumer.is_rebalancing());
    let joined = joining.and_then(Consumer::group_metadata).filter(|joined| {
        joined.member_id == assigned.member_id && joined.generation > assigned.generation
    });
    Ok(joined.unwrap_or(assigned))
}

/// Makes a producer discard the records that it has not sent when the session may have expired.
/// Returns a warning for each of the user's `settings` that this overrides.
pub(super) fn limit_delivery(
    config: &mut ProducerConfig,
    session_timeout: Duration,
    settings: &StreamsConfig,
) -> Vec<String> {
    let lease = lease(session_timeout);
    let delivery_max = session_timeout.saturating_sub(lease);
    let mut warnings = Vec::new();
    for (name, value, limit) in [
        ("delivery.timeout.ms", &mut config.delivery_timeout, delivery_max),
        ("linger.ms", &mut config.linger, lease),
    ] {
        let is_set =
            settings.settings().any(|(key, _)| key.trim_start_matches("producer.") == name);
        if is_set && *value > limit {
            warnings.push(format!(
                "{name} is lowered from {} to {}, because at-least-once state must be written \
                 before the group session expires. Raise session.timeout.ms, or use exactly_once_v2.",
                value.as_millis(),
                limit.as_millis()
            ));
        }
        *value = limit.min(*value);
    }
    warnings
}

fn lease(session_timeout: Duration) -> Duration {
    session_timeout / 3
}

/// Commits the already committed offsets again, which only a member can do.
async fn repeat_commit(consumer: &mut Consumer) -> Result<()> {
    let partitions = consumer.assignment();
    let offsets = consumer.committed_topic_offsets(&partitions).await;
    let offsets = offsets.map_err(|error| client_error(&error))?;
    consumer.commit_topic_offsets(&offsets).await.map_err(|error| client_error(&error))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::sync::Arc;

    use ottla_streams_core::task::ProducerRecord;

    use super::*;
    use crate::thread::output::RecordCollector;

    #[tokio::test]
    async fn records_do_not_outlive_the_session() {
        let broker = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let mut config = ProducerConfig::new(&broker.local_addr().expect("bound").to_string());
        let session_timeout = Duration::from_secs(45);
        config.linger = session_timeout;
        let settings = StreamsConfig::new([("producer.delivery.timeout.ms", "120000")]);
        let warnings = limit_delivery(&mut config, session_timeout, &settings);
        assert!(
            matches!(&warnings[..], [only] if only.contains("120000 to 30000")),
            "{warnings:?}"
        );
        assert!(limit_delivery(&mut config, session_timeout, &settings).is_empty());
        config.linger = Duration::ZERO;
        assert!(lease(session_timeout) + config.delivery_timeout <= session_timeout);

        let thread = Arc::new(ThreadHandle::new("thread".to_owned(), 1, 0));
        let streams = StreamsConfig::new([("application.id", "app")]);
        let mut output = RecordCollector::new(config, &streams, thread).expect("valid");
        let mut round = vec![ProducerRecord {
            topic: "changelog".into(),
            partition: Some(0),
            partition_by: None,
            key: None,
            value: None,
            timestamp: None,
            headers: Vec::new(),
        }];
        output.send_until(&mut round, Some(Instant::now())).await.expect("nothing is sent");
        assert_eq!(round.len(), 1, "the record waits for the next confirmation");
    }
}
