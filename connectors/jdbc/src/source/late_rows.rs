//! The queries that find a [`Window`]'s late rows and the transactions that may add more.

use ottla_connect_api::ConnectError;
use tokio::time::Instant;

use super::dialect::SourceDialect;
use super::position::{Offset, Position};
use super::rows::Rows;
use super::window::{OpenTransaction, RowId, Search, Span, Window};
use crate::DatabaseError as _;

/// Number of row IDs that are fetched at once.
const FETCH_ROWS: usize = 1000;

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
            self.scan(span, |row| window.remember(row)).await?;
        }
        Ok(if window.offset() == offset { window } else { Window::new(offset.position, settled) })
    }

    /// Returns the span that contains the late rows, if there are any, and the position that
    /// settles once they have been sent.
    pub async fn search(
        &mut self,
        window: &mut Window,
    ) -> Result<(Option<Span>, Position), ConnectError> {
        // A transaction that is not observed has ended before the search begins.
        let settled = self.observe(window).await?;
        window.reopen();
        let Some(span) = window.remembered() else { return Ok((None, settled)) };
        let mut search = Search::new(span);
        self.scan(span, |row| _ = search.is_late(window, row)).await?;
        for row in search.ambiguous {
            window.remove(row);
        }
        Ok((search.late, settled))
    }

    async fn observe(&mut self, window: &mut Window) -> Result<Position, ConnectError> {
        let now = Instant::now();
        let open = self.connection.open_transactions(&self.rows.origin).await;
        let mut open = open.map_err(|error| error.into_task_error("cannot list transactions"))?;
        let Some(read_uncommitted) = D::READ_UNCOMMITTED else {
            return Ok(window.observe(now, open));
        };
        if let Some(span) = window.overflow() {
            let mut surplus = 0_i64;
            self.run(read_uncommitted).await?;
            self.scan(span, |_| surplus += 1).await?;
            self.scan(span, |_| surplus -= 1).await?;
            if surplus > 0 {
                return Ok(span.after);
            }
        } else if let Some(span) = window.remembered() {
            let mut search = Search::new(span);
            self.run(read_uncommitted).await?;
            self.scan(span, |row| _ = search.is_late(window, row)).await?;
            // The first uncommitted row stands for its transaction.
            open.extend(search.late.map(|Span { after, .. }| OpenTransaction {
                id: format!("{after:?}"),
                is_writing: true,
                after: Some(after),
            }));
        }
        Ok(window.observe(now, open))
    }

    /// Visits the rows of a span in order.
    async fn scan(
        &mut self,
        span: Span,
        mut visit: impl FnMut(RowId) + Send,
    ) -> Result<(), ConnectError> {
        let rows = self.rows;
        let failed = |error: D::Error| rows.read_error(error);
        self.connection.select(&rows.select_span::<D>(span, false)).await.map_err(failed)?;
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
