//! `PRINT`, which displays a topic's records as text.
//!
//! The formats are taken from a stream or table on the topic. If there is none, or if a record does
//! not match them, the formats are guessed from the bytes.

mod format;

use std::sync::Arc;
use std::time::Duration;

use ottla_client::consumer::OffsetReset;
use ottla_client::{Consumer, ConsumerConfig, ConsumerRecord};
use ottla_java::similar::nearest;
use ottla_registry::framing::{KEY_HEADER, VALUE_HEADER};
use ottla_sql::Engine;
use ottla_sql::datum::Datum;
use ottla_sql::parser::request::Print;
use ottla_sql::schemas::Schemas;
use tokio::sync::mpsc;

use super::backlog::Backlog;
use super::{QUEUE_CAPACITY, Registration, partitions_of, push_queries_max};
use crate::error::{ApiError, BAD_REQUEST};
use crate::rights::{self, Action, Rights, revocation};
use crate::server::Server;
use crate::statements::Session;
use format::{Data, Format};

const POLL_TIMEOUT: Duration = Duration::from_millis(500);

/// The output lines of `PRINT`.
pub(crate) struct PrintedTopic {
    pub lines: mpsc::Receiver<String>,
}

/// Turns records into lines.
struct Printer {
    schemas: Arc<dyn Schemas>,
    key: Field,
    value: Field,
}

/// Formatting state for either record keys or record values.
struct Field {
    /// `Key` or `Value`.
    label: &'static str,
    /// Name of the record header that may hold the schema ID.
    id_header: &'static str,
    guess: fn(Data<'_>) -> Format,
    declared: Option<Format>,
    /// Format of the last record that had this field.
    current: Option<Format>,
    is_announced: bool,
}

pub(crate) async fn run(
    server: &Arc<Server>,
    print: &Print,
    statement: &str,
    session: &Session,
) -> Result<PrintedTopic, ApiError> {
    let rights = Rights::of(server, session)?;
    let action = Action::ReadTopic(&print.topic);
    rights::authorize(server, session, &server.metastore().engine, action).await?;
    let topics = super::described_topics(server, session).await?;
    if !topics.contains_key(&print.topic) {
        let suggestion = nearest(&print.topic, topics.keys().map(String::as_str));
        let hint = suggestion
            .map(|suggestion| format!("\nDid you mean {suggestion}?"))
            .unwrap_or_default();
        let message = format!(
            "Could not find topic '{}', or the KSQL user does not have permissions to list the topic. Topic names are case-sensitive.{hint}",
            print.topic
        );
        return Err(ApiError::new(BAD_REQUEST, message));
    }
    let mut engine = server.metastore().engine.clone();
    session.apply_to(&mut engine);
    let mut consumer = Consumer::new(ConsumerConfig {
        offset_reset: if print.is_from_beginning {
            OffsetReset::Earliest
        } else {
            OffsetReset::Latest
        },
        ..super::consumer_config(server, &engine.client_config())?
    })?;
    let partitions = partitions_of(consumer.cluster(), &print.topic).await?;
    let topic_id = consumer.cluster().metadata().topic(&print.topic).map(|topic| topic.topic_id);
    let starts = if print.is_from_beginning {
        consumer.beginning_offsets(&partitions).await?
    } else {
        consumer.end_offsets(&partitions).await?
    };
    consumer.assign(&partitions).await?;
    for (partition, offset) in starts {
        consumer.seek_in_topic(&partition, topic_id.unwrap_or_default(), offset)?;
    }
    let id = format!("print_{}", server.next_query_number());
    let description = super::ClientQueryDescription::new(id, statement, session);
    let registration = server.client_queries.register(description, push_queries_max(server))?;
    let (sender, lines) = mpsc::channel(QUEUE_CAPACITY);
    let printer = Printer::new(&server.metastore().engine, &print.topic);
    tokio::spawn(print_records(consumer, print.clone(), printer, sender, registration));
    let lines = match rights {
        Some(rights) => revocation::guard_lines(rights, &print.topic, lines),
        None => lines,
    };
    Ok(PrintedTopic { lines })
}

async fn print_records(
    mut consumer: Consumer,
    print: Print,
    mut printer: Printer,
    sender: mpsc::Sender<String>,
    mut registration: Registration,
) {
    let mut seen = 0;
    let mut printed = 0;
    let mut backlog = Backlog::default();
    while print.limit.is_none_or(|limit| printed < limit) {
        let records = tokio::select! {
            records = consumer.poll(POLL_TIMEOUT) => records,
            () = sender.closed() => return,
            _ = registration.cancelled.changed() => return,
        };
        let mut records = match records {
            Ok(records) => records,
            Err(error) => {
                // The client may have disconnected.
                let _ = sender.send(format!("error: {error}")).await;
                return;
            }
        };
        records.retain(|_| {
            let is_shown =
                seen % print.interval == 0 && print.limit.is_none_or(|limit| printed < limit);
            seen += 1;
            if is_shown {
                printed += 1;
            }
            is_shown
        });
        // Schemas may have to be fetched.
        for line in tokio::task::block_in_place(|| printer.lines(&records)) {
            if sender.send(line).await.is_err() {
                return;
            }
        }
        backlog.add(&records);
        backlog.wait_for_client(&sender).await;
    }
}

impl Printer {
    fn new(engine: &Engine, topic: &str) -> Self {
        let sources =
            || engine.catalog.sources.values().filter(|source| source.format.topic == topic);
        Self {
            schemas: Arc::clone(&engine.schemas),
            key: Field {
                label: "Key",
                id_header: KEY_HEADER,
                guess: Format::guess_key,
                declared: sources().find_map(|source| Format::for_keys(source)),
                current: None,
                is_announced: false,
            },
            value: Field {
                label: "Value",
                id_header: VALUE_HEADER,
                guess: Format::guess_value,
                declared: sources().find_map(|source| Format::for_values(source)),
                current: None,
                is_announced: false,
            },
        }
    }

