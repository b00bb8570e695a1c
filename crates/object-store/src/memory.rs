//! In-memory object storage with a simulated network that drops, delays and duplicates requests
//! based on a seed.
//!
//! It uses tokio's clock, so a paused runtime can skip hours instantly.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_world::Random as _;
use ottla_world::memory::SeededRandom;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::store::{PAGE_OBJECTS, check_key, clamp_range};
use crate::{Object, ObjectStore, StoreError};

/// Injected request faults. A value of N means a probability of one in N, and 0 means never.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Faults {
    /// Maximum request latency.
    pub delay_max: Duration,
    /// The request fails and has no effect.
    pub lost_request: u64,
    /// The request takes effect but returns an error.
    pub lost_response: u64,
    /// The request returns an error but takes effect up to `late_max` later.
    pub late: u64,
    /// The request succeeds and is applied again up to `late_max` later.
    pub repeated: u64,
    pub late_max: Duration,
}

#[derive(Debug, Default)]
struct Contents {
    objects: BTreeMap<String, (Bytes, i64)>,
    /// Uploaded parts by object key and upload ID.
    uploads: BTreeMap<(String, String), BTreeMap<usize, Bytes>>,
    uploads_started: u64,
    now_ms: i64,
}

impl Contents {
    fn insert(&mut self, key: &str, bytes: Bytes) {
        self.objects.insert(key.to_owned(), (bytes, self.now_ms));
    }

    fn object(&self, key: &str) -> Result<&Bytes, StoreError> {
        let found = self.objects.get(key).map(|(bytes, _)| bytes);
        found.ok_or_else(|| StoreError::NotFound { url: url(key) })
    }
}

type LateRequest = Box<dyn FnOnce(&mut Contents) + Send>;

#[derive(Default)]
struct State {
    contents: Contents,
    faults: Faults,
    outage_until: Option<Instant>,
    ignores_conditions: bool,
    /// Delayed requests by arrival time and request number.
    late: BTreeMap<(Instant, u64), LateRequest>,
    requests: u64,
}

/// In-memory object storage for simulations.
pub struct MemoryStore {
    state: Mutex<State>,
    random: SeededRandom,
    started_at: Instant,
    started_ms: i64,
}

impl std::fmt::Debug for MemoryStore {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("MemoryStore").finish_non_exhaustive()
    }
}

impl MemoryStore {
    /// Creates an empty, fault-free store whose clock starts at `now_ms`.
    #[must_use]
    pub fn new(seed: u64, now_ms: i64) -> Arc<Self> {
        let random = SeededRandom::new(seed);
        let started_at = Instant::now();
        Arc::new(Self { state: Mutex::default(), random, started_at, started_ms: now_ms })
    }

    /// Replaces the faults.
    pub fn set_faults(&self, faults: Faults) {
        self.state().faults = faults;
    }

    /// Simulates a server that ignores `If-None-Match`.
    pub fn ignore_conditions(&self) {
        self.state().ignores_conditions = true;
    }

    /// Simulates an outage by failing all requests for the given duration.
    pub fn start_outage(&self, time: Duration) {
        self.state().outage_until = Some(Instant::now() + time);
    }

    /// Returns the keys of all objects.
    #[must_use]
    pub fn keys(&self) -> Vec<String> {
        self.state().contents.objects.keys().cloned().collect()
    }

    /// Returns the keys of incomplete uploads.
    #[must_use]
    pub fn unfinished_uploads(&self) -> Vec<String> {
        self.state().contents.uploads.keys().map(|(key, _)| key.clone()).collect()
    }

    /// Returns the number of requests so far.
    #[must_use]
    pub fn requests(&self) -> u64 {
        self.state().requests
    }

