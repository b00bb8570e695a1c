//! The registry of share sessions and of the share partitions that this broker leads.
//!
//! A group stays registered while any member has a session, and afterward until its last change is
//! persisted. If share groups are unused, closing a connection costs one relaxed atomic load.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use ottla_ids::NodeId;
use ottla_metadata::config::ShareGroupConfig;
use ottla_metadata::{Changes, MetadataImage, ResourceType};
use ottla_replicas::Partition;
use ottla_share_partition::{AcknowledgeType, Acknowledgement};
use ottla_supervision::panics::CriticalMutex;
use ottla_wire::{ErrorCode, TopicIdPartition, Uuid};
use parking_lot::Mutex;

use super::leader::{LeaderParts, SavedBackoffs, SessionEnd, ShareLeader};
use super::sessions::{Member, OpenedSession, SessionRequest, Sessions};
use super::task::SharePartitionTask;
use super::terms::{Term, Terms};
use crate::broker::Broker;

/// The acknowledgment types that are counted in metrics, with Kafka's names.
const COUNTED_TYPES: [(AcknowledgeType, &str); 4] = [
    (AcknowledgeType::Accept, "Accept"),
    (AcknowledgeType::Release, "Release"),
    (AcknowledgeType::Reject, "Reject"),
    (AcknowledgeType::Renew, "Renew"),
];

/// Sessions and share partitions on this broker.
#[derive(Debug, Default)]
pub(crate) struct ShareGroups {
    /// Whether a share session has ever been opened.
    is_used: AtomicBool,
    registry: CriticalMutex<Registry>,
    terms: Mutex<Terms>,
    /// Record counts by acknowledgment type.
    acknowledged: [AtomicU64; COUNTED_TYPES.len()],
}

#[derive(Debug, Default)]
struct Registry {
    sessions: Sessions,
    groups: HashMap<Arc<str>, Group>,
    /// Retry backoffs for groups with no members. A record that crashed the only member must not be
    /// redelivered immediately.
    backoffs: HashMap<(Arc<str>, TopicIdPartition), SavedBackoffs>,
}

#[derive(Debug, Default)]
struct Group {
    leaders: HashMap<TopicIdPartition, Arc<ShareLeader>>,
    /// The cached configuration and the metadata offset that it was read at.
    config: Option<(i64, Arc<ShareGroupConfig>)>,
}

impl ShareGroups {
    /// Opens or advances the session for a ShareFetch request.
    pub fn fetch(
        &self,
        member: &Member,
        request: SessionRequest,
        sessions_max: usize,
    ) -> Result<OpenedSession, ErrorCode> {
        let opened = self.registry.lock().sessions.fetch(member, request, sessions_max)?;
        self.is_used.store(true, Ordering::Relaxed);
        Ok(opened)
    }

    /// Advances the session for a ShareAcknowledge request.
    pub fn acknowledge(&self, member: &Member, epoch: i32) -> Result<(), ErrorCode> {
        self.registry.lock().sessions.acknowledge(member, epoch)
    }

    /// Closes a member's session and releases its unacknowledged records.
    pub fn close(&self, member: &Member) {
        self.registry.lock().sessions.remove(member);
        self.release(member, SessionEnd::Closed);
    }

    /// Closes the sessions that belonged to a closed connection.
    pub fn disconnected(&self, connection: u64) {
        if !self.is_used.load(Ordering::Relaxed) {
            return;
        }
        // Do not call `close` here, because the member may already have a new session on another
        // connection.
        let members = self.registry.lock().sessions.disconnected(connection);
        members.iter().for_each(|member| self.release(member, SessionEnd::Disconnected));
    }

    /// Releases a member's unacknowledged records.
    fn release(&self, member: &Member, end: SessionEnd) {
        let leaders = self.registry.lock().leaders_of(&member.group_id);
        for leader in leaders {
            leader.release(&member.member_id, end);
        }
    }

    /// Closes the share partitions that this broker no longer leads.
    fn leadership_changed(&self, node_id: NodeId, changes: &Changes, image: &MetadataImage) {
        self.terms.lock().update(node_id, changes, image);
        if !self.is_used.load(Ordering::Relaxed) {
            return;
        }
        for former in self.leaders().iter().filter(|leader| !leader.is_led_by(node_id)) {
            former.close(ErrorCode::NotLeaderOrFollower);
        }
    }

