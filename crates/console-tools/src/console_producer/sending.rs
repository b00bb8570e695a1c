//! Produces lines from standard input to the cluster.

use std::io::{self, IsTerminal as _, Read as _, Write as _};
use std::thread;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ottla_client::Error;
use ottla_client::producer::{Delivery, Producer, ProducerConfig};
use ottla_serializers::SchemaType;
use ottla_tool_options::connect::Properties;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::output;
use tokio::sync::mpsc;

use super::line_reader::{LineReader, ParseError};
use super::lines::{LineTooLong, Lines};
use super::schema_fields::SchemaFields;
use crate::interrupt::Interrupt;

const BLOCK_BYTES: usize = 64 * 1024;
/// The maximum number of blocks to read ahead.
const BLOCKS_MAX: usize = 4;
/// The maximum number of records in flight before reading pauses.
const DELIVERIES_MAX: usize = 100_000;
/// Like Java's `close()`, wait indefinitely. `delivery.timeout.ms` eventually completes every
/// record.
const FOREVER: Duration = Duration::from_hours(24 * 365);

const LOGGER: &str = "org.apache.kafka.clients.producer.internals.ErrorLoggingCallback";

/// An in-flight record, with the details to log if it fails.
struct SentRecord {
    delivery: Result<Delivery, Error>,
    topic: String,
    key_size: Option<usize>,
    value_size: Option<usize>,
}

/// Sends every line of standard input and returns the exit code.
pub(super) async fn send_lines(
    config: ProducerConfig,
    mut reader: LineReader,
    schemas: Option<(SchemaType, Properties)>,
    is_sync: bool,
) -> Result<u8, EarlyExit> {
    let producer = Producer::new(config).map_err(|error| {
        EarlyExit::error(format!("org.apache.kafka.common.KafkaException: {error}"))
    })?;
    ottla_tool_options::advertised::warn_if_unreachable(producer.cluster());
    let schemas = match schemas {
        Some((format, properties)) => {
            let fields = SchemaFields::new(format, &properties).await;
            Some(fields.map_err(|failure| EarlyExit::error(failure.exception))?)
        }
        None => None,
    };
    let mut interrupt = Interrupt::new()?;
    let (sent, pending_sends) = mpsc::channel(DELIVERIES_MAX);
    let watcher = tokio::spawn(report_failures(pending_sends));
    let mut input = Input::open();
    let mut is_first_line = true;
    let code = loop {
        let line = tokio::select! {
            line = input.line() => line,
            code = interrupt.recv() => break code,
        };
        let result = match line {
            Ok(Some(line)) => {
                if std::mem::take(&mut is_first_line) {
                    warn_about_byte_order_mark(&line);
                }
                reader.record(&line).map_err(parse_failure)
            }
            Ok(None) => break 0,
            Err(failure) => Err(failure),
        };
        let result = match (result, &schemas) {
            (Ok(record), Some(schemas)) => schemas.serialize(record).await,
            (result, _) => result,
        };
        let record = match result {
            Ok(record) => record,
            Err(failure) => {
                output::error(failure.exception);
                break 1;
            }
        };
        let topic = record.topic.clone();
        let key_size = record.key.as_ref().map(Bytes::len);
        let value_size = record.value.as_ref().map(Bytes::len);
        let delivery = tokio::select! {
            delivery = producer.send(record) => delivery,
            code = interrupt.recv() => break code,
        };
        if is_sync {
            let result = match delivery {
                Ok(delivery) => delivery.await,
                Err(error) => Err(error),
            };
            if let Err(error) = result {
                let exception = ToolError::from(error).exception;
                output::error(format_args!("java.util.concurrent.ExecutionException: {exception}"));
                break 1;
            }
            continue;
        }
        if sent.send(SentRecord { delivery, topic, key_size, value_size }).await.is_err() {
            break 1;
        }
    };
    drop(sent);
    let shutdown = async {
        // Failed records are reported individually.
        let _ = producer.close(FOREVER).await;
        watcher.await.unwrap_or(false)
    };
    // The Apache tool exits with status 0 even if records failed.
    let all_written = interrupt.unless_interrupted(shutdown).await;
    let is_failure = all_written.is_none_or(|all| !all && Mode::current() != Mode::Apache);
    Ok(if is_failure { code.max(1) } else { code })
}

