//! Detects changes that were lost in a failover.
//!
//! A promoted standby starts a new timeline at the end of the WAL it has received. If the connector
//! has read beyond that point, the offset's LSN refers to different data on the new primary. The
//! server would accept the LSN and skip every transaction before it.
//!
//! A server restored from a disk copy keeps its timeline. This module detects it while its WAL ends
//! before the offset, and the `restore` module detects it afterward.

use ottla_connect_api::ConnectError;

use super::catalog;
use super::pgoutput::Lsn;
use super::preparation::UPGRADE_HINT;
use super::reader::Reader;
use crate::connection::{Connection, Purpose};
use crate::error::failed;

const ACTION: &str = "cannot read the server's timeline";
const CONSEQUENCE: &str = "so the topics may have changes that the database has lost";

/// Returns a primary's timeline. A standby has no stable timeline: it can change while the
/// connector is reading.
pub async fn current(queries: &mut Connection) -> Result<Option<u32>, ConnectError> {
    let sql = "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8) WHERE NOT pg_is_in_recovery()";
    let digits = catalog::value(queries, sql).await.map_err(failed(ACTION))?;
    Ok(u32::from_str_radix(&digits, 16).ok())
}

impl Reader {
    /// Moves the offset to the server's timeline, or returns the reason why the server's WAL does
    /// not contain the offset.
    pub(super) async fn follow_timeline(
        &mut self,
        queries: &mut Connection,
    ) -> Result<Option<String>, ConnectError> {
        let timeline = current(queries).await?;
        let Some(position) = &self.position else { return Ok(None) };
        let read =
            position.lsn.max(position.start()).max(position.snapshot_lsn.unwrap_or_default());
        let shared_end = match (position.timeline, timeline) {
            (_, None) => None,
            // `pg_upgrade` returns to timeline 1, and moves the slot past the old server's WAL.
            (Some(2..), Some(1)) if self.trusts_slot_after(queries, read).await? => None,
            (Some(earlier), Some(timeline)) if earlier != timeline => {
                let Some(end) = self.end_of_timeline(earlier, timeline).await? else {
                    return Ok(Some(format!(
                        "the server's timeline {timeline} does not descend from timeline {earlier} \
                         of the last offset, {CONSEQUENCE}. {UPGRADE_HINT}"
                    )));
                };
                Some(end)
            }
            _ => {
                let end = catalog::value(queries, "SELECT pg_current_wal_insert_lsn()").await;
                Lsn::parse(&end.map_err(failed(ACTION))?)
            }
        };
        if let Some(end) = shared_end.filter(|end| *end < read) {
            return Ok(Some(format!(
                "the connector has read up to {read}, but after a failover or a restore the server \
                 has that WAL only up to {end}, {CONSEQUENCE}"
            )));
        }
        if let Some(position) = &mut self.position {
            position.timeline = timeline;
        }
        Ok(None)
    }

    /// Returns true if the user trusts the slot, and the slot starts after `lsn`.
    async fn trusts_slot_after(
        &self,
        queries: &mut Connection,
        lsn: Lsn,
    ) -> Result<bool, ConnectError> {
        let slot = catalog::slot(queries, &self.config.slot).await.map_err(failed(ACTION))?;
        Ok(!self.config.checks_position && slot.is_some_and(|slot| slot.confirmed >= lsn))
    }

    /// Returns the LSN at which the history of `timeline` branches off from the `earlier` timeline.
    async fn end_of_timeline(
        &self,
        earlier: u32,
        timeline: u32,
    ) -> Result<Option<Lsn>, ConnectError> {
        if timeline < earlier {
            return Ok(None);
        }
        let mut replication = Connection::open(&self.config.server, Purpose::Replication)
            .await
            .map_err(failed(ACTION))?;
        let rows = replication.query(&format!("TIMELINE_HISTORY {timeline}")).await;
        replication.close().await;
        let rows = rows.map_err(failed(ACTION))?;
        let history = rows.first().and_then(|row| row.get(1)?.as_deref()).unwrap_or_default();
        // Each line has a timeline, its end LSN, and a reason.
        Ok(history.lines().find_map(|line| {
            let mut fields = line.split_whitespace();
            fields.next().filter(|number| number.parse() == Ok(earlier))?;
            Lsn::parse(fields.next()?)
        }))
    }
}
