//! Changes between a copy that was broken off and the next one.
//!
//! Topics have rows of the first copy, and the second would not tell of those that were deleted since. So the log between the
//! two is read before the second one's rows. Offsets stay those of a copy meanwhile.

use ottla_connect_api::ConnectError;

use super::position::Position;
use super::reader::Reader;
use super::recorded;
use super::stream::Log;
use crate::mysql::binlog::Body;

impl Reader {
    /// Adds the changes up to the place of a new copy, from the earliest copy behind which the log is still there.
    ///
    /// # Errors
    /// A failure that may pass. Others must not keep the new copy from beginning, which is the way out of them.
    pub(super) async fn catch_up(&mut self, end: &Position) -> Result<(), ConnectError> {
        for start in self.unfinished_copies().await? {
            self.position = start;
            match self.read_up_to(end).await {
                Err(error) if !error.is_retriable() => tracing::warn!(
                    connector = self.config.cdc.name,
                    "rows that were deleted before the new copy may stay in the topics: {error}"
                ),
                outcome => return outcome,
            }
        }
        Ok(())
    }

    /// Places of the copies that the offset is not behind, in their order. The history has them before any offset does.
    async fn unfinished_copies(&mut self) -> Result<Vec<Position>, ConnectError> {
        // A connector without an offset begins afresh, whatever its history has.
        if self.position.file.is_empty() {
            return Ok(Vec::new());
        }
        let (partition, offset) = (self.config.cdc.partition(), &self.position);
        let mut places = Vec::from_iter(offset.is_copying.then(|| offset.clone()));
        let is_ahead = |place: &Position| place.is_copying && !offset.has_passed(place);
        self.history
            .read(|record| {
                places.extend(recorded::place(record, &partition).filter(is_ahead));
                places.dedup();
            })
            .await?;
        Ok(places)
    }

    async fn read_up_to(&mut self, end: &Position) -> Result<(), ConnectError> {
        if self.position.has_passed(end) {
            return Ok(());
        }
        if !self.replay().await? {
            return Err(ConnectError::connect("the schema history has nothing before them"));
        }
        let mut stream = self.open(self.connect().await?).await?;
        let mut log = Log::new(self.dialect());
        let mut is_at_end = false;
        while !log.assembler.is_idle() || !(is_at_end || self.position.has_passed(end)) {
            let event = stream.next().await.map_err(|error| self.interrupted(error))?;
            // The end may lie behind events of no transaction, which do not move the reader's place.
            is_at_end |= log.assembler.file() == end.file
                && u64::from(event.header.next_position) >= end.pos
                && !matches!(event.body, Body::Rotate { .. });
            self.apply(&mut log, event).await?;
        }
        Ok(())
    }
}
