//! Keeps the task's warnings about the database up to date.
//!
//! The stream says nothing about a table that is unlogged or unpublished, so a running task repeats
//! the startup checks periodically. Each check also yields an observation of the tables.

use std::collections::BTreeSet;

use ottla_connect_warnings as warnings;
use tokio::time::Instant;

use super::checks::Stage;
use super::config::SourceConfig;
use super::survey::{Findings, Survey};
use super::unlogged::Tracking;
use crate::connection::Connection;
use crate::error::PgError;

/// Preferred and minimum ratio of the time between checks to the duration of a check, during which
/// the stream is not read.
const PAUSE_FACTOR: u32 = 50;
const PAUSE_FACTOR_MIN: u32 = 5;
/// Number of status intervals up to which the preferred ratio applies. Deletes and snapshots wait for
/// the next check.
const PAUSE_INTERVALS_MAX: u32 = 3;

/// The reported warnings, and the schedule for checking them again.
#[derive(Default)]
pub struct Monitor {
    /// The messages, which are also their subjects.
    reported: BTreeSet<String>,
    next_check: Option<Instant>,
}

impl Monitor {
    /// Reports warnings, which last until a check of the whole database no longer finds them.
    pub fn add(&mut self, messages: impl IntoIterator<Item = String>) {
        for message in messages {
            if !self.reported.contains(&message) {
                warnings::warn(&message, &message);
                self.reported.insert(message);
            }
        }
    }

    /// Reports the warnings about the whole database, and resolves all others.
    pub fn replace(&mut self, messages: impl IntoIterator<Item = String>) {
        let messages = BTreeSet::from_iter(messages);
        self.reported.difference(&messages).for_each(|message| warnings::resolve(message));
        self.reported.retain(|message| messages.contains(message));
        self.add(messages);
    }

    /// Checks the database, unless the last check is too recent.
    ///
    /// Problems are only reported, because a migration may be halfway done. The task fails when a
    /// change to an affected table arrives.
    pub async fn check(
        &mut self,
        queries: &mut Connection,
        config: &SourceConfig,
        tracking: &mut Tracking,
    ) -> Result<(), PgError> {
        let started_at = Instant::now();
        if self.next_check.is_some_and(|time| started_at < time) {
            return Ok(());
        }
        // Some server versions lock the tables of a publication to list them.
        queries.query("BEGIN READ ONLY; SET LOCAL lock_timeout = '100 ms'").await?;
        match Survey::read(queries, config, &mut tracking.lineage).await {
            Ok(survey) => {
                let Findings { problems, warnings } = survey.check(config, Stage::Streaming);
                self.replace(problems.into_iter().map(|problem| problem.message).chain(warnings));
                tracking.observe(survey.observation);
            }
            Err(error @ PgError::Server { .. }) => {
                self.add([format!("cannot check the captured tables: {error}")]);
            }
            Err(error) => return Err(error),
        }
        queries.query("ROLLBACK").await?;
        let duration = started_at.elapsed();
        let pause = (duration * PAUSE_FACTOR).min(config.status_interval * PAUSE_INTERVALS_MAX);
        self.next_check = Some(started_at + pause.max(duration * PAUSE_FACTOR_MIN));
        Ok(())
    }
}
