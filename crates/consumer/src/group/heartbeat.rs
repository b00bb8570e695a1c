//! Heartbeats for the classic protocol. They keep the member in the group between polls and detect
//! rebalances.

use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::{ApiError, Cluster, Error};
use ottla_wire::messages::HeartbeatRequest;
use ottla_wire::{ErrorCode, Message};
use tokio::time::Instant;

use super::{GroupMetadata, GroupTiming, Membership, RejoinReason, leave};

/// Sends heartbeats for a single generation.
pub(crate) struct Heartbeats {
    pub(crate) cluster: Cluster,
    pub(crate) membership: Arc<Membership>,
    pub(crate) timing: GroupTiming,
    /// Maximum time between polls before the member leaves the group, or `None` for no limit.
    pub(crate) poll_interval_max: Option<Duration>,
}

impl Heartbeats {
    /// Sends heartbeats until the generation ends. Calls `on_change` when the member has to rejoin.
    pub(crate) async fn run(self, on_change: impl Fn()) {
        let mut last_response_at = Instant::now();
        loop {
            tokio::time::sleep(self.timing.heartbeat_interval).await;
            let metadata = self.membership.metadata();
            if metadata.generation < 0 {
                return;
            }
            let reason = if self.is_poll_overdue() {
                tracing::warn!(
                    group = %metadata.group_id,
                    "max.poll.interval.ms exceeded between two polls, leaving the group"
                );
                let reason = "consumer poll timeout has expired.";
                leave(&self.cluster, &metadata, reason, false).await;
                Some(RejoinReason::PollTimeout)
            } else {
                match self.send(&metadata).await {
                    Ok(()) => {
                        last_response_at = Instant::now();
                        None
                    }
                    Err(error) => rejoin_reason_of(&error),
                }
            };
            if last_response_at.elapsed() > self.timing.session_timeout {
                let error = Error::from(ErrorCode::CoordinatorNotAvailable);
                self.cluster.invalidate_on_error(&self.membership.target(), &error);
            }
            let Some(reason) = reason else { continue };
            self.membership.require_rejoin(&metadata, reason);
            on_change();
            // The coordinator expects heartbeats until the member rejoins.
            if reason != RejoinReason::Rebalance {
                return;
            }
        }
    }

    fn is_poll_overdue(&self) -> bool {
        self.poll_interval_max.is_some_and(|limit| self.membership.polled_at().elapsed() > limit)
    }

    async fn send(&self, metadata: &GroupMetadata) -> Result<(), Error> {
        let target = self.membership.target();
        let build = |version| HeartbeatRequest {
            group_id: metadata.group_id.clone(),
            generation_id: metadata.generation,
            member_id: metadata.member_id.clone(),
            group_instance_id: metadata.instance_id.clone().filter(|_| version >= 3),
            ..HeartbeatRequest::default()
        };
        let versions = <HeartbeatRequest as Message>::VERSIONS;
        let attempt = self.cluster.attempt(&target, &versions, &build, None).await;
        let checked =
            attempt.and_then(|(response, _)| Ok(ApiError::check(response.error_code, None)?));
        if let Err(error) = &checked
            && rejoin_reason_of(error).is_none()
        {
            self.cluster.invalidate_on_error(&target, error);
        }
        checked
    }
}

/// Returns the rejoin reason that an error implies, or `None` if the membership is still valid.
pub(super) fn rejoin_reason_of(error: &Error) -> Option<RejoinReason> {
    match error.code()? {
        ErrorCode::RebalanceInProgress => Some(RejoinReason::Rebalance),
        ErrorCode::IllegalGeneration | ErrorCode::UnknownMemberId => {
            Some(RejoinReason::UnknownMember)
        }
        ErrorCode::FencedInstanceId => Some(RejoinReason::Fenced),
        _ => None,
    }
}
