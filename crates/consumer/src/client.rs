//! The consumer's public methods.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use ottla_client_core::admin::{Admin, OffsetSpec, ResolvedOffset};
use ottla_client_core::metrics::ClientKind;
use ottla_client_core::origins::Registration;
use ottla_client_core::{Cluster, Error, PerItem, TopicPartition};
use ottla_wire::Uuid;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::added_partitions::InitialPartitions;
use super::commits::{Commit, Committer};
use super::config::{ConsumerConfig, GroupProtocol, OffsetReset};
use super::discontinuity::Discontinuity;
use super::fetcher::{FetchOutcome, Fetcher};
use super::group::{
    GroupMetadata, JoinResult, Membership, PartitionAssignor, consumer_protocol, leave,
};
use super::offsets::{FoundPosition, PositionFinder};
use super::polling::MetadataRefresh;
use super::positions::{Lookup, Position, Positions};
use super::rebalance::ActiveSubscription;

/// Capacity of the queue of background events awaiting a poll. Tasks wait while it is full.
const EVENTS_MAX: usize = 64;

/// The counter used in each consumer's default `client.id`.
static CONSUMER_ID_SEQUENCE: AtomicU32 = AtomicU32::new(1);

/// Event that a background task sends to the consumer.
pub(super) enum Event {
    /// A fetch request succeeded or failed.
    Fetched(FetchOutcome),
    /// A position lookup succeeded or failed.
    PositionsFound(Result<Vec<FoundPosition>, Error>),
    /// A metadata request succeeded or failed.
    MetadataRefreshed(Result<(), Error>),
    /// The join attempt with this number succeeded or failed.
    Joined(u64, Result<JoinResult, Error>),
    /// The offset commit for the reconciliation with this number has finished.
    Reconciled(u64),
    /// The member must rejoin, or has a new target assignment.
    GroupChanged,
}

/// A task that is aborted when its owner is dropped.
pub(super) struct AbortOnDrop(JoinHandle<()>);

impl AbortOnDrop {
    pub(super) fn new(work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(tokio::spawn(work))
    }
}

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A Kafka consumer. It reads manually assigned partitions, or subscribes as a member of a consumer
/// group.
///
/// ```no_run
/// # mod ottla_client { pub use ottla_consumer::{Consumer, ConsumerConfig}; pub use ottla_client_core::Error; }
/// use std::time::Duration;
///
/// use ottla_client::{Consumer, ConsumerConfig};
///
/// # async fn example() -> Result<(), ottla_client::Error> {
/// let mut consumer = Consumer::new(ConsumerConfig::new("127.0.0.1:9092", Some("readers")))?;
/// consumer.subscribe(["greetings"]).await?;
/// for record in consumer.poll(Duration::from_secs(1)).await? {
///     println!("{}: {}", record.offset, record.value_str().unwrap_or("null"));
/// }
/// consumer.close(Duration::from_secs(30)).await
/// # }
/// ```
pub struct Consumer {
    pub(super) cluster: Cluster,
    pub(super) config: ConsumerConfig,
    pub(super) positions: Positions,
    pub(super) initial_partitions: InitialPartitions,
    pub(super) fetcher: Fetcher,
    pub(super) membership: Option<Arc<Membership>>,
    pub(super) committer: Option<Committer>,
    /// A custom assignor that replaces the assignors in `config`.
    pub(super) assignor: Option<Arc<dyn PartitionAssignor>>,
    /// Lets transactional producers find the topic IDs of this consumer's offsets.
    _registration: Option<Arc<Registration>>,
    pub(super) subscribed: Option<ActiveSubscription>,
    pub(super) events: mpsc::Receiver<Event>,
    pub(super) event_sender: mpsc::Sender<Event>,
    pub(super) metadata_refresh: MetadataRefresh,
    pub(super) position_task: Option<AbortOnDrop>,
    pub(super) auto_commit: Option<Commit>,
    pub(super) auto_commit_at: Instant,
    /// The time of the last [`step`](Consumer::step).
    pub(super) stepped_at: Instant,
    pub(super) joins: u64,
    pub(super) fatal: Option<Error>,
}

