//! Stores what a headless server has decided: inferred columns, the choices of its queries, and the
//! topics of its tables.
//!
//! They are kept in a compacted topic, so that they outlive the state directory and are the same on
//! all servers. A server that may not use that topic keeps them in its state directory instead. Both
//! hold JSON, in the format of stored plans.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, NewTopic};
use ottla_client::{Error, ErrorCode, ProducerRecord};
use ottla_sql::json::Json;
use ottla_state_topic::{Replication, StateTopic};
use ottla_world::RealDisk;
use ottla_world::disk::replace_file;
use tokio::sync::{MappedMutexGuard, Mutex, MutexGuard};

use crate::error::{ApiError, SERVER_ERROR};
use crate::persistent::state_root;
use crate::server::Server;

const POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// The stored decisions. They are loaded on first use.
pub(super) struct Memory<'a> {
    server: &'a Server,
    loaded: Mutex<Option<Loaded>>,
}

struct Loaded {
    /// `None` if the server may not use the topic.
    topic: Option<StateTopic>,
    entries: BTreeMap<String, Json>,
}

impl<'a> Memory<'a> {
    pub fn new(server: &'a Server) -> Self {
        Self { server, loaded: Mutex::default() }
    }

    pub async fn get<T>(
        &self,
        key: &str,
        decode: impl FnOnce(&Json) -> Result<T, String>,
    ) -> Result<Option<T>, ApiError> {
        let value = self.load().await?.entries.get(key).map(decode).transpose();
        value.map_err(|cause| self.error(&cause))
    }

    pub async fn contains(&self, key: &str) -> Result<bool, ApiError> {
        Ok(self.load().await?.entries.contains_key(key))
    }

    /// Returns false if the decisions are only in this server's state directory.
    pub async fn is_shared(&self) -> Result<bool, ApiError> {
        Ok(self.load().await?.topic.is_some())
    }

    pub async fn set(&self, key: String, json: Json) -> Result<(), ApiError> {
        let mut loaded = self.load().await?;
        if loaded.entries.insert(key.clone(), json.clone()).as_ref() == Some(&json) {
            return Ok(());
        }
        if let Some(topic) = &loaded.topic {
            let record = ProducerRecord::new(topic.name.clone(), json.to_string()).with_key(key);
            match topic.write(&self.server.producer, vec![record]).await {
                Err(error) if is_denied(&error) => self.warn_about_denial(&error),
                written => return Ok(written.map(drop)?),
            }
            loaded.topic = None;
        }
        let entries = Json::Object(loaded.entries.clone().into_iter().collect());
        // A server without a writable state directory can still run stateless queries.
        if let Err(error) = self.write_file(&entries.to_string()) {
            tracing::warn!(%error, file = %self.file().display(), "cannot remember how the queries file was planned");
        }
        Ok(())
    }

    async fn load(&self) -> Result<MappedMutexGuard<'_, Loaded>, ApiError> {
        let mut guard = self.loaded.lock().await;
        let loaded = match guard.take() {
            Some(loaded) => loaded,
            None => {
                let mut entries = self.read_file()?;
                let topic = match self.read_topic(&mut entries).await {
                    Err(error) if is_denied(&error) => {
                        self.warn_about_denial(&error);
                        None
                    }
                    topic => Some(topic?),
                };
                Loaded { topic, entries }
            }
        };
        Ok(MutexGuard::map(guard, |slot| slot.insert(loaded)))
    }

    async fn read_topic(&self, entries: &mut BTreeMap<String, Json>) -> Result<StateTopic, Error> {
        let admin = &self.server.admin;
        let name = self.name();
        let image = admin.cluster().metadata_of_all().await?;
        if image.topic(&name).is_some() {
            ottla_state_topic::request_sync(admin, &name).await;
        } else {
            let new = NewTopic {
                name: name.clone(),
                partitions: Some(1),
                configs: [("cleanup.policy".to_owned(), "compact".to_owned())].into(),
                ..NewTopic::default()
            };
            ottla_state_topic::create_synced(admin, new, Replication::Default).await?;
        }
        let client = self.server.config.client.clone();
        let topic = StateTopic::find(admin, &name, client, IsolationLevel::ReadCommitted).await?;
        let ends = topic.end_offsets(IsolationLevel::ReadCommitted).await?;
        let mut reader = topic.reader().await?;
        for partition in &topic.partitions {
            while reader.position(partition).await? < ends[&partition.partition] {
                for record in reader.poll(POLL_TIMEOUT).await? {
                    let Some(key) = record.key_str() else { continue };
                    match record.value_str().and_then(|text| Json::parse_exact(text).ok()) {
                        Some(json) => entries.insert(key.to_owned(), json),
                        None => entries.remove(key),
                    };
                }
            }
        }
        Ok(topic)
    }

    fn read_file(&self) -> Result<BTreeMap<String, Json>, ApiError> {
        let Ok(text) = std::fs::read_to_string(self.file()) else { return Ok(BTreeMap::new()) };
        let json = Json::parse_exact(&text).map_err(|cause| self.error(&cause))?;
        Ok(json.members().iter().cloned().collect())
    }

    fn write_file(&self, text: &str) -> std::io::Result<()> {
        let file = self.file();
        std::fs::create_dir_all(file.parent().expect("the file is in the state directory"))?;
        replace_file(&RealDisk, &file, text.as_bytes())
    }

    fn name(&self) -> String {
        format!("_confluent-ksql-{}_inferred_columns", self.server.config.service_id())
    }

    fn file(&self) -> PathBuf {
        let config = self.server.metastore().engine.client_config();
        state_root(&config).join(format!("{}.json", self.name()))
    }

    fn warn_about_denial(&self, error: &Error) {
        tracing::warn!(
            topic = self.name(), %error,
            "cannot use the topic for the decisions about the queries file; keeping them in the state directory instead"
        );
    }

    fn error(&self, cause: &str) -> ApiError {
        ApiError::new(
            SERVER_ERROR,
            format!("The stored decisions in {} are invalid: {cause}", self.name()),
        )
    }
}

fn is_denied(error: &Error) -> bool {
    matches!(
        error.code(),
        Some(
            ErrorCode::TopicAuthorizationFailed
                | ErrorCode::ClusterAuthorizationFailed
                | ErrorCode::PolicyViolation
        )
    )
}
