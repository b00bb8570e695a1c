//! The internal topics that store a group's configurations, statuses and offsets.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_client::{Admin, Bytes, Cluster};
use ottla_config_providers::ConfigProviders;
use ottla_connect_api::config::Properties;
use ottla_connect_api::json::Json;
use ottla_connect_api::{BoxFuture, ConnectError};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use crate::client_settings;
use crate::settings::{ClusterConfig, Mode, WorkerConfig};
use crate::store::{
    Change, Configs, LogRecord, OffsetCache, OffsetEntry, OffsetLog, OffsetStore, STATUSES_MAX,
    StatusRecord, StatusStore, TopicLog, create_topic,
};

/// The maximum number of configuration changes waiting to be processed.
const CHANGES_MAX: usize = 10_000;

/// The maximum number of statuses in one write.
const STATUSES_PER_WRITE: usize = 500;

/// The timeout for writing the final statuses at shutdown, when the brokers may be unavailable.
const LAST_STATUSES_TIMEOUT: Duration = Duration::from_secs(2);

/// Creates the group's three internal topics if they do not exist. Returns each topic's name and
/// whether it was created.
///
/// # Errors
/// Fails if the worker configuration is invalid, the cluster is unreachable, or a topic cannot be
/// created.
pub async fn create_internal_topics(
    properties: &Properties,
) -> Result<Vec<(String, bool)>, ConnectError> {
    let resolved = ConfigProviders::new(properties).and_then(|own| own.resolve(properties));
    let properties = resolved.map_err(ConnectError::config)?;
    let (worker, _) = WorkerConfig::read(Mode::Distributed, &properties)?;
    let Some(cluster) = &worker.cluster else { return Ok(Vec::new()) };
    let settings = client_settings::admin(&worker, None)?;
    let connection =
        Cluster::new(settings).map_err(|error| ConnectError::config(error.to_string()))?;
    let admin = Admin::new(connection);
    let mut created = Vec::new();
    for (topic, key) in [
        (&cluster.offset_topic, "offset.storage.topic"),
        (&cluster.config_topic, "config.storage.topic"),
        (&cluster.status_topic, "status.storage.topic"),
    ] {
        created.push((topic.name.clone(), create_topic(&admin, topic, key).await?));
    }
    Ok(created)
}

/// A group's three internal topics and their contents.
pub struct Logs {
    pub configs: Arc<Mutex<Configs>>,
    pub statuses: Arc<StatusStore>,
    pub offsets: OffsetCache,
    pub config_log: Arc<TopicLog>,
    pub offset_log: Arc<TopicLog>,
    /// Configuration changes made since the worker started.
    pub changes: mpsc::Receiver<Change>,
    /// Must be kept alive while the worker runs.
    pub open: OpenLogs,
}

/// The topic logs that a worker closes at shutdown.
pub struct OpenLogs {
    logs: [Arc<TopicLog>; 3],
    /// Tells the status writer to drain its queue and exit.
    last_status: oneshot::Sender<()>,
    statuses: JoinHandle<()>,
}

impl OpenLogs {
    /// Writes the final statuses and closes the logs.
    pub async fn close(self) {
        let _ = self.last_status.send(());
        let abort = self.statuses.abort_handle();
        if tokio::time::timeout(LAST_STATUSES_TIMEOUT, self.statuses).await.is_err() {
            tracing::warn!("cannot write the final task statuses: the brokers are not responding");
            abort.abort();
        }
        for log in &self.logs {
            log.close().await;
        }
    }
}

/// Writes statuses to the status topic. When `last` fires, drains the queue and returns.
async fn write_statuses(
    log: Arc<TopicLog>,
    mut statuses: mpsc::Receiver<StatusRecord>,
    mut last: oneshot::Receiver<()>,
) {
    let mut records = Vec::new();
    loop {
        tokio::select! {
            _ = &mut last, if !statuses.is_closed() => statuses.close(),
            count = statuses.recv_many(&mut records, STATUSES_PER_WRITE) => {
                if count == 0 {
                    return;
                }
                let records = records.drain(..).map(|(key, value)| encode_record(key, value)).collect();
                if let Err(error) = log.write(records).await {
                    tracing::warn!(%error, "cannot write a status");
                }
            }
        }
    }
}

