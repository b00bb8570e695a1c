//! The incremental snapshot state machine. Its inputs are signals, chunks and changes; its outputs
//! are rows and progress. Performs no I/O.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_connect_api::removal::Scope;
use ottla_connect_warnings as warnings;

use super::chunk::{Cell, Change, Chunk, Row, WindowEnd};
use super::progress::{Range, Request, SnapshotProgress};
use crate::signals::{Action, Execute, Pattern, Signal};

/// Maximum size of the table list, which must fit in an offset record.
const LIST_BYTES_MAX: usize = 512 * 1024;

/// A connector's incremental snapshots.
pub struct Snapshots<C, E> {
    /// Connector name for log messages.
    connector: String,
    progress: SnapshotProgress,
    /// Cached serialization of the table list.
    list: Option<Arc<str>>,
    /// The current chunk of the first table and the point that closes its window. The inner option
    /// is `None` once the window has closed.
    window: Option<(Chunk<C, E>, Option<WindowEnd>)>,
    /// Whether the start of the first table's automatic snapshot has been marked.
    is_marked: bool,
    /// The removals that the source has not taken yet, with their tables.
    removals: VecDeque<(String, Scope)>,
}

impl<C: Cell, E> Snapshots<C, E> {
    /// Resumes from the progress stored in an offset.
    pub fn new(connector: &str, progress: SnapshotProgress) -> Self {
        Snapshots {
            connector: connector.to_owned(),
            progress,
            list: None,
            window: None,
            is_marked: false,
            removals: VecDeque::new(),
        }
    }

    /// Returns the progress after the latest signal or row.
    pub fn progress(&self) -> &SnapshotProgress {
        &self.progress
    }

    /// Returns the serialized table list, or `None` if it is empty. The same `Arc` is returned
    /// until the list changes.
    pub fn list(&mut self) -> Option<&Arc<str>> {
        if self.progress.tables.is_empty() {
            return None;
        }
        Some(self.list.get_or_insert_with(|| self.progress.list().into()))
    }

    /// Executes a signal, or reports why it was skipped. `tables` lists the captured tables.
    pub fn apply(&mut self, signal: Signal, tables: &[String]) {
        let Signal { id, action, topic_offset } = signal;
        self.progress.topic_offset = topic_offset.or(self.progress.topic_offset);
        let outcome = action.and_then(|action| match action {
            Action::Execute(execute) => self.execute(&id, &execute, tables),
            Action::Stop(patterns) => self.stop(&patterns),
            Action::Pause => self.pause(true),
            Action::Resume => self.pause(false),
            Action::Log(message) => Ok(message),
        });
        let connector = self.connector.as_str();
        let signal = id.as_str();
        match outcome {
            Ok(message) => tracing::info!(connector, signal, "{message}"),
            Err(reason) => {
                warnings::skipped("signal", format!("signal skipped: {reason} (ID {signal})"))
            }
        }
    }

    /// Queues a snapshot that no signal has requested, or reports why it was skipped.
    pub fn refresh(&mut self, request: Request) {
        let table = request.table.clone();
        match self.enqueue(vec![request]) {
            Ok(()) => {
                tracing::info!(connector = self.connector, table, "automatic snapshot queued")
            }
            Err(reason) => {
                let message = format!("{table}: automatic snapshot skipped: {reason}");
                warnings::skipped("automatic snapshot", message);
            }
        }
    }

    /// Drops all snapshots that no signal has requested.
    pub fn cancel_refreshes(&mut self) {
        let tables = &mut self.progress.tables;
        let has_first = tables.front().is_some_and(|first| first.refresh.is_some());
        tables.retain(|request| request.refresh.is_none());
        self.list = None;
        if has_first {
            self.begin_first_table();
        }
    }

    /// Takes the next removal that a replacement needs, with the qualified name of its table.
    pub fn next_removal(&mut self) -> Option<(String, Scope)> {
        self.removals.pop_front()
    }

    /// Returns the table whose next chunk should be read now, with its remaining range if its
    /// snapshot has started.
    pub fn next_request(&self) -> Option<(&Request, Option<&Range>)> {
        let is_due = self.window.is_none() && !self.progress.is_paused;
        let request = self.progress.tables.front().filter(|_| is_due)?;
        Some((request, self.progress.range.as_ref()))
    }

    /// Buffers the chunk requested by [`next_request`](Self::next_request). The stream must not have advanced
    /// since the chunk was read.
    pub fn buffer(&mut self, chunk: Chunk<C, E>, window_end: WindowEnd) {
        if let Some(first) = self.progress.tables.front().filter(|first| first.refresh.is_some())
            && !self.is_marked
        {
            // The change that caused the snapshot may be undone before a restart. Only an offset
            // from after the change then shows that these rows need deletes.
            self.removals.push_back((first.table.clone(), Scope::Nothing));
            self.removals.extend(first.replaces().then(|| (first.table.clone(), Scope::Mark)));
            self.is_marked = true;
        }
        self.window = Some((chunk, Some(window_end)));
    }

    /// Drops the first table without a report.
    pub fn skip_table(&mut self) {
        self.progress.tables.pop_front();
        self.begin_first_table();
    }

