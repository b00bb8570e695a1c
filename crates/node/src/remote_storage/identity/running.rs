//! The task that checks the bucket's identity for as long as the node runs, and creates it on the active controller.

use std::sync::Arc;
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::broker::{
    OTTLA_REMOTE_STORAGE_REPLACE_ID, REMOTE_LOG_STORAGE_SYSTEM_ENABLE,
};
use ottla_object_store::ObjectStore;
use ottla_supervision::{Job, JobKind};
use ottla_wire::Uuid;
use ottla_world::Random;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::guarded::{CREATION_PENDING, IdentityGuard};
use super::object::Identity;
use super::ownership::{Ownership, OwnershipChecker, Rejection, Step};
use super::recorded::RecordedIdentity;
use crate::error::StartError;
use crate::fatal_error::{FatalError, NodeStopper};
use crate::node::NodeContext;
use crate::quorum::QuorumHandle;
use crate::remote_storage::requests::{LogThrottle, POLL_INTERVAL, RETRY_BACKOFF, is_active};
use crate::remote_storage::tiering::needs_bucket;
use crate::storage::random_id;

const CHECK: JobKind = JobKind {
    name: "bucket-identity",
    summary: "The bucket cannot be reached, or does not belong to this cluster",
    hint: "Diskless topics, tiering, snapshots and Iceberg tables are blocked. Check \
         ottla.remote.storage.url, the endpoint and the credentials, and that a directory is \
         mounted.",
    grace: JobKind::GRACE,
};

/// How often to reread the identity once it has matched.
const VERIFY_INTERVAL: Duration = Duration::from_secs(10);

/// Interval between checks of a rejected bucket.
const REJECTED_INTERVAL: Duration = Duration::from_secs(3);

/// How long a starting broker waits for the first result.
const START_TIMEOUT: Duration = Duration::from_secs(5);

/// Handle to the task, which is aborted on drop.
pub(crate) struct IdentityCheck {
    pub guard: Arc<IdentityGuard>,
    ownership: watch::Receiver<Ownership>,
    _task: JoinSet<()>,
}

struct Task {
    guard: Arc<IdentityGuard>,
    node_id: NodeId,
    random: Arc<dyn Random>,
    ownership: watch::Sender<Ownership>,
    /// `None` on a node that uses the bucket only for Iceberg tables.
    stopper: Option<NodeStopper>,
    job: Job,
    log_throttle: LogThrottle,
}

impl IdentityCheck {
    pub(crate) fn start(
        node: NodeContext<'_>,
        cluster_id: &str,
        store: Arc<dyn ObjectStore>,
        quorum: &Arc<QuorumHandle>,
        stopper: &NodeStopper,
    ) -> Self {
        let (sender, ownership) = watch::channel(Ownership::Pending);
        let guard = Arc::new(IdentityGuard::new(Arc::clone(&store), ownership.clone()));
        let task = Task {
            guard: Arc::clone(&guard),
            node_id: node.node_id,
            random: Arc::clone(&node.environment.random),
            ownership: sender,
            stopper: node.config.flag(REMOTE_LOG_STORAGE_SYSTEM_ENABLE).then(|| stopper.clone()),
            job: node.environment.jobs.job(&CHECK),
            log_throttle: LogThrottle::default(),
        };
        let cluster_id = cluster_id.to_owned();
        let quorum = Arc::clone(quorum);
        let is_standalone = node.membership.is_standalone;
        let replaces = node.config.text(OTTLA_REMOTE_STORAGE_REPLACE_ID).map(str::to_owned);
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            let mut state = quorum.state();
            let loaded = state.wait_for(|state| state.first_image.is_some()).await;
            // Without metadata the node does not start.
            let Some(first) = loaded.ok().and_then(|state| state.first_image.clone()) else {
                return;
            };
            task.run(OwnershipChecker {
                store,
                cluster_id,
                first,
                quorum,
                is_standalone,
                replaces,
            })
            .await;
        });
        Self { guard, ownership, _task: tasks }
    }

    /// Waits briefly for the first result. `first` is the metadata at broker startup.
    ///
    /// # Errors
    /// The bucket is rejected, and the broker has topics that need it or no topics at all. Failing
    /// here halts a rolling restart with a wrong URL at the first broker.
    pub(crate) async fn admit_broker(&self, first: &MetadataImage) -> Result<(), StartError> {
        let mut ownership = self.ownership.clone();
        let decided = ownership.wait_for(|now| *now != Ownership::Pending);
        let _ = timeout(START_TIMEOUT, decided).await.map(drop);
        match &*ownership.borrow() {
            Ownership::Rejected(rejection)
                if rejection.stops_node || needs_bucket(first) || first.topics.is_empty() =>
            {
                Err(StartError::new("cannot use object storage", &rejection.detail)
                    .hint(&rejection.hint))
            }
            _ => Ok(()),
        }
    }
}

