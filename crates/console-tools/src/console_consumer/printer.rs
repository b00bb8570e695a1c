//! Records onto standard output, and the end of a console consumer.

use std::io::{self, Write as _};
use std::mem;
use std::time::{Duration, Instant};

use ottla_client::{ConsumerRecord, Error};
use ottla_command_line::binary_output::BinaryOutput;
use ottla_command_line::failure::Failure;
use ottla_command_line::mode::Mode;
use ottla_command_line::options::Stop;
use ottla_command_line::output;
use tokio::task::{JoinHandle, spawn_blocking};

use super::declared::Printing;
use super::formatter::Unwritable;

/// Formatted bytes that are written at once; fewer are written when no record is at hand.
const OUTPUT_BYTES: usize = 64 * 1024;
/// A poll ends after this long, only to begin another.
const POLL: Duration = Duration::from_secs(60);
/// As Java's `close()`.
pub(super) const CLOSE: Duration = Duration::from_secs(30);

/// Reason to end reading.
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
    /// The class of Apache's tool, which log lines name.
    logger: &'static str,
    /// The log's word for what becomes of a record that can't be written.
    passing: &'static str,
    count: u64,
    out: Vec<u8>,
    /// Write that is under way, which returns its buffer. It outlasts a flush that a signal has ended.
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

    /// The time for the next poll, if the last record came at `heard_at`; zero once `--timeout-ms` has passed.
    pub(super) fn patience(&self, heard_at: Instant) -> Duration {
        self.printing.timeout.map_or(POLL, |all| all.saturating_sub(heard_at.elapsed()))
    }

    /// Formats a record. Returns false if that failed and the tool goes on.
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

    /// Writes on another thread: a pipe may be full for long, and this one sends the heartbeats.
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

    /// Says why the tool ends, and closes its consumer; gives the exit code.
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
        if self.printing.tells_events {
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

/// Logs what Apache's tool calls an unknown error, and ends with exit code 1.
pub(super) fn unknown_error(exception: &str, logger: &str) -> Stop {
    output::log_error("Unknown error when running consumer: ", logger);
    output::error(exception);
    Stop { out: String::new(), err: String::new(), code: 1 }
}