    /// Returns a share partition if an earlier fetch has created it.
    pub fn find(&self, group_id: &str, id: TopicIdPartition) -> Option<Arc<ShareLeader>> {
        self.registry.lock().groups.get(group_id)?.leaders.get(&id).map(Arc::clone)
    }

    /// Counts acknowledgments that a share partition has accepted.
    pub fn count(&self, acknowledgements: &[Acknowledgement]) {
        for Acknowledgement { first_offset, last_offset, kind } in acknowledgements {
            if let Some(index) = COUNTED_TYPES.iter().position(|(counted, _)| counted == kind) {
                let records = last_offset.abs_diff(*first_offset).saturating_add(1);
                self.acknowledged[index].fetch_add(records, Ordering::Relaxed);
            }
        }
    }

    /// Returns the record count for each acknowledgment type.
    pub fn acknowledged(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let counts = self.acknowledged.iter().map(|count| count.load(Ordering::Relaxed));
        COUNTED_TYPES.iter().map(|(_, name)| *name).zip(counts)
    }

    /// Returns the number of sessions and the total number of partitions in them.
    pub fn session_counts(&self) -> (usize, usize) {
        self.registry.lock().sessions.counts()
    }

    /// Returns each share partition with its number of in-flight offsets, sorted by group and
    /// partition.
    pub fn in_flight(&self) -> Vec<(Arc<ShareLeader>, i64)> {
        let mut leaders = self.leaders();
        leaders.sort_by(|left, right| {
            (left.group_id(), left.id()).cmp(&(right.group_id(), right.id()))
        });
        leaders.into_iter().map(|leader| (Arc::clone(&leader), leader.in_flight())).collect()
    }

    fn leaders(&self) -> Vec<Arc<ShareLeader>> {
        let registry = self.registry.lock();
        let leaders = registry.groups.values().flat_map(|group| group.leaders.values());
        leaders.map(Arc::clone).collect()
    }

    /// Returns true if any member of the group has a session.
    pub(super) fn has_members(&self, group_id: &str) -> bool {
        self.registry.lock().sessions.has_members(group_id)
    }

    /// Removes a closed share partition, and also its group if no partitions remain.
    pub(super) fn remove(&self, leader: &Arc<ShareLeader>) {
        let mut registry = self.registry.lock();
        let Some(group) = registry.groups.get_mut(leader.group_id()) else { return };
        let id = leader.id();
        if group.leaders.get(&id).is_some_and(|known| Arc::ptr_eq(known, leader)) {
            group.leaders.remove(&id);
        }
        if group.leaders.is_empty() {
            registry.groups.remove(leader.group_id());
        }
    }

    /// Closes a share partition if its state is persisted and its group has no sessions left.
    /// Returns true if it was closed.
    pub(super) fn close_if_unused(&self, leader: &Arc<ShareLeader>) -> bool {
        let mut registry = self.registry.lock();
        if registry.sessions.has_members(leader.group_id()) {
            return false;
        }
        let Some(left) = leader.close_if_persisted() else { return false };
        if !left.are_expired() {
            registry.backoffs.retain(|_, earlier| !earlier.are_expired());
            registry.backoffs.insert((Arc::clone(leader.group_id()), leader.id()), left);
        }
        drop(registry);
        self.remove(leader);
        true
    }

    /// Calls `access` with the share partition's leadership term.
    pub(super) fn with_term<T>(
        &self,
        leader: &ShareLeader,
        access: impl FnOnce(&mut Term) -> T,
    ) -> T {
        access(self.terms.lock().term(leader.id(), leader.leader_epoch()))
    }

    /// Takes the retry backoffs left by an earlier instance of the share partition on this broker.
    pub(super) fn take_backoffs(&self, leader: &ShareLeader) -> Option<SavedBackoffs> {
        self.registry.lock().backoffs.remove(&(Arc::clone(leader.group_id()), leader.id()))
    }
}

impl Registry {
    fn leaders_of(&self, group_id: &str) -> Vec<Arc<ShareLeader>> {
        let group = self.groups.get(group_id);
        group.map_or_else(Vec::new, |group| group.leaders.values().map(Arc::clone).collect())
    }
}

