//! The share groups whose partitions this broker leads.
//!
//! A group is here while a member has a session, and until the last change is stored after that. Without share groups
//! a connection that ends costs one relaxed load.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use ottla_metadata::config::ShareGroupConfig;
use ottla_metadata::{Changes, MetadataImage, ResourceType};
use ottla_replicas::Partition;
use ottla_share_partition::{AcknowledgeType, Acknowledgement};
use ottla_supervision::panics::CriticalMutex;
use ottla_wire::{ErrorCode, Uuid};
use parking_lot::Mutex;

use super::keeper::Keeper;
use super::leader::{LeaderParts, LeftPauses, SessionEnd, ShareLeader};
use super::sessions::{Member, OpenedSession, PartitionId, SessionRequest, Sessions};
use super::terms::{Term, Terms};
use crate::broker::Broker;

/// The kinds of acknowledgements that are counted, with Kafka's names.
const COUNTED: [(AcknowledgeType, &str); 4] = [
    (AcknowledgeType::Accept, "Accept"),
    (AcknowledgeType::Release, "Release"),
    (AcknowledgeType::Reject, "Reject"),
    (AcknowledgeType::Renew, "Renew"),
];

/// Sessions and share partitions on this broker.
#[derive(Debug, Default)]
pub(crate) struct ShareGroups {
    /// True once there was a session.
    is_used: AtomicBool,
    registry: CriticalMutex<Registry>,
    terms: Mutex<Terms>,
    /// Records by the kind of their acknowledgement.
    acknowledged: [AtomicU64; COUNTED.len()],
}

#[derive(Debug, Default)]
struct Registry {
    sessions: Sessions,
    groups: HashMap<Arc<str>, Group>,
    /// Pauses of groups without members: a record that has crashed the only member must not come back at once.
    pauses: HashMap<(Arc<str>, PartitionId), LeftPauses>,
}

#[derive(Debug, Default)]
struct Group {
    leaders: HashMap<PartitionId, Arc<ShareLeader>>,
    /// The configuration, and the offset of the metadata that it comes from.
    config: Option<(i64, Arc<ShareGroupConfig>)>,
}

impl ShareGroups {
    /// Opens the session of a fetch, or goes on with it.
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

    /// Goes on with the session of a request that only acknowledges.
    pub fn acknowledge(&self, member: &Member, epoch: i32) -> Result<(), ErrorCode> {
        self.registry.lock().sessions.acknowledge(member, epoch)
    }

    /// Closes a member's session, and gives back what it has not acknowledged.
    pub fn close(&self, member: &Member) {
        self.registry.lock().sessions.remove(member);
        self.release(member, SessionEnd::Closed);
    }

    /// Closes the sessions of a connection that has ended.
    pub fn disconnected(&self, connection: u64) {
        if !self.is_used.load(Ordering::Relaxed) {
            return;
        }
        // Not closed once more by member: it may have a new session on another connection by now.
        let members = self.registry.lock().sessions.disconnected(connection);
        members.iter().for_each(|member| self.release(member, SessionEnd::Disconnected));
    }

    /// Gives back what a member has not acknowledged.
    fn release(&self, member: &Member, end: SessionEnd) {
        let leaders = self.registry.lock().leaders_of(&member.group_id);
        for leader in leaders {
            leader.release(&member.member_id, end);
        }
    }

    /// Ends the share partitions of partitions that this broker has ceased to lead.
    fn leadership_changed(&self, node_id: i32, changes: &Changes, image: &MetadataImage) {
        self.terms.lock().update(node_id, changes, image);
        if !self.is_used.load(Ordering::Relaxed) {
            return;
        }
        for former in self.leaders().iter().filter(|leader| !leader.is_led_by(node_id)) {
            former.end(ErrorCode::NotLeaderOrFollower);
        }
    }

    /// The leader of a share partition that has been fetched from before.
    pub fn find(&self, group_id: &str, id: PartitionId) -> Option<Arc<ShareLeader>> {
        self.registry.lock().groups.get(group_id)?.leaders.get(&id).map(Arc::clone)
    }

    /// Counts acknowledgements that a share partition has taken.
    pub fn count(&self, given: &[Acknowledgement]) {
        for Acknowledgement { first_offset, last_offset, kind } in given {
            if let Some(at) = COUNTED.iter().position(|(counted, _)| counted == kind) {
                let records = last_offset.abs_diff(*first_offset).saturating_add(1);
                self.acknowledged[at].fetch_add(records, Ordering::Relaxed);
            }
        }
    }

    /// The number of records for each kind of acknowledgement.
    pub fn acknowledged(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let counts = self.acknowledged.iter().map(|count| count.load(Ordering::Relaxed));
        COUNTED.iter().map(|(_, name)| *name).zip(counts)
    }

    /// The number of sessions, and that of the partitions in them.
    pub fn session_counts(&self) -> (usize, usize) {
        self.registry.lock().sessions.counts()
    }

