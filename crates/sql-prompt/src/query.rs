//! Prints a query's result as it arrives.

use std::time::Duration;

use bytes::Bytes;
use ottla_rows::response::{Decoder, Item, TERMINATED, Warning};
use ottla_rows::{Format, Row, RowWriter};
use ottla_sql_language::parser::syntax::Query;
use ottla_sql_language::types::column_names;
use ottla_tool_options::progress::ProgressLine;

use crate::client::ResponseLines;
use crate::error::ShellError;
use crate::headings::headings;
use crate::output::Output;
use crate::warnings::QueryWarnings;

/// How long a table waits for more of the first rows, which determine its initial column widths.
const FIRST_ROWS_TIMEOUT: Duration = Duration::from_millis(150);
const FIRST_ROWS_MAX: usize = 200;

/// Prints the response to one query.
pub(crate) struct QueryPrinter<'a> {
    query: Option<&'a Query>,
    output: &'a mut Output,
    warnings: &'a mut QueryWarnings,
    progress: ProgressLine,
    /// Set when the header arrives.
    writer: Option<RowWriter>,
    pending_rows: Vec<Row>,
    /// Whether a table's header is held back until its first rows have been measured.
    is_measuring: bool,
}

impl<'a> QueryPrinter<'a> {
    pub fn new(
        query: Option<&'a Query>,
        output: &'a mut Output,
        warnings: &'a mut QueryWarnings,
    ) -> Self {
        Self {
            query,
            is_measuring: output.format == Format::Table,
            output,
            warnings,
            progress: ProgressLine::default(),
            writer: None,
            pending_rows: Vec::new(),
        }
    }

    /// Prints the whole response. The rows that precede an error are printed too.
    pub async fn print(mut self, response: ResponseLines) -> Result<(), ShellError> {
        let outcome = self.read(response).await;
        let flushed = self.flush();
        outcome.and(flushed)
    }

    async fn read(&mut self, mut response: ResponseLines) -> Result<(), ShellError> {
        let mut decoder = Decoder::default();
        while let Some(chunk) = self.next_chunk(&mut response).await? {
            decoder.push(&chunk)?.into_iter().try_for_each(|item| self.handle(item))?;
            let rows_min = if self.is_measuring { FIRST_ROWS_MAX } else { 0 };
            if self.pending_rows.len() >= rows_min {
                self.flush()?;
            }
        }
        decoder.finish()?.into_iter().try_for_each(|item| self.handle(item))
    }

    /// Waits for the next chunk, and starts the table if the chunk is slow to arrive.
    async fn next_chunk(
        &mut self,
        response: &mut ResponseLines,
    ) -> Result<Option<Bytes>, ShellError> {
        // The header of a finite result waits for the first row, however long that takes.
        let can_start = !self.pending_rows.is_empty() || !self.is_finite();
        if self.is_measuring && can_start {
            if let Ok(chunk) = tokio::time::timeout(FIRST_ROWS_TIMEOUT, response.next_chunk()).await
            {
                return chunk;
            }
            if let Some(writer) = &mut self.writer
                && self.pending_rows.is_empty()
            {
                writer.spread_columns();
            }
            self.flush()?;
        }
        response.next_chunk().await
    }

    fn handle(&mut self, item: Item) -> Result<(), ShellError> {
        match item {
            Item::Header { schema } => self.start(column_names(&schema)),
            Item::Row(row) => self.pending_rows.push(row),
            Item::Progress(message) => self.progress.show(&message),
            Item::Warning(warning) => self.warn(warning),
            Item::End(reason) => self.end(&reason)?,
            Item::Error(message) => return Err(ShellError::Request(message)),
        }
        Ok(())
    }

    fn start(&mut self, names: Vec<String>) {
        let columns = match self.query {
            Some(query) if self.output.is_table_on_terminal() => headings(query, names),
            _ => names,
        };
        self.writer = Some(self.output.row_writer(columns));
    }

    /// Warnings follow the rows, except those that cannot wait for the end of a push query: its
    /// notices, and late rows, which would make it look idle.
    fn warn(&mut self, warning: Warning) {
        self.warnings.update(warning);
        let has_urgent_notices = !self.is_finite() && self.warnings.has_new_notices();
        if has_urgent_notices || self.warnings.has_first_late_rows() {
            self.progress.clear();
            self.warnings.print();
        }
    }

    fn end(&mut self, reason: &str) -> Result<(), ShellError> {
        let is_terminated = reason == TERMINATED;
        if is_terminated && self.is_finite() {
            return Err(ShellError::Terminated);
        }
        self.flush()?;
        if is_terminated || self.output.format == Format::Table {
            self.progress.clear();
            self.output.write_status(reason)?;
        }
        Ok(())
    }

    /// Writes the pending rows, and the header if it has not been written.
    fn flush(&mut self) -> Result<(), ShellError> {
        let Some(writer) = &mut self.writer else { return Ok(()) };
        self.is_measuring = false;
        let text = writer.format_rows(&self.pending_rows);
        self.pending_rows.clear();
        if text.is_empty() {
            return Ok(());
        }
        self.progress.clear();
        self.output.write(&text)
    }

    fn is_finite(&self) -> bool {
        self.query.is_some_and(|query| query.emit.is_none())
    }
}
