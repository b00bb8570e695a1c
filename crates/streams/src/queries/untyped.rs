//! Read-only access to a local store with dynamically typed keys and values.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_streams_core::store::{Cursor, VersionedRecord};
use ottla_streams_core::task::{ProcessorContext, TaskId};
use ottla_streams_core::value::{Row, Value};
use ottla_streams_core::windows::{Window, WindowedKey};
use ottla_streams_core::{Error, ErrorKind, Result};

use super::parameters::StoreQueryParameters;
use crate::application::Application;
use crate::thread::{StoreReplica, TaskRole};

/// A read-only view of a store across all active tasks of this instance, including cached writes.
///
/// Each call reads from the currently assigned tasks. While any of them is restoring, calls fail
/// with [`ErrorKind::InvalidStateStore`] and can be retried.
#[derive(Clone)]
pub struct ReadOnlyStore {
    application: Arc<Application>,
    parameters: StoreQueryParameters,
}

/// Fails if the topology has no such store or the instance is not running.
pub(super) fn check(application: &Application, name: &str) -> Result<()> {
    if !application.topology.has_store(name) {
        return Err(unavailable(name, "because no such store is registered in the topology."));
    }
    if !application.state().is_running_or_rebalancing() {
        return Err(Error::new(
            ErrorKind::IllegalState,
            format!("KafkaStreams is not running. State is {}.", application.state()),
        ));
    }
    Ok(())
}

fn unavailable(name: &str, reason: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::InvalidStateStore, format!("Cannot get state store {name} {reason}"))
}

