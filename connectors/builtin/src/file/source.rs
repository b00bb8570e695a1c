//! `FileStreamSource`, which reads lines from a file, a directory's `*.log` files, or all files
//! that match a pattern.

use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ottla_connect_api::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, checks};
use ottla_connect_api::data::SchemaAndValue;
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, SourceConnector, SourceOffsets, SourceRecord, SourceTask,
};
use ottla_connect_warnings::{inherit_blocking, resolve, warn};
use ottla_connectors_common::descriptor;
use tokio::sync::mpsc;

use super::content::Fingerprint;
use super::path_reader::PathReader;
use super::{FILE, file_key, one_task};

const TOPIC: &str = "topic";
const BATCH_SIZE: &str = "batch.size";
const POSITION: &str = "position";
const FILENAME: &str = "filename";

/// Delay after an empty read.
const IDLE_DELAY: Duration = Duration::from_millis(200);
/// The maximum number of batches to read ahead.
const BATCHES_MAX: usize = 2;

/// A line and its source position. For a single file the position is in compact form, which
/// `written_out` expands.
pub struct FileLine {
    pub text: String,
    /// The file name, when reading multiple files.
    pub key: Option<String>,
    pub partition: Json,
    pub offset: Json,
}

/// Reads the available lines without waiting for more.
pub trait LineReader: Send {
    /// Returns up to `lines_max` new lines, possibly none.
    fn read(&mut self, lines_max: usize) -> Result<Vec<FileLine>, ConnectError>;

    /// Returns the path or pattern if no matching file exists.
    fn missing(&self) -> Option<String> {
        None
    }

    /// Returns the partitions that ended before the last read.
    fn ended_partitions(&mut self) -> Vec<Json> {
        Vec::new()
    }

    /// Returns offsets that no line carries. They are committed after the lines from the last read.
    fn pending_offsets(&mut self) -> Vec<(Json, Json)> {
        Vec::new()
    }
}

/// Kafka's `FileStreamSourceConnector`.
pub struct FileStreamSource;

impl Connector for FileStreamSource {
    descriptor!(
        class = "org.apache.kafka.connect.file.FileStreamSourceConnector",
        task_class = "org.apache.kafka.connect.file.FileStreamSourceTask",
    );

    fn config(&self) -> ConfigDef {
        ConfigDef::new([
            file_key(
                "File to read, a directory whose *.log files are followed, or a pattern such as /var/log/*.log.",
            ),
            ConfigKey::new(TOPIC, ConfigType::String, "Topic to write the lines to.")
                .importance(Importance::High)
                .check(checks::non_empty),
            ConfigKey::new(BATCH_SIZE, ConfigType::Int, "Maximum number of lines per batch.")
                .or("2000")
                .importance(Importance::Low),
        ])
    }

    fn file_key(&self) -> Option<&'static str> {
        Some(FILE)
    }

    fn task_configs(
        &self,
        config: &Properties,
        _tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        Ok(one_task(config))
    }
}

impl SourceConnector for FileStreamSource {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async move {
            let settings = self.config().parse(config)?;
            let lines_max = settings.number(BATCH_SIZE).unwrap_or(1).max(1) as usize;
            let topic = settings.string(TOPIC);
            let Some(path) = settings.text(FILE).filter(|path| !path.is_empty()) else {
                return Err(ConnectError::config(
                    "Missing required configuration \"file\": standard input belongs to the worker",
                ));
            };
            let partition = Json::object([(FILENAME, Json::from(path))]);
            let offset = offsets.offset(&partition);
            let start = offset.as_ref().map(Fingerprint::from_single_offset).unwrap_or_default();
            let reader = PathReader::new(path, start, offsets.all());
            let task = FileSourceTask::start(Box::new(reader), lines_max, topic, partition)?;
            Ok(Box::new(task) as Box<dyn SourceTask>)
        })
    }

    fn exactly_once(&self, config: &Properties) -> Option<bool> {
        Some(config.get(FILE).is_some_and(|file| !file.trim().is_empty()))
    }

    fn check_offset(&self, partition: &Json, offset: &Json) -> Result<(), ConnectError> {
        if offset.is_null() {
            return Ok(());
        }
        let reject = |message| Err(ConnectError::connect(message));
        if partition.is_null() {
            return reject("Partition objects cannot be null");
        }
        if partition.get(FILENAME).is_none() {
            return reject("Partition objects should contain the key 'filename'");
        }
        match offset.get(POSITION) {
            None => reject("Offset objects should either be null or contain the key 'position'"),
            Some(Json::Integer(0..)) => Ok(()),
            Some(Json::Integer(_)) => reject(
                "The value for the 'position' key in the offset should be a non-negative value",
            ),
            Some(_) => reject(
                "The value for the 'position' key in the offset is expected to be a Long value",
            ),
        }
    }
}