    /// Finishes the first table. `failure` is the reason if the table could not be read completely.
    pub fn end_table(&mut self, failure: Option<&str>) {
        let Some(request) = self.progress.tables.pop_front() else { return };
        if request.replaces() && failure.is_none() {
            // Without a chunk, the table is empty.
            let scope = if self.is_marked { Scope::Unrefreshed } else { Scope::All };
            self.removals.push_back((request.table.clone(), scope));
        }
        self.begin_first_table();
        let connector = self.connector.as_str();
        let table = request.table.as_str();
        let signal = request.signal.as_deref().unwrap_or_default();
        let subject = format!("incremental snapshot of {table}");
        match failure {
            None => {
                warnings::resolve(&subject);
                tracing::info!(connector, signal, table, "incremental snapshot is complete");
            }
            Some(reason) => {
                warnings::warn(
                    &subject,
                    format!("{table}: incremental snapshot aborted: {reason}"),
                );
            }
        }
    }

    /// Returns true if a chunk of this table is buffered.
    pub fn is_buffering(&self, schema: &str, table: &str) -> bool {
        let first = self.progress.tables.front().filter(|_| self.window.is_some());
        first.and_then(|first| first.table.strip_prefix(schema)?.strip_prefix('.')) == Some(table)
    }

    /// Applies a streamed change to the buffered chunk.
    pub fn apply_change(&mut self, change: &Change<'_, C>) {
        if self.is_buffering(change.schema, change.table)
            && let Some((chunk, _)) = &mut self.window
            && !chunk.apply_change(change)
        {
            self.window = None;
        }
    }

    /// Records that the stream has reached a watermark or log position.
    pub fn reach(&mut self, reached: &WindowEnd) {
        let Some((_, window_end)) = &mut self.window else { return };
        window_end.take_if(|window_end| match (&*window_end, reached) {
            (WindowEnd::LogPosition(position), WindowEnd::LogPosition(reached)) => {
                position <= reached
            }
            (window_end, reached) => window_end == reached,
        });
    }

    /// Returns true while a chunk is waiting for its window to close.
    pub fn is_waiting(&self) -> bool {
        matches!(self.window, Some((_, Some(_))))
    }

    /// Returns true if the window has closed and its rows are ready to be emitted.
    pub fn is_closed(&self) -> bool {
        matches!(self.window, Some((_, None)))
    }

    /// Takes the next row from a closed window and advances the progress past it. All rows must be
    /// taken before the stream continues.
    pub fn next_row(&mut self) -> Option<Row<C, E>> {
        let Some((chunk, None)) = &mut self.window else { return None };
        while let Some((key, row)) = chunk.take() {
            self.progress.range = Some(Range { last: Some(key), ..chunk.range.clone() });
            if row.is_some() {
                return row;
            }
        }
        if chunk.is_last {
            self.end_table(None)
        } else {
            self.window = None;
        }
        None
    }

    /// Discards the buffered chunk so that it is read again.
    pub fn interrupt(&mut self) {
        self.window = None;
    }

    fn execute(&mut self, id: &str, execute: &Execute, all: &[String]) -> Result<String, String> {
        let requests = execute.requests(id, all)?;
        let names: Vec<&str> = requests.iter().map(|request| request.table.as_str()).collect();
        let mut message = format!("incremental snapshot requested for {}", names.join(", "));
        let unmatched =
            execute.tables.iter().filter(|pattern| !all.iter().any(|name| pattern.matches(name)));
        for pattern in unmatched {
            message.push_str(&format!("; no table that the connector reads matches {pattern}"));
        }
        self.enqueue(requests)?;
        Ok(message)
    }

    fn enqueue(&mut self, mut requests: Vec<Request>) -> Result<(), String> {
        let mut bytes = self.list().map_or(0, |list| list.len());
        // A table in progress is queued again, because the request also covers the rows already
        // read.
        let is_started = self.progress.range.is_some() || self.window.is_some() || self.is_marked;
        let started = usize::from(is_started);
        requests.retain(|new| {
            !self.progress.tables.iter().skip(started).any(|known| {
                (&known.table, &known.filter, &known.surrogate_key, known.refresh)
                    == (&new.table, &new.filter, &new.surrogate_key, new.refresh)
            })
        });
        for request in &requests {
            bytes += request.to_json().to_string().len() + 1;
            if bytes > LIST_BYTES_MAX {
                return Err(format!(
                    "the list of pending tables would take more than {LIST_BYTES_MAX} bytes in \
                     the offset; request fewer tables at a time"
                ));
            }
        }
        self.progress.tables.extend(requests);
        self.list = None;
        Ok(())
    }

    fn stop(&mut self, patterns: &[Pattern]) -> Result<String, String> {
        let is_stopped = |request: &Request| {
            patterns.is_empty() || patterns.iter().any(|pattern| pattern.matches(&request.table))
        };
        let tables = &mut self.progress.tables;
        let stopped = tables.iter().filter(|request| is_stopped(request));
        let names: Vec<String> = stopped.map(|request| request.table.clone()).collect();
        if names.is_empty() {
            return Err("no matching incremental snapshot is running".to_owned());
        }
        let has_first = tables.front().is_some_and(is_stopped);
        tables.retain(|request| !is_stopped(request));
        self.list = None;
        if has_first {
            self.begin_first_table();
        }
        Ok(format!("incremental snapshot stopped for {}", names.join(", ")))
    }

    fn pause(&mut self, is_paused: bool) -> Result<String, String> {
        if self.progress.tables.is_empty() {
            return Err("no incremental snapshot is running".to_owned());
        }
        self.progress.is_paused = is_paused;
        if is_paused {
            self.window = None;
        }
        Ok(format!("incremental snapshot {}", if is_paused { "paused" } else { "resumed" }))
    }

    /// Resets the per-table state after the first table has been removed.
    fn begin_first_table(&mut self) {
        self.list = None;
        self.window = None;
        self.is_marked = false;
        self.progress.range = None;
        self.progress.is_paused &= !self.progress.tables.is_empty();
    }
}
