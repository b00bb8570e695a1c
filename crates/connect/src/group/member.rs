//! This worker's group membership: joins the group, applies assignments and reacts to configuration
//! changes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ottla_client::consumer::group::{
    GroupEvent, GroupMember, GroupMemberConfig, GroupPeer, GroupProtocolHandler,
};
use ottla_client::{Bytes, Cluster, Error};
use ottla_connect_api::{BoxFuture, ConnectError};
use ottla_http_server::is_loopback;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until};

use super::assignor::{AssignmentDelta, Assignor};
use super::forward::authority;
use super::probe::CoordinatorProbe;
use super::protocol::{MemberAssignment, MemberMetadata, PROTOCOL_TYPE, PROTOCOLS};
use super::{ConfigWriter, Leader, signature};
use crate::client_settings;
use crate::herder::{ConfigLog as _, Herder};
use crate::rest::Loggers;
use crate::settings::{ClusterConfig, ExactlyOnce};
use crate::store::{Assignment, Change, Configs, TargetState, TopicLog, Unit, records};

/// The delay before asking the leader to write task configurations. Usually it is already writing
/// them.
const PUBLISH_DELAY: Duration = Duration::from_secs(1);
const PUBLISH_ATTEMPTS: u32 = 60;

/// The delay that gives an Apache Kafka leader time to catch up on the config topic.
const REJOIN_DELAY: Duration = Duration::from_millis(100);

/// The backoff after failing to reach the group coordinator.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Membership state shared with the rest of the worker.
#[derive(Default)]
pub struct Membership {
    owned: Mutex<Assignment>,
    /// The leader's address; empty before the first assignment.
    leader_url: watch::Sender<String>,
    is_leading: AtomicBool,
    /// The error message if this worker and the leader use different config topics.
    mismatch: Mutex<Option<String>>,
    /// Whether the worker stopped its own tasks after losing contact with the coordinator.
    has_stopped_tasks: AtomicBool,
}

impl Membership {
    /// True if this worker leads the group.
    pub fn is_leading(&self) -> bool {
        self.is_leading.load(Ordering::Acquire)
    }

    /// Returns whether a connector or task is assigned to this worker.
    pub fn owns(&self, unit: &Unit) -> bool {
        self.owned.lock().contains(unit)
    }

    /// Returns an error message if changes cannot be forwarded because the leader uses a different
    /// config topic.
    pub fn mismatch(&self) -> Option<String> {
        self.mismatch.lock().clone()
    }

    /// Returns the leader's URL, waiting until the worker has joined the group.
    pub async fn leader_url(&self) -> String {
        let mut known = self.leader_url.subscribe();
        let url = known.wait_for(|url| !url.is_empty()).await;
        url.map(|url| url.clone()).unwrap_or_default()
    }
}

/// Provides the worker's join metadata and, on the leader, computes the assignment.
struct Protocol {
    url: String,
    config_topic: String,
    /// The newest protocol to offer, from `connect.protocol`.
    newest: String,
    rebalance_delay: Duration,
    membership: Arc<Membership>,
    configs: Arc<Mutex<Configs>>,
    config_log: Arc<TopicLog>,
    assignor: Assignor,
    started: Instant,
}

/// Returns all connectors and tasks that the group should run.
fn configured_units(configs: &Configs) -> Assignment {
    let mut desired = Assignment::new();
    for name in configs.names() {
        desired.insert(Unit { connector: name.to_owned(), task: None });
        if configs.target(name) != TargetState::Stopped {
            let tasks = 0..configs.tasks(name).len();
            desired.extend(tasks.map(|task| Unit { connector: name.to_owned(), task: Some(task) }));
        }
    }
    desired
}

fn version_of(protocol: &str) -> i16 {
    PROTOCOLS.iter().find(|(name, _)| *name == protocol).map_or(0, |(_, version)| *version)
}

impl GroupProtocolHandler for Protocol {
    fn protocols(&mut self) -> Vec<(String, Bytes)> {
        let metadata = MemberMetadata {
            url: self.url.clone(),
            config_offset: self.config_log.next_offset(),
            owned: self.membership.owned.lock().clone(),
            config_topic: self.config_topic.clone(),
        };
        let offered = PROTOCOLS.iter().skip_while(|(name, _)| *name != self.newest);
        offered.map(|(name, version)| ((*name).to_owned(), metadata.encode(*version))).collect()
    }

