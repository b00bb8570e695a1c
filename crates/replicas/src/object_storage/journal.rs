//! The task that uploads records from a broker's diskless partitions, one object at a time.
//!
//! The task skips a partition whose lock hangs.

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_diskless::{Journal, PartitionId};
use tokio::time::{Instant, sleep, sleep_until};

use super::LogStoreManager;
use super::jobs::{JOURNAL_TRIM, JOURNAL_UPLOAD};
use super::retries::Retries;
use crate::partition::LeaderLogHandle;

/// Maximum backoff between upload attempts. Producers are blocked until an attempt succeeds.
const UPLOAD_BACKOFF_MAX: Duration = Duration::from_secs(1);
/// How often to delete journal objects covered by snapshots.
const TRIM_INTERVAL: Duration = Duration::from_secs(5);

/// A handle through which a partition requests a journal upload.
pub(crate) struct UploadHandle {
    /// Weak, since the journal holds its partitions.
    journal: Weak<Journal<LeaderLogHandle>>,
    partition: PartitionId,
}

impl UploadHandle {
    /// Includes the partition in the next upload.
    pub fn wake(&self) {
        if let Some(journal) = self.journal.upgrade() {
            journal.wake(&self.partition);
        }
    }
}

impl fmt::Debug for UploadHandle {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Uploads").field(&self.partition).finish()
    }
}

impl LogStoreManager {
    /// Returns a partition's upload handle. The first call starts the journal's background tasks.
    pub(super) fn uploads(self: &Arc<Self>, partition: PartitionId) -> UploadHandle {
        self.journal_started.call_once(|| {
            self.remote.spawn(Arc::clone(self).upload());
            self.remote.spawn(Arc::clone(self).trim());
        });
        UploadHandle { journal: Arc::downgrade(&self.journal), partition }
    }

    async fn upload(self: Arc<Self>) {
        let mut retries = Retries::new(UPLOAD_BACKOFF_MAX);
        let job = self.remote.jobs.job(&JOURNAL_UPLOAD);
        loop {
            self.journal.wait().await;
            let due = loop {
                let started_at = Instant::now();
                let failure = match self.journal.upload().await {
                    Ok(None) => break started_at,
                    Ok(Some(uploaded)) => {
                        self.counts.lock().uploaded(uploaded.bytes, started_at.elapsed());
                        if uploaded.had_backlog {
                            break started_at;
                        }
                        let configured = self.intervals.borrow().upload;
                        break started_at + self.journal.upload_interval(configured);
                    }
                    Err(failure) => failure,
                };
                self.counts.lock().upload_errors += 1;
                job.failed("", &failure);
                if retries.is_warning_due() {
                    tracing::warn!(
                        error = &failure as &dyn std::error::Error,
                        "cannot upload the journal, will retry: diskless topics cannot \
                         acknowledge records until then; hint: check object storage"
                    );
                }
                retries.back_off().await;
            };
            job.succeeded("");
            if retries.on_success() {
                tracing::info!("journal uploads have resumed");
            }
            if due > Instant::now() {
                sleep_until(due).await
            } else {
                tokio::task::yield_now().await
            }
        }
    }

    async fn trim(self: Arc<Self>) {
        let mut retries = Retries::new(TRIM_INTERVAL);
        let job = self.remote.jobs.job(&JOURNAL_TRIM);
        loop {
            sleep(TRIM_INTERVAL).await;
            let outcome = self.journal.trim().await;
            job.report("", &outcome);
            match outcome {
                Ok(()) => _ = retries.on_success(),
                Err(failure) if retries.is_warning_due() => tracing::warn!(
                    error = &failure as &dyn std::error::Error,
                    "cannot delete old journal objects, will retry"
                ),
                Err(_) => {}
            }
        }
    }
}
