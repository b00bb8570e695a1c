//! Applications and an administrator, which use the cluster only as clients and
//! report to the [`History`].
//!
//! Each application is an `Actor` that runs a series of sessions. A session is one client
//! instance, and ends after a random time or an error. Errors are expected while faults are
//! active, so only `recovery` demands progress.

mod actor;
mod admin;
mod consumer;
mod copier;
mod membership;
mod payload;
mod pipelining;
mod probes;
mod producer;
mod reader;
mod recovery;
mod restore;
mod retry;
mod scale;
mod share;
mod site;
mod topics;
mod transactions;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use ottla_client::admin::ConfigResourceKind;
use ottla_client::connection::Network;
use ottla_client::{TopicPartition, Uuid};
use ottla_metadata::config::broker::OTTLA_BALANCER_THROTTLE_BYTES_PER_SECOND;
use ottla_world::{Clock, Random};
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::history::{Event, GroupId, History};
use crate::scenario::{Action, AdminOperation, BULK_TOPIC, ProducerMode, Scenario, WorkloadSpec};
use crate::{Violation, coverage, trace};
use actor::{Actor, Context};
pub(crate) use retry::until_ok;
pub(crate) use scale::{Attempt, LedPartitions};
pub(crate) use site::{Contents, Offsets, Site};
use topics::Topics;

/// The time between checks of the history while the workloads run.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The simulated world as the clients see it.
#[derive(Clone)]
pub struct ClientEnvironment {
    /// One network for each client address.
    pub networks: Vec<Arc<dyn Network>>,
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    /// The brokers that have joined and have not left permanently.
    pub brokers: watch::Receiver<Vec<i32>>,
    /// Numbers the sessions, values and transactions of the run.
    pub next_id: Arc<AtomicU64>,
}

/// The running clients of a scenario.
pub struct Workloads {
    context: Arc<Context>,
    topics: Topics,
    tasks: Mutex<JoinSet<()>>,
    before_restore: Mutex<Vec<restore::TopicState>>,
}

impl Workloads {
    /// Creates the topics and starts the applications. The cluster must be healthy.
    pub async fn start(
        scenario: Arc<Scenario>,
        environment: ClientEnvironment,
        history: History,
    ) -> Result<Self, Violation> {
        let context = Arc::new(Context::new(scenario, environment, history));
        let actor = Actor::new(&context, "setup");
        // A broker that knows the topics then also knows the settings of the share groups.
        share::configure_groups(&actor).await;
        if let Some(rate) = context.scenario.throttle_rate {
            admin::set_throttle(&actor, rate).await;
        }
        let topics = Topics::create(&actor).await;

        let mut tasks = spawn_sessions(&actor, 0..context.scenario.workloads.len());
        tasks.spawn(async move {
            while !actor.is_stopping() {
                actor.sleep(CHECK_INTERVAL).await;
                actor.history().check();
            }
        });
        Ok(Self { context, topics, tasks: Mutex::new(tasks), before_restore: Mutex::default() })
    }

    /// Attempts an operation. Changes to topics may return only after the faults are healed.
    pub async fn execute(&self, operation: AdminOperation) {
        let actor = Actor::new(&self.context, format!("admin-{}", trace::now().as_millis()));
        match admin::execute(&actor, &self.topics, &operation).await {
            Ok(()) => {
                coverage::observe_success(&operation);
                trace::event(format_args!("{operation:?} succeeded"));
            }
            Err(error) => trace::event(format_args!("{operation:?} failed: {error}")),
        }
    }

    /// Keeps the applications from sending new records for `duration`, or ends an earlier pause.
    pub fn pause_writes(&self, duration: Duration) {
        self.context.pause_writes(duration);
    }