    fn assign(
        &mut self,
        protocol: &str,
        leader_id: &str,
        members: Vec<GroupPeer>,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Bytes>, Error>> {
        let version = version_of(protocol);
        let leader = leader_id.to_owned();
        Box::pin(async move {
            // Do not wait for a dead leader's open transaction. It is aborted once this worker
            // takes over.
            if let Err(error) = self.config_log.read_committed().await {
                tracing::warn!(%error, "cannot read the config topic to its end, assigning by the last known configurations");
            }
            let decoded = members.into_iter().map(|member| {
                let metadata = MemberMetadata::decode(member.metadata).unwrap_or_default();
                check_reachable(&self.url, &metadata.url);
                (member.member_id, metadata)
            });
            let (peers, mismatched_members): (Vec<_>, Vec<_>) =
                decoded.partition(|(_, member)| is_same_topic(&self.config_topic, member));
            let owned: BTreeMap<String, Assignment> = peers
                .into_iter()
                .map(|(member_id, metadata)| (member_id, metadata.owned))
                .collect();
            if self.membership.has_stopped_tasks.swap(false, Ordering::AcqRel) {
                // Unassigned work need not wait for its worker's return: this worker is back.
                self.assignor = Assignor::default();
            }
            let desired = configured_units(&self.configs.lock());
            let now_ms = self.started.elapsed().as_millis() as u64;
            let delay_ms = self.rebalance_delay.as_millis() as u64;
            let round = self.assignor.assign(&desired, &owned, now_ms, delay_ms);
            let config_offset = self.config_log.next_offset();
            let encode = |(member, delta): (String, AssignmentDelta)| {
                let assignment = MemberAssignment {
                    leader: leader.clone(),
                    leader_url: self.url.clone(),
                    config_offset,
                    assigned: delta.assigned,
                    revoked: delta.revoked,
                    delay_ms: i32::try_from(round.delay_ms).unwrap_or(i32::MAX),
                    config_topic: self.config_topic.clone(),
                    ..MemberAssignment::default()
                };
                (member, assignment.encode(version))
            };
            let mismatched_members = mismatched_members.into_iter().map(|(member_id, metadata)| {
                tracing::error!(
                    worker = metadata.url,
                    topic = metadata.config_topic,
                    own_topic = self.config_topic,
                    "a worker in this group is assigned no work because it uses a different \
                     config topic: give it a separate `group.id` or the same \
                     `config.storage.topic`"
                );
                (
                    member_id,
                    AssignmentDelta { assigned: Assignment::new(), revoked: metadata.owned },
                )
            });
            Ok(round.deltas.into_iter().chain(mismatched_members).map(encode).collect())
        })
    }
}

/// Returns `false` if the member is known to use a different config topic.
fn is_same_topic(own: &str, member: &MemberMetadata) -> bool {
    member.config_topic.is_empty() || member.config_topic == own
}

/// Warns if only one of two workers advertises a loopback address, which breaks request forwarding.
fn check_reachable(own: &str, other: &str) {
    let is_local = |url: &str| is_loopback(authority(url));
    if !other.is_empty() && is_local(own) != is_local(other) {
        tracing::warn!(
            "the workers {own} and {other} of this group cannot reach each other: set \
             `listeners` to a routable address on both"
        );
    }
}

/// The worker components that the membership task uses.
pub struct WorkerComponents {
    pub herder: Arc<Herder>,
    pub loggers: Arc<Loggers>,
    pub configs: Arc<Mutex<Configs>>,
    pub config_log: Arc<TopicLog>,
    pub config_writer: Arc<ConfigWriter>,
    pub membership: Arc<Membership>,
    pub leader: Leader,
    pub session_key_lifetime: Duration,
    pub changes: mpsc::Receiver<Change>,
}

/// Joins the group, and follows its assignments until `stop`.
///
/// # Errors
/// Fails if the client settings are invalid.
pub fn join(
    components: WorkerComponents,
    cluster: &ClusterConfig,
    stop: watch::Receiver<bool>,
) -> Result<JoinHandle<()>, ConnectError> {
    let context = &components.herder.context;
    let membership = &components.membership;
    let client = client_settings::admin(&context.config, None)?;
    let protocol = Protocol {
        url: context.url(),
        newest: match cluster.protocol.as_str() {
            "eager" => {
                tracing::warn!("connect.protocol=eager is not supported: using compatible instead");
                "compatible".to_owned()
            }
            name => name.to_owned(),
        },
        rebalance_delay: cluster.rebalance_delay,
        membership: Arc::clone(membership),
        configs: Arc::clone(&components.configs),
        config_topic: cluster.config_topic.name.clone(),
        config_log: Arc::clone(&components.config_log),
        assignor: Assignor::default(),
        started: Instant::now(),
    };
    let config = GroupMemberConfig {
        session_timeout: cluster.session_timeout,
        heartbeat_interval: cluster.heartbeat_interval,
        rebalance_timeout: cluster.rebalance_timeout,
        ..GroupMemberConfig::new(client.clone(), &cluster.group_id, PROTOCOL_TYPE)
    };
    let invalid = |error: Error| ConnectError::config(error.to_string());
    let session = cluster.session_timeout;
    let interval = cluster.heartbeat_interval;
    // With exactly-once support, fencing already keeps a zombie's writes out of the topics.
    let probe = match cluster.exactly_once {
        ExactlyOnce::Enabled => None,
        _ => {
            let probe = CoordinatorProbe::new(client.clone(), &cluster.group_id, session, interval);
            Some(probe.map_err(invalid)?)
        }
    };
    let member =
        GroupMember::new(Cluster::new(client).map_err(invalid)?, config, Box::new(protocol));
    Ok(tokio::spawn(follow(components, member, probe, stop)))
}

/// Waits until the worker is being stopped.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    // The sender is dropped only when the worker is dropped.
    let _ = stop.wait_for(|stop| *stop).await;
}