impl Task {
    async fn run(mut self, checker: OwnershipChecker) {
        let node_id = self.node_id;
        let quorum = &checker.quorum;
        let inputs = || (RecordedIdentity::from_image(&quorum.image()), is_active(quorum, node_id));
        // The inputs of the last check, if it passed and left nothing to do.
        let mut settled = None;
        loop {
            let current = inputs();
            let delay = if settled.as_ref() == Some(&current) && self.still_matches().await {
                VERIFY_INTERVAL
            } else {
                let delay = self.attempt(&checker, &current.0, current.1).await;
                settled = delay.is_none().then(|| current.clone());
                delay.unwrap_or(VERIFY_INTERVAL)
            };
            let changed = async {
                while inputs() == current {
                    sleep(POLL_INTERVAL).await;
                }
            };
            tokio::select! {
                () = sleep(delay) => {}
                () = changed => {}
                () = self.guard.mismatch_seen(), if settled.is_some() => {}
            }
        }
    }

    /// Rereads only the identity. Returns false if it has changed or cannot be read.
    async fn still_matches(&self) -> bool {
        let Ownership::Own(Some(identity)) = self.ownership.borrow().clone() else { return true };
        self.guard.matches(&identity).await == Ok(true)
    }

    /// Runs the check and publishes the result. Returns the delay before the next attempt, or
    /// `None` if no retry is needed.
    async fn attempt(
        &mut self,
        checker: &OwnershipChecker,
        recorded: &RecordedIdentity,
        is_active: bool,
    ) -> Option<Duration> {
        // This does not wait for the bucket: once a tiered or diskless topic exists, an empty bucket is suspect.
        if is_active && *recorded == RecordedIdentity::Nothing && !needs_bucket(&checker.first) {
            return Some(self.perform(checker, recorded, Step::ChooseId).await);
        }
        let (ownership, step) = match checker.check(is_active).await {
            Ok(checked) => checked,
            Err(error) => {
                // An outage says nothing about the owner, so an earlier result stays in force.
                if matches!(
                    *self.ownership.borrow(),
                    Ownership::Pending | Ownership::Unreachable(_)
                ) {
                    self.ownership.send_replace(Ownership::Unreachable(error.to_string()));
                }
                return Some(self.failed(&error.to_string()));
            }
        };
        let previous = self.ownership.send_replace(ownership.clone());
        match (ownership, step.filter(|_| is_active)) {
            (Ownership::Rejected(rejection), _) => {
                if !matches!(previous, Ownership::Rejected(_)) {
                    self.log_throttle = LogThrottle::default();
                }
                self.rejected(rejection);
                Some(REJECTED_INTERVAL)
            }
            (_, Some(step)) => Some(self.perform(checker, recorded, step).await),
            (Ownership::Own(_), None) => {
                if matches!(previous, Ownership::Rejected(_)) {
                    tracing::info!("the bucket belongs to this cluster again");
                }
                self.job.succeeded("");
                self.log_throttle = LogThrottle::default();
                None
            }
            (Ownership::Pending | Ownership::Unreachable(_), None) => {
                self.job.failed("", CREATION_PENDING);
                Some(RETRY_BACKOFF)
            }
        }
    }

    /// Performs a step and returns the delay before the next check.
    async fn perform(
        &mut self,
        checker: &OwnershipChecker,
        recorded: &RecordedIdentity,
        step: Step,
    ) -> Duration {
        let OwnershipChecker { store, quorum, cluster_id, .. } = checker;
        let outcome = match step {
            Step::ChooseId => {
                let id = Uuid::from_bytes(random_id(self.random.as_ref())).to_string();
                RecordedIdentity::Creating(id)
                    .replace(recorded, quorum)
                    .await
                    .map(drop)
                    .map_err(|error| error.to_string())
            }
            Step::WriteObject(id) => {
                let metadata_offset = quorum.image().provenance.offset;
                let identity = Identity { id, cluster_id: cluster_id.clone(), metadata_offset };
                identity.create(store.as_ref()).await.map_err(|error| error.to_string())
            }
            Step::Confirm(id) => {
                let replaced =
                    RecordedIdentity::Confirmed(id.clone()).replace(recorded, quorum).await;
                if matches!(replaced, Ok(true)) {
                    tracing::info!(id, "recorded the identity of the bucket");
                }
                replaced.map(drop).map_err(|error| error.to_string())
            }
        };
        match outcome {
            Ok(()) => POLL_INTERVAL,
            Err(error) => self.failed(&error),
        }
    }

    fn failed(&mut self, error: &str) -> Duration {
        self.job.failed("", error);
        if self.log_throttle.is_due() {
            tracing::warn!(error, "cannot check the identity of the bucket, will retry");
        }
        RETRY_BACKOFF
    }

    fn rejected(&mut self, Rejection { detail, hint, stops_node }: Rejection) {
        self.job.failed("", format_args!("{detail}; hint: {hint}"));
        if let Some(stopper) = self.stopper.take_if(|_| stops_node) {
            stopper.stop(FatalError::ForeignStore { detail, hint });
        } else if self.log_throttle.is_due() {
            tracing::error!(
                "{detail}: this node writes no snapshots, remote segments or tables, and serves no diskless topics; \
                 hint: {hint}"
            );
        }
    }
}