    /// Locks the state and applies any delayed requests that are due.
    fn state(&self) -> MutexGuard<'_, State> {
        let (mut guard, now) = (self.state.lock(), Instant::now());
        let state = &mut *guard;
        let in_ms = |time: Instant| self.started_ms + (time - self.started_at).as_millis() as i64;
        while let Some(due) = state.late.first_entry().filter(|first| first.key().0 <= now) {
            state.contents.now_ms = in_ms(due.key().0);
            due.remove()(&mut state.contents);
        }
        state.contents.now_ms = in_ms(now);
        guard
    }

    fn random_delay(&self, time: Duration) -> Duration {
        Duration::from_millis(self.random.below(time.as_millis() as u64 + 1))
    }

    async fn request<T>(
        &self,
        key: &str,
        effect: impl Fn(&mut Contents, &str) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let delay = self.random_delay(self.state().faults.delay_max);
        // Apply the request before sleeping, so that canceling the future does not prevent it.
        let outcome = self.execute(key, effect);
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        outcome
    }

    fn execute<T>(
        &self,
        key: &str,
        effect: impl Fn(&mut Contents, &str) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let (mut state, now) = (self.state(), Instant::now());
        state.requests += 1;
        let faults = state.faults;
        let one_in = |count| count != 0 && self.random.below(count) == 0;
        let failed =
            |detail: &str| Err(StoreError::Failed { url: url(key), detail: detail.into() });
        if state.outage_until.is_some_and(|until| now < until) || one_in(faults.lost_request) {
            return failed("the request was lost");
        }
        let is_late = one_in(faults.late);
        let outcome =
            if is_late { failed("no response") } else { effect(&mut state.contents, key) };
        if is_late || one_in(faults.repeated) {
            let due = (now + self.random_delay(faults.late_max), state.requests);
            let key = key.to_owned();
            state.late.insert(due, Box::new(move |contents| drop(effect(contents, &key))));
        }
        if one_in(faults.lost_response) { failed("the response was lost") } else { outcome }
    }
}

fn url(key: &str) -> String {
    format!("memory:///{key}")
}

#[async_trait]
impl ObjectStore for MemoryStore {
    fn url(&self, key: &str) -> String {
        url(key)
    }

    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        check_key(self, key)?;
        self.request(key, move |contents, key| {
            contents.insert(key, bytes.clone());
            Ok(())
        })
        .await
    }

    async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        check_key(self, key)?;
        let is_conditional = !self.state().ignores_conditions;
        self.request(key, move |contents, key| {
            if is_conditional && contents.objects.contains_key(key) {
                return Err(StoreError::AlreadyExists { url: url(key) });
            }
            contents.insert(key, bytes.clone());
            Ok(())
        })
        .await
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        self.request(key, |contents, key| contents.object(key).cloned()).await
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, StoreError> {
        let bytes = self.get(key).await?;
        let range = clamp_range(&range, bytes.len() as u64, url(key))?;
        Ok(bytes.slice(range.start as usize..range.end as usize))
    }

    async fn size(&self, key: &str) -> Result<u64, StoreError> {
        Ok(self.get(key).await?.len() as u64)
    }

    async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        let after = after.map(str::to_owned);
        self.request(prefix, move |contents, prefix| {
            let after = after.as_deref().filter(|after| *after >= prefix);
            let first = after.map_or(Bound::Included(prefix), Bound::Excluded);
            let following = contents.objects.range::<str, _>((first, Bound::Unbounded));
            let page = following.take_while(|(key, _)| key.starts_with(prefix)).take(PAGE_OBJECTS);
            let objects = page.map(|(key, (bytes, modified_ms))| Object {
                key: key.clone(),
                bytes: bytes.len() as u64,
                modified_ms: *modified_ms,
            });
            Ok(objects.collect())
        })
        .await
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.request(key, |contents, key| {
            contents.objects.remove(key);
            Ok(())
        })
        .await
    }

    async fn begin_upload(&self, key: &str) -> Result<String, StoreError> {
        check_key(self, key)?;
        self.request(key, |contents, key| {
            contents.uploads_started += 1;
            let id = contents.uploads_started.to_string();
            contents.uploads.insert((key.to_owned(), id.clone()), BTreeMap::new());
            Ok(id)
        })
        .await
    }

    async fn put_part(
        &self,
        key: &str,
        upload: &str,
        index: usize,
        bytes: Bytes,
    ) -> Result<String, StoreError> {
        let upload = (key.to_owned(), upload.to_owned());
        self.request(key, move |contents, key| {
            let parts = contents.uploads.get_mut(&upload);
            parts.ok_or(StoreError::NotFound { url: url(key) })?.insert(index, bytes.clone());
            Ok(index.to_string())
        })
        .await
    }

    async fn complete_upload(
        &self,
        key: &str,
        upload: &str,
        tags: &[String],
    ) -> Result<(), StoreError> {
        let upload = (key.to_owned(), upload.to_owned());
        let count = tags.len();
        self.request(key, move |contents, key| {
            let parts =
                contents.uploads.remove(&upload).ok_or(StoreError::NotFound { url: url(key) })?;
            contents
                .insert(key, parts.into_values().take(count).collect::<Vec<_>>().concat().into());
            Ok(())
        })
        .await
    }

    async fn abort_uploads(&self, key: &str) -> Result<(), StoreError> {
        self.request(key, |contents, key| {
            contents.uploads.retain(|(upload_key, _), _| upload_key != key);
            Ok(())
        })
        .await
    }
}
