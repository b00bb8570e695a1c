//! Tracks the part of a table in which a transaction may still commit a row. Performs no I/O.
//!
//! A row gets its ID or timestamp before it commits, so it can appear behind rows that have already
//! been read. The source does not wait for such rows. It remembers the rows between a settled
//! position and the last row that it has read, and searches that window again. A position settles
//! once it is older than [`GRACE`], and the transactions that were open when it was read have ended.
//!
//! The offset holds both positions and a digest of the rows between them. If those rows have another
//! digest after a restart, all of them are sent again.
//!
//! A full window only counts its oldest rows, in [`Blocks`]. The offset includes a block only if a
//! long transaction holds it, so that a restart does not repeat the initial read of a large table.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::time::Duration;

use tokio::time::Instant;

use super::blocks::Blocks;
use super::position::{Offset, Position, Span};

/// Time for which late rows are expected without any sign of their transaction. It exceeds MySQL's
/// default lock timeout, during which a statement keeps the time at which it began.
const GRACE: Duration = Duration::from_secs(60);
/// Maximum number of rows that a window remembers.
pub const ROWS_MAX: usize = 100_000;

/// Identifies a version of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RowId {
    pub position: Position,
    /// A hash of the row's values, if rows with the same position are told apart.
    pub content: Option<u64>,
}

/// Returns a hash that is the same in every process. A change of the algorithm causes duplicates
/// after an upgrade, but no loss.
pub fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// A transaction of another session.
#[derive(Clone, Debug)]
pub struct OpenTransaction {
    pub id: String,
    /// Whether it has written to the table.
    pub is_writing: bool,
    /// The position after which its rows are. `None` means that it began after the last
    /// observation that did not list it.
    pub after: Option<Position>,
}

/// A table's position, and the rows before it that have not settled.
pub struct Window {
    /// The last position whose rows have been read.
    head: Position,
    /// The position after which `rows` is complete.
    forgotten: Position,
    /// The rows up to `forgotten` that have not settled.
    pub blocks: Blocks,
    /// The rows that have been sent, each with the number of its copies.
    rows: BTreeMap<RowId, u64>,
    /// The sum of the hashes of `rows`.
    digest: u64,
    /// Earlier values of `head` that are younger than [`GRACE`].
    heads: VecDeque<(Instant, Position)>,
    /// The latest value of `head` that was older than [`GRACE`] at the last observation.
    aged: Position,
    /// The open transactions, each with the position after which its rows are.
    transactions: BTreeMap<String, Position>,
    /// Whether only positions identify rows, because their values differ in each query.
    ignores_values: bool,
}

impl Window {
    /// Creates a window that remembers no rows.
    pub fn new(head: Position, settled: Position) -> Window {
        Window {
            head,
            forgotten: settled,
            blocks: Blocks::default(),
            rows: BTreeMap::new(),
            digest: 0,
            heads: VecDeque::new(),
            aged: settled,
            transactions: BTreeMap::new(),
            ignores_values: false,
        }
    }

    pub fn ignores_values(&self) -> bool {
        self.ignores_values
    }

    /// Identifies rows only by their positions from now on.
    pub fn ignore_values(&mut self) {
        self.ignores_values = true;
        self.digest = 0;
        for (row, copies) in std::mem::take(&mut self.rows) {
            self.add(row, copies);
        }
    }

    pub fn head(&self) -> Position {
        self.head
    }

    /// Returns the last position that was older than [`GRACE`] at the last observation.
    pub fn aged(&self) -> Position {
        self.aged
    }

    /// Returns the state from which a restarted task continues.
    pub fn offset(&self) -> Offset {
        let settled = self.blocks.held_after().unwrap_or(self.forgotten);
        let unsettled = (settled < self.head).then_some((settled, self.digest));
        Offset { position: self.head, unsettled }
    }

    /// Returns the span whose rows are remembered, unless it is empty.
    pub fn remembered(&self) -> Option<Span> {
        Span::new(self.forgotten, self.head)
    }

    /// Moves the head to the next position, and takes the rows that have that position. `omitted`
    /// counts those beyond [`ROWS_MAX`].
    pub fn advance(&mut self, position: Position, rows: &mut Vec<RowId>, omitted: u64) {
        self.head = position;
        if position.follows(self.forgotten) {
            self.forgotten = position;
        }
        if omitted > 0 {
            self.evict(position);
            self.blocks.count(position, omitted);
        }
        for row in rows.drain(..) {
            self.remember(row);
        }
    }

