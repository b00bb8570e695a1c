//! A partition's replicas, ISR and leader.

use ottla_ids::{LeaderEpoch, NodeId, PartitionEpoch};
use ottla_wire::Uuid;
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::{PartitionChangeRecord, PartitionRecord};

/// The leader ID of a partition that has no leader.
pub const NO_LEADER: NodeId = NodeId::NONE;

/// The value of `leader` in a [`PartitionChangeRecord`] that does not change the leader.
const NO_LEADER_CHANGE: i32 = -2;

/// The tag of the [`PartitionRecord`] field that stores [`PartitionImage::diskless_since`] as a
/// 32-bit integer. Apache Kafka skips it (KIP-482).
const DISKLESS_SINCE_TAG: u32 = 0x4f74;

/// The tag of the [`PartitionRecord`] field that stores [`PartitionImage::new_replicas`] as pairs of
/// 32-bit integers.
const NEW_REPLICAS_TAG: u32 = 0x4f93;

/// Reserved directory IDs (KIP-858).
pub mod directory {
    use ottla_wire::Uuid;

    /// The directory is unknown because the replica was created under a metadata.version without
    /// directory IDs.
    pub const MIGRATING: Uuid = Uuid::from_halves(0, 0);
    /// The broker has not chosen a directory yet.
    pub const UNASSIGNED: Uuid = Uuid::from_halves(0, 1);
    /// The directory is offline and its ID is unknown.
    pub const LOST: Uuid = Uuid::from_halves(0, 2);

    /// The first half of the IDs that [`full`] returns. No random ID starts like this.
    const FULL_PREFIX: [u8; 8] = *b"is-full:";

    /// Returns the ID under which a broker reports a replica in directory `id` that has no space to
    /// grow, or whose disk has stalled. No broker registers this ID, so every controller, including
    /// Apache Kafka's, treats the replica as offline.
    #[must_use]
    pub fn full(id: Uuid) -> Uuid {
        let mut bytes = *id.as_bytes();
        bytes[..FULL_PREFIX.len()].copy_from_slice(&FULL_PREFIX);
        Uuid::from_bytes(bytes)
    }

    /// Returns true for the IDs that [`full`] returns.
    #[must_use]
    pub fn is_full(id: Uuid) -> bool {
        id.as_bytes().starts_with(&FULL_PREFIX)
    }

    /// Returns true for the first 100 IDs, which Kafka reserves.
    #[must_use]
    pub fn is_reserved(id: Uuid) -> bool {
        u128::from_be_bytes(*id.as_bytes()) < 100
    }
}

/// The recovery state of a leader that was elected uncleanly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LeaderRecovery {
    #[default]
    Recovered,
    Recovering,
}

impl LeaderRecovery {
    /// Converts the code used in records and requests.
    #[must_use]
    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            0 => Some(Self::Recovered),
            1 => Some(Self::Recovering),
            _ => None,
        }
    }

    /// Returns the code used in records and requests.
    #[must_use]
    pub const fn code(self) -> i8 {
        match self {
            Self::Recovered => 0,
            Self::Recovering => 1,
        }
    }
}

/// A partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionImage {
    /// Broker IDs, preferred leader first.
    pub replicas: Vec<NodeId>,
    /// The log directory of each replica, in the order of `replicas`.
    pub directories: Vec<Uuid>,
    pub isr: Vec<NodeId>,
    pub removing: Vec<NodeId>,
    pub adding: Vec<NodeId>,
    /// Eligible leader replicas (KIP-966).
    pub elr: Vec<NodeId>,
    pub last_known_elr: Vec<NodeId>,
    /// Broker ID, or [`NO_LEADER`].
    pub leader: NodeId,
    pub leader_recovery: LeaderRecovery,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    /// A leader epoch after which diskless mode was never disabled and no new leader finished
    /// recovering, if known. It is derived from the log and preserved in snapshots. A partition
    /// that is created as diskless starts with -1.
    pub diskless_since: Option<LeaderEpoch>,
    /// The replicas that were added to the partition and have not been in sync since, each with the
    /// partition epoch that added it. Unlike `adding`, it is unaffected by later reassignments. It is
    /// derived from the log and preserved in snapshots.
    pub new_replicas: Vec<(NodeId, PartitionEpoch)>,
}

