//! Streams the changes made between an interrupted snapshot and the next snapshot.
//!
//! The topics contain rows from the interrupted snapshot, and deletes derived from a topic cannot
//! cover a table without a key or with a custom `SELECT`. The binlog between the two snapshots is
//! therefore read before the new snapshot's rows. Meanwhile, offsets still indicate that a snapshot
//! is in progress.

use ottla_connect_api::ConnectError;
use ottla_connect_warnings as warnings;

use super::history_record;
use super::position::Position;
use super::reader::Reader;
use super::stream::StreamState;
use crate::binlog::Body;

impl Reader {
    /// Emits the changes up to the position of a new snapshot, starting at the earliest unfinished
    /// snapshot whose binlog is still available.
    ///
    /// # Errors
    /// Returns only retriable errors. Other errors must not block the new snapshot, which is how
    /// the connector recovers from them.
    pub(super) async fn catch_up(&mut self, end: &Position) -> Result<(), ConnectError> {
        for start in self.unfinished_snapshots().await? {
            self.position = start;
            match self.read_up_to(end).await {
                Err(error) if !error.is_retriable() => warnings::skipped(
                    "interrupted snapshot",
                    format!("the new snapshot replaces changes that cannot be read: {error}"),
                ),
                outcome => return outcome,
            }
        }
        Ok(())
    }

    /// Returns the positions of the snapshots that the offset has not passed, in order. The schema
    /// history records them before any offset does.
    async fn unfinished_snapshots(&mut self) -> Result<Vec<Position>, ConnectError> {
        // A connector without an offset starts from scratch, regardless of its schema history.
        if self.position.file.is_empty() {
            return Ok(Vec::new());
        }
        let partition = self.config.cdc.partition();
        let offset = &self.position;
        let mut positions = Vec::from_iter(offset.is_snapshotting.then(|| offset.clone()));
        let is_ahead =
            |position: &Position| position.is_snapshotting && !offset.has_passed(position);
        self.history
            .read(|record| {
                positions
                    .extend(history_record::record_position(record, &partition).filter(is_ahead));
                positions.dedup();
            })
            .await?;
        Ok(positions)
    }

    async fn read_up_to(&mut self, end: &Position) -> Result<(), ConnectError> {
        if self.position.has_passed(end) {
            return Ok(());
        }
        if !self.replay().await? {
            return Err(ConnectError::connect(
                "the schema history has no entries from before the interrupted snapshot",
            ));
        }
        let mut stream = self.open(self.connect().await?).await?;
        let mut log = StreamState::new(self.dialect());
        let mut is_at_end = false;
        while !log.assembler.is_idle() || !(is_at_end || self.position.has_passed(end)) {
            let event = stream.next().await.map_err(|error| self.interrupted(error))?;
            // The end position may follow events outside any transaction, which do not advance the
            // reader's position.
            is_at_end |= log.assembler.file() == end.file
                && u64::from(event.header.next_position) >= end.pos
                && !matches!(event.body, Body::Rotate { .. });
            self.apply(&mut log, event).await?;
        }
        Ok(())
    }
}
