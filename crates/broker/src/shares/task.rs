//! A share partition's background task. It loads the state, persists changes, detects offset
//! resets, expires acquisition locks, and runs the dead-letter writer.

use std::sync::Arc;
use std::time::Duration;

use ottla_supervision::{Job, JobKind, JobMonitor};
use ottla_wire::ErrorCode;
use ottla_world::Clock;
use tokio::time::{Instant, sleep};

use super::leader::{ShareLeader, Work};
use super::loading::{LoadError, Loader};
use super::persister::is_retriable;
use super::state_store::{StateStore, error_for_members};
use super::{DeadLetterWriter, Persister, ShareGroups};

/// Backoff after a failed request to the share coordinator.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

const SHARE_STATE: JobKind = JobKind {
    name: "share-state",
    summary: "The state of share partitions cannot be read or written",
    hint: "Acknowledgements fail, so records are delivered again or not at all. Check that the partitions of \
           __share_group_state have leaders and enough in-sync replicas.",
    grace: JobKind::GRACE,
};

/// A share partition's background task.
pub(super) struct SharePartitionTask {
    pub leader: Arc<ShareLeader>,
    pub groups: Arc<ShareGroups>,
    pub persister: Arc<Persister>,
    pub dead_letters: Arc<DeadLetterWriter>,
    pub clock: Arc<dyn Clock>,
    pub jobs: JobMonitor,
}

impl SharePartitionTask {
    /// Runs until the share partition is closed or its group has no members left.
    pub async fn run(self) {
        match self.load().await {
            Err(code) => self.leader.close(code),
            // Run both concurrently, so that dead-letter writes do not delay acknowledgments.
            Ok(()) => tokio::select! {
                () = self.serve() => {}
                () = self.dead_letters.run(&self.leader) => {}
            },
        }
        self.groups.remove(&self.leader);
    }

    pub fn store(&self) -> StateStore<'_> {
        StateStore { leader: &self.leader, persister: &self.persister }
    }

    /// Loads the state. If the coordinator is unavailable, retries for as long as the group has
    /// members.
    async fn load(&self) -> Result<(), ErrorCode> {
        let leader = &self.leader;
        let job = self.jobs.job(&SHARE_STATE);
        let mut loader = Loader::new(self);
        loop {
            let code = match loader.load().await {
                Ok(()) => return Ok(()),
                Err(LoadError::Partition(code)) => return Err(code),
                Err(LoadError::Coordinator(code)) => code,
            };
            let topic = leader.partition().topic();
            let partition = leader.id().partition;
            let group = leader.group_id();
            tracing::warn!(%topic, partition, %group, code = code.name(), "cannot load a share partition");
            let is_needed =
                self.groups.has_members(group) && leader.leads_in(leader.leader_epoch());
            if !is_retriable(code) || !is_needed {
                return Err(error_for_members(code));
            }
            self.report(&job, Err(code));
            sleep(RETRY_BACKOFF).await;
        }
    }

    /// Persists changes one write at a time, and checks the persisted state against the leader's
    /// between writes.
    async fn serve(&self) {
        let leader = &self.leader;
        // A successful read does not prove that writes are working again.
        let reads = self.jobs.job(&SHARE_STATE);
        let writes = self.jobs.job(&SHARE_STATE);
        loop {
            match leader.next_work() {
                Work::Closed => return,
                Work::Write { state_epoch, write } => {
                    let written =
                        while_expiring_locks(leader, self.store().write(state_epoch, &write)).await;
                    leader.complete_write(write.number, written.map_err(error_for_members));
                    if written.is_ok() {
                        self.dead_letters.report_dropped(leader, &leader.take_dropped());
                    }
                    if written == Err(ErrorCode::InvalidRequest) {
                        // The state was deleted. A retry could write to a new group with the same
                        // name.
                        leader.close(ErrorCode::NotLeaderOrFollower);
                        return;
                    }
                    self.after_request(&writes, written).await;
                }
                Work::Check => match while_expiring_locks(leader, self.store().read()).await {
                    Err(ErrorCode::InvalidRequest) => leader.close(ErrorCode::NotLeaderOrFollower),
                    read => {
                        let checked = read.map(|state| leader.check(&state));
                        self.after_request(&reads, checked).await;
                    }
                },
                Work::Sleep { may_be_unused: true, .. } if self.groups.close_if_unused(leader) => {
                    return;
                }
                Work::Sleep { until, .. } => wait_for_work(leader, until).await,
            }
        }
    }

    /// Reports a request's outcome to the job monitor. After a failure, either backs off or closes
    /// the share partition.
    async fn after_request(&self, job: &Job, outcome: Result<(), ErrorCode>) {
        self.report(job, outcome);
        match outcome.map_err(error_for_members) {
            Ok(()) => {}
            Err(ErrorCode::CoordinatorNotAvailable | ErrorCode::UnknownServerError)
                if self.groups.has_members(self.leader.group_id()) =>
            {
                while_expiring_locks(&self.leader, sleep(RETRY_BACKOFF)).await;
            }
            Err(fatal) => self.leader.close(fatal),
        }
    }

    fn report(&self, job: &Job, outcome: Result<(), ErrorCode>) {
        let outcome = outcome.map_err(|code| format!("{}: {}", code.name(), code.message()));
        job.report(&self.leader, &outcome);
    }
}

/// Awaits a future while continuing to expire locks on time.
async fn while_expiring_locks<Outcome>(
    leader: &ShareLeader,
    future: impl Future<Output = Outcome>,
) -> Outcome {
    let mut future = std::pin::pin!(future);
    loop {
        let until = leader.expire_locks();
        tokio::select! {
            biased;
            outcome = &mut future => return outcome,
            () = wait_for_work(leader, until) => {}
        }
    }
}

async fn wait_for_work(leader: &ShareLeader, until: Option<Instant>) {
    match until {
        Some(until) => {
            let _ = tokio::time::timeout_at(until, leader.wait_for_work()).await;
        }
        None => leader.wait_for_work().await,
    }
}
