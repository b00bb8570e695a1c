//! Writes records to standard output and shuts the console consumer down.

use std::io::{self, Write as _};
use std::mem;
use std::time::{Duration, Instant};

use ottla_client::{ConsumerRecord, Error};
use ottla_tool_options::binary_output::BinaryOutput;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::output;
use tokio::task::{JoinHandle, spawn_blocking};

use super::cli::PrintOptions;
use super::formatter::FormatError;

/// The output buffer size. The buffer is also flushed whenever no record is immediately available.
const OUTPUT_BYTES: usize = 64 * 1024;
/// The poll timeout without `--timeout-ms`. The tool simply polls again when it expires.
const POLL_TIMEOUT: Duration = Duration::from_secs(60);
/// The default timeout of Java's `close()`.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The reason consumption stopped.
pub(super) enum StopReason {
    LimitReached,
    Failed(Error),
    TimedOut,
    Interrupted(u8),
    FormatFailed(String),
    /// Standard output cannot be written.
    OutputFailed(io::Error),
}

/// Formats and counts records.
pub(super) struct Printer {
    print_options: PrintOptions,
    /// The Apache tool's class name, used in log lines.
    logger: &'static str,
    /// How the log describes the handling of a record that fails to format, such as "skipping".
    error_action: &'static str,
    count: u64,
    /// The number of records that have been formatted, or skipped with a message.
    formatted_count: u64,
    /// The value of `formatted_count` at the last successful flush.
    written_count: u64,
    /// Whether a write has failed, which discards the buffer.
    has_failed: bool,
    out: Vec<u8>,
    /// The write in progress, which returns its buffer. It keeps running if a signal cancels the
    /// flush.
    pending_write: Option<JoinHandle<io::Result<Vec<u8>>>>,
}

impl Printer {
    pub(super) fn new(
        print_options: PrintOptions,
        logger: &'static str,
        error_action: &'static str,
    ) -> Self {
        Self {
            print_options,
            logger,
            error_action,
            count: 0,
            formatted_count: 0,
            written_count: 0,
            has_failed: false,
            out: Vec::with_capacity(OUTPUT_BYTES),
            pending_write: None,
        }
    }

    pub(super) fn is_limit_reached(&self) -> bool {
        self.print_options.messages_max.is_some_and(|max| self.count >= max)
    }

    /// Returns the number of records, from the first, whose output has been written.
    pub(super) fn written_count(&self) -> u64 {
        self.written_count
    }

    /// Returns the timeout for the next poll, given that the last record arrived at `last_record_at`.
    /// Returns zero once `--timeout-ms` has elapsed.
    pub(super) fn remaining_wait(&self, last_record_at: Instant) -> Duration {
        self.print_options
            .timeout
            .map_or(POLL_TIMEOUT, |all| all.saturating_sub(last_record_at.elapsed()))
    }

    /// Formats a record. Returns false if formatting failed but the tool should continue.
    pub(super) async fn print(
        &mut self,
        record: &ConsumerRecord,
        delivery_count: Option<i16>,
    ) -> Result<bool, StopReason> {
        self.count += 1;
        let written =
            self.print_options.formatter.write(record, delivery_count, &mut self.out).await;
        let is_written = written.is_ok();
        if let Err(FormatError(exception)) = written {
            if !self.print_options.skip_on_error {
                return Err(StopReason::FormatFailed(exception));
            }
            let text = format!("Error processing message, {} this message: ", self.error_action);
            output::log_error(text, self.logger);
            output::tolerated_error(exception);
        }
        self.formatted_count += 1;
        if self.out.len() >= OUTPUT_BYTES {
            self.flush().await?;
        }
        Ok(is_written)
    }

    /// Writes on another thread, because a full pipe can block for a long time and this thread must
    /// send heartbeats.
    pub(super) async fn flush(&mut self) -> Result<(), StopReason> {
        if self.pending_write.is_none() && !self.out.is_empty() {
            let bytes = mem::take(&mut self.out);
            self.pending_write = Some(spawn_blocking(move || {
                let mut out = BinaryOutput::stdout();
                out.write_all(&bytes).and_then(|()| out.flush()).map(|()| bytes)
            }));
        }
        if let Some(pending_write) = &mut self.pending_write {
            let written = pending_write.await.unwrap_or_else(|error| Err(error.into()));
            self.pending_write = None;
            self.has_failed |= written.is_err();
            self.out = written.map_err(StopReason::OutputFailed)?;
            self.out.clear();
        }
        if !self.has_failed {
            self.written_count = self.formatted_count;
        }
        Ok(())
    }

    /// Reports why the tool is stopping, closes the consumer and returns the exit code.
    pub(super) async fn finish(
        mut self,
        end: StopReason,
        closing: impl Future<Output = Option<Result<(), Error>>>,
    ) -> Result<u8, EarlyExit> {
        let end = self.flush().await.err().unwrap_or(end);
        match &end {
            StopReason::Failed(error) => {
                self.log_termination(&ToolError::from(error.clone()).exception)
            }
            StopReason::TimedOut if Mode::current() == Mode::Apache => {
                self.log_termination("org.apache.kafka.common.errors.TimeoutException");
            }
            StopReason::OutputFailed(_) => {
                output::plain_error("Unable to write to standard out, closing consumer.");
            }
            StopReason::LimitReached
            | StopReason::TimedOut
            | StopReason::Interrupted(_)
            | StopReason::FormatFailed(_) => {}
        }
        let closed = closing.await;
        output::plain_error(format_args!("Processed a total of {} messages", self.count));
        if self.print_options.prints_events {
            output::line("shutdown_complete")?;
        }
        if let Some(Err(error)) = closed {
            tracing::warn!(%error, "cannot close the consumer");
        }
        match end {
            StopReason::FormatFailed(exception) => Err(unknown_error(&exception, self.logger)),
            StopReason::Interrupted(code) => Ok(code),
            // The reader of a pipe may stop early, as `head` does.
            StopReason::OutputFailed(error) if error.kind() != io::ErrorKind::BrokenPipe => {
                Err(EarlyExit::error(format!("cannot write the output: {error}")))
            }
            _ => Ok(0),
        }
    }

    fn log_termination(&self, exception: &str) {
        output::log_error("Error processing message, terminating consumer process: ", self.logger);
        output::error(exception);
    }
}

/// Logs what the Apache tool calls an unknown error, and returns exit code 1.
pub(super) fn unknown_error(exception: &str, logger: &str) -> EarlyExit {
    output::log_error("Unknown error when running consumer: ", logger);
    output::error(exception);
    EarlyExit { out: String::new(), err: String::new(), code: 1 }
}
