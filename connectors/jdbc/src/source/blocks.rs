//! Counts the rows that no longer fit in a [window](super::window). Performs no I/O.
//!
//! A block that has more rows than were sent contains late rows, and is sent again as a whole.
//! Deletes can hide that surplus. A block that a long transaction may have written to is therefore
//! also sent again if it has other rows when that transaction has ended.

use std::collections::VecDeque;

use super::position::{Position, Span};
use super::window::hash;

/// Number of rows after which a new block begins.
const BLOCK_ROWS: u64 = 10_000;

/// A summary of the positions of some rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    rows: u64,
    digest: u64,
}

impl Tally {
    pub fn add(&mut self, position: Position, rows: u64) {
        self.rows += rows;
        self.digest = self.digest.wrapping_add(hash(&position).wrapping_mul(rows));
    }
}

/// The rows that were sent for a span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Block {
    pub span: Span,
    pub sent: Tally,
    /// Whether a long transaction may have written rows in the span.
    is_held: bool,
}

impl Block {
    /// Returns true if the rows that were `found` include late rows. The positions up to `settled`
    /// receive no more rows.
    pub fn has_late_rows(&self, found: Tally, settled: Position) -> bool {
        let is_released = self.is_held && self.span.last <= settled;
        found.rows > self.sent.rows || (is_released && found != self.sent)
    }
}

/// The blocks that have not settled, in order.
#[derive(Default)]
pub struct Blocks {
    all: VecDeque<Block>,
    /// The position before the first held block.
    held_after: Option<Position>,
    holds_new_blocks: bool,
}

impl Blocks {
    /// Returns the position from which a restarted task must read, if a block is held.
    pub fn held_after(&self) -> Option<Position> {
        self.held_after
    }

    /// Makes the last block cover a span that follows all earlier spans.
    pub fn extend(&mut self, span: Span) {
        let is_held = self.holds_new_blocks;
        match self.all.back_mut() {
            Some(last)
                if last.span.last == span.after
                    && last.sent.rows < BLOCK_ROWS
                    && last.is_held == is_held =>
            {
                last.span.last = span.last;
            }
            _ => self.all.push_back(Block { span, sent: Tally::default(), is_held }),
        }
        self.held_after = self.held_after.or(is_held.then_some(span.after));
    }

    /// Counts rows that have been sent, if they are in the last block.
    pub fn count(&mut self, position: Position, rows: u64) {
        if let Some(last) = self.all.back_mut().filter(|last| last.span.contains(position)) {
            last.sent.add(position, rows);
        }
    }

    /// Records the position after which long transactions are writing, if there are any.
    pub fn hold(&mut self, after: Option<Position>) {
        self.holds_new_blocks = after.is_some();
        for block in &mut self.all {
            block.is_held |= after.is_some_and(|after| after < block.span.last);
        }
        self.find_held();
    }

    /// Returns the blocks that are held, end after `aged`, or are about to settle. Skipping the
    /// others keeps an idle transaction from making each search longer.
    pub fn to_check(&self, aged: Position, settled: Position) -> Vec<Block> {
        let is_due =
            |block: &&Block| block.is_held || block.span.last > aged || block.span.last <= settled;
        self.all.iter().filter(is_due).copied().collect()
    }

    pub fn to_vec(&self) -> Vec<Block> {
        self.all.iter().copied().collect()
    }

    /// Replaces the tallies of blocks that have been sent again.
    pub fn resent(&mut self, blocks: &[Block]) {
        for block in &mut self.all {
            if let Some(index) = index_of(blocks, block.span.last) {
                block.sent = blocks[index].sent;
            }
        }
    }

    /// Drops the blocks that end at or before a position.
    pub fn settle(&mut self, position: Position) {
        self.all.retain(|block| block.span.last > position);
        self.find_held();
    }

    fn find_held(&mut self) {
        self.held_after = self.all.iter().find(|block| block.is_held).map(|block| block.span.after);
    }
}

/// Returns the smallest span that contains these blocks, which are in order.
pub fn span_of(blocks: &[Block]) -> Option<Span> {
    Some(Span { after: blocks.first()?.span.after, last: blocks.last()?.span.last })
}

/// Finds the block that contains a position.
pub fn index_of(blocks: &[Block], position: Position) -> Option<usize> {
    let index = blocks.partition_point(|block| block.span.last < position);
    blocks.get(index)?.span.contains(position).then_some(index)
}
