//! Source offsets by connector and partition, cached in memory and stored in a file or topic.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use ottla_connect_api::json::Json;
use ottla_connect_api::{BoxFuture, ConnectError};
use parking_lot::Mutex;

use super::java_map::{self, MapEntry};
use super::topic_log::TopicLog;

/// A partition and its offset. A null offset removes the entry.
pub type OffsetPair = (Json, Json);

/// Durable storage for offsets.
pub trait OffsetLog: Send + Sync {
    /// Writes entries and waits until they are durable. They become visible only after the write,
    /// so an offset that has been reported survives a crash.
    fn write(&self, entries: Vec<MapEntry>) -> BoxFuture<'_, Result<(), ConnectError>>;

    /// Catches up on everything that other workers have written.
    fn read_to_end(&self) -> BoxFuture<'_, Result<(), ConnectError>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Returns the backing topic, or `None` for a file.
    fn topic_log(&self) -> Option<&TopicLog> {
        None
    }
}

type OffsetMap = BTreeMap<String, BTreeMap<String, OffsetPair>>;

/// Offsets by connector and partition, as they were read from a file or topic.
#[derive(Clone, Default)]
pub struct OffsetCache(Arc<Mutex<OffsetMap>>);

impl OffsetCache {
    /// Returns the offset for a source partition.
    pub fn get(&self, connector: &str, partition: &Json) -> Option<Json> {
        let known = self.0.lock();
        known.get(connector)?.get(&canonical(partition)).map(|(_, offset)| offset.clone())
    }

    /// Returns all of a connector's offsets.
    pub fn for_connector(&self, connector: &str) -> Vec<OffsetPair> {
        let known = self.0.lock();
        known.get(connector).map(|pairs| pairs.values().cloned().collect()).unwrap_or_default()
    }

    /// Applies a record from the offsets topic.
    pub fn apply_record(&self, key: &[u8], value: Option<&[u8]>) {
        apply_entry(&mut self.0.lock(), key, value);
    }
}

/// The offsets for all sources.
pub struct OffsetStore {
    cache: OffsetCache,
    log: Box<dyn OffsetLog>,
}

/// Returns a canonical string that does not depend on the order of object members.
fn canonical(json: &Json) -> String {
    match json {
        Json::Object(members) => {
            let mut members: Vec<String> = members
                .iter()
                .map(|(name, value)| format!("{name:?}:{}", canonical(value)))
                .collect();
            members.sort();
            format!("{{{}}}", members.join(","))
        }
        other => other.to_string(),
    }
}

fn apply(known: &mut OffsetMap, connector: &str, partition: Json, offset: Json) {
    let name = canonical(&partition);
    let connector_offsets = known.entry(connector.to_owned()).or_default();
    match offset {
        Json::Null => connector_offsets.remove(&name),
        offset => connector_offsets.insert(name, (partition, offset)),
    };
}

/// Applies a stored entry, whose key is `["connector",{partition}]`.
fn apply_entry(known: &mut OffsetMap, key: &[u8], value: Option<&[u8]>) {
    let Ok(Json::Array(key)) = Json::parse(key) else { return };
    let [Json::String(connector), partition] = key.as_slice() else { return };
    let offset = value.and_then(|value| Json::parse(value).ok()).unwrap_or(Json::Null);
    apply(known, connector, partition.clone(), offset);
}

/// Encodes a partition's offset as a stored key and value.
pub fn entry(connector: &str, partition: &Json, offset: &Json) -> MapEntry {
    let key = Json::Array(vec![connector.into(), partition.clone()]).to_string();
    let value = (!offset.is_null()).then(|| offset.to_string().into_bytes());
    (key.into_bytes(), value)
}

