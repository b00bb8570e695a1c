//! The heartbeat loop for groups with server-side assignment (KIP-848, KIP-1071). It handles
//! timing, retries and the end of the membership.
//!
//! Each group protocol supplies the actual requests through `HeartbeatProtocol`.

use std::time::Duration;

use ottla_client_core::cluster::Backoff;
use ottla_client_core::{ApiError, Cluster, Error};
use ottla_wire::ErrorCode;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::{GroupMetadata, Membership};
use crate::config::ConsumerConfig;

/// The member epoch sent to leave the group.
const LEAVE_GROUP_EPOCH: i32 = -1;
/// The member epoch that a static member sends to leave temporarily, keeping its assignment until
/// it returns.
const STATIC_LEAVE_GROUP_EPOCH: i32 = -2;

/// Why a membership ended.
#[derive(Clone, Debug)]
pub(crate) enum MembershipEnd {
    /// The coordinator fenced the member, which may join again.
    Fenced,
    /// `max.poll.interval.ms` passed without a poll, so the member left the group.
    PollTimeout,
    /// The coordinator rejected the member with a fatal error.
    Rejected(Error),
}

/// The heartbeat behavior specific to a group type.
pub(crate) trait HeartbeatProtocol {
    /// Returns whether to send a heartbeat before the next one is due.
    fn has_unreported_changes(&self) -> bool;

    /// Sends a heartbeat and returns the time until the next one.
    async fn send_heartbeat(&self) -> Result<Duration, Error>;

    /// Sends the leave heartbeat.
    async fn leave(&self);

    /// Returns the error message for a cluster that does not support the request.
    fn unsupported(error: &Error) -> &'static str;
}

/// The heartbeat loop for a single membership.
pub(crate) struct HeartbeatLoop<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) config: &'a ConsumerConfig,
    pub(crate) membership: &'a Membership,
    /// Notified when the member has changes to report.
    pub(crate) changed: &'a Notify,
}

impl HeartbeatLoop<'_> {
    /// Sends heartbeats until the membership ends.
    pub(crate) async fn run<P: HeartbeatProtocol>(&self, protocol: &P) -> MembershipEnd {
        let client = &self.config.client;
        let backoff = Backoff::new(client.retry_backoff, client.retry_backoff_max);
        let mut due = Instant::now();
        let mut failures = 0;
        let ended = loop {
            self.wait(due, failures).await;
            if self.membership.polled_at().elapsed() >= self.config.poll_interval_max {
                tracing::warn!(
                    group = %self.membership.metadata().group_id,
                    "max.poll.interval.ms exceeded between two polls, leaving the group"
                );
                protocol.leave().await;
                break MembershipEnd::PollTimeout;
            }
            let has_changes = failures == 0 && protocol.has_unreported_changes();
            if Instant::now() < due && !has_changes {
                continue;
            }
            match protocol.send_heartbeat().await {
                Ok(interval) => {
                    failures = 0;
                    due = Instant::now() + interval;
                }
                Err(error) => {
                    // Keep the membership while authentication is failing. Polls report the
                    // failure.
                    let ended = membership_end::<P>(&error).filter(|ended| {
                        matches!(ended, MembershipEnd::Fenced) || !self.cluster.is_transient(&error)
                    });
                    if let Some(ended) = ended {
                        break ended;
                    }
                    tracing::debug!(%error, "heartbeat failed");
                    self.cluster.invalidate_on_error(&self.membership.target(), &error);
                    failures += 1;
                    let random = self.cluster.random().next_u64();
                    due = Instant::now() + backoff.after(failures, random);
                }
            }
        };
        self.membership.mark_left();
        ended
    }

    /// Waits until a heartbeat is due, the member state changes or `max.poll.interval.ms` has passed.
    async fn wait(&self, due: Instant, failures: u32) {
        let poll_deadline = self.membership.polled_at() + self.config.poll_interval_max;
        tokio::select! {
            () = tokio::time::sleep_until(due.min(poll_deadline)) => {}
            // After a failure, changes wait for the backoff as well.
            () = self.changed.notified(), if failures == 0 => {}
        }
    }
}

/// Returns the member epoch for the leave heartbeat. A dynamic member leaves permanently, and a
/// static member leaves temporarily.
pub(crate) fn leaving_epoch(metadata: &GroupMetadata) -> i32 {
    if metadata.instance_id.is_some() { STATIC_LEAVE_GROUP_EPOCH } else { LEAVE_GROUP_EPOCH }
}

/// Returns how an error ends the membership, or `None` if the next heartbeat may succeed.
fn membership_end<P: HeartbeatProtocol>(error: &Error) -> Option<MembershipEnd> {
    match error.code() {
        Some(ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId) => {
            tracing::warn!(%error, "member fenced by the coordinator, will rejoin");
            Some(MembershipEnd::Fenced)
        }
        Some(code @ ErrorCode::UnsupportedVersion) => {
            let rejection = ApiError { code, message: Some(P::unsupported(error).to_owned()) };
            Some(MembershipEnd::Rejected(rejection.into()))
        }
        _ if error.is_retriable() || matches!(error, Error::Timeout { .. }) => None,
        _ => Some(MembershipEnd::Rejected(error.clone())),
    }
}
