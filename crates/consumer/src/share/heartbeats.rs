//! Share group membership: the heartbeat task that joins the group and tracks the assignment, and
//! the leave request.
//!
//! Share groups have no revocation step, and locks belong to share sessions, so a new assignment
//! only changes what is fetched next.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::cluster::Backoff;
use ottla_client_core::{ApiError, Error, Target};
use ottla_wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use ottla_wire::{ErrorCode, Message, TopicIdPartition};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::shared::Shared;

const JOIN_GROUP_EPOCH: i32 = 0;
const LEAVE_GROUP_EPOCH: i32 = -1;

/// Initial delay after a heartbeat that carries a subscription. It doubles up to the group's
/// heartbeat interval. The coordinator assigns partitions only after initializing them, which takes
/// far less than a full interval.
const INITIAL_INTERVAL: Duration = Duration::from_millis(100);

const UNSUPPORTED: &str = "The cluster does not support the share group protocol. To use share groups, the cluster \
     must have the share group protocol enabled.";

/// Membership state shared between polls and the heartbeat task.
pub(super) struct Membership {
    pub(super) state: Mutex<MemberState>,
    /// Wakes the task when the subscription changes, or on the first poll after the member has
    /// left.
    pub(super) changed: Notify,
}

pub(super) struct MemberState {
    pub(super) topics: BTreeSet<String>,
    pub(super) assignment: BTreeSet<TopicIdPartition>,
    polled_at: Instant,
    /// Whether `max.poll.interval.ms` has passed without a poll.
    has_left: bool,
}

impl Membership {
    pub(super) fn new() -> Self {
        let topics = BTreeSet::new();
        let assignment = BTreeSet::new();
        let state = MemberState { topics, assignment, polled_at: Instant::now(), has_left: false };
        Self { state: Mutex::new(state), changed: Notify::new() }
    }

    pub(super) fn record_poll(&self) {
        let mut state = self.state.lock();
        state.polled_at = Instant::now();
        if std::mem::take(&mut state.has_left) {
            self.changed.notify_one();
        }
    }
}

/// The heartbeat task.
pub(super) struct Heartbeats {
    shared: Arc<Shared>,
    membership: Arc<Membership>,
    epoch: i32,
    /// The subscription that the coordinator is known to have.
    reported: Option<BTreeSet<String>>,
    pause: Duration,
    failures: u32,
}

impl Heartbeats {
    pub(super) fn new(shared: Arc<Shared>, membership: Arc<Membership>) -> Self {
        Self {
            shared,
            membership,
            epoch: JOIN_GROUP_EPOCH,
            reported: None,
            pause: INITIAL_INTERVAL,
            failures: 0,
        }
    }

    /// Sends heartbeats until the task is aborted.
    pub(super) async fn run(mut self) {
        let mut due = Instant::now();
        loop {
            let polled_at = self.membership.state.lock().polled_at;
            let poll_time_left =
                self.shared.config.poll_interval_max.saturating_sub(polled_at.elapsed());
            let delay = due.saturating_duration_since(Instant::now());
            if poll_time_left.is_zero() {
                self.leave_until_polled(polled_at).await;
                due = Instant::now();
            } else if delay.is_zero() {
                let delay = self.send_heartbeat().await;
                due = Instant::now() + delay;
            } else {
                let changed = self.membership.changed.notified();
                if tokio::time::timeout(delay.min(poll_time_left), changed).await.is_ok() {
                    due = Instant::now();
                }
            }
        }
    }

    /// Sends a heartbeat and returns the time until the next one.
    async fn send_heartbeat(&mut self) -> Duration {
        let topics = self.membership.state.lock().topics.clone();
        // After a failure, resend the topics, which also makes the coordinator resend the
        // assignment.
        let is_reported = self.reported.take().is_some_and(|reported| reported == topics);
        let names = (!is_reported).then(|| topics.iter().cloned().collect());
        let response = match send(&self.shared, self.epoch, names).await {
            Ok(response) => response,
            Err(error) => return self.handle_error(error),
        };
        self.epoch = response.member_epoch;
        self.reported = Some(topics);
        self.failures = 0;
        if let Some(assignment) = response.assignment {
            let partitions = assignment.topic_partitions.iter().flat_map(|topic| {
                topic
                    .partitions
                    .iter()
                    .map(|partition| TopicIdPartition::new(topic.topic_id, *partition))
            });
            self.membership.state.lock().assignment = partitions.collect();
            self.shared.changed.notify_one();
        }
        let interval_ms = u64::try_from(response.heartbeat_interval_ms).unwrap_or(0).max(1);
        let delay = if is_reported { self.pause * 2 } else { INITIAL_INTERVAL };
        self.pause = delay.min(Duration::from_millis(interval_ms));
        self.pause
    }

