//! Versioned key-value stores: their storage format, expiry and processor API.

use std::ops::Bound;

use bytes::{Buf, Bytes};

use super::builder::StoreShape;
use super::key_value::check_writable;
use super::rows::Rows;
use crate::error::{Error, Result};
use crate::task::ProcessorContext;
use crate::value::Value;

/// Returned by `put` when the new version is the latest.
pub(crate) const VALID_TO_UNDEFINED: i64 = -1;
/// Returned by `put` when the timestamp is older than the history retention.
pub(crate) const NOT_PUT: i64 = i64::MIN;

/// A version of a row.
#[derive(Clone, Debug)]
pub struct VersionedRecord {
    /// The value.
    pub value: Value,
    /// When this version became valid, in milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// Timestamp of the next version, or `None` for the latest version.
    pub valid_to: Option<i64>,
}

/// A serialized version with its validity interval.
struct StoredVersion {
    value: Option<Bytes>,
    timestamp: i64,
    valid_to: Option<i64>,
}

/// The row at which the last sweep for expired versions stopped.
pub(super) struct SweepCursor {
    store_key: Bytes,
    /// True if the remaining, older versions of the same key have expired.
    is_covered: bool,
}

/// A timestamp earlier than any version.
const FIRST: i64 = i64::MIN;

/// Encodes the store key for a version. Versions of the same key are adjacent and sort newest
/// first.
fn version_key(key: &Bytes, timestamp: i64) -> Bytes {
    let length = u32::try_from(key.len()).unwrap_or(u32::MAX);
    let age = i64::MAX.wrapping_sub(timestamp);
    [&length.to_be_bytes()[..], key, &age.to_be_bytes()].concat().into()
}

/// Returns the store key prefix that all versions of a key share.
fn key_part(store_key: &Bytes) -> &[u8] {
    &store_key[..store_key.len().saturating_sub(8)]
}

fn version_timestamp(store_key: &Bytes) -> i64 {
    i64::MAX.wrapping_sub((&store_key[store_key.len() - 8..]).get_i64())
}

/// Each version is a separate row. Its first byte is 1 for a value and 0 for a tombstone.
impl Rows {
    /// Adds a version and returns the timestamp of the next version, or `VALID_TO_UNDEFINED`.
    pub(super) fn put_version(
        &mut self,
        key: &Bytes,
        value: Option<Bytes>,
        timestamp: i64,
        oldest: i64,
    ) -> Result<i64> {
        let store_key = version_key(key, timestamp);
        let value = value.map_or_else(|| vec![0], |value| [&[1], &value[..]].concat());
        self.set(&store_key, Some(value.into()));
        // Keep the version that is valid at `oldest`, and delete all earlier versions.
        let old =
            (Bound::Included(version_key(key, oldest)), Bound::Included(version_key(key, FIRST)));
        let obsolete = self.range(old).skip(1).map(|row| Ok(row?.0)).collect::<Result<Vec<_>>>()?;
        obsolete.iter().for_each(|store_key| self.set(store_key, None));
        Ok(self.next_version(key, &store_key)?.unwrap_or(VALID_TO_UNDEFINED))
    }

    /// Deletes versions that were superseded by `oldest`, and tombstones that are at least that
    /// old. A put cleans up its own key, so this sweep is for keys that are no longer written. Each
    /// call examines up to `rows_max` rows, and the next call resumes after them.
    pub(super) fn sweep_versions(&mut self, oldest: i64, rows_max: usize) -> Result<()> {
        let (from, mut is_covered) = match self.sweep_cursor.take() {
            Some(SweepCursor { store_key, is_covered }) => (Some(store_key), is_covered),
            // Start at an arbitrary key, or an application that restarts often would never sweep
            // the last keys.
            None => (self.some_changed_key(), false),
        };
        let Some(mut last) = from else { return Ok(()) };
        let mut obsolete = Vec::new();
        // A tombstone hides older versions, so it can only be deleted once they are gone.
        let mut tombstone = None;
        let rows = self.range((Bound::Excluded(last.clone()), Bound::Unbounded));
        let mut rows_left = rows_max;
        for row in rows.take(rows_max) {
            let (store_key, value) = row?;
            rows_left -= 1;
            if key_part(&store_key) != key_part(&last) {
                is_covered = false;
                obsolete.extend(tombstone.take());
            }
            if is_covered {
                obsolete.push(store_key.clone());
            } else if version_timestamp(&store_key) <= oldest {
                is_covered = true;
                tombstone = (value[0] == 0).then(|| store_key.clone());
            }
            last = store_key;
        }
        if rows_left == 0 {
            self.sweep_cursor = Some(SweepCursor { store_key: last, is_covered });
        } else {
            obsolete.extend(tombstone);
            self.sweep_cursor = Some(SweepCursor { store_key: Bytes::new(), is_covered: false });
        }
        obsolete.iter().for_each(|store_key| self.set(store_key, None));
        Ok(())
    }

    /// Returns the timestamp of the version that supersedes the version at a store key.
    fn next_version(&self, key: &Bytes, store_key: &Bytes) -> Result<Option<i64>> {
        let newer =
            (Bound::Included(version_key(key, i64::MAX)), Bound::Excluded(store_key.clone()));
        let last = self.range(newer).last().transpose()?;
        Ok(last.map(|(store_key, _)| version_timestamp(&store_key)))
    }

