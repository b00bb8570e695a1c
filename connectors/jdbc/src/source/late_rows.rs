//! The queries that find a [`Window`]'s late rows and the transactions that may add more.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use tokio::time::{Instant, sleep};

use super::blocks::{Block, Tally, index_of, span_of};
use super::dialect::SourceDialect;
use super::position::{Offset, Position, Span};
use super::rows::Rows;
use super::window::{OpenTransaction, RowId, Search, Window};
use crate::DatabaseError as _;

/// Number of row IDs that are fetched at once.
const FETCH_ROWS: usize = 1000;
/// Time after which the current time has changed, even if it has no fractional seconds.
const CLOCK_TICK: Duration = Duration::from_secs(1);

/// The result of a search.
pub struct Findings {
    /// The blocks that have late rows, with their current tallies.
    pub blocks: Vec<Block>,
    /// The span that contains the late rows among the remembered rows.
    pub late: Option<Span>,
    /// The position that settles once these rows have been sent.
    pub settled: Position,
}

/// Reads the IDs of a table's rows.
pub struct Scanner<'a, D: SourceDialect> {
    pub connection: &'a mut D,
    pub rows: &'a Rows<D::Form>,
}

impl<D: SourceDialect> Scanner<'_, D> {
    /// Rebuilds a window. If its rows have changed, it remembers none, so that all count as late.
    pub async fn restore(&mut self, offset: Offset) -> Result<Window, ConnectError> {
        let Some((settled, _)) = offset.unsettled else {
            return Ok(Window::new(offset.position, offset.position));
        };
        let mut window = Window::new(offset.position, settled);
        if let Some(span) = window.remembered() {
            self.scan(span, self.rows.compares_values, |row| window.remember(row)).await?;
        }
        // The digest has no values if the previous task found that they keep changing.
        if window.offset() != offset && self.rows.is_computed {
            window.ignore_values();
        }
        Ok(if window.offset() == offset { window } else { Window::new(offset.position, settled) })
    }

    /// Looks for late rows.
    pub async fn search(&mut self, window: &mut Window) -> Result<Findings, ConnectError> {
        let aged = window.aged();
        // A transaction that is not observed has ended before the search begins.
        let settled = self.observe(window).await?;
        let blocks = self.late_blocks(window.blocks.to_check(aged, settled), settled).await?;
        let Some(span) = window.remembered() else {
            return Ok(Findings { blocks, late: None, settled });
        };
        let mut search = self.compare(window, span).await?;
        if self.rows.is_computed
            && self.compares_values(window)
            && search.has_only_late_rows()
            && self.values_keep_changing(span).await?
        {
            window.ignore_values();
            search = self.compare(window, span).await?;
        }
        let late = search.late;
        window.apply(search);
        Ok(Findings { blocks, late, settled })
    }

    async fn observe(&mut self, window: &mut Window) -> Result<Position, ConnectError> {
        let now = Instant::now();
        let open = self.connection.open_transactions(&self.rows.origin).await;
        let mut open = open.map_err(|error| error.into_task_error("cannot list transactions"))?;
        let Some(read_uncommitted) = D::READ_UNCOMMITTED else {
            return Ok(window.observe(now, open));
        };
        let mut uncommitted = Vec::new();
        let blocks = window.blocks.to_vec();
        if !blocks.is_empty() {
            self.run(read_uncommitted).await?;
            let late = self.late_blocks(blocks, Position::default()).await?;
            uncommitted.extend(span_of(&late));
        }
        if let Some(span) = window.remembered() {
            self.run(read_uncommitted).await?;
            uncommitted.extend(self.compare(window, span).await?.late);
        }
        // The first uncommitted row stands for its transaction.
        open.extend(uncommitted.into_iter().map(|Span { after, .. }| OpenTransaction {
            id: format!("{after:?}"),
            is_writing: true,
            after: Some(after),
        }));
        Ok(window.observe(now, open))
    }

    /// Returns the blocks that have late rows, with their current tallies.
    async fn late_blocks(
        &mut self,
        blocks: Vec<Block>,
        settled: Position,
    ) -> Result<Vec<Block>, ConnectError> {
        let Some(span) = span_of(&blocks) else { return Ok(blocks) };
        let mut tallies = vec![Tally::default(); blocks.len()];
        let count = |RowId { position, .. }| {
            if let Some(index) = index_of(&blocks, position) {
                tallies[index].add(position, 1);
            }
        };
        self.scan(span, false, count).await?;
        let mut late = Vec::new();
        for (mut block, found) in blocks.into_iter().zip(tallies) {
            if block.has_late_rows(found, settled) {
                block.sent = found;
                late.push(block);
            }
        }
        Ok(late)
    }

    async fn compare(&mut self, window: &Window, span: Span) -> Result<Search, ConnectError> {
        let mut search = Search::new(span);
        let is_whole = self.compares_values(window);
        self.scan(span, is_whole, |row| _ = search.is_late(window, row)).await?;
        Ok(search)
    }

    fn compares_values(&self, window: &Window) -> bool {
        self.rows.compares_values && !window.ignores_values()
    }

    /// Returns true if the rows have a value that differs in each query, such as the current time.
    async fn values_keep_changing(&mut self, span: Span) -> Result<bool, ConnectError> {
        let mut sample = BTreeSet::new();
        self.scan(span, true, |row| _ = sample.len() < FETCH_ROWS && sample.insert(row)).await?;
        let positions: BTreeSet<Position> = sample.iter().map(|row| row.position).collect();
        sleep(CLOCK_TICK).await;
        let (mut has_same_position, mut has_same_row) = (false, false);
        let compare = |row: RowId| {
            has_same_position |= positions.contains(&row.position);
            has_same_row |= sample.contains(&row);
        };
        self.scan(span, true, compare).await?;
        Ok(has_same_position && !has_same_row)
    }

    /// Visits the rows of a span in order. Their content is meaningful only if `is_whole`.
    async fn scan(
        &mut self,
        span: Span,
        is_whole: bool,
        mut visit: impl FnMut(RowId) + Send,
    ) -> Result<(), ConnectError> {
        let rows = self.rows;
        let failed = |error: D::Error| rows.read_error(error);
        self.connection.select(&rows.select_span::<D>(span, is_whole)).await.map_err(failed)?;
        loop {
            let fetched = self.connection.fetch(FETCH_ROWS).await.map_err(failed)?;
            if fetched.is_empty() {
                return self.run("COMMIT").await;
            }
            for row in &fetched {
                let id = rows.id::<D>(row)?;
                if span.contains(id.position) {
                    visit(id);
                }
            }
        }
    }

    async fn run(&mut self, sql: &str) -> Result<(), ConnectError> {
        let result = self.connection.run(sql).await;
        result.map_err(|error| self.rows.read_error(error))
    }
}