    /// Records that a row has been sent.
    pub fn remember(&mut self, row: RowId) {
        if row.position <= self.forgotten {
            self.blocks.count(row.position, 1);
            return;
        }
        self.add(row, 1);
        if self.rows.len() > ROWS_MAX
            && let Some((oldest, _)) = self.rows.first_key_value()
        {
            self.evict(oldest.position);
        }
    }

    /// Records the open transactions before a search, and returns the position that settles once
    /// that search has sent the late rows.
    pub fn observe(&mut self, now: Instant, open: Vec<OpenTransaction>) -> Position {
        let earlier = std::mem::take(&mut self.transactions);
        let writing = open.iter().filter(|open| open.is_writing);
        self.blocks.hold(writing.filter_map(|open| earlier.get(&open.id).copied()).min());
        for OpenTransaction { id, after, .. } in open {
            let after = earlier.get(&id).copied().or(after).unwrap_or(self.aged);
            self.transactions.insert(id, after);
        }
        if self.heads.back().is_none_or(|(_, head)| *head < self.head) {
            self.heads.push_back((now, self.head));
        }
        while let Some(&(_, head)) = self.heads.front().filter(|(at, _)| now - *at >= GRACE) {
            self.aged = head;
            self.heads.pop_front();
        }
        self.transactions.values().copied().fold(self.aged, Position::min)
    }

    /// Stops looking for rows up to a position, and for the consecutive IDs that follow it.
    pub fn settle(&mut self, position: Position) {
        self.blocks.settle(position);
        self.forgotten = self.forgotten.max(position);
        while let Some((&row, _)) = self.rows.first_key_value()
            && (row.position <= self.forgotten || row.position.follows(self.forgotten))
        {
            self.forgotten = self.forgotten.max(row.position);
            self.remove(row);
        }
    }

    /// Applies a search of all remembered rows. Ambiguous rows are forgotten so that they are sent
    /// again. Copies that are gone are forgotten so that no late row passes for one of them, and
    /// so that a restart finds the same digest.
    pub fn apply(&mut self, search: Search) {
        self.rows.clear();
        self.digest = 0;
        for (row, copies) in search.found {
            self.add(row, copies);
        }
        for row in search.ambiguous {
            self.remove(row);
        }
    }

    fn identify(&self, row: RowId) -> RowId {
        RowId { content: row.content.filter(|_| !self.ignores_values), ..row }
    }

    fn add(&mut self, row: RowId, copies: u64) {
        let row = self.identify(row);
        *self.rows.entry(row).or_default() += copies;
        self.digest = self.digest.wrapping_add(hash(&row).wrapping_mul(copies));
    }

    /// Forgets all copies of a row, and returns their number.
    fn remove(&mut self, row: RowId) -> u64 {
        let copies = self.rows.remove(&row).unwrap_or(0);
        self.digest = self.digest.wrapping_sub(hash(&row).wrapping_mul(copies));
        copies
    }

    /// Moves the rows up to a position into a block.
    fn evict(&mut self, last: Position) {
        let Some(span) = Span::new(self.forgotten, last) else { return };
        self.blocks.extend(span);
        self.forgotten = last;
        while let Some((&row, _)) = self.rows.first_key_value()
            && row.position <= last
        {
            let copies = self.remove(row);
            self.blocks.count(row.position, copies);
        }
    }
}

/// Compares the rows of a query, which are ordered by position, with a window.
pub struct Search {
    /// The position of the last row, and the position before it.
    current: Span,
    /// How often each remembered row at the current position has been found.
    copies: BTreeMap<RowId, u64>,
    /// The smallest span that contains the late rows.
    pub late: Option<Span>,
    /// Late rows that cannot be told apart from rows that have been sent.
    ambiguous: Vec<RowId>,
    /// The remembered rows that still exist, each with the number of its remembered copies that do.
    found: BTreeMap<RowId, u64>,
}

impl Search {
    pub fn new(span: Span) -> Search {
        let current = Span { after: span.after, last: span.after };
        Search {
            current,
            copies: BTreeMap::new(),
            late: None,
            ambiguous: Vec::new(),
            found: BTreeMap::new(),
        }
    }

    /// Returns true if there are rows, and none of them is remembered.
    pub fn has_only_late_rows(&self) -> bool {
        self.late.is_some() && self.found.is_empty()
    }

    /// Returns true if the next row has not been sent.
    pub fn is_late(&mut self, window: &Window, row: RowId) -> bool {
        let row = window.identify(row);
        if row.position != self.current.last {
            self.current = Span { after: self.current.last, last: row.position };
            self.copies.clear();
        }
        if let Some(&sent) = window.rows.get(&row) {
            let copies = self.copies.entry(row).or_default();
            *copies += 1;
            if *copies <= sent {
                self.found.insert(row, *copies);
                return false;
            }
            if *copies == sent + 1 && row.content.is_none() {
                self.ambiguous.push(row);
            }
        } else if self.copies.len() < ROWS_MAX {
            self.copies.insert(row, 1);
        }
        let after = self.late.map_or(self.current.after, |late| late.after);
        self.late = Some(Span { after, last: row.position });
        true
    }
}

