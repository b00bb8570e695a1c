//! Writes records to standard output and shuts the console consumer down.

use std::io::{self, Write as _};
use std::mem;
use std::time::{Duration, Instant};

use ottla_client::{ConsumerRecord, Error};
use ottla_tool_options::binary_output::BinaryOutput;
use ottla_tool_options::failure::Failure;
use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::Stop;
use ottla_tool_options::output;
use tokio::task::{JoinHandle, spawn_blocking};

use super::declared::Printing;
use super::formatter::Unwritable;

/// The output buffer size. The buffer is also flushed whenever no record is immediately available.
const OUTPUT_BYTES: usize = 64 * 1024;
/// The poll timeout without `--timeout-ms`. The tool simply polls again when it expires.
const POLL: Duration = Duration::from_secs(60);
/// The default timeout of Java's `close()`.
pub(super) const CLOSE: Duration = Duration::from_secs(30);

/// The reason consumption stopped.
pub(super) enum End {
    Enough,
    Failed(Error),
    TimedOut,
    Asked(u8),
    Unwritable(String),
    /// Standard output was closed.
    Unheard,
}

/// Formats and counts records.
pub(super) struct Printer {
    printing: Printing,
    /// The Apache tool's class name, used in log lines.
    logger: &'static str,
    /// How the log describes the handling of a record that fails to format, such as "skipping".
    passing: &'static str,
    count: u64,
    out: Vec<u8>,
    /// The write in progress, which returns its buffer. It keeps running if a signal cancels the
    /// flush.
    writing: Option<JoinHandle<io::Result<Vec<u8>>>>,
}

impl Printer {
    pub(super) fn new(printing: Printing, logger: &'static str, passing: &'static str) -> Self {
        Self {
            printing,
            logger,
            passing,
            count: 0,
            out: Vec::with_capacity(OUTPUT_BYTES),
            writing: None,
        }
    }

    pub(super) fn is_enough(&self) -> bool {
        self.printing.messages_max.is_some_and(|most| self.count >= most)
    }

    /// Returns the timeout for the next poll, given that the last record arrived at `heard_at`.
    /// Returns zero once `--timeout-ms` has elapsed.
    pub(super) fn remaining_wait(&self, heard_at: Instant) -> Duration {
        self.printing.timeout.map_or(POLL, |all| all.saturating_sub(heard_at.elapsed()))
    }

    /// Formats a record. Returns false if formatting failed but the tool should continue.
    pub(super) async fn print(
        &mut self,
        record: &ConsumerRecord,
        delivery_count: Option<i16>,
    ) -> Result<bool, End> {
        self.count += 1;
        let written = self.printing.formatter.write(record, delivery_count, &mut self.out).await;
        let is_written = written.is_ok();
        if let Err(Unwritable(exception)) = written {
            if !self.printing.skip_on_error {
                return Err(End::Unwritable(exception));
            }
            let text = format!("Error processing message, {} this message: ", self.passing);
            output::log_error(text, self.logger);
            output::tolerated_error(exception);
        }
        if self.out.len() >= OUTPUT_BYTES {
            self.flush().await?;
        }
        Ok(is_written)
    }

    /// Writes on another thread, because a full pipe can block for a long time and this thread must
    /// send heartbeats.
    pub(super) async fn flush(&mut self) -> Result<(), End> {
        if self.writing.is_none() && !self.out.is_empty() {
            let bytes = mem::take(&mut self.out);
            self.writing = Some(spawn_blocking(move || {
                let mut out = BinaryOutput::stdout();
                out.write_all(&bytes).and_then(|()| out.flush()).map(|()| bytes)
            }));
        }
        let Some(writing) = &mut self.writing else { return Ok(()) };
        let written = writing.await;
        self.writing = None;
        self.out = written.ok().and_then(Result::ok).ok_or(End::Unheard)?;
        self.out.clear();
        Ok(())
    }

    /// Reports why the tool is stopping, closes the consumer and returns the exit code.
    pub(super) async fn finish(
        mut self,
        end: End,
        closing: impl Future<Output = Option<Result<(), Error>>>,
    ) -> Result<u8, Stop> {
        let end = self.flush().await.err().unwrap_or(end);
        match &end {
            End::Failed(error) => self.terminating(&Failure::from(error.clone()).exception),
            End::TimedOut if Mode::current() == Mode::Apache => {
                self.terminating("org.apache.kafka.common.errors.TimeoutException");
            }
            End::Unheard => {
                output::plain_error("Unable to write to standard out, closing consumer.");
            }
            End::Enough | End::TimedOut | End::Asked(_) | End::Unwritable(_) => {}
        }
        let closed = closing.await;
        output::plain_error(format_args!("Processed a total of {} messages", self.count));
        if self.printing.prints_events {
            output::line("shutdown_complete")?;
        }
        if let Some(Err(error)) = closed {
            tracing::warn!(%error, "cannot close the consumer");
        }
        match end {
            End::Unwritable(exception) => Err(unknown_error(&exception, self.logger)),
            End::Asked(code) => Ok(code),
            _ => Ok(0),
        }
    }

    fn terminating(&self, exception: &str) {
        output::log_error("Error processing message, terminating consumer process: ", self.logger);
        output::error(exception);
    }
}

/// Logs what the Apache tool calls an unknown error, and returns exit code 1.
pub(super) fn unknown_error(exception: &str, logger: &str) -> Stop {
    output::log_error("Unknown error when running consumer: ", logger);
    output::error(exception);
    Stop { out: String::new(), err: String::new(), code: 1 }
}
