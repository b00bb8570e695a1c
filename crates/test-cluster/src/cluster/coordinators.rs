//! Forces events on groups, and runs the work that is due after the clock has advanced.

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::Broker;
use ottla_group_coordinator::Disruption;
use ottla_wire::ErrorCode;
use ottla_world::Clock as _;
use tokio::time::Instant;

use super::Cluster;
use crate::error::Error;
use crate::poller::Poller;

/// How long expiration may take while a node is stopped.
const DEGRADED_TIMEOUT: Duration = Duration::from_secs(2);

const OFFSETS_TOPIC: &str = "__consumer_offsets";

impl Cluster {
    /// Forces a rebalance or a session timeout on a group.
    pub(crate) async fn disrupt_group(
        &self,
        group_id: &str,
        disruption: Disruption,
    ) -> Result<(), Error> {
        let subject = format!("the coordinator of group {group_id}");
        let mut poller = Poller::new(&subject);
        loop {
            for broker in self.running() {
                let id = group_id.to_owned();
                let result =
                    broker.run(|broker| async move { broker.disrupt_group(&id, disruption).await });
                match result.await {
                    Ok(()) => return Ok(()),
                    Err(ErrorCode::GroupIdNotFound) => {
                        return Err(Error::NotFound(format!("unknown group {group_id}")));
                    }
                    Err(ErrorCode::UnknownMemberId) => {
                        return Err(Error::Conflict(format!("group {group_id} has no members")));
                    }
                    Err(code) if code.is_retriable() => {}
                    Err(code) => {
                        return Err(Error::cannot(format!("change group {group_id}"), code.name()));
                    }
                }
            }
            let image = self.image()?;
            let offsets = image.topics.by_name(OFFSETS_TOPIC).into_iter();
            if offsets.flat_map(|topic| topic.partitions.values()).any(|one| one.leader.0 < 0) {
                return Err(Error::Conflict(format!(
                    "{OFFSETS_TOPIC} has no leader, because the nodes with its records are not running"
                )));
            }
            poller.pause().await?;
        }
    }

    /// Advances the wall clock, and runs everything that has become due.
    pub(crate) async fn advance_clock(&self, by: Duration) -> Result<(), Error> {
        self.clock.advance(by)?;
        // Retention and compaction skip a log that is being recovered.
        self.wait_for_recovery().await?;
        // An open transaction holds back both offset expiration and compaction, so it ends first.
        self.repeat_on_brokers("timed-out transactions to be aborted", |broker| async move {
            broker.expire_transactions().await
        })
        .await?;
        self.repeat_on_brokers("expired offsets to be deleted", |broker| async move {
            broker.expire_offsets().await
        })
        .await?;
        for broker in self.running() {
            let worker = broker.run(|broker| async move { broker.maintain_logs() }).await;
            worker.map_err(|error| Error::cannot("start a thread", error))?.finished().await;
        }
        self.tier_segments().await
    }

    /// Copies and expires the segments of tiered topics, and then applies their local retention.
    async fn tier_segments(&self) -> Result<(), Error> {
        let since = Instant::now();
        self.repeat_on_brokers("remote segments to be copied and expired", |broker| async move {
            broker.replicas.request_tiering_round(since)
        })
        .await?;
        let now_ms = self.clock.now_ms();
        for broker in self.running() {
            broker.run(|broker| async move { broker.replicas.run_retention(now_ms) }).await;
        }
        Ok(())
    }

    /// Runs `step` on each running broker until it returns true. While a node is stopped, the work
    /// may need an unavailable partition. It is then left to the broker's own schedule.
    async fn repeat_on_brokers<F>(
        &self,
        subject: &str,
        step: impl Fn(Arc<Broker>) -> F,
    ) -> Result<(), Error>
    where
        F: Future<Output = bool> + Send + 'static,
    {
        let is_degraded = self.running().count() < self.brokers.len();
        for broker in self.running() {
            let mut poller = Poller::new(subject);
            if is_degraded {
                poller = poller.with_timeout(DEGRADED_TIMEOUT);
            }
            while !broker.run(&step).await {
                match poller.pause().await {
                    Ok(()) => {}
                    Err(error) if is_degraded => {
                        tracing::warn!("{error}; hint: start the stopped nodes");
                        break;
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }
}