/// Encodes a record for an internal topic.
pub fn encode_record(key: String, value: Option<Json>) -> LogRecord {
    (key.into(), value.map(|value| value.to_string().into()))
}

impl Logs {
    /// Creates the topics if necessary and reads them to the end.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable or a topic is not compacted.
    pub async fn open(
        worker: &WorkerConfig,
        cluster: &ClusterConfig,
    ) -> Result<Logs, ConnectError> {
        let configs: Arc<Mutex<Configs>> = Arc::default();
        let (changed, changes) = mpsc::channel(CHANGES_MAX);
        let is_live = Arc::new(AtomicBool::new(false));
        let reader = {
            let configs = Arc::clone(&configs);
            let is_live = Arc::clone(&is_live);
            Box::new(move |record: &ottla_client::ConsumerRecord| {
                let value = record.value.as_ref().and_then(|value| Json::parse(value).ok());
                let change =
                    configs.lock().apply(record.key_str().unwrap_or_default(), value.as_ref());
                let Some(change) = change.filter(|_| is_live.load(Ordering::Acquire)) else {
                    return;
                };
                if let Err(error) = changed.try_send(change) {
                    tracing::error!(%error, "cannot apply a connector change: restart the worker");
                }
            })
        };
        let config_log = async {
            let topic = &cluster.config_topic;
            let key = "config.storage.topic";
            let log = TopicLog::open(worker, None, topic, key, reader).await;
            // Replayed records need no handling, because the first assignment starts the existing
            // connectors.
            is_live.store(true, Ordering::Release);
            log
        };

        let offsets = OffsetCache::default();
        let known = offsets.clone();
        let reader = Box::new(move |record: &ottla_client::ConsumerRecord| {
            known.apply_record(record.key.as_deref().unwrap_or_default(), record.value.as_deref());
        });
        let offset_log =
            TopicLog::open(worker, None, &cluster.offset_topic, "offset.storage.topic", reader);

        let (sender, records) = mpsc::channel(STATUSES_MAX);
        let statuses = Arc::new(StatusStore::with_log(sender));
        let known = Arc::clone(&statuses);
        let reader = Box::new(move |record: &ottla_client::ConsumerRecord| {
            let value = record.value.as_ref().and_then(|value| Json::parse(value).ok());
            known.apply(record.key_str().unwrap_or_default(), value.as_ref());
        });
        let status_log =
            TopicLog::open(worker, None, &cluster.status_topic, "status.storage.topic", reader);

        let (config_log, offset_log, status_log) = tokio::join!(config_log, offset_log, status_log);
        let [config_log, offset_log, status_log] =
            [config_log?, offset_log?, status_log?].map(Arc::new);
        let (last_status, last) = oneshot::channel();
        let open = OpenLogs {
            logs: [&config_log, &offset_log, &status_log].map(Arc::clone),
            last_status,
            statuses: tokio::spawn(write_statuses(status_log, records, last)),
        };
        Ok(Logs { configs, statuses, offsets, config_log, offset_log, changes, open })
    }

    /// Returns a source offset store backed by the offsets topic.
    pub fn offsets(&self) -> OffsetStore {
        OffsetStore::from_topic(
            self.offsets.clone(),
            Box::new(SharedOffsets(Arc::clone(&self.offset_log))),
        )
    }
}

struct SharedOffsets(Arc<TopicLog>);

impl OffsetLog for SharedOffsets {
    fn write(&self, entries: Vec<OffsetEntry>) -> BoxFuture<'_, Result<(), ConnectError>> {
        let records =
            entries.into_iter().map(|(key, value)| (key.into(), value.map(Bytes::from))).collect();
        Box::pin(async move { self.0.write(records).await.map(drop) })
    }

    fn read_to_end(&self) -> BoxFuture<'_, Result<(), ConnectError>> {
        Box::pin(self.0.read_to_end())
    }

    fn topic_log(&self) -> Option<&TopicLog> {
        Some(&self.0)
    }
}