#[cfg(test)]
mod tests {
    use super::super::blocks::Tally;
    use super::*;

    fn id(number: i64) -> Position {
        Position { timestamp_us: None, incrementing: Some(number) }
    }

    fn row(number: i64) -> RowId {
        RowId { position: id(number), content: None }
    }

    fn read(window: &mut Window, numbers: impl IntoIterator<Item = i64>) {
        for number in numbers {
            window.advance(id(number), &mut vec![row(number)], 0);
        }
    }

    fn open(id: &str, is_writing: bool) -> Vec<OpenTransaction> {
        vec![OpenTransaction { id: id.to_owned(), is_writing, after: None }]
    }

    #[test]
    fn consecutive_ids_settle_at_once_and_a_gap_is_searched() {
        let mut window = Window::new(id(0), id(0));
        read(&mut window, [1, 2, 4, 5]);
        let span = window.remembered().unwrap();
        assert_eq!(span, Span { after: id(2), last: id(5) });
        let mut search = Search::new(span);
        assert_eq!([3, 4, 5].map(|n| search.is_late(&window, row(n))), [true, false, false]);
        assert_eq!(search.late, Some(Span { after: id(2), last: id(3) }));
        window.remember(row(3));
        window.settle(id(0));
        assert_eq!(window.offset(), Offset { position: id(5), unsettled: None });
    }

    #[test]
    fn a_late_row_does_not_pass_for_a_row_that_has_left_its_position() {
        let position = Position { timestamp_us: Some(1), incrementing: None };
        let row = |content| RowId { position, content: Some(content) };
        let finds_late_rows = |window: &mut Window, contents: &[u64]| {
            let mut search = Search::new(window.remembered().unwrap());
            let late = contents.iter().filter(|content| search.is_late(window, row(**content)));
            let has_late_rows = late.count() > 0;
            window.apply(search);
            has_late_rows
        };
        let read = || {
            let mut window = Window::new(Position::default(), Position::default());
            window.advance(position, &mut [1, 2, 3].map(row).to_vec(), 0);
            window
        };
        assert!(finds_late_rows(&mut read(), &[2, 3, 4]));

        let mut counted = read();
        counted.ignore_values();
        assert!(!finds_late_rows(&mut counted, &[4, 5, 6]));
        assert!(!finds_late_rows(&mut counted, &[7, 8]));
        assert!(finds_late_rows(&mut counted, &[9, 10, 11]));
    }

    #[test]
    fn a_gap_lasts_until_it_is_old_and_its_transactions_have_ended() {
        let start = Instant::now();
        let mut window = Window::new(id(0), id(0));
        read(&mut window, [2]);
        assert_eq!(window.observe(start, Vec::new()), id(0));
        assert_eq!(window.observe(start + GRACE / 2, open("long", false)), id(0));
        assert_eq!(window.observe(start + 100 * GRACE, open("long", false)), id(0));
        assert_eq!(window.observe(start + 101 * GRACE, open("later", true)), id(2));
    }

    #[test]
    fn a_full_window_counts_its_oldest_rows_and_a_long_writer_holds_them() {
        for is_writing in [false, true] {
            let mut window = Window::new(id(0), id(0));
            for _ in 0..2 {
                window.observe(Instant::now(), open("long", is_writing));
            }
            read(&mut window, (1..).map(|n| 2 * n).take(ROWS_MAX + 3));
            assert_eq!(window.rows.len(), ROWS_MAX);
            assert_eq!(window.offset().unsettled.unwrap().0, id(if is_writing { 0 } else { 6 }));

            let [block] = window.blocks.to_vec()[..] else { panic!("expected one block") };
            let has_late_rows = |numbers: &[i64], settled| {
                let mut found = Tally::default();
                for &number in numbers {
                    found.add(id(number), 1);
                }
                block.has_late_rows(found, id(settled))
            };
            assert!(!has_late_rows(&[2, 4, 6], 6));
            assert!(has_late_rows(&[2, 3, 4, 6], 0));
            assert!(!has_late_rows(&[3, 6], 0));
            assert_eq!(has_late_rows(&[3, 6], 6), is_writing);
            window.settle(id(6));
            assert_eq!(window.offset().unsettled.unwrap().0, id(6));
        }
    }
}