impl Broker {
    /// Cleans up after a closed connection.
    pub fn disconnected(&self, connection: u64) {
        self.share_groups.disconnected(connection);
    }

    /// Applies a metadata change to the share partitions. Must be called after the new image is
    /// visible to handlers.
    pub(crate) fn publish_to_share_groups(&self, changes: &Changes, image: &MetadataImage) {
        if !changes.topics.is_empty() {
            self.share_groups.leadership_changed(self.node_id, changes, image);
        }
        if changes.features || !changes.configs.is_empty() {
            self.dead_letters.check_settings(image, &self.settings().values);
        }
        let mut kinds = changes.configs.iter().map(|resource| resource.kind);
        if changes.features
            || kinds.any(|kind| matches!(kind, ResourceType::Group | ResourceType::Broker))
        {
            for leader in self.share_groups.leaders() {
                leader.set_config(&self.share_group_config(leader.group_id()));
            }
        }
    }

    /// Returns a share group's settings.
    fn share_group_config(&self, group_id: &Arc<str>) -> Arc<ShareGroupConfig> {
        let image = self.image();
        let offset = image.provenance.offset;
        let mut registry = self.share_groups.registry.lock();
        let group = registry.groups.get_mut(group_id);
        if let Some((known, config)) = group.as_ref().and_then(|group| group.config.as_ref())
            && *known == offset
        {
            return Arc::clone(config);
        }
        let settings = self.settings();
        let config =
            Arc::new(ShareGroupConfig::for_group(group_id, &image, settings.values.layers()));
        // Do not register a group just to cache its configuration.
        if let Some(group) = group {
            group.config = Some((offset, Arc::clone(&config)));
        }
        config
    }

    /// Returns a share group's acquisition lock timeout, for use in responses.
    pub(crate) fn share_lock_ms(&self, group_id: &Arc<str>) -> i32 {
        let lock_duration = self.share_group_config(group_id).lock_duration;
        i32::try_from(lock_duration.as_millis()).unwrap_or(i32::MAX)
    }

    /// Returns the share partition for the current leader epoch. If there is none, creates it and
    /// starts loading its state.
    pub(crate) fn share_leader(
        &self,
        group_id: &Arc<str>,
        topic_id: Uuid,
        partition: &Arc<Partition>,
    ) -> Result<Arc<ShareLeader>, ErrorCode> {
        // The partition was looked up by name, and its topic may have been recreated since.
        if partition.topic_id() != topic_id {
            return Err(ErrorCode::UnknownTopicId);
        }
        let (broker_id, leader_epoch) = partition.leader();
        if broker_id != self.node_id || partition.is_serving_blocked() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let id = TopicIdPartition::new(topic_id, partition.index());
        // Check outside the registry lock, so that a share partition that is reading from disk does
        // not block the others.
        let known = self.share_groups.find(group_id, id);
        if let Some(known) = known.filter(|known| known.leads_in(leader_epoch)) {
            return Ok(known);
        }
        let mut registry = self.share_groups.registry.lock();
        let group = registry.groups.entry(Arc::clone(group_id)).or_default();
        let known = group.leaders.get(&id);
        if let Some(known) = known.filter(|known| known.leads_in(leader_epoch)) {
            // A concurrent fetch created it first.
            return Ok(Arc::clone(known));
        }
        // Read the settings under the lock, so that a concurrent change is either in this image or
        // finds the new leader in the registry.
        let config =
            ShareGroupConfig::for_group(group_id, &self.image(), self.settings().values.layers());
        let leader = Arc::new(ShareLeader::new(LeaderParts {
            group_id: Arc::clone(group_id),
            topic_id,
            partition: Arc::clone(partition),
            leader_epoch,
            config: Arc::new(config),
        }));
        let former = group.leaders.insert(id, Arc::clone(&leader));
        drop(registry);
        if let Some(former) = former {
            former.close(ErrorCode::NotLeaderOrFollower);
        }
        let task = SharePartitionTask {
            leader: Arc::clone(&leader),
            groups: Arc::clone(&self.share_groups),
            persister: Arc::clone(&self.persister),
            dead_letters: Arc::clone(&self.dead_letters),
            clock: Arc::clone(&self.clock),
            jobs: self.replicas.jobs().clone(),
        };
        tokio::spawn(task.run());
        Ok(leader)
    }
}
