//! Keeps a topic that was deleted and created again from overwriting its predecessor's objects.
//!
//! Such a topic reuses the offsets, and therefore the object names. Before a task writes a
//! partition's first object, it leaves an empty *marker* that is named after the topic ID. A topic
//! that finds another topic's marker adds its ID to its object names. Markers are only listed, so
//! they need no read permission.
//!
//! An object that is older than the marker comes from a sink that left no markers. It is replaced
//! only if it starts with the record that is about to replace it or, if it cannot be read, if the
//! timestamps fit. Otherwise a second marker, `ID.OFFSET`, records that names contain the ID from this
//! offset on. Each marker is stored before the objects that depend on it, so a task that repeats
//! records chooses the same names.

use bytes::Bytes;
use ottla_connect_api::RecordPosition;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_warnings as warnings;
use ottla_object_store::{Object, ObjectStore, StoreError, list_all};

use crate::config::SinkConfig;
use crate::existing::find;
use crate::shape::Shape;

/// The assumed maximum difference between the clocks of a producer and of object storage.
const CLOCK_SKEW_MAX_MS: i64 = 60_000;
/// The precision of an object's modification time.
const MODIFIED_PRECISION_MS: i64 = 1000;
/// The assumed maximum time for which a running sink keeps a file open.
const FILE_AGE_MAX_MS: i64 = 24 * 60 * 60 * 1000;

/// The ID of a partition's topic, and what the markers say about it.
pub struct Identity {
    topic_id: String,
    /// The key prefix of the partition's markers.
    directory: String,
    is_loaded: bool,
    /// The time of the topic's marker; `None` if the bucket does not accept markers.
    marked_ms: Option<i64>,
    /// The first offset whose object name contains the topic ID.
    renamed_from: Option<i64>,
}

impl Identity {
    pub fn new(topic_id: &str, directory: String) -> Self {
        Self {
            topic_id: topic_id.to_owned(),
            directory,
            is_loaded: false,
            marked_ms: None,
            renamed_from: None,
        }
    }

    /// Reads the markers and adds the topic's marker, unless that has been done.
    pub async fn load(&mut self, store: &dyn ObjectStore, topic: &str) -> Result<(), StoreError> {
        if self.is_loaded {
            return Ok(());
        }
        match self.mark(store, topic).await {
            Err(error @ StoreError::Rejected { .. }) => warnings::warn(
                "markers",
                format_args!(
                    "cannot record topic IDs, so a topic that is created again may overwrite its \
                     archive: {error}; hint: grant s3:PutObject and s3:ListBucket on all of topics.dir"
                ),
            ),
            other => other?,
        }
        self.is_loaded = true;
        Ok(())
    }

    /// Returns the topic ID if the name of the record's object contains it.
    pub fn id_in_name(&self, offset: i64) -> Option<&str> {
        self.renamed_from.filter(|first| offset >= *first).map(|_| self.topic_id.as_str())
    }

    /// Checks the existing object that starts at a record's offset. Returns `true` if the object
    /// must be kept, in which case names contain the topic ID from this record on.
    pub async fn protect(
        &mut self,
        store: &dyn ObjectStore,
        config: &SinkConfig,
        prefix: &str,
        record: &ConnectRecord,
        position: &RecordPosition,
    ) -> Result<bool, StoreError> {
        if self.id_in_name(position.offset).is_some() {
            return Ok(false);
        }
        // A record that cannot be encoded is rejected, and replaces nothing.
        let Ok(shape) = Shape::for_record(record, &config.parts) else { return Ok(false) };
        let Ok(datums) = shape.encode(record, &record.value) else { return Ok(false) };
        let stem = config.stem(prefix, position.offset);
        for (view, datum) in shape.views.iter().zip(&datums) {
            let key = format!("{stem}{}", view.extension);
            let Some(object) = find(store, &key).await? else { continue };
            if self.marked_ms.is_some_and(|marked_ms| object.modified_ms >= marked_ms) {
                continue;
            }
            let is_record_newer = record.timestamp > Some(object.modified_ms + CLOCK_SKEW_MAX_MS);
            let reason = match read(store, config, &object).await? {
                Some(bytes) if !view.encoder.starts_with(&bytes, datum) => "holds other records",
                // Without markers, the task's own objects get here after each crash.
                _ if self.marked_ms.is_none() => continue,
                _ if is_record_newer => "is older than the record at its offset",
                Some(_) => continue,
                None if is_redelivered(record, position, &object) => continue,
                None => "cannot be read and may hold other records",
            };
            let reason = format!("{} {reason}", store.url(&key));
            self.rename_from(store, &position.topic, position.offset, &reason).await?;
            return Ok(true);
        }
        Ok(false)
    }

    async fn mark(&mut self, store: &dyn ObjectStore, topic: &str) -> Result<(), StoreError> {
        let key = self.marker_key();
        let markers = list_all(store, &self.directory).await?;
        let offset =
            |marker: &Object| marker.key.strip_prefix(&key)?.strip_prefix('.')?.parse::<i64>().ok();
        self.renamed_from = markers.iter().filter_map(offset).min();
        self.marked_ms =
            markers.iter().find(|marker| marker.key == key).map(|marker| marker.modified_ms);
        if markers.is_empty() {
            store.put(&key, Bytes::new()).await?;
            self.marked_ms = find(store, &key).await?.map(|marker| marker.modified_ms);
        } else if self.marked_ms.is_none() && self.renamed_from.is_none() {
            // The other topic's marker decides the names, even if this marker is denied.
            self.renamed_from = Some(0);
            self.rename_from(store, topic, 0, "an earlier topic had the same name").await?;
        }
        Ok(())
    }

    async fn rename_from(
        &mut self,
        store: &dyn ObjectStore,
        topic: &str,
        offset: i64,
        reason: &str,
    ) -> Result<(), StoreError> {
        store.put(&format!("{}.{offset}", self.marker_key()), Bytes::new()).await?;
        self.renamed_from = Some(offset);
        let id = &self.topic_id;
        warnings::warn(
            &format!("names of {topic}"),
            format_args!("new objects of topic {topic} have its ID {id} in their names: {reason}"),
        );
        Ok(())
    }

    fn marker_key(&self) -> String {
        format!("{}{}", self.directory, self.topic_id)
    }
}

/// Judges by timestamps whether an unreadable object was written from this record. The records of a
/// recreated topic are newer than the object, unless the topic was filled with historical data.
/// Such a topic is read from offset 0, so an old timestamp proves nothing there.
fn is_redelivered(record: &ConnectRecord, position: &RecordPosition, object: &Object) -> bool {
    record.timestamp.is_some_and(|timestamp| {
        let age_ms = object.modified_ms.saturating_sub(timestamp);
        age_ms > -MODIFIED_PRECISION_MS && (position.offset > 0 || age_ms <= FILE_AGE_MAX_MS)
    })
}

/// Returns an object's contents, or `None` if reading is denied or would exceed the memory limit.
async fn read(
    store: &dyn ObjectStore,
    config: &SinkConfig,
    object: &Object,
) -> Result<Option<Bytes>, StoreError> {
    if object.bytes > config.memory_bytes_max as u64 {
        return Ok(None);
    }
    match store.get(&object.key).await {
        Err(StoreError::Rejected { .. }) => Ok(None),
        other => other.map(Some),
    }
}
