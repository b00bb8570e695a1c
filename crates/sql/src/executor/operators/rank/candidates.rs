//! Drops a stream's rows before they are shuffled, if they do not even rank within their batch.

use std::sync::Arc;

use ottla_streams_core::Result;

use super::write_position;
use crate::batch::Batch;
use crate::executor::byte_map::ByteMap;
use crate::executor::operator::{Context, Operator, OperatorFactory};
use crate::standard::plan::Rank;

/// Returns an operator that keeps the first rows of each partition in each batch, in their order.
pub(crate) fn candidates(rank: &Rank) -> OperatorFactory {
    let rank = rank.clone();
    Arc::new(move || Box::new(Candidates { rank: rank.clone() }))
}

struct Candidates {
    rank: Rank,
}

impl Operator for Candidates {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        let mut partitions = ByteMap::default();
        let mut positions = Vec::new();
        let mut bytes = Vec::new();
        let mut rows = Vec::with_capacity(batch.len());
        for (row, arrival) in (0..batch.len()).zip(0..) {
            bytes.clear();
            batch.write_key(row, &self.rank.partition, &mut bytes);
            let partition =
                partitions.find(&bytes).unwrap_or_else(|| partitions.insert(&bytes, ()));
            write_position(&self.rank, &batch, row, &[batch.times[row], arrival], &mut bytes);
            rows.push((partition, row, positions.len()..positions.len() + bytes.len()));
            positions.extend_from_slice(&bytes);
        }
        rows.sort_unstable_by_key(|(partition, ..)| *partition);

        let mut is_kept = vec![true; batch.len()];
        let limit = self.rank.limit;
        for rows in rows.chunk_by_mut(|a, b| a.0 == b.0).filter(|rows| rows.len() > limit) {
            rows.select_nth_unstable_by_key(limit, |(.., position)| &positions[position.clone()]);
            for (_, row, _) in &rows[limit..] {
                is_kept[*row] = false;
            }
        }
        let kept: Vec<_> = (0..batch.len()).filter(|row| is_kept[*row]).collect();
        context.emit(if kept.len() == batch.len() { batch } else { batch.take(&kept) })
    }
}