    /// Lets clients and replicas run at full speed.
    pub async fn remove_throttle(&self) {
        let actor = Actor::new(&self.context, "quotas");
        for step in &self.context.scenario.steps {
            if let Action::Admin(AdminOperation::SetQuota { workload, key, .. }) = step.action {
                let client = client_name(workload, 0);
                retry::until_ok("remove a quota", || admin::set_quota(&actor, &client, key, None))
                    .await;
            }
        }
        if self.context.scenario.throttle_rate.is_some() {
            admin::set_throttle(&Actor::new(&self.context, "throttle"), i64::MAX).await;
        }
        if self.context.scenario.self_management.is_some() {
            let actor = Actor::new(&self.context, "balancer throttle");
            let configs = [(OTTLA_BALANCER_THROTTLE_BYTES_PER_SECOND.name(), "50000000")];
            let raise = || admin::set_configs(&actor, ConfigResourceKind::Broker, "", &configs);
            retry::until_ok("raise the balancer's throttle", raise).await;
        }
    }

    /// Waits until the voters are `count` of the `controllers`. The caller must limit the time.
    pub async fn await_voters(&self, controllers: &[i32], count: usize) {
        membership::await_voters(&Actor::new(&self.context, "voters"), controllers, count).await;
    }

    /// Returns true if this broker acknowledges a record with `acks=1`.
    pub async fn is_write_acknowledged(
        &self,
        broker: i32,
        topic_id: Uuid,
        partition: &TopicPartition,
    ) -> bool {
        let actor = Actor::new(&self.context, "probe");
        let writer = probes::DirectWriter::new(&actor, broker);
        matches!(writer.write(topic_id, partition).await, Ok(Ok(_)))
    }

    /// Reads all topics for `duration`, and ignores errors and wrong records.
    pub async fn read_unchecked(&self, duration: Duration) {
        let actor = Actor::new(&self.context, "unchecked");
        let read = async {
            let partitions = recovery::partitions_by_topic(&actor).await.concat();
            retry::until_ok("read", || probes::read_unchecked(&actor, &partitions)).await;
        };
        let _ = tokio::time::timeout(duration, read).await;
    }

    /// Makes each write to a compacted topic start a compaction that also removes tombstones.
    pub async fn compact_eagerly(&self) {
        let configs = [
            ("delete.retention.ms", "0"),
            ("flush.messages", "1"),
            ("min.cleanable.dirty.ratio", "0"),
            ("segment.ms", "1"),
        ];
        self.expire_tombstones(&configs).await;
    }

    /// Applies settings with a short `delete.retention.ms` to the compacted topics.
    pub async fn expire_tombstones(&self, configs: &[(&'static str, &'static str)]) {
        let actor = Actor::new(&self.context, "compaction");
        for topic in self.context.scenario.compacted_topics() {
            actor.history().record(Event::TombstonesExpire { topic: topic.clone() });
            let configure =
                || admin::set_configs(&actor, ConfigResourceKind::Topic, &topic, configs);
            retry::until_ok("configure compaction", configure).await;
        }
    }

    /// Writes one record to every partition. The caller must limit the time.
    pub async fn write_to_all(&self) {
        let actor = Actor::new(&self.context, "writer");
        let partitions = recovery::partitions_by_topic(&actor).await.concat();
        retry::until_ok("write to every partition", || recovery::write_to_all(&actor, &partitions))
            .await;
    }

    /// Stops the applications.
    pub async fn stop(&self) {
        trace::event("stopping the clients");
        self.context.stop();
        let tasks = std::mem::take(&mut *self.tasks.lock().await);
        tasks.join_all().await;
    }

    /// Verifies the healed cluster after [`Self::stop`]. The caller must limit the time.
    pub async fn finish(&self) -> Result<(), Violation> {
        let actor = Actor::new(&self.context, "recovery");
        recovery::verify(&actor).await?;
        if self.context.scenario.restores {
            *self.before_restore.lock().await = restore::topic_states(&actor).await;
        }
        Ok(())
    }