async fn follow(
    mut components: WorkerComponents,
    mut member: GroupMember,
    probe: Option<CoordinatorProbe>,
    mut stop: watch::Receiver<bool>,
) {
    let membership = Arc::clone(&components.membership);
    let (lost, mut is_lost) = watch::channel(());
    let mut watching = JoinSet::new();
    if let Some(probe) = probe {
        watching.spawn(probe.watch(lost));
    }
    // The time of the scheduled rebalance that reassigns departed workers' units.
    let mut rejoin_at: Option<Instant> = None;
    let mut new_key_at: Option<Instant> = None;
    loop {
        let due = sleep_until_optional(rejoin_at);
        let key_due = sleep_until_optional(new_key_at);
        tokio::select! {
            biased;
            () = stopped(&mut stop) => break,
            () = due => {
                rejoin_at = None;
                member.request_rejoin("scheduled rebalance");
            }
            () = key_due => new_key_at = Some(rotate_session_key(&components).await),
            Ok(()) = is_lost.changed() => {
                if !membership.owned.lock().is_empty() {
                    tracing::warn!(
                        "no response from the group coordinator within the session timeout: \
                         stopping tasks, other workers may run them"
                    );
                    stop_assigned(&components).await;
                    new_key_at = None;
                    membership.has_stopped_tasks.store(true, Ordering::Release);
                    member.request_rejoin("the worker has given up its tasks");
                }
            }
            Some(change) = components.changes.recv() => handle_change(&components, &mut member, change).await,
            event = member.poll() => match event {
                Ok(GroupEvent::Assigned { assignment, metadata, leader_id, .. }) => {
                    let Some(assignment) = MemberAssignment::decode(assignment) else {
                        tracing::error!("cannot decode the leader's assignment: does it run another version?");
                        continue;
                    };
                    if assignment.has_failed {
                        tracing::info!("the group's leader has not read all configurations yet: joining again");
                        sleep(REJOIN_DELAY).await;
                        member.request_rejoin("the leader could not assign work");
                        continue;
                    }
                    let generation = &components.herder.context.generation;
                    generation.store(metadata.generation, Ordering::Relaxed);
                    let delay = u64::try_from(assignment.delay_ms).unwrap_or(0);
                    rejoin_at = (delay > 0).then(|| Instant::now() + Duration::from_millis(delay));
                    let must_rejoin = !assignment.revoked.is_empty();
                    let is_leading = leader_id == metadata.member_id;
                    membership.is_leading.store(is_leading, Ordering::Release);
                    components.config_writer.set_leading(is_leading).await;
                    new_key_at = is_leading.then(Instant::now);
                    apply_assignment(&components, assignment).await;
                    if must_rejoin {
                        member.request_rejoin("revoked work is ready to be reassigned");
                    }
                }
                Ok(GroupEvent::Lost) => {
                    tracing::warn!("worker was removed from its group: stopping its tasks and joining again");
                    new_key_at = None;
                    stop_assigned(&components).await;
                }
                // Tasks keep running during a rebalance.
                Ok(_) => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot reach the group's coordinator, will retry");
                    sleep(RETRY_BACKOFF).await;
                }
            },
        }
    }
    // Stop the tasks before leaving, so that they never run on two workers.
    components.herder.stop().await;
    member.leave("the worker is being stopped").await;
}

/// Stops all connectors and tasks assigned to this worker.
async fn stop_assigned(components: &WorkerComponents) {
    components.membership.owned.lock().clear();
    components.membership.is_leading.store(false, Ordering::Release);
    components.config_writer.set_leading(false).await;
    components.herder.assign(Assignment::new()).await;
}