    /// Returns the version that was valid at `time`.
    fn version_at(&self, key: &Bytes, time: i64) -> Result<Option<StoredVersion>> {
        let older =
            (Bound::Included(version_key(key, time)), Bound::Included(version_key(key, FIRST)));
        let Some((store_key, value)) = self.first(older)? else { return Ok(None) };
        let valid_to = self.next_version(key, &store_key)?;
        let value = (value[0] == 1).then(|| value.slice(1..));
        Ok(Some(StoredVersion { value, timestamp: version_timestamp(&store_key), valid_to }))
    }
}

/// A versioned key-value store. Times are in milliseconds since the Unix epoch.
pub struct VersionedStore<'c, 'a> {
    pub(crate) context: &'c mut ProcessorContext<'a>,
    pub(crate) id: usize,
    pub(crate) is_read_only: bool,
}

impl VersionedStore<'_, '_> {
    fn retention(&mut self) -> Result<i64> {
        match self.context.slot(self.id).shape {
            StoreShape::Versioned { retention } => Ok(retention),
            _ => Err(Error::unsupported("the store is not a versioned store")),
        }
    }

    /// Adds a version, or a tombstone if `value` is `None`. Returns the timestamp of the next
    /// version, -1 if this version is the latest, or `i64::MIN` if it is older than the history
    /// retention.
    pub fn put(&mut self, key: &Value, value: Option<&Value>, timestamp: i64) -> Result<i64> {
        check_writable(self.is_read_only)?;
        let retention = self.retention()?;
        let record = self.context.record_context().metadata;
        let slot = self.context.slot(self.id);
        slot.advance_position(&record);
        let key = slot.key_bytes(key)?;
        let value = value.map(|value| slot.value_bytes(value, timestamp)).transpose()?;
        let valid_to = if timestamp < slot.rows.observed_time - retention {
            self.context.state.dropped += 1;
            NOT_PUT
        } else {
            slot.rows.observed_time = slot.rows.observed_time.max(timestamp);
            let oldest = slot.rows.observed_time - retention;
            slot.rows.put_version(&key, value.clone(), timestamp, oldest)?
        };
        self.context.log_at(self.id, key, value, timestamp)?;
        Ok(valid_to)
    }

    /// Deletes `key` as of `timestamp` and returns the version that was valid then, if any.
    pub fn delete(&mut self, key: &Value, timestamp: i64) -> Result<Option<VersionedRecord>> {
        let retention = self.retention()?;
        let is_late = timestamp < self.context.slot(self.id).rows.observed_time - retention;
        let existing = if is_late { None } else { self.get_as_of(key, timestamp)? };
        self.put(key, None, timestamp)?;
        Ok(existing)
    }

    /// Returns the latest version of `key`, or `None` if it is absent or deleted.
    pub fn get(&mut self, key: &Value) -> Result<Option<VersionedRecord>> {
        let slot = self.context.slot(self.id);
        let key = slot.key_bytes(key)?;
        let newest = slot.rows.version_at(&key, i64::MAX)?;
        let found = newest.and_then(|version| Some((version.timestamp, version.value?)));
        let Some((timestamp, bytes)) = found else { return Ok(None) };
        let (value, _) = slot.read_value(&bytes)?;
        Ok(Some(VersionedRecord { value, timestamp, valid_to: None }))
    }

    /// Returns the versions of `key` that were valid at any time in `from..=to`, newest first.
    pub fn get_versions(
        &mut self,
        key: &Value,
        from: i64,
        to: i64,
    ) -> Result<Vec<VersionedRecord>> {
        let retention = self.retention()?;
        let slot = self.context.slot(self.id);
        let key = slot.key_bytes(key)?;
        let mut versions = Vec::new();
        let mut next = Some(to);
        while let Some(time) = next {
            let Some(found) = slot.rows.version_at(&key, time)? else { break };
            let StoredVersion { value, timestamp, valid_to } = found;
            let is_over = valid_to.is_some_and(|valid_to| valid_to <= from);
            let is_beyond = valid_to.is_some_and(|to| to <= slot.rows.observed_time - retention);
            if is_over || is_beyond {
                break;
            }
            if let Some(bytes) = value {
                let (value, _) = slot.read_value(&bytes)?;
                versions.push(VersionedRecord { value, timestamp, valid_to });
            }
            next = timestamp.checked_sub(1);
        }
        Ok(versions)
    }

    /// Returns the version of `key` that was valid at `time`, if any. For times older than the
    /// history retention, only the latest version can match.
    pub fn get_as_of(&mut self, key: &Value, time: i64) -> Result<Option<VersionedRecord>> {
        let retention = self.retention()?;
        let slot = self.context.slot(self.id);
        let key = slot.key_bytes(key)?;
        let is_beyond = time < slot.rows.observed_time - retention;
        let found = slot
            .rows
            .version_at(&key, time)?
            .filter(|version| !is_beyond || version.valid_to.is_none());
        let Some(StoredVersion { value: Some(bytes), timestamp, valid_to }) = found else {
            return Ok(None);
        };
        let (value, _) = slot.read_value(&bytes)?;
        Ok(Some(VersionedRecord { value, timestamp, valid_to }))
    }
}