impl Consumer {
    /// Creates a consumer, which connects on the first poll. Must be called inside a tokio runtime.
    pub fn new(mut config: ConsumerConfig) -> Result<Consumer, Error> {
        if config.client.client_id.is_empty() {
            let group = config.group_id.as_deref().unwrap_or("null");
            config.client.client_id = match &config.group_instance_id {
                Some(instance) => format!("consumer-{group}-{instance}"),
                None => format!(
                    "consumer-{group}-{}",
                    CONSUMER_ID_SEQUENCE.fetch_add(1, Ordering::Relaxed)
                ),
            };
        }
        let cluster = Cluster::new(config.client.clone())?;
        Ok(Self::with_cluster(cluster, config))
    }

    /// Creates a consumer that shares the connections of `cluster`.
    pub fn with_cluster(cluster: Cluster, config: ConsumerConfig) -> Consumer {
        let attributes = [("group_id", config.group_id.as_deref())];
        cluster.push_metrics(ClientKind::Consumer, &config.client, &attributes);
        let (event_sender, events) = mpsc::channel(EVENTS_MAX);
        let membership = config.group_id.clone().map(|group_id| {
            let member_id = match config.group_protocol {
                GroupProtocol::Classic => String::new(),
                GroupProtocol::Consumer => random_member_id(&cluster),
            };
            let instance_id = config.group_instance_id.clone();
            let metadata = GroupMetadata { group_id, member_id, generation: -1, instance_id };
            Arc::new(Membership::new(config.group_protocol, metadata))
        });
        let committer = membership
            .as_ref()
            .map(|membership| Committer::new(cluster.clone(), Arc::clone(membership)));
        let auto_commit_at = Instant::now() + config.auto_commit.unwrap_or_default();
        let positions = Positions::default();
        let register =
            |group_id| cluster.register_consumer(group_id, Arc::clone(&positions.origins));
        Self {
            _registration: config.group_id.clone().map(register),
            fetcher: Fetcher::new(cluster.clone(), &config, event_sender.clone()),
            cluster,
            config,
            positions,
            initial_partitions: InitialPartitions::default(),
            membership,
            committer,
            assignor: None,
            subscribed: None,
            events,
            event_sender,
            metadata_refresh: MetadataRefresh::default(),
            position_task: None,
            auto_commit: None,
            auto_commit_at,
            stepped_at: Instant::now(),
            joins: 0,
            fatal: None,
        }
    }

    /// Creates a consumer that uses the custom `assignor` instead of
    /// `partition.assignment.strategy`. Fails unless `group.protocol` is `classic`, the only
    /// protocol with client-side assignors.
    pub fn with_assignor(
        config: ConsumerConfig,
        assignor: Arc<dyn PartitionAssignor>,
    ) -> Result<Consumer, Error> {
        Self::new(config)?.assigned_by(assignor)
    }

    /// Like [`with_assignor`](Self::with_assignor), for a consumer that was created with
    /// [over](Self::with_cluster) and has not subscribed yet.
    pub fn assigned_by(mut self, assignor: Arc<dyn PartitionAssignor>) -> Result<Consumer, Error> {
        if self.config.group_protocol != GroupProtocol::Classic {
            let detail = "a client-side assignor cannot be set when group.protocol=CONSUMER";
            return Err(misuse(detail.to_owned()));
        }
        self.assignor = Some(assignor);
        Ok(self)
    }

    /// Sets a per-topic offset reset policy for partitions whose committed offset is missing or out
    /// of range. If `policy` returns `None` for a topic, `auto.offset.reset` applies.
    pub fn set_offset_reset_policy(
        &mut self,
        policy: impl Fn(&str) -> Option<OffsetReset> + Send + Sync + 'static,
    ) {
        self.fetcher.reset_policy.by_topic = Some(Arc::new(policy));
    }

    /// Makes a position that is out of range, or whose topic was deleted and created again,
    /// continue at the start of the log. The offset reset policy, even `none`, then applies only to
    /// partitions without an offset.
    pub fn resume_lost_positions_at_log_start(&mut self) {
        self.fetcher.reset_policy.resumes_at_log_start = true;
    }