/// Reads the next batch of a store's rows.
type ReadBatch<T> = fn(ProcessorContext<'_>, &str, &mut Cursor) -> Result<Vec<T>>;

/// Iterates over a store's rows, one partition at a time.
///
/// Rows are read in small batches and tasks keep processing in between, so the iterator is not a
/// snapshot. Iteration stops after an error, for example when a task has migrated to another
/// instance.
pub struct StoreIterator<T> {
    store: ReadOnlyStore,
    read: ReadBatch<T>,
    /// Remaining partitions, in reverse order. `cursor` is the position in the last element.
    partitions: Vec<i32>,
    cursor: Cursor,
    batch: std::vec::IntoIter<T>,
}

impl<T> StoreIterator<T> {
    fn new(store: &ReadOnlyStore, read: ReadBatch<T>) -> Result<Self> {
        let partitions = store.partitions()?.into_iter().rev().collect();
        let cursor = Cursor::default();
        let batch = Vec::new().into_iter();
        Ok(Self { store: store.clone(), read, partitions, cursor, batch })
    }

    /// Returns the next non-empty batch of rows, or `None` at the end.
    pub fn next_batch(&mut self) -> Option<Result<Vec<T>>> {
        let rest: Vec<T> = std::mem::take(&mut self.batch).collect();
        if !rest.is_empty() {
            return Some(Ok(rest));
        }
        while let Some(partition) = self.partitions.last() {
            self.store.parameters.partition = Some(*partition);
            let read = self.read;
            let cursor = &mut self.cursor;
            let rows = self.store.collect_all(|context, name| read(context, name, cursor));
            if self.cursor.has_ended() {
                self.partitions.pop();
                self.cursor = Cursor::default();
            }
            match rows {
                Ok(rows) if rows.is_empty() => {}
                Ok(rows) => return Some(Ok(rows)),
                Err(error) => {
                    self.partitions.clear();
                    return Some(Err(error));
                }
            }
        }
        None
    }
}

impl<T> Iterator for StoreIterator<T> {
    type Item = Result<T>;

    fn next(&mut self) -> Option<Result<T>> {
        if self.batch.len() == 0 {
            match self.next_batch()? {
                Ok(rows) => self.batch = rows.into_iter(),
                Err(error) => return Some(Err(error)),
            }
        }
        self.batch.next().map(Ok)
    }
}

impl ReadOnlyStore {
    pub(crate) fn new(
        application: Arc<Application>,
        parameters: StoreQueryParameters,
    ) -> Result<Self> {
        check(&application, &parameters.name)?;
        Ok(Self { application, parameters })
    }

    /// Returns the partitions that this view currently covers.
    pub fn partitions(&self) -> Result<BTreeSet<i32>> {
        let mut partitions = BTreeSet::new();
        self.for_each_task(|task, _, _| {
            partitions.insert(task.partition);
            Ok(())
        })?;
        Ok(partitions)
    }

    /// Iterates over a key-value store. This is the incremental form of [`all`](Self::all).
    pub fn iter(&self) -> Result<StoreIterator<(Value, Row)>> {
        StoreIterator::new(self, |mut context, name, cursor| {
            context.key_value_store(name)?.next_batch(cursor)
        })
    }

    /// Iterates over a window store. This is the incremental form of
    /// [`fetch_all`](Self::fetch_all).
    pub fn iter_windows(&self) -> Result<StoreIterator<(WindowedKey, Row)>> {
        StoreIterator::new(self, |mut context, name, cursor| {
            context.window_store(name)?.next_batch(cursor)
        })
    }

    /// Iterates over a session store. This is the incremental form of
    /// [`all_sessions`](Self::all_sessions).
    pub fn iter_sessions(&self) -> Result<StoreIterator<(WindowedKey, Value)>> {
        StoreIterator::new(self, |mut context, name, cursor| {
            context.session_store(name)?.next_batch(cursor)
        })
    }

    /// Calls a function for each task that has the store, passing the task's context and the store
    /// name.
    fn for_each_store(
        &self,
        mut read: impl FnMut(ProcessorContext<'_>, &str) -> Result<()>,
    ) -> Result<()> {
        self.for_each_task(|_, context, name| read(context, name))
    }

    fn for_each_task(
        &self,
        mut read: impl FnMut(TaskId, ProcessorContext<'_>, &str) -> Result<()>,
    ) -> Result<()> {
        let StoreQueryParameters { name, partition, allows_stale } = &self.parameters;
        let threads = self.application.threads.lock().clone();
        let is_global = self.application.global.contains(name);
        let mut copies = 0;
        let mut outcome = Ok(());
        let mut visit = |copy: StoreReplica<'_>| {
            // All tasks share the rows of a global store.
            let is_read = if is_global {
                copies == 0
            } else {
                partition.is_none_or(|partition| partition == copy.id.partition)
                    && (*allows_stale || copy.role != TaskRole::Standby)
            };
            if !is_read || outcome.is_err() {
                return;
            }
            copies += 1;
            outcome = match copy.role {
                TaskRole::Restoring if !allows_stale && !is_global => {
                    Err(unavailable(name, format!("because task {} is not running yet.", copy.id)))
                }
                _ => read(copy.id, copy.task.context(), name),
            };
        };
        threads.iter().for_each(|thread| thread.tasks.lock().for_each_replica(name, &mut visit));
        outcome?;
        match (copies, partition) {
            (0, Some(partition)) => Err(unavailable(
                name,
                format!("because the partition {partition} is not available on this instance."),
            )),
            (0, None) => Err(Error::new(
                ErrorKind::InvalidStateStore,
                format!("The state store, {name}, may have migrated to another instance."),
            )),
            _ => Ok(()),
        }
    }

    pub(super) fn find_first<T>(
        &self,
        mut read: impl FnMut(ProcessorContext<'_>, &str) -> Result<Option<T>>,
    ) -> Result<Option<T>> {
        let mut found = None;
        self.for_each_store(|context, name| {
            if found.is_none() {
                found = read(context, name)?;
            }
            Ok(())
        })?;
        Ok(found)
    }

    pub(super) fn collect_all<T>(
        &self,
        mut read: impl FnMut(ProcessorContext<'_>, &str) -> Result<Vec<T>>,
    ) -> Result<Vec<T>> {
        let mut found = Vec::new();
        self.for_each_store(|context, name| {
            found.append(&mut read(context, name)?);
            Ok(())
        })?;
        Ok(found)
    }

    /// Returns the row for `key` in a key-value store, or `None` if it is absent.
    pub fn get(&self, key: &Value) -> Result<Option<Row>> {
        self.find_first(|mut context, name| context.key_value_store(name)?.get(key))
    }

    /// Returns the rows of a key-value store in an inclusive key range, ordered within each task.
    /// `None` means unbounded.
    pub fn range(&self, from: Option<&Value>, to: Option<&Value>) -> Result<Vec<(Value, Row)>> {
        self.collect_all(|mut context, name| context.key_value_store(name)?.range(from, to))
    }

    /// Returns all rows in a key-value store.
    pub fn all(&self) -> Result<Vec<(Value, Row)>> {
        self.range(None, None)
    }

    /// Returns the approximate number of rows in a key-value store.
    pub fn approximate_num_entries(&self) -> Result<usize> {
        let mut entries = 0;
        self.for_each_store(|mut context, name| {
            entries += context.key_value_store(name)?.approximate_num_entries();
            Ok(())
        })?;
        Ok(entries)
    }

    /// Returns the version of `key` that was valid at `time` in a versioned store, if any.
    pub fn get_as_of(&self, key: &Value, time: i64) -> Result<Option<VersionedRecord>> {
        self.find_first(|mut context, name| context.versioned_store(name)?.get_as_of(key, time))
    }

    /// Returns the windows for `key` that start in `from..=to` (milliseconds since the Unix epoch).
    pub fn fetch(&self, key: &Value, from: i64, to: i64) -> Result<Vec<(i64, Row)>> {
        self.collect_all(|mut context, name| context.window_store(name)?.fetch_range(key, from, to))
    }

    /// Returns the windows that start in `from..=to` (milliseconds since the Unix epoch), for all
    /// keys.
    pub fn fetch_all(&self, from: i64, to: i64) -> Result<Vec<(WindowedKey, Row)>> {
        self.collect_all(|mut context, name| context.window_store(name)?.fetch_all(from, to))
    }

    /// Returns the sessions for `key` in a session store.
    pub fn fetch_sessions(&self, key: &Value) -> Result<Vec<(WindowedKey, Value)>> {
        self.collect_all(|mut context, name| {
            context.session_store(name)?.find_sessions(key, 0, i64::MAX)
        })
    }

    /// Returns the sessions for all keys in a session store.
    pub fn all_sessions(&self) -> Result<Vec<(WindowedKey, Value)>> {
        self.collect_all(|mut context, name| context.session_store(name)?.all())
    }

    /// Returns a session's aggregate, or `None` if there is no such session.
    pub fn fetch_session(&self, key: &Value, window: Window) -> Result<Option<Value>> {
        self.find_first(|mut context, name| context.session_store(name)?.fetch_session(key, window))
    }
}