    /// Returns a line for each record. A line naming the format is added before the first record
    /// and whenever the format changes.
    fn lines(&mut self, records: &[ConsumerRecord]) -> Vec<String> {
        let mut lines = Vec::new();
        for record in records {
            let key = self.key.format(record, record.key.as_deref(), &*self.schemas);
            let value = self.value.format(record, record.value.as_deref(), &*self.schemas);
            lines.extend(self.key.announcement());
            lines.extend(self.value.announcement());
            let time = Datum::Timestamp(record.timestamp).to_string();
            let time = time.replacen('-', "/", 2).replacen('T', " ", 1);
            let partition = record.partition;
            lines.push(format!(
                "rowtime: {time} Z, key: {key}, value: {value}, partition: {partition}"
            ));
        }
        lines
    }
}

impl Field {
    fn format(
        &mut self,
        record: &ConsumerRecord,
        bytes: Option<&[u8]>,
        schemas: &dyn Schemas,
    ) -> String {
        let Some(bytes) = bytes else { return "<null>".to_owned() };
        let header =
            record.headers.iter().rfind(|header| *header.key == *self.id_header.as_bytes());
        let id_header = header.and_then(|header| header.value.as_deref());
        let data = Data { bytes, id_header, schemas };
        let shown = |format: Format| Some((format, format.render(data)?));
        let (format, text) = self
            .declared
            .and_then(shown)
            .or_else(|| self.current.filter(|format| !format.is_unrecognized()).and_then(shown))
            .or_else(|| shown((self.guess)(data)))
            .expect("data can be shown in its detected format");
        if self.current.replace(format) != Some(format) {
            self.is_announced = false;
        }
        text
    }

    /// Returns the line that names the format, unless it has already been sent to the client.
    fn announcement(&mut self) -> Option<String> {
        if std::mem::replace(&mut self.is_announced, true) {
            return None;
        }
        Some(match self.current {
            Some(format) => format!("{} format: {format}", self.label),
            None => format!("{} format: ¯\\_(ツ)_/¯ - no data processed", self.label),
        })
    }
}