impl OffsetStore {
    /// Opens a standalone worker's file-backed store.
    ///
    /// # Errors
    /// Fails if the file exists but cannot be read.
    pub fn from_file(path: PathBuf) -> Result<OffsetStore, ConnectError> {
        let failed = |detail: String| {
            ConnectError::connect(format!("cannot read {}: {detail}", path.display()))
        };
        let mut known = OffsetMap::new();
        match std::fs::read(&path) {
            Ok(bytes) if bytes.is_empty() => {}
            Ok(bytes) => {
                let entries = java_map::read(&bytes);
                for (key, value) in
                    entries.ok_or_else(|| failed("it is not an offset file".to_owned()))?
                {
                    apply_entry(&mut known, &key, value.as_deref());
                }
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(failed(error.to_string())),
        }
        let known = OffsetCache(Arc::new(Mutex::new(known)));
        let (pending, write_lock) = Default::default();
        let file = OffsetFile { path, cache: known.clone(), pending, write_lock };
        Ok(OffsetStore { cache: known, log: Box::new(Arc::new(file)) })
    }

    /// Creates a topic-backed store. The topic's reader must apply its records to `cache`.
    pub fn from_topic(known: OffsetCache, log: Box<dyn OffsetLog>) -> OffsetStore {
        OffsetStore { cache: known, log }
    }

    /// Catches up on the offsets that other workers have committed.
    ///
    /// # Errors
    /// Fails if the topic cannot be read.
    pub async fn read_to_end(&self) -> Result<(), ConnectError> {
        self.log.read_to_end().await
    }

    /// Returns the backing topic, or `None` for a file.
    pub fn topic_log(&self) -> Option<&TopicLog> {
        self.log.topic_log()
    }

    /// Returns the cached offsets.
    pub fn cache(&self) -> &OffsetCache {
        &self.cache
    }

    /// Commits a connector's offsets and waits until they are durable.
    ///
    /// # Errors
    /// Fails if the write fails. A file-backed store still keeps the new offsets in memory.
    pub async fn commit(
        &self,
        connector: &str,
        pairs: Vec<OffsetPair>,
    ) -> Result<(), ConnectError> {
        let entries =
            pairs.iter().map(|(partition, offset)| entry(connector, partition, offset)).collect();
        self.log.write(entries).await
    }
}

/// Rewrites the entire file on each commit, as Kafka does, but replaces the old file atomically.
struct OffsetFile {
    path: PathBuf,
    cache: OffsetCache,
    /// Entries for the next write, in commit order. They are written even if their commit has timed
    /// out.
    pending: Mutex<Vec<MapEntry>>,
    /// Held for the whole read-modify-write, so that an older file never replaces a newer file.
    write_lock: Mutex<()>,
}

impl OffsetFile {
    fn write_pending(&self) -> std::io::Result<()> {
        let _guard = self.write_lock.lock();
        let mut next = self.cache.0.lock().clone();
        let entries = std::mem::take(&mut *self.pending.lock());
        for (key, value) in entries {
            apply_entry(&mut next, &key, value.as_deref());
        }
        let replaced = replace(&self.path, &java_map::write(&all_entries(&next)));
        *self.cache.0.lock() = next;
        replaced
    }
}

impl OffsetLog for Arc<OffsetFile> {
    fn write(&self, entries: Vec<MapEntry>) -> BoxFuture<'_, Result<(), ConnectError>> {
        self.pending.lock().extend(entries);
        let file = Arc::clone(self);
        Box::pin(async move {
            let written = tokio::task::spawn_blocking(move || file.write_pending()).await;
            written.unwrap_or_else(|error| Err(std::io::Error::other(error))).map_err(|error| {
                ConnectError::connect(format!("cannot write {}: {error}", self.path.display()))
            })
        })
    }
}

fn all_entries(known: &OffsetMap) -> Vec<MapEntry> {
    let pairs = known.iter().flat_map(|(name, pairs)| pairs.values().map(move |pair| (name, pair)));
    pairs.map(|(name, (partition, offset))| entry(name, partition, offset)).collect()
}

fn replace(path: &std::path::Path, bytes: &[u8]) -> std::io::Result<()> {
    use std::io::Write as _;
    let mut name = path.as_os_str().to_owned();
    name.push(".new");
    let mut file = std::fs::File::create(&name)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    std::fs::rename(&name, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_file_has_every_offset_that_is_known() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("offsets");
        let offsets = Arc::new(
            OffsetStore::from_file(path.clone()).expect("a missing file is an empty store"),
        );
        let names = ["a", "b", "c"];
        let last = 30;
        let mut commits = tokio::task::JoinSet::new();
        for name in names {
            let offsets = Arc::clone(&offsets);
            commits.spawn(async move {
                for number in 1..=last {
                    let pairs = vec![(Json::from("partition"), Json::from(number))];
                    offsets.commit(name, pairs).await.expect("the write succeeds");
                }
            });
        }
        let number =
            |offsets: &OffsetStore, name| offsets.cache().get(name, &"partition".into())?.as_i64();
        loop {
            let shown = names.map(|name| number(&offsets, name));
            let restarted = OffsetStore::from_file(path.clone()).expect("the file is intact");
            for (name, shown) in names.into_iter().zip(shown) {
                assert!(number(&restarted, name) >= shown, "{name} has lost {shown:?}");
            }
            if shown == [Some(last); 3] {
                return;
            }
            commits.try_join_next().transpose().expect("no panic");
            tokio::task::yield_now().await;
        }
    }
}