    /// Verifies a cluster that was restored from snapshots taken after [`Self::finish`].
    pub async fn verify_restored(&self) -> Result<(), Violation> {
        let actor = Actor::new(&self.context, "restore");
        let result = restore::verify(&actor, &self.before_restore.lock().await).await;
        result.map_err(|cause| Violation::new("restore from the bucket", cause.to_string()))
    }
}

/// Returns the client ID of one member of a workload.
fn client_name(workload: usize, member: usize) -> String {
    format!("client-{workload}-{member}")
}

fn spawn_sessions(actor: &Actor, workloads: Range<usize>) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    for index in workloads {
        let members = match actor.scenario().workloads[index] {
            WorkloadSpec::Group { members, .. } | WorkloadSpec::ShareGroup { members, .. } => {
                members
            }
            WorkloadSpec::Copier { .. } => actor.rng.pick(&[1, 2]),
            _ => 1,
        };
        for member in 0..members {
            let actor = actor.with_name(&client_name(index, member));
            tasks.spawn(run_sessions(actor, index));
        }
        let actor = actor.with_name(&format!("pipelining-{index}"));
        if let WorkloadSpec::Producer { topic, .. } = actor.scenario().workloads[index]
            && actor.topic(topic) != BULK_TOPIC
            && actor.rng.one_in(2)
        {
            tasks.spawn(run_pipelining_sessions(actor, topic));
        }
    }
    tasks
}

/// Most sessions are brief, because a producer's first batches are the easiest to overtake.
async fn run_pipelining_sessions(actor: Actor, topic: usize) {
    while !actor.is_stopping() {
        let lifetime_max_ms = actor.rng.pick(&[1_000, 1_000, 1_000, 5_000]);
        let ends_at = Instant::now() + actor.millis(300..lifetime_max_ms);
        let is_done = || actor.is_stopping() || Instant::now() >= ends_at;
        if let Err(error) = pipelining::run(&actor, actor.topic(topic), &is_done).await {
            tracing::debug!(actor = actor.name, %error, "the session failed");
        }
        actor.sleep(actor.millis(10..100)).await;
    }
}

async fn run_sessions(actor: Actor, index: usize) {
    let group = GroupId(index);
    // A broker treats the first batches of an idempotent producer differently from later ones.
    let is_brief = matches!(
        actor.scenario().workloads[index],
        WorkloadSpec::Producer { mode: ProducerMode::Idempotent, .. }
    ) && actor.rng.one_in(3);
    let (lifetimes_ms, pauses_ms) =
        if is_brief { (200..1_000, 0..50) } else { (2_000..15_000, 100..1_000) };
    while !actor.is_stopping() {
        let ends_at = Instant::now() + actor.millis(lifetimes_ms.clone());
        let is_done = || actor.is_stopping() || Instant::now() >= ends_at;
        let result = match actor.scenario().workloads[index] {
            WorkloadSpec::Producer { topic, mode } => {
                producer::run(&actor, actor.topic(topic), mode, &is_done).await
            }
            WorkloadSpec::FailingJob { topic } => {
                transactions::run_failing_job(&actor, actor.topic(topic)).await
            }
            WorkloadSpec::Transactions { ref topics } => {
                transactions::run(&actor, topics, &is_done).await
            }
            WorkloadSpec::Consumer { topic, reads_committed } => {
                consumer::run_assigned(&actor, actor.topic(topic), reads_committed, &is_done).await
            }
            WorkloadSpec::Group { topic, protocol, .. } => {
                consumer::run_member(&actor, group, protocol, actor.topic(topic), &is_done).await
            }
            WorkloadSpec::ShareGroup { topic, .. } => {
                share::run(&actor, group, actor.topic(topic), &is_done).await
            }
            WorkloadSpec::Copier { from, to, protocol } => {
                let copier = copier::Copier { actor: &actor, group, protocol, from, to };
                copier.run(&is_done).await
            }
        };
        if let Err(error) = result {
            tracing::debug!(actor = actor.name, %error, "the session failed");
        }
        actor.sleep(actor.millis(pauses_ms.clone())).await;
    }
}
