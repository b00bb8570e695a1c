//! Commits a transaction every `--transaction-duration-ms`.

use std::time::Duration;

use ottla_client::{Error, Producer};
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::EarlyExit;
use tokio::time::Instant;

/// Manages a run's transactions. Without a duration, every call is a no-op.
pub(super) struct Transactions<'a> {
    producer: &'a Producer,
    duration: Option<Duration>,
    began_at: Option<Instant>,
}

impl<'a> Transactions<'a> {
    /// Obtains a producer ID if the run is transactional.
    pub(super) async fn init(
        producer: &'a Producer,
        duration: Option<Duration>,
    ) -> Result<Self, EarlyExit> {
        if duration.is_some() {
            producer.init_transactions().await.map_err(uncaught)?;
        }
        Ok(Self { producer, duration, began_at: None })
    }

    /// Begins a transaction if none is open.
    pub(super) fn before_record(&mut self) -> Result<(), EarlyExit> {
        if self.duration.is_some() && self.began_at.is_none() {
            self.producer.begin_transaction().map_err(uncaught)?;
            self.began_at = Some(Instant::now());
        }
        Ok(())
    }

    /// Commits the transaction if its duration had elapsed when the record was sent.
    pub(super) async fn after_record(&mut self, sent_at: Instant) -> Result<(), EarlyExit> {
        let age = self.began_at.map(|began_at| sent_at.saturating_duration_since(began_at));
        if age.is_some() && age >= self.duration { self.commit().await } else { Ok(()) }
    }

    /// Commits the open transaction.
    pub(super) async fn commit(&mut self) -> Result<(), EarlyExit> {
        if self.began_at.take().is_some() {
            self.producer.commit_transaction().await.map_err(uncaught)?;
        }
        Ok(())
    }
}

/// Reports an error that is an uncaught exception in the Apache tool.
pub(super) fn uncaught(error: Error) -> EarlyExit {
    EarlyExit::error(ToolError::from(error).exception)
}
