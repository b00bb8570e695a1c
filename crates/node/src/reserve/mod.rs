//! Sets space aside in each directory, so that a full volume can always be freed.
//!
//! Lowering retention and deleting a topic are metadata changes, DeleteRecords needs a checkpoint,
//! and a restart needs an election and a registration. All of these have to be written to the
//! volume that they are meant to relieve. Each log directory and the metadata directory therefore
//! has a preallocated file, `ottla-reserve`, which also keeps other programs from using the space.
//!
//! When a write fails for lack of space, the file is shortened by about the size of that write,
//! and the write is repeated. Releasing the whole file at once would hand the space to whatever
//! has filled the volume. The file grows back as soon as there is free space, before partition
//! logs can take it.
mod disk;
mod file;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::OTTLA_LOG_DIR_RESERVE_BYTES;
use ottla_supervision::{JobKind, JobMonitor};
use ottla_world::{Disk, worker};
use tokio::task::JoinSet;

use self::disk::ReservingDisk;
pub use self::file::Reserve;
use crate::error::StartError;
use crate::storage::{Storage, configured_paths};

/// How often to check whether a reserve is in use.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often to try to refill a reserve. Full logs retry far less often, so they rarely get freed
/// space first.
const REFILL_INTERVAL: Duration = Duration::from_millis(100);

const REFILL: JobKind = JobKind {
    name: "log-reserve",
    summary: "Volumes are full, and their reserved space is in use",
    hint: "Lower retention.ms of the largest topics, delete topics or records, or add disk space. These changes work \
           until the reserve is used up.",
    grace: JobKind::GRACE,
};

/// The reserves of a node's directories.
pub(crate) struct Reserves {
    disk: Arc<ReservingDisk>,
    /// The reserve of the metadata directory.
    pub metadata: Arc<Reserve>,
    /// `ottla.log.dir.reserve.bytes`.
    bytes_max: u64,
}

impl Reserves {
    /// Creates no file until [`Reserves::start`] is called.
    ///
    /// # Errors
    /// The configured directories are invalid.
    pub fn new(config: &ServerConfig, disk: &Arc<dyn Disk>) -> Result<Self, StartError> {
        let (mut paths, metadata_path) = configured_paths(config)?;
        paths.retain(|path| *path != metadata_path);
        let reserve = |path| Arc::new(Reserve::new(Arc::clone(disk), path));
        let metadata = reserve(metadata_path);
        let reserves = paths.into_iter().map(reserve).chain([Arc::clone(&metadata)]).collect();
        Ok(Self {
            disk: Arc::new(ReservingDisk { disk: Arc::clone(disk), reserves }),
            metadata,
            bytes_max: config.long(OTTLA_LOG_DIR_RESERVE_BYTES).unsigned_abs(),
        })
    }

    /// Returns the disk through which the node must access its directories.
    pub fn disk(&self) -> Arc<dyn Disk> {
        Arc::clone(&self.disk) as _
    }

    /// Allocates the reserves of the directories that are open, and keeps refilling them until the
    /// returned tasks are dropped.
    pub fn start(&self, storage: &Storage, jobs: &JobMonitor) -> JoinSet<()> {
        let is_open = |path: &Path| !storage.absent.iter().any(|absent| absent == path);
        let mut tasks = JoinSet::new();
        for reserve in self.disk.reserves.iter().filter(|reserve| is_open(reserve.directory())) {
            if let Err(error) = reserve.allocate(self.bytes_max) {
                let directory = reserve.directory().display();
                tracing::warn!(%directory, %error, "cannot reserve space for a full volume");
            }
            tasks.spawn(keep_filled(Arc::clone(reserve), jobs.clone()));
        }
        tasks
    }
}

async fn keep_filled(reserve: Arc<Reserve>, jobs: JobMonitor) {
    let job = jobs.job(&REFILL);
    let directory = reserve.directory().display();
    loop {
        while reserve.is_in_use() {
            let refilling = Arc::clone(&reserve);
            match worker::spawn_blocking(move || refilling.refill()).await {
                Ok(Err(error)) => job.failed(&directory, error),
                _ => job.failed(&directory, reserve.describe()),
            }
            tokio::time::sleep(REFILL_INTERVAL).await;
        }
        job.succeeded(&directory);
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