    /// The share partitions with the number of their offsets in flight, in order.
    pub fn in_flight(&self) -> Vec<(Arc<ShareLeader>, i64)> {
        let mut leaders = self.leaders();
        leaders
            .sort_by(|one, other| (one.group_id(), one.id()).cmp(&(other.group_id(), other.id())));
        leaders.into_iter().map(|leader| (Arc::clone(&leader), leader.in_flight())).collect()
    }

    fn leaders(&self) -> Vec<Arc<ShareLeader>> {
        let registry = self.registry.lock();
        let leaders = registry.groups.values().flat_map(|group| group.leaders.values());
        leaders.map(Arc::clone).collect()
    }

    /// True while a member of the group has a session.
    pub(super) fn has_members(&self, group_id: &str) -> bool {
        self.registry.lock().sessions.has_members(group_id)
    }

    /// Forgets a share partition that has ended, and the group with its last one.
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

    /// Ends a share partition whose state is stored if no member of its group is left. Returns true if it has ended.
    pub(super) fn end_if_unused(&self, leader: &Arc<ShareLeader>) -> bool {
        let mut registry = self.registry.lock();
        if registry.sessions.has_members(leader.group_id()) {
            return false;
        }
        let Some(left) = leader.end_if_stored() else { return false };
        if !left.are_over() {
            registry.pauses.retain(|_, earlier| !earlier.are_over());
            registry.pauses.insert((Arc::clone(leader.group_id()), leader.id()), left);
        }
        drop(registry);
        self.remove(leader);
        true
    }

    /// Accesses the term in which a share partition is led.
    pub(super) fn in_term<T>(
        &self,
        leader: &ShareLeader,
        access: impl FnOnce(&mut Term) -> T,
    ) -> T {
        access(self.terms.lock().term(leader.id(), leader.leader_epoch()))
    }

    /// Takes the pauses that an earlier leader of a share partition has left on this broker.
    pub(super) fn take_pauses(&self, leader: &ShareLeader) -> Option<LeftPauses> {
        self.registry.lock().pauses.remove(&(Arc::clone(leader.group_id()), leader.id()))
    }
}

impl Registry {
    fn leaders_of(&self, group_id: &str) -> Vec<Arc<ShareLeader>> {
        let group = self.groups.get(group_id);
        group.map_or_else(Vec::new, |group| group.leaders.values().map(Arc::clone).collect())
    }
}

impl Broker {
    /// Ends what a connection has left behind.
    pub fn disconnected(&self, connection: u64) {
        self.share_groups.disconnected(connection);
    }

    /// Applies a change of the metadata to the share partitions, once handlers see the new image.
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

    /// The settings of a share group.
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
        let config = Arc::new(ShareGroupConfig::of(group_id, &image, settings.values.layers()));
        // A group without share partitions is not kept for its configuration alone.
        if let Some(group) = group {
            group.config = Some((offset, Arc::clone(&config)));
        }
        config
    }

    /// The time that members of a share group have for a record, for responses.
    pub(crate) fn share_lock_ms(&self, group_id: &Arc<str>) -> i32 {
        let lock_duration = self.share_group_config(group_id).lock_duration;
        i32::try_from(lock_duration.as_millis()).unwrap_or(i32::MAX)
    }

    /// The leader of a share partition in the partition's leader epoch. One that is new begins to load its state.
    pub(crate) fn share_leader(
        &self,
        group_id: &Arc<str>,
        topic_id: Uuid,
        partition: &Arc<Partition>,
    ) -> Result<Arc<ShareLeader>, ErrorCode> {
        // The partition was found by name, and its topic may have been created again since.
        if partition.topic_id() != topic_id {
            return Err(ErrorCode::UnknownTopicId);
        }
        let (broker_id, leader_epoch) = partition.leader();
        if broker_id != self.node_id || partition.is_withheld() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let id = (topic_id, partition.index());
        // A share partition may be reading from the disk: the others do not wait for it.
        let known = self.share_groups.find(group_id, id);
        if let Some(known) = known.filter(|known| known.leads_in(leader_epoch)) {
            return Ok(known);
        }
        let mut registry = self.share_groups.registry.lock();
        let group = registry.groups.entry(Arc::clone(group_id)).or_default();
        let known = group.leaders.get(&id);
        if let Some(known) = known.filter(|known| known.leads_in(leader_epoch)) {
            // Another fetch was faster.
            return Ok(Arc::clone(known));
        }
        // Read under the lock: a change of the settings is either in this image, or finds the leader in the registry.
        let config = ShareGroupConfig::of(group_id, &self.image(), self.settings().values.layers());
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
            former.end(ErrorCode::NotLeaderOrFollower);
        }
        let keeper = Keeper {
            leader: Arc::clone(&leader),
            groups: Arc::clone(&self.share_groups),
            persister: Arc::clone(&self.persister),
            dead_letters: Arc::clone(&self.dead_letters),
            clock: Arc::clone(&self.clock),
            jobs: self.replicas.jobs().clone(),
        };
        tokio::spawn(keeper.run());
        Ok(leader)
    }
}
