//! The processing log, a topic that reports skipped records and other processing errors.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::{Admin, Producer, ProducerRecord};
use ottla_sql::engine::processing_log_topic;
use ottla_sql::json::Json;
use ottla_sql::problems::{Problem, Reporter, UNKNOWN};
use tokio::sync::mpsc;

use crate::config::SqlConfig;
use crate::error::Refusal;
use crate::json::{number, object, text};
use crate::keys;
use crate::server::Server;
use crate::statements::{self, Session};

/// Maximum number of queued entries. Further entries are counted and dropped.
const WAITING_MAX: usize = 10_000;

const COLUMNS: &str = "logger STRING, level STRING, time BIGINT, message STRUCT<`type` INTEGER, \
     deserializationError STRUCT<target STRING, errorMessage STRING, recordB64 STRING, cause ARRAY<STRING>, `topic` STRING, \
     `partition` INTEGER, `offset` BIGINT>, \
     recordProcessingError STRUCT<errorMessage STRING, record STRING, cause ARRAY<STRING>, `partition` INTEGER, `offset` \
     BIGINT>, \
     productionError STRUCT<errorMessage STRING>>";

/// Returns the name of the processing log topic.
fn topic(config: &SqlConfig) -> String {
    processing_log_topic(&config.settings)
}

/// Starts the log writer. The returned reporter never blocks.
pub(crate) fn start(
    config: &SqlConfig,
    producer: Producer,
    now: Arc<dyn Fn() -> i64 + Send + Sync>,
) -> Reporter {
    let (sender, mut problems) = mpsc::channel::<Problem>(WAITING_MAX);
    let dropped = Arc::new(AtomicU64::new(0));
    let lost = Arc::clone(&dropped);
    let is_written = keys::is_on(&config.settings, "ksql.logging.processing.topic.auto.create");
    let topic = topic(config);
    let shows_rows = keys::is_on(&config.settings, "ksql.logging.processing.rows.include");
    tokio::spawn(async move {
        while let Some(problem) = problems.recv().await {
            let place = problem.place.as_ref();
            tracing::warn!(
                query = problem.query,
                topic = place.and_then(|place| place.topic.as_deref()),
                partition = place.map(|place| place.partition).filter(|one| *one != UNKNOWN),
                offset = place.map(|place| place.offset),
                "{}: {}",
                match problem.unreadable {
                    Some(_) => "record skipped",
                    None => "problem with a row",
                },
                problem.message
            );
            let lost = lost.swap(0, Ordering::Relaxed);
            if lost > 0 {
                tracing::warn!(lost, "processing log entries dropped: too many at a time");
            }
            if is_written {
                let line = line(&problem, now(), shows_rows);
                let record = ProducerRecord::new(topic.clone(), line.to_string());
                let sent = producer.send(record).await;
                let topic = topic.clone();
                // Do not delay the next entry while waiting for the acknowledgment.
                tokio::spawn(async move {
                    if let Err(error) = async { sent?.await }.await {
                        tracing::warn!(%error, topic, "cannot write the processing log");
                    }
                });
            }
        }
    });
    Arc::new(move |problem| {
        if sender.try_send(problem).is_err() {
            dropped.fetch_add(1, Ordering::Relaxed);
        }
    })
}

fn line(problem: &Problem, now: i64, shows_rows: bool) -> Json {
    let place = problem.place.clone().unwrap_or_default();
    let cause = || Json::Array(Vec::new());
    let (kind, name, detail) = match &problem.unreadable {
        Some(bytes) => {
            let record = Some(STANDARD.encode(bytes)).filter(|_| shows_rows);
            let detail = object([
                ("target", text("value")),
                ("errorMessage", text(&problem.message)),
                ("recordB64", Json::text_or_null(record)),
                ("cause", cause()),
                ("topic", Json::text_or_null(place.topic)),
                ("partition", number(place.partition)),
                ("offset", number(place.offset)),
            ]);
            (0, "deserializationError", detail)
        }
        None => {
            let has_place = problem.place.is_some();
            let shown = |value: Json| if has_place { value } else { Json::Null };
            let partition = match place.partition {
                UNKNOWN => Json::Null,
                partition => shown(number(partition)),
            };
            let detail = object([
                ("errorMessage", text(&problem.message)),
                ("record", Json::Null),
                ("cause", cause()),
                ("partition", partition),
                ("offset", shown(number(place.offset))),
            ]);
            (1, "recordProcessingError", detail)
        }
    };
    object([
        ("level", text("ERROR")),
        ("logger", text(format!("processing.{}", problem.query))),
        ("time", number(now)),
        ("message", object([("type", number(kind)), (name, detail)])),
    ])
}

/// Creates the topic if auto-creation is enabled.
pub(crate) async fn prepare(config: &SqlConfig, admin: &Admin) -> Result<(), ottla_client::Error> {
    if !keys::is_on(&config.settings, "ksql.logging.processing.topic.auto.create") {
        return Ok(());
    }
    let new = NewTopic {
        name: topic(config),
        partitions: keys::number(&config.settings, "ksql.logging.processing.topic.partitions"),
        replication_factor: keys::number(
            &config.settings,
            "ksql.logging.processing.topic.replication.factor",
        ),
        ..NewTopic::default()
    };
    // The servers of a service share the topic, so it may already exist.
    admin.create_topics(&[new], CreateTopicsOptions::default()).await.map(drop)
}

/// Creates the stream on the topic if auto-creation is enabled.
pub(crate) async fn create_stream(server: &Arc<Server>) -> Result<(), Refusal> {
    let name = match server.config.setting("ksql.logging.processing.stream.name") {
        "" => "KSQL_PROCESSING_LOG".to_owned(),
        name => name.to_uppercase(),
    };
    if server.log.is_none()
        || !keys::is_on(&server.config.settings, "ksql.logging.processing.stream.auto.create")
        || server.known().engine.catalog.sources.contains_key(&name)
    {
        return Ok(());
    }
    let topic = topic(&server.config);
    let statement = format!(
        "CREATE STREAM IF NOT EXISTS `{name}` ({COLUMNS}) WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='JSON');"
    );
    statements::run(server, &statement, Session::default()).await.map(drop)
}