    /// Returns the discontinuities found since the last call, oldest first. Each precedes all
    /// records of its partition in the latest poll. They are also logged as warnings.
    pub fn take_discontinuities(&mut self) -> Vec<Discontinuity> {
        self.positions.take_discontinuities()
    }

    /// Stops logging discontinuities, for an application that [takes](Self::take_discontinuities)
    /// and reports them itself.
    pub fn disable_discontinuity_warnings(&mut self) {
        self.positions.is_quiet = true;
    }

    /// Changes `fetch.max.wait.ms` for the requests that have not been sent yet.
    pub fn set_fetch_wait_max(&mut self, wait: Duration) {
        self.config.fetch_wait_max = wait;
    }

    /// Returns the ID of the topic that the partition's position is in. Directly after a poll, all
    /// of the partition's records in that poll come from this topic. Returns `None` if there is no
    /// position, or if the brokers have no topic IDs.
    pub fn topic_id(&self, partition: &TopicPartition) -> Option<Uuid> {
        let position = self.positions.get(partition)?.position.ok()?;
        Some(position.topic_id).filter(|id| !id.is_zero())
    }

    /// Returns the cluster that this consumer uses.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the ID that identifies this consumer's metrics to brokers. See
    /// [`Cluster::client_instance_id`].
    pub async fn client_instance_id(&self, timeout: Duration) -> Result<Uuid, Error> {
        self.cluster.client_instance_id(timeout).await
    }

    /// Assigns these partitions manually, without group management. Previously assigned partitions
    /// keep their positions. Fails while the consumer is subscribed.
    pub async fn assign(&mut self, partitions: &[TopicPartition]) -> Result<(), Error> {
        if self.subscribed.is_some() {
            return Err(mixed_subscription());
        }
        self.commit_automatically(self.positions.consumed());
        self.positions.retain(&partitions.iter().cloned().collect::<BTreeSet<_>>());
        self.positions.add(partitions, Lookup::Committed);
        Ok(())
    }