/// Logs each failed record as the Apache tool does. Returns true if all records were written.
async fn report_failures(mut pending_sends: mpsc::Receiver<SentRecord>) -> bool {
    let mut all_written = true;
    while let Some(sent) = pending_sends.recv().await {
        let result = match sent.delivery {
            Ok(delivery) => delivery.await,
            Err(error) => Err(error),
        };
        let Err(error) = result else { continue };
        all_written = false;
        let size = |size: Option<usize>| {
            size.map_or_else(|| "null".to_owned(), |size| format!("{size} bytes"))
        };
        let key = size(sent.key_size);
        let value = size(sent.value_size);
        output::log_error(
            format_args!(
                "Error when sending message to topic {} with key: {key}, value: {value} with error:",
                sent.topic
            ),
            LOGGER,
        );
        output::error(ToolError::from(error).exception);
    }
    all_written
}

/// Warns about input that was saved with a byte-order mark. The Apache tool prints no such warning.
fn warn_about_byte_order_mark(first_line: &[u8]) {
    let (encoding, consequence) = match first_line {
        [0xef, 0xbb, 0xbf, ..] => ("UTF-8", "the mark becomes part of the first record"),
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            ("UTF-32", "the records will be garbled")
        }
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => ("UTF-16", "the records will be garbled"),
        _ => return,
    };
    if Mode::current() == Mode::Ottla {
        output::warn(format_args!(
            "the input begins with a {encoding} byte-order mark. Lines are sent byte for byte, so {consequence}\n  \
             hint: save the file as UTF-8 without a byte-order mark"
        ));
    }
}

fn parse_failure(ParseError(message): ParseError) -> ToolError {
    ToolError::new("org.apache.kafka.common.KafkaException", message)
}

/// Standard input, read on a separate thread because a terminal may block indefinitely.
struct Input {
    blocks: mpsc::Receiver<io::Result<Bytes>>,
    lines: Lines,
    is_eof: bool,
    prompts: bool,
    prompted: bool,
}

impl Input {
    fn open() -> Self {
        let (sender, blocks) = mpsc::channel(BLOCKS_MAX);
        thread::spawn(move || read_blocks(&sender));
        // Java has a console only if both standard input and standard output are terminals.
        let prompts = io::stdin().is_terminal() && io::stdout().is_terminal();
        Self { blocks, lines: Lines::default(), is_eof: false, prompts, prompted: false }
    }

    /// Returns the next line, or `None` at the end of the input. This method is cancel safe.
    async fn line(&mut self) -> Result<Option<Bytes>, ToolError> {
        self.prompt();
        loop {
            if let Some(line) = self.lines.next() {
                self.prompted = false;
                return Ok(Some(line));
            }
            if self.is_eof {
                return Ok(self.lines.rest());
            }
            match self.blocks.recv().await {
                None => self.is_eof = true,
                Some(Ok(block)) => self.lines.feed(block).map_err(|LineTooLong| {
                    ToolError::new(
                        "java.lang.OutOfMemoryError",
                        "a line has more than 2147483647 bytes",
                    )
                })?,
                Some(Err(error)) => {
                    return Err(ToolError::new("java.io.IOException", error.to_string()));
                }
            }
        }
    }

    fn prompt(&mut self) {
        if self.prompts && !self.prompted {
            self.prompted = true;
            let mut out = io::stdout().lock();
            // Ignore errors: if the terminal is gone, the input ends too.
            let _ = out.write_all(b">").and_then(|()| out.flush());
        }
    }
}

fn read_blocks(blocks: &mpsc::Sender<io::Result<Bytes>>) {
    let mut input = io::stdin().lock();
    loop {
        let mut block = BytesMut::zeroed(BLOCK_BYTES);
        let result = match input.read(&mut block) {
            Ok(0) => return,
            Ok(size) => {
                block.truncate(size);
                Ok(block.freeze())
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => Err(error),
        };
        let is_last = result.is_err();
        if blocks.blocking_send(result).is_err() || is_last {
            return;
        }
    }
}