/// The result of one read.
struct Batch {
    lines: Vec<FileLine>,
    /// Partitions that ended before the lines.
    ended_partitions: Vec<Json>,
    /// Partitions and offsets after the lines.
    pending_offsets: Vec<(Json, Json)>,
}

impl Batch {
    fn is_empty(&self) -> bool {
        self.lines.is_empty() && self.ended_partitions.is_empty() && self.pending_offsets.is_empty()
    }
}

/// Receives batches from a reader thread, because file I/O must not block the worker's async
/// threads.
struct FileSourceTask {
    topic: String,
    /// The source partition to use for lines whose partition is null.
    partition: Json,
    batches: mpsc::Receiver<Result<Batch, ConnectError>>,
    ended_partitions: Vec<Json>,
    pending_offsets: Vec<(Json, Json)>,
    /// Dropped with the task, which wakes and ends the thread.
    _stop: SyncSender<()>,
}

impl FileSourceTask {
    fn start(
        reader: Box<dyn LineReader>,
        lines_max: usize,
        topic: String,
        partition: Json,
    ) -> Result<Self, ConnectError> {
        let (sender, batches) = mpsc::channel(BATCHES_MAX);
        let (stop, stopped) = sync_channel(0);
        thread::Builder::new()
            .name("file-source".to_owned())
            .spawn(inherit_blocking(move || read_batches(reader, lines_max, &sender, &stopped)))
            .map_err(|error| ConnectError::connect(format!("cannot start a thread: {error}")))?;
        let ended_partitions = Vec::new();
        let pending_offsets = Vec::new();
        Ok(Self { topic, partition, batches, ended_partitions, pending_offsets, _stop: stop })
    }
}

fn read_batches(
    mut reader: Box<dyn LineReader>,
    lines_max: usize,
    batches: &mpsc::Sender<Result<Batch, ConnectError>>,
    stopped: &Receiver<()>,
) {
    loop {
        let lines = reader.read(lines_max);
        match reader.missing().filter(|_| lines.is_ok()) {
            Some(file) => warn(FILE, format!("{file}: no such file, waiting for it to be created")),
            None => resolve(FILE),
        }
        let ended_partitions = reader.ended_partitions();
        let pending_offsets = reader.pending_offsets();
        let batch = lines.map(|lines| Batch { lines, ended_partitions, pending_offsets });
        match batch {
            Ok(batch) if batch.is_empty() => {
                if stopped.recv_timeout(IDLE_DELAY) != Err(RecvTimeoutError::Timeout) {
                    return;
                }
            }
            batch => {
                let is_last = batch.is_err();
                if batches.blocking_send(batch).is_err() || is_last {
                    return;
                }
            }
        }
    }
}

impl SourceTask for FileSourceTask {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            let Some(batch) = self.batches.recv().await else {
                return Err(ConnectError::connect("the thread that reads the file has ended"));
            };
            let Batch { lines, ended_partitions, pending_offsets } = batch?;
            self.ended_partitions.extend(ended_partitions);
            self.pending_offsets.extend(pending_offsets);
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            let timestamp = Some(now.as_millis() as i64);
            let record = |line: FileLine| SourceRecord {
                record: ConnectRecord {
                    key: line.key.map_or(SchemaAndValue::NULL, SchemaAndValue::string),
                    timestamp,
                    ..ConnectRecord::new(&self.topic, SchemaAndValue::string(line.text))
                },
                partition: line.partition,
                offset: line.offset,
            };
            Ok(lines.into_iter().map(record).collect())
        })
    }

    fn ended_partitions(&mut self) -> Vec<Json> {
        std::mem::take(&mut self.ended_partitions)
    }

    fn passed_offsets(&mut self) -> Vec<(Json, Json)> {
        std::mem::take(&mut self.pending_offsets)
    }

    fn written_out(&self, partition: Json, offset: Json) -> (Json, Json) {
        match (partition, offset) {
            (Json::Null, position @ Json::Integer(_)) => {
                (self.partition.clone(), Json::object([(POSITION, position)]))
            }
            (Json::Null, offset) => (self.partition.clone(), offset),
            full => full,
        }
    }
}
