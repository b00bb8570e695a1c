//! Confirms that a thread still belongs to its group before it writes a round of an atomic commit.
//!
//! Without transactions, nothing stops a thread that was paused for longer than its session from
//! overwriting the state of its tasks' new owner. The coordinator rejects the offset commits of such
//! a thread, so a recent successful commit shows that the session is unlikely to have expired.

use std::time::Duration;

use ottla_client::{Consumer, ErrorCode};
use ottla_streams_core::Result;
use tokio::time::Instant;

use crate::errors::client_error;

/// Half of the shortest session timeout that brokers allow by default.
const CONFIRMATION_AGE_MAX: Duration = Duration::from_secs(3);

pub(super) struct Membership<'a> {
    pub consumer: &'a mut Consumer,
    /// When the last offset commit that succeeded was started.
    pub confirmed_at: &'a mut Instant,
}

impl Membership<'_> {
    /// Commits the already committed offsets again, unless a commit has succeeded recently. Fails
    /// if the thread has been removed from the group. Cannot check anything during a rebalance.
    pub async fn confirm(&mut self) -> Result<()> {
        if self.confirmed_at.elapsed() < CONFIRMATION_AGE_MAX || self.consumer.is_rebalancing() {
            return Ok(());
        }
        let started_at = Instant::now();
        let partitions = self.consumer.assignment();
        let offsets = self.consumer.committed_topic_offsets(&partitions).await;
        let offsets = offsets.map_err(|error| client_error(&error))?;
        match self.consumer.commit_topic_offsets(&offsets).await {
            Ok(()) => *self.confirmed_at = started_at,
            Err(error) if error.code() == Some(ErrorCode::RebalanceInProgress) => {}
            Err(error) => return Err(client_error(&error)),
        }
        Ok(())
    }
}