    fn handle_error(&mut self, error: Error) -> Duration {
        let config = &self.shared.config;
        self.failures = self.failures.saturating_add(1);
        let backoff = Backoff::new(config.client.retry_backoff, config.client.retry_backoff_max);
        let delay = backoff.after(self.failures, self.shared.cluster.random().next_u64());
        match error.code() {
            // If the group is not found, it was deleted after this member's session timed out.
            Some(
                ErrorCode::FencedMemberEpoch
                | ErrorCode::UnknownMemberId
                | ErrorCode::GroupIdNotFound,
            ) if self.epoch != JOIN_GROUP_EPOCH => {
                tracing::warn!(group = %config.group_id, %error, "member fenced by the coordinator, will rejoin");
                self.reset_membership();
            }
            Some(code @ ErrorCode::UnsupportedVersion) => {
                let rejection = ApiError { code, message: Some(UNSUPPORTED.to_owned()) };
                self.shared.report("ShareGroupHeartbeat", &rejection.into());
            }
            // Do not warn about a coordinator that is merely starting. Warn occasionally if it
            // stays unavailable.
            _ if error.is_retriable() && self.failures >= 8 && self.failures.is_power_of_two() => {
                tracing::warn!(group = %config.group_id, %error, "ShareGroupHeartbeat failed, will retry");
            }
            _ => self.shared.report("ShareGroupHeartbeat", &error),
        }
        delay
    }

    /// Leaves the group and waits for the next poll after `polled_at`.
    async fn leave_until_polled(&mut self, polled_at: Instant) {
        tracing::warn!(
            group = %self.shared.config.group_id,
            "max.poll.interval.ms exceeded between two polls, leaving the group"
        );
        self.reset_membership();
        self.membership.state.lock().has_left = true;
        leave(&self.shared).await;
        while self.membership.state.lock().polled_at == polled_at {
            self.membership.changed.notified().await;
        }
    }

    fn reset_membership(&mut self) {
        self.epoch = JOIN_GROUP_EPOCH;
        self.reported = None;
        self.membership.state.lock().assignment.clear();
    }
}

/// Sends the leave heartbeat. If that fails, the coordinator removes the member when its session
/// times out.
pub(super) async fn leave(shared: &Shared) {
    let mut result = send(shared, LEAVE_GROUP_EPOCH, None).await;
    // The coordinator may have moved since the last heartbeat.
    if result.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::NotCoordinator)) {
        result = send(shared, LEAVE_GROUP_EPOCH, None).await;
    }
    if let Err(error) = result {
        tracing::debug!(%error, group = %shared.config.group_id, "leaving the group failed");
    }
}

async fn send(
    shared: &Shared,
    member_epoch: i32,
    topics: Option<Vec<String>>,
) -> Result<ShareGroupHeartbeatResponse, Error> {
    let Shared { cluster, config, member_id, .. } = shared;
    let rack = &config.client.rack;
    let build = |_| ShareGroupHeartbeatRequest {
        group_id: config.group_id.clone(),
        member_id: member_id.clone(),
        member_epoch,
        rack_id: (topics.is_some() && !rack.is_empty()).then(|| rack.clone()),
        subscribed_topic_names: topics.clone(),
        ..ShareGroupHeartbeatRequest::default()
    };
    let target = Target::Group(config.group_id.clone());
    let versions = <ShareGroupHeartbeatRequest as Message>::VERSIONS;
    let attempt = cluster.attempt(&target, &versions, &build, None).await;
    let checked = attempt.and_then(|(response, _)| {
        ApiError::check(response.error_code, response.error_message.clone())?;
        Ok(response)
    });
    checked.inspect_err(|error| cluster.invalidate_on_error(&target, error))
}