impl PartitionImage {
    /// Creates a partition from its record.
    #[must_use]
    pub fn from_record(record: &PartitionRecord) -> Self {
        Self {
            replicas: NodeId::from_wire(&record.replicas),
            directories: padded(&record.directories, record.replicas.len()),
            isr: NodeId::from_wire(&record.isr),
            removing: NodeId::from_wire(&record.removing_replicas),
            adding: NodeId::from_wire(&record.adding_replicas),
            elr: NodeId::from_wire(record.eligible_leader_replicas.as_deref().unwrap_or_default()),
            last_known_elr: NodeId::from_wire(record.last_known_elr.as_deref().unwrap_or_default()),
            leader: NodeId(record.leader),
            leader_recovery: LeaderRecovery::from_code(record.leader_recovery_state)
                .unwrap_or_default(),
            leader_epoch: LeaderEpoch(record.leader_epoch),
            partition_epoch: PartitionEpoch(record.partition_epoch),
            diskless_since: read_diskless_since(&record.unknown_tagged_fields),
            new_replicas: read_new_replicas(record),
        }
    }

    /// Returns a single record that recreates this partition.
    #[must_use]
    pub fn to_record(&self, topic_id: Uuid, partition_id: i32) -> PartitionRecord {
        let list = |ids: &[NodeId]| (!ids.is_empty()).then(|| NodeId::to_wire(ids));
        let mut record = PartitionRecord {
            partition_id,
            topic_id,
            replicas: NodeId::to_wire(&self.replicas),
            isr: NodeId::to_wire(&self.isr),
            removing_replicas: NodeId::to_wire(&self.removing),
            adding_replicas: NodeId::to_wire(&self.adding),
            leader: self.leader.0,
            leader_recovery_state: self.leader_recovery.code(),
            leader_epoch: self.leader_epoch.0,
            partition_epoch: self.partition_epoch.0,
            directories: unpadded(&self.directories),
            eligible_leader_replicas: list(&self.elr),
            last_known_elr: list(&self.last_known_elr),
            unknown_tagged_fields: self
                .diskless_since
                .map(diskless_since_field)
                .into_iter()
                .collect(),
        };
        if read_new_replicas(&record) != self.new_replicas {
            record.unknown_tagged_fields.push(new_replicas_field(&self.new_replicas));
        }
        record
    }

    /// Applies a change. Every change bumps the partition epoch, and a change that sets the leader
    /// also bumps the leader epoch.
    pub fn merge(&mut self, change: &PartitionChangeRecord) {
        self.partition_epoch = PartitionEpoch(self.partition_epoch.0.wrapping_add(1));
        if let Some(replicas) = &change.replicas {
            let previous = std::mem::replace(&mut self.replicas, NodeId::from_wire(replicas));
            let added = self.replicas.iter().filter(|id| !previous.contains(id));
            self.new_replicas.extend(added.map(|id| (*id, self.partition_epoch)));
            self.directories = padded(&self.directories, self.replicas.len());
        }
        if let Some(directories) = change.directories.as_ref().filter(|all| !all.is_empty()) {
            self.directories = padded(directories, self.replicas.len());
        }
        replace(&mut self.isr, change.isr.as_ref());
        replace(&mut self.removing, change.removing_replicas.as_ref());
        replace(&mut self.adding, change.adding_replicas.as_ref());
        replace(&mut self.elr, change.eligible_leader_replicas.as_ref());
        replace(&mut self.last_known_elr, change.last_known_elr.as_ref());
        if change.leader != NO_LEADER_CHANGE {
            self.leader = NodeId(change.leader);
            self.leader_epoch = LeaderEpoch(self.leader_epoch.0.wrapping_add(1));
        }
        if let Some(recovery) = LeaderRecovery::from_code(change.leader_recovery_state) {
            self.leader_recovery = recovery;
        }
        self.new_replicas.retain(|(id, _)| self.replicas.contains(id) && !self.isr.contains(id));
    }

    /// Like [`PartitionImage::merge`], but also maintains `diskless_since`. Disabling diskless mode
    /// always clears it, because the controller changes every partition right after the setting.
    pub(super) fn apply(&mut self, change: &PartitionChangeRecord, is_diskless: bool) {
        let since = self.diskless_since.unwrap_or(self.leader_epoch);
        let previous = self.recovered_leader();
        self.merge(change);
        let has_new_leader = self.recovered_leader().is_some_and(|id| Some(id) != previous);
        self.diskless_since = (is_diskless && !has_new_leader).then_some(since);
    }