    /// Returns the assigned partitions.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.positions.assigned()
    }

    /// Returns the consumer's group metadata, or `None` if `group.id` is not set.
    pub fn group_metadata(&self) -> Option<GroupMetadata> {
        self.membership.as_ref().map(|membership| membership.metadata())
    }

    /// Sets the position of `partition`, so that the next poll reads from `offset`. Fails if the
    /// offset is negative or the partition is not assigned.
    ///
    /// If the offset belongs to a topic that this consumer has read and that was since deleted and
    /// created again, the new topic is read from its beginning.
    pub fn seek(&mut self, partition: &TopicPartition, offset: i64) -> Result<(), Error> {
        self.seek_in_topic(partition, Uuid::ZERO, offset)
    }

    /// Like [`seek`](Self::seek), for an offset in the topic with this ID. If the topic now has
    /// another ID, the consumer reports [`Discontinuity::Recreated`] and reads the new topic from
    /// its beginning. A zero ID is equivalent to `seek`.
    pub fn seek_in_topic(
        &mut self,
        partition: &TopicPartition,
        topic_id: Uuid,
        offset: i64,
    ) -> Result<(), Error> {
        if offset < 0 {
            return Err(misuse("seek offset must not be a negative number".to_owned()));
        }
        if topic_id.is_zero() {
            let is_assigned = self.positions.seek_to_offset(partition, offset);
            return if is_assigned { Ok(()) } else { Err(not_assigned(partition)) };
        }
        self.set_position(partition, Ok(Position::new(topic_id, offset)))
    }

    /// Sets the position to the first record of each partition.
    pub fn seek_to_beginning(&mut self, partitions: &[TopicPartition]) -> Result<(), Error> {
        let position = Err(Lookup::Reset(OffsetReset::Earliest));
        partitions.iter().try_for_each(|partition| self.set_position(partition, position))
    }

    /// Sets the position to the end of each partition.
    pub fn seek_to_end(&mut self, partitions: &[TopicPartition]) -> Result<(), Error> {
        let position = Err(Lookup::Reset(OffsetReset::Latest));
        partitions.iter().try_for_each(|partition| self.set_position(partition, position))
    }

    /// Pauses these partitions: polls return none of their records until [`resume`](Self::resume).
    pub fn pause(&mut self, partitions: &[TopicPartition]) -> Result<(), Error> {
        self.set_paused(partitions, true)
    }

    /// Resumes paused partitions.
    pub fn resume(&mut self, partitions: &[TopicPartition]) -> Result<(), Error> {
        self.set_paused(partitions, false)
    }

    /// Returns the paused partitions.
    pub fn paused(&self) -> Vec<TopicPartition> {
        let paused = self.positions.iter().filter(|(_, state)| state.paused);
        paused.map(|(key, _)| key.clone()).collect()
    }

    /// Returns the distance from the position to the end offset in the last fetch response, or
    /// `None` if either is not known yet.
    pub fn lag(&self, partition: &TopicPartition) -> Option<i64> {
        let state = self.positions.get(partition)?;
        Some((state.end? - state.position.ok()?.offset).max(0))
    }

    /// Returns the offset up to which a partition must be read before its records give every key's
    /// value. Compaction may have removed an earlier record in favor of any record before this
    /// offset. Returns 0 if the consumer has passed no removed record.
    pub fn compaction_horizon(&self, partition: &TopicPartition) -> i64 {
        let Some(state) = self.positions.get(partition) else { return 0 };
        // The log may have been truncated since.
        state.compaction_horizon.min(state.end.unwrap_or(i64::MAX))
    }

    /// Finds the first record in each partition with a timestamp at or after the given time, in
    /// milliseconds since the Unix epoch. The result is `None` if there is no such record.
    pub async fn offsets_for_times(
        &mut self,
        times: &[(TopicPartition, i64)],
    ) -> Result<Vec<(TopicPartition, Option<ResolvedOffset>)>, Error> {
        if let Some((key, time)) = times.iter().find(|(_, time)| *time < 0) {
            let detail = format!(
                "The target time for partition {key} is {time}. The target time cannot be negative."
            );
            return Err(misuse(detail));
        }
        let queries = times.iter().map(|(key, time)| (key.clone(), OffsetSpec::Timestamp(*time)));
        let found = self.list_offsets(queries.collect()).await?.into_iter();
        let found = found.map(|(key, found)| (key, Some(found).filter(|found| found.offset >= 0)));
        Ok(found.collect())
    }

    /// Returns the log start offset of each partition.
    pub async fn beginning_offsets(
        &mut self,
        partitions: &[TopicPartition],
    ) -> Result<Vec<(TopicPartition, i64)>, Error> {
        self.offsets_at(partitions, OffsetSpec::Earliest).await
    }

    /// Returns the end offset of each partition: the high watermark, or the last stable offset with
    /// `read_committed`.
    pub async fn end_offsets(
        &mut self,
        partitions: &[TopicPartition],
    ) -> Result<Vec<(TopicPartition, i64)>, Error> {
        self.offsets_at(partitions, OffsetSpec::Latest).await
    }

    /// Returns the partitions of `topic`, or an empty list if it does not exist.
    pub async fn partitions_of(&mut self, topic: &str) -> Result<Vec<TopicPartition>, Error> {
        let image = self.cluster.metadata_of(&[topic]).await?;
        Ok(image.partitions_of(topic))
    }

    /// An alias for [`partitions_of`](Self::partitions_of) that matches the Java client's name.
    pub async fn partitions_for(&mut self, topic: &str) -> Result<Vec<TopicPartition>, Error> {
        self.partitions_of(topic).await
    }

    /// Commits if `enable.auto.commit` is on, leaves the group and disconnects. Gives up after `timeout`.
    pub async fn close(self, timeout: Duration) -> Result<(), Error> {
        self.shut_down(timeout, true).await
    }

    /// Like [`close`](Self::close), but does not leave the group, so the partitions stay assigned
    /// until the session times out. Corresponds to Kafka's
    /// `GroupMembershipOperation.REMAIN_IN_GROUP`.
    pub async fn close_and_remain_in_group(self, timeout: Duration) -> Result<(), Error> {
        self.shut_down(timeout, false).await
    }

    async fn shut_down(mut self, timeout: Duration, leaves: bool) -> Result<(), Error> {
        let cluster = self.cluster.clone();
        let closing = async move {
            let committed = self.commit_before_leaving().await;
            if leaves {
                self.leave_group("the consumer is being closed").await
            } else {
                self.subscribed = None;
            }
            self.fetcher.close(&self.config).await;
            committed
        };
        let closed = tokio::time::timeout(timeout, closing).await;
        cluster.close().await;
        closed.unwrap_or_else(|_| {
            Err(Error::Timeout {
                operation: "closing the consumer".to_owned(),
                timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
                last: None,
            })
        })
    }

    async fn commit_before_leaving(&mut self) -> Result<(), Error> {
        let commit = self.commit_automatically(self.positions.consumed());
        let revoked = self.revoke_all();
        let listener_commit = self.submit(revoked);
        for commit in [commit, listener_commit, self.earlier_commits()].into_iter().flatten() {
            commit.await?;
        }
        Ok(())
    }

    /// Leaves the group, if the consumer is subscribed.
    pub(super) async fn leave_group(&mut self, reason: &str) {
        let Some(subscribed) = self.subscribed.take() else { return };
        // Cancel any join in progress, which would add the member back to the group.
        let is_joining = subscribed.joining.is_some();
        let has_joined = subscribed.reconciler.is_some();
        drop(subscribed);
        let Some(membership) = &self.membership else { return };
        let metadata = membership.metadata();
        membership.mark_left();
        match membership.protocol {
            GroupProtocol::Classic => leave(&self.cluster, &metadata, reason, is_joining).await,
            GroupProtocol::Consumer if has_joined => {
                consumer_protocol::leave(&self.cluster, &metadata).await;
            }
            GroupProtocol::Consumer => {}
        }
    }

    pub(super) fn position_finder(&self) -> PositionFinder {
        PositionFinder {
            cluster: self.cluster.clone(),
            group: self.config.group_id.clone(),
            policy: self.fetcher.reset_policy.clone(),
            origins: Arc::clone(&self.positions.origins),
            isolation: self.config.isolation,
            added: BTreeSet::new(),
        }
    }

    fn set_position(
        &mut self,
        partition: &TopicPartition,
        position: Result<Position, Lookup>,
    ) -> Result<(), Error> {
        if self.positions.seek(partition, position) { Ok(()) } else { Err(not_assigned(partition)) }
    }

    fn set_paused(&mut self, partitions: &[TopicPartition], paused: bool) -> Result<(), Error> {
        for partition in partitions {
            let state = self.positions.get_mut(partition);
            state.ok_or_else(|| not_assigned(partition))?.paused = paused;
        }
        Ok(())
    }

    async fn offsets_at(
        &mut self,
        partitions: &[TopicPartition],
        spec: OffsetSpec,
    ) -> Result<Vec<(TopicPartition, i64)>, Error> {
        let queries = partitions.iter().map(|key| (key.clone(), spec)).collect();
        let found = self.list_offsets(queries).await?;
        Ok(found.into_iter().map(|(key, found)| (key, found.offset)).collect())
    }

    async fn list_offsets(
        &mut self,
        queries: Vec<(TopicPartition, OffsetSpec)>,
    ) -> Result<Vec<(TopicPartition, ResolvedOffset)>, Error> {
        let admin = Admin::new(self.cluster.clone());
        let found: PerItem<_, _> = admin.list_offsets(&queries, self.config.isolation).await?;
        for (key, found) in &found {
            if let (Some(state), Ok(found)) = (self.positions.get_mut(key), found) {
                state.listed_offset = Some(found.offset);
            }
        }
        found.into_iter().map(|(key, found)| Ok((key, found?))).collect()
    }
}

/// Generates a random member ID. With the consumer protocol, members generate their own IDs
/// (KIP-1082).
fn random_member_id(cluster: &Cluster) -> String {
    let mut bytes = [0; 16];
    cluster.random().fill(&mut bytes);
    Uuid::from_random(bytes).to_string()
}

pub(super) fn misuse(detail: String) -> Error {
    Error::Misuse { detail }
}

pub(super) fn mixed_subscription() -> Error {
    misuse("Subscription to topics, partitions and pattern are mutually exclusive".to_owned())
}

pub(super) fn not_assigned(partition: &TopicPartition) -> Error {
    misuse(format!("No current assignment for partition {partition}"))
}