/// Sleeps until `at`, or forever if it is `None`.
async fn sleep_until_optional(at: Option<Instant>) {
    match at {
        Some(at) => sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// Writes a new session key for signing internal requests if the current key is missing or expired.
/// Returns the time of the next check.
async fn rotate_session_key(components: &WorkerComponents) -> Instant {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let created_at = components.configs.lock().session_key().map(|key| key.created_at);
    let age =
        created_at.map(|at| now.saturating_sub(Duration::from_millis(at.max(0).unsigned_abs())));
    if let Some(rest) = age.and_then(|age| components.session_key_lifetime.checked_sub(age))
        && !rest.is_zero()
    {
        return Instant::now() + rest;
    }
    let written = match signature::new_key(now.as_millis() as i64) {
        Ok(key) => components.config_writer.write(vec![records::session_key(&key)]).await,
        Err(error) => Err(ConnectError::connect(format!("cannot generate random bytes: {error}"))),
    };
    match written {
        Ok(()) => Instant::now() + components.session_key_lifetime.max(RETRY_BACKOFF),
        Err(error) => {
            tracing::warn!(%error, "cannot write a new key for requests between workers, will retry");
            Instant::now() + RETRY_BACKOFF
        }
    }
}

/// Applies an assignment by starting new units and stopping revoked units.
async fn apply_assignment(components: &WorkerComponents, assignment: MemberAssignment) {
    let membership = &components.membership;
    if components.config_log.next_offset() < assignment.config_offset
        && let Err(error) = components.config_log.read_committed().await
    {
        tracing::warn!(%error, "cannot read the config topic to its end: configurations may be older than the assignment");
    }
    let owned = {
        let mut owned = membership.owned.lock();
        owned.retain(|unit| !assignment.revoked.contains(unit));
        owned.extend(assignment.assigned);
        owned.clone()
    };
    check_topics(components, &assignment.config_topic, &assignment.leader_url, &owned);
    tracing::info!(
        units = owned.len(),
        leader = assignment.leader_url,
        "connectors and tasks assigned"
    );
    let own_url = components.herder.context.url();
    check_reachable(&own_url, &assignment.leader_url);
    membership.leader_url.send_replace(assignment.leader_url);
    components.herder.assign(owned).await;
    publish_tasks(components);
}

/// Logs a problem if workers share a group but use different config topics.
fn check_topics(
    components: &WorkerComponents,
    leaders: &str,
    leader_url: &str,
    owned: &Assignment,
) {
    let own = components.config_log.topic();
    let mismatch = (!leaders.is_empty() && leaders != own).then(|| {
        format!(
            "This worker keeps configurations in topic {own}, but the leader of its group, \
             {leader_url}, keeps them in topic {leaders}: give this worker a separate group.id \
             or the same config.storage.topic"
        )
    });
    if let Some(mismatch) = &mismatch {
        tracing::error!("no connector runs here. {mismatch}");
    }
    *components.membership.mismatch.lock() = mismatch;
    let configs = components.configs.lock();
    // Apache Kafka workers do not report their config topic.
    if let Some(unit) = owned.iter().find(|unit| configs.connector(&unit.connector).is_none()) {
        tracing::warn!(
            connector = unit.connector,
            topic = own,
            "this worker was assigned a connector that is not in its config topic: unless the \
             connector was just deleted, the workers with this `group.id` disagree on \
             `config.storage.topic`"
        );
    }
}

/// Asks the leader to rewrite outdated task configurations for the connectors that this worker
/// owns. An Ottla leader writes them along with the connector configuration, but an Apache Kafka
/// leader waits for the connector's owner to send them.
fn publish_tasks(components: &WorkerComponents) {
    for name in components.herder.own_connectors() {
        let herder = Arc::clone(&components.herder);
        let leader = components.leader.clone();
        tokio::spawn(async move {
            if herder.outdated_tasks(&name).await.is_none() {
                return;
            }
            for _ in 0..PUBLISH_ATTEMPTS {
                sleep(PUBLISH_DELAY).await;
                let Some(tasks) = herder.outdated_tasks(&name).await else { return };
                match leader.put_tasks(&name, tasks).await {
                    Ok(()) => return,
                    Err(error) => {
                        tracing::debug!(
                            connector = name,
                            detail = error.message,
                            "tasks not written yet"
                        );
                    }
                }
            }
            tracing::warn!(
                connector = name,
                "the leader refused the tasks of this connector: restart the connector"
            );
        });
    }
}

async fn handle_change(components: &WorkerComponents, member: &mut GroupMember, change: Change) {
    match change {
        // Reconfigured tasks restart immediately. Added and removed tasks require a rebalance.
        Change::Connector(_) | Change::Tasks(_) => {
            components.herder.refresh().await;
            publish_tasks(components);
            member.request_rejoin("configuration of connectors has changed");
        }
        Change::Removed(name) => {
            components.herder.refresh().await;
            components.herder.context.statuses.remove_connector(&name);
            member.request_rejoin("a connector was removed");
        }
        Change::Target(_) => {
            components.herder.refresh().await;
            publish_tasks(components);
        }
        Change::Restart(request) => components.herder.restart_local(&request).await,
        Change::Logger { name, level } => {
            components.loggers.set(&name, &level);
        }
    }
}