    fn recovered_leader(&self) -> Option<NodeId> {
        (self.has_leader() && self.leader_recovery == LeaderRecovery::Recovered)
            .then_some(self.leader)
    }

    /// Returns true if the partition has been diskless since its creation, and no leader has
    /// reported that it serves it. Any acknowledged record is then covered by a claim, and the
    /// absence of a claim is expected.
    #[must_use]
    pub fn awaits_first_claim(&self) -> bool {
        self.diskless_since == Some(LeaderEpoch::NONE)
    }

    /// Returns the partition epoch that added a broker's replica, unless it has been in sync since.
    #[must_use]
    pub fn added_in(&self, broker: NodeId) -> Option<PartitionEpoch> {
        self.new_replicas.iter().find(|(id, _)| *id == broker).map(|(_, epoch)| *epoch)
    }

    /// Returns the directory that holds a broker's replica.
    #[must_use]
    pub fn directory_of(&self, broker: NodeId) -> Option<Uuid> {
        let at = self.replicas.iter().position(|replica| *replica == broker)?;
        self.directories.get(at).copied()
    }

    /// Returns true if the partition has a leader.
    #[must_use]
    pub fn has_leader(&self) -> bool {
        self.leader != NO_LEADER
    }

    /// Returns the preferred leader, which is the first replica.
    #[must_use]
    pub fn preferred_leader(&self) -> NodeId {
        self.replicas.first().copied().unwrap_or(NO_LEADER)
    }

    /// Returns true while replicas are being added or removed.
    #[must_use]
    pub fn is_reassigning(&self) -> bool {
        !self.removing.is_empty() || !self.adding.is_empty()
    }
}

fn diskless_since_field(epoch: LeaderEpoch) -> RawTaggedField {
    RawTaggedField { tag: DISKLESS_SINCE_TAG, data: epoch.0.to_be_bytes().to_vec().into() }
}

fn read_diskless_since(fields: &[RawTaggedField]) -> Option<LeaderEpoch> {
    let field = fields.iter().find(|field| field.tag == DISKLESS_SINCE_TAG)?;
    Some(LeaderEpoch(i32::from_be_bytes(*field.data.first_chunk()?)))
}

fn new_replicas_field(replicas: &[(NodeId, PartitionEpoch)]) -> RawTaggedField {
    let numbers = replicas.iter().flat_map(|(id, epoch)| [id.0, epoch.0]);
    let data: Vec<u8> = numbers.flat_map(i32::to_be_bytes).collect();
    RawTaggedField { tag: NEW_REPLICAS_TAG, data: data.into() }
}

/// Without the field, as in Apache Kafka's snapshots, only the current reassignment is known.
fn read_new_replicas(record: &PartitionRecord) -> Vec<(NodeId, PartitionEpoch)> {
    let mut fields = record.unknown_tagged_fields.iter();
    let Some(field) = fields.find(|field| field.tag == NEW_REPLICAS_TAG) else {
        let adding = record.adding_replicas.iter().filter(|id| !record.isr.contains(id));
        return adding.map(|id| (NodeId(*id), PartitionEpoch(record.partition_epoch))).collect();
    };
    let (numbers, _) = field.data.as_chunks();
    let (pairs, _) = numbers.as_chunks();
    let read = i32::from_be_bytes;
    pairs.iter().map(|[id, epoch]| (NodeId(read(*id)), PartitionEpoch(read(*epoch)))).collect()
}

fn replace(list: &mut Vec<NodeId>, with: Option<&Vec<i32>>) {
    if let Some(with) = with {
        list.clear();
        list.extend(with.iter().copied().map(NodeId));
    }
}

/// Omits a list that is only padding, so that a record version without directories can encode it.
fn unpadded(directories: &[Uuid]) -> Vec<Uuid> {
    let is_padding = directories.iter().all(|id| *id == directory::MIGRATING);
    if is_padding { Vec::new() } else { directories.to_vec() }
}

/// Pads the list to one directory per replica, because older record versions have no directories.
fn padded(directories: &[Uuid], replicas: usize) -> Vec<Uuid> {
    let mut all = directories.to_vec();
    all.resize(replicas, directory::MIGRATING);
    all
}
