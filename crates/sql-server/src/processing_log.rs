//! The processing log, a topic that reports skipped records and other processing errors.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::{Admin, Producer, ProducerRecord};
use ottla_sql::engine::processing_log_topic;
use ottla_sql::json::Json;
use ottla_sql::processing_errors::{ErrorReporter, ProcessingError, UNKNOWN};
use tokio::sync::mpsc;

use crate::config::SqlConfig;
use crate::drop_counters::DropCounters;
use crate::error::ApiError;
use crate::json::{number, object, text};
use crate::keys;
use crate::rights::Acls;
use crate::server::Server;
use crate::statements::{self, Session};

const REPLICATION_FACTOR: &str = "ksql.logging.processing.topic.replication.factor";

/// Maximum number of queued entries. Further entries are counted and dropped.
const QUEUE_CAPACITY: usize = 10_000;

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

/// Starts the log writer. The returned reporter counts dropped rows, and never blocks.
pub(crate) fn start(
    config: &SqlConfig,
    acls: Arc<Acls>,
    producer: Producer,
    drop_counters: DropCounters,
    now: Arc<dyn Fn() -> i64 + Send + Sync>,
) -> ErrorReporter {
    let (sender, mut problems) = mpsc::channel::<ProcessingError>(QUEUE_CAPACITY);
    let dropped = Arc::new(AtomicU64::new(0));
    let lost = Arc::clone(&dropped);
    let is_written =
        keys::is_enabled(&config.settings, "ksql.logging.processing.topic.auto.create");
    let topic = topic(config);
    let includes_rows = keys::is_enabled(&config.settings, "ksql.logging.processing.rows.include");
    let drop_time = Arc::clone(&now);
    tokio::spawn(async move {
        while let Some(mut message) = problems.recv().await {
            let location = message.location.as_ref();
            tracing::warn!(
                query = message.query,
                topic = location.and_then(|location| location.topic.as_deref()),
                partition =
                    location.map(|location| location.partition).filter(|one| *one != UNKNOWN),
                offset = location.map(|location| location.offset),
                reason = message.dropped.map(|dropped| dropped.reason.name()),
                "{}: {}",
                summary(&message),
                message.message
            );
            let lost = lost.swap(0, Ordering::Relaxed);
            if lost > 0 {
                tracing::warn!(lost, "processing log entries dropped: too many at a time");
            }
            if is_written {
                // A message can quote a record that the readers of the log may not read.
                if !includes_rows && acls.are_enforced() {
                    message.message = format!("{}; see the server's log", summary(&message));
                }
                let line = log_entry(&message, now(), includes_rows);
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
    Arc::new(move |message| {
        drop_counters.check_omission(&message);
        let is_logged = message
            .dropped
            .is_none_or(|rows| drop_counters.count(&message.query, rows, drop_time()));
        if is_logged && sender.try_send(message).is_err() {
            dropped.fetch_add(1, Ordering::Relaxed);
        }
    })
}

fn summary(error: &ProcessingError) -> &'static str {
    if error.raw_value.is_some() {
        "record skipped"
    } else if error.dropped.is_some() {
        "row dropped"
    } else {
        "problem with a row"
    }
}

fn log_entry(error: &ProcessingError, now: i64, includes_rows: bool) -> Json {
    let location = error.location.clone().unwrap_or_default();
    let cause = || Json::Array(Vec::new());
    let (kind, name, detail) = match &error.raw_value {
        Some(bytes) => {
            let record = includes_rows.then(|| STANDARD.encode(bytes));
            let detail = object([
                ("target", text("value")),
                ("errorMessage", text(&error.message)),
                ("recordB64", Json::text_or_null(record)),
                ("cause", cause()),
                ("topic", Json::text_or_null(location.topic)),
                ("partition", number(location.partition)),
                ("offset", number(location.offset)),
            ]);
            (0, "deserializationError", detail)
        }
        None => {
            let has_location = error.location.is_some();
            let shown = |value: Json| if has_location { value } else { Json::Null };
            let partition = match location.partition {
                UNKNOWN => Json::Null,
                partition => shown(number(partition)),
            };
            let detail = object([
                ("errorMessage", text(&error.message)),
                ("record", Json::Null),
                ("cause", cause()),
                ("partition", partition),
                ("offset", shown(number(location.offset))),
            ]);
            (1, "recordProcessingError", detail)
        }
    };
    object([
        ("level", text("ERROR")),
        ("logger", text(format!("processing.{}", error.query))),
        ("time", number(now)),
        ("message", object([("type", number(kind)), (name, detail)])),
    ])
}

/// Creates the topic if auto-creation is enabled.
pub(crate) async fn create_topic(
    config: &SqlConfig,
    admin: &Admin,
) -> Result<(), ottla_client::Error> {
    if !keys::is_enabled(&config.settings, "ksql.logging.processing.topic.auto.create") {
        return Ok(());
    }
    let new = NewTopic {
        name: topic(config),
        partitions: keys::number(&config.settings, "ksql.logging.processing.topic.partitions"),
        replication_factor: keys::number(&config.settings, REPLICATION_FACTOR),
        ..NewTopic::default()
    };
    let created = if config.settings.contains_key(REPLICATION_FACTOR) {
        admin.create_topics(&[new], CreateTopicsOptions::default()).await?
    } else {
        admin.create_topics_with_default_replication(&[new]).await?
    };
    for (topic, outcome) in created {
        // All servers in a service share the topic, so it may already exist.
        if let Err(error) = outcome
            && error.code != ottla_client::ErrorCode::TopicAlreadyExists
        {
            tracing::error!(topic, %error, "cannot create the processing log's topic");
        }
    }
    Ok(())
}

/// Creates the stream on the topic if auto-creation is enabled.
pub(crate) async fn create_stream(server: &Arc<Server>) -> Result<(), ApiError> {
    let name = match server.config.setting("ksql.logging.processing.stream.name") {
        "" => "KSQL_PROCESSING_LOG".to_owned(),
        name => name.to_uppercase(),
    };
    if server.log.is_none()
        || !keys::is_enabled(&server.config.settings, "ksql.logging.processing.stream.auto.create")
        || server.metastore().engine.catalog.sources.contains_key(&name)
    {
        return Ok(());
    }
    let topic = topic(&server.config);
    let statement = format!(
        "CREATE STREAM IF NOT EXISTS `{name}` ({COLUMNS}) WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='JSON');"
    );
    statements::run(server, &statement, Session::for_server()).await.map(drop)
}
