//! A broker's tasks. They run concurrently with later steps, even if the broker has unknowingly
//! lost leadership.
use std::sync::Arc;
use std::time::Duration;

use ottla_diskless::{Error, Leader};
use ottla_sim_support::SimRng;
use ottla_world::memory::MemoryDisk;
use tokio::task::JoinHandle;

use crate::node::{Handle, Kind, Node, partition};
use crate::topic::advance_time;

const BACKOFF: Duration = Duration::from_millis(700);

pub struct Process {
    pub node: Node,
    /// Indexed by partition.
    pub leaders: Vec<Option<(Arc<Handle>, JoinHandle<()>)>>,
    uploads: JoinHandle<()>,
    trim: Option<JoinHandle<()>>,
}

/// A leader's first operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstOperation {
    Failover,
    Recover,
    Claim,
    Snapshot,
}

/// Aborts a task and propagates any panic.
pub async fn stop(task: JoinHandle<()>) {
    task.abort();
    if let Err(Ok(panic)) = task.await.map_err(tokio::task::JoinError::try_into_panic) {
        std::panic::resume_unwind(panic);
    }
}

/// Fails on any error that the simulated faults cannot explain.
pub fn assert_expected_error(error: &Error, disk: Option<&MemoryDisk>) {
    use Error::{Cancelled, Conflict, NotLoaded, Store, Superseded};
    let is_usual = matches!(error, Cancelled | Superseded { .. } | Store(_) | Conflict | NotLoaded);
    assert!(is_usual || disk.is_some_and(MemoryDisk::is_stopped), "{error}");
}

impl Process {
    pub fn new(node: Node, rng: &SimRng) -> Self {
        let rng = SimRng::new(rng.below(u64::MAX));
        let slow_one_in = rng.pick(&[3, 10, 50]);
        let slow_ms = rng.pick(&[300, 5000, 20_000]);
        let delay = move || {
            Duration::from_millis(rng.below(if rng.one_in(slow_one_in) { slow_ms } else { 20 }))
        };
        node.link.delay_journal_writes(move || (delay(), delay()));
        let journal = Arc::clone(&node.journal);
        let uploads = tokio::spawn(async move {
            loop {
                journal.wait().await;
                let outcome =
                    journal.upload().await.inspect_err(|error| assert_expected_error(error, None));
                advance_time(if outcome.is_ok() { Duration::from_millis(10) } else { BACKOFF })
                    .await;
            }
        });
        Self { leaders: node.replicas.iter().map(|_| None).collect(), node, uploads, trim: None }
    }

    pub fn is_paused(&self) -> bool {
        *self.node.link.is_paused.borrow()
    }

    /// Runs a leader's first operation, followed by a snapshot and a segment copy on each request.
    pub fn run(
        &mut self,
        index: usize,
        leader: (Leader<Handle>, Arc<Handle>),
        first_operation: FirstOperation,
        snapshots_enabled: bool,
    ) {
        let (mut leader, handle) = leader;
        let node = &self.node;
        let disk = node.disk.clone();
        let feed = Arc::clone(&node.feed);
        let log = Arc::clone(&handle);
        let epoch = node.replicas[index].lock().epoch.unwrap();
        let mut copier = (node.world.kinds[index] == Kind::Tiered)
            .then(|| ottla_tiered::Leader::new(Arc::clone(&node.remote), partition(index), epoch));
        if first_operation == FirstOperation::Failover {
            leader.register_failover();
        }
        let task = tokio::spawn(async move {
            let mut call = first_operation;
            while snapshots_enabled || call == FirstOperation::Recover {
                let outcome = match call {
                    FirstOperation::Failover => leader.fail_over().await.map(|()| log.serve()),
                    FirstOperation::Recover => leader.recover().await.map(|()| log.serve()),
                    FirstOperation::Claim => leader.claim().await,
                    FirstOperation::Snapshot => leader.snapshot().await.map(drop),
                };
                match outcome.inspect_err(|error| assert_expected_error(error, Some(&disk))) {
                    Ok(()) if !snapshots_enabled => return,
                    Ok(()) => call = FirstOperation::Snapshot,
                    Err(Error::Cancelled | Error::Superseded { .. }) => return,
                    Err(_) => {
                        feed.read_to_end();
                        advance_time(BACKOFF).await;
                        continue;
                    }
                }
                if let Some(copier) = &mut copier {
                    let _ = copier.copy(log.as_ref()).await;
                }
                log.snapshot_requested.notified().await;
            }
        });
        self.leaders[index] = Some((handle, task));
    }

    /// Stops a leader's task. Returns true if the leader was fenced.
    pub async fn drop_leader(&mut self, index: usize) -> bool {
        let Some((handle, task)) = self.leaders[index].take() else { return false };
        stop(task).await;
        *handle.is_fenced.lock()
    }

    pub async fn begin_trim(&mut self) {
        if let Some(trim) = self.trim.take_if(|trim| trim.is_finished()) {
            stop(trim).await;
        }
        let journal = Arc::clone(&self.node.journal);
        self.trim.get_or_insert_with(|| {
            tokio::spawn(async move {
                journal.trim().await.unwrap_or_else(|it| assert_expected_error(&it, None))
            })
        });
    }

    pub async fn kill(mut self) -> Node {
        self.uploads.abort();
        for index in 0..self.leaders.len() {
            self.node.resign(index);
        }
        let leaders = self.leaders.drain(..).flatten().map(|(_, task)| task);
        let tasks: Vec<_> = leaders.chain(self.trim).chain([self.uploads]).collect();
        tasks.iter().for_each(JoinHandle::abort);
        for task in tasks {
            stop(task).await;
        }
        self.node
    }
}
