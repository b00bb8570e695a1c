//! The controller state machine, which routes requests and applies records.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_metadata::config::broker::topic_rules::is_topic_rule;
use ottla_metadata::topic_rules::TopicRules;
use ottla_metadata::{
    ApplyError, ConfigResource, MetadataImage, MetadataVersion, PartitionImage, TopicImage,
};
use ottla_mirror::Tagged;
use ottla_mirror::command::Command;
use ottla_security::Principal;
use ottla_state_machine::{Decision, Machine, Millis, Offset, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::{MetadataRecord, RequestBody as WireRequest, ResponseBody};
use ottla_wire::{TopicIdPartition, Uuid};

use crate::access::{AclIndex, without_requester_before_v3};
use crate::brokers::sessions::{SessionUpdate, Sessions};
use crate::index::PartitionIndex;
use crate::mutation_quota::{MutationQuota, Mutations};
use crate::partitions::failover::FAILOVER_VERSION;
use crate::partitions::leaders::ScanDue;
use crate::partitions::raise_epochs::RAISE_EPOCHS_VERSION;
use crate::request::{Request, RequestBody, Response, Settings};
use crate::rng::SeededRng;

/// Maximum number of records that one request may produce.
pub(crate) const RECORDS_PER_REQUEST_MAX: usize = 10_000;

/// A soft state update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SoftStateUpdate {
    /// A broker's session.
    Session(SessionUpdate),
    /// When the next preferred leader election is due.
    BalanceDue(ScanDue),
    /// When the next unclean leader election is due.
    UncleanElectionDue(ScanDue),
    /// The next election step after a broker is unfenced, or `None` when no steps remain.
    MissingLeadersDue(Option<ScanDue>),
    /// When the next no-op record is due.
    NoOpDue(MonotonicMillis),
    /// When expired delegation tokens are next due for removal.
    TokensDue(MonotonicMillis),
}

/// A handler's result.
pub(crate) struct ControllerResult {
    pub records: Vec<MetadataRecord>,
    pub updates: Vec<SoftStateUpdate>,
    pub response: ResponseBody,
}

impl ControllerResult {
    /// Creates an outcome whose response is sent once its records are committed.
    pub fn new(records: Vec<MetadataRecord>, response: impl Into<ResponseBody>) -> Self {
        Self { records, updates: Vec::new(), response: response.into() }
    }

    /// Creates an outcome without records.
    pub fn build_result(response: impl Into<ResponseBody>) -> Self {
        Self::new(Vec::new(), response)
    }

    pub fn with_session_updates(
        mut self,
        updates: impl IntoIterator<Item = SessionUpdate>,
    ) -> Self {
        self.updates.extend(updates.into_iter().map(SoftStateUpdate::Session));
        self
    }
}

/// The state of a controller that is active or is replaying the log to become active.
#[derive(Debug)]
pub struct Controller {
    pub(crate) settings: Settings,
    pub(crate) image: MetadataImage,
    pub(crate) index: PartitionIndex,
    pub(crate) acl_index: AclIndex,
    /// The rules in `image` and `settings`, parsed once per change.
    pub(crate) topic_rules: TopicRules,
    pub(crate) sessions: Sessions,
    /// Offset of each broker's registration.
    pub(crate) registered_at: BTreeMap<NodeId, Offset>,
    /// For each broker, the offset of the last change that it must learn of to lead correctly.
    /// Changes in the snapshot that the controller started from are not included.
    pub(crate) leadership_changed_at: BTreeMap<NodeId, Offset>,
    /// The offset after the last record.
    pub(crate) next_offset: Offset,
    pub(crate) balance_due: Option<ScanDue>,
    pub(crate) unclean_election_due: Option<ScanDue>,
    pub(crate) missing_leaders_due: Option<ScanDue>,
    pub(crate) no_op_due: Option<MonotonicMillis>,
    pub(crate) tokens_due: Option<MonotonicMillis>,
    /// How far the wall clock is ahead of the monotonic time passed with requests.
    wall_clock_lead: Millis,
    /// The image from before an open metadata transaction.
    before_transaction: Option<MetadataImage>,
    apply_error: Option<ApplyError>,
}

impl Controller {
    /// Creates a controller for an empty log.
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Self::from_image(settings, MetadataImage::empty())
    }

    /// Creates a controller from an existing image, such as a loaded snapshot.
    #[must_use]
    pub fn from_image(settings: Settings, image: MetadataImage) -> Self {
        Self {
            topic_rules: topic_rules(&settings, &image),
            settings,
            index: PartitionIndex::from_image(&image),
            acl_index: AclIndex::from_image(&image),
            sessions: Sessions::default(),
            registered_at: image.brokers.keys().map(|id| (*id, image.provenance.offset)).collect(),
            leadership_changed_at: BTreeMap::new(),
            next_offset: image.provenance.offset + 1,
            balance_due: None,
            unclean_election_due: None,
            missing_leaders_due: None,
            no_op_due: None,
            tokens_due: None,
            wall_clock_lead: 0,
            before_transaction: None,
            apply_error: None,
            image,
        }
    }

    /// Returns the metadata as of the last record. Its provenance is not updated; the log reader
    /// tracks that.
    #[must_use]
    pub fn image(&self) -> &MetadataImage {
        &self.image
    }

    /// Returns the error for the first record that could not be applied. In that case the log is
    /// corrupt or from a newer version, and the node must not lead.
    #[must_use]
    pub fn apply_error(&self) -> Option<&ApplyError> {
        self.apply_error.as_ref()
    }

    /// Returns the current `metadata.version`, or the latest version if the log has none yet.
    pub(crate) fn metadata_version(&self) -> MetadataVersion {
        self.image.metadata_version().unwrap_or(MetadataVersion::LATEST)
    }

    /// Converts monotonic time to the wall-clock time used in records.
    pub(crate) fn wall_time(&self, now: MonotonicMillis) -> Millis {
        now.0 + self.wall_clock_lead
    }

    /// Returns true while a metadata transaction is open.
    pub(crate) fn is_in_transaction(&self) -> bool {
        self.before_transaction.is_some()
    }

    /// Returns the image from before the open metadata transaction, if any.
    pub(crate) fn image_before_transaction(&self) -> Option<&MetadataImage> {
        self.before_transaction.as_ref()
    }

    fn call(
        &self,
        request: WireRequest,
        version: i16,
        requester: &Principal,
        mutations: MutationQuota,
        rng: &mut SeededRng,
        now: MonotonicMillis,
    ) -> Option<ControllerResult> {
        use WireRequest as R;
        let counted = |first_strict| Mutations::new(mutations, first_strict, version, now);
        Some(match request {
            R::CreateTopics(request) => self.create_topics(*request, rng, counted(6)),
            R::DeleteTopics(request) => self.delete_topics(*request, version, counted(5)),
            R::CreatePartitions(request) => self.create_partitions(*request, rng, counted(3)),
            R::IncrementalAlterConfigs(request) => self.incremental_alter_configs(*request),
            R::AlterConfigs(request) => self.alter_configs(*request),
            R::ElectLeaders(request) => self.elect_leaders(*request),
            R::AlterPartition(request) if version == FAILOVER_VERSION => self.fail_over(*request),
            R::AlterPartition(request) if version == RAISE_EPOCHS_VERSION => {
                self.raise_leader_epochs(*request)
            }
            R::AlterPartition(request) => match Command::find(&request.unknown_tagged_fields) {
                Some(command) => self.mirror_command(command, rng, now),
                None => self.alter_partition(*request, version),
            },
            R::AlterPartitionReassignments(request) => self.alter_reassignments(*request),
            R::ListPartitionReassignments(request) => self.list_reassignments(*request),
            R::AssignReplicasToDirs(request) => self.assign_replicas_to_dirs(*request),
            R::BrokerRegistration(request) => self.register_broker(*request, now),
            R::BrokerHeartbeat(request) => self.broker_heartbeat(*request, now),
            R::UnregisterBroker(request) => self.unregister_broker(*request),
            R::ControllerRegistration(request) => self.register_controller(*request),
            R::UnregisterController(request) => self.unregister_controller(*request),
            R::AllocateProducerIds(request) => self.allocate_producer_ids(*request, now),
            R::UpdateFeatures(request) => self.update_features(*request, version),
            R::CreateAcls(request) => self.create_acls(*request, rng),
            R::DeleteAcls(request) => self.delete_acls(*request),
            R::AlterUserScramCredentials(request) => self.alter_user_scram_credentials(*request),
            R::AlterClientQuotas(request) => self.alter_client_quotas(*request),
            R::CreateDelegationToken(request) => {
                let created = self.create_delegation_token(*request, requester, rng, now);
                without_requester_before_v3(created, version)
            }
            R::RenewDelegationToken(request) => {
                self.renew_delegation_token(&request, requester, now)
            }
            R::ExpireDelegationToken(request) => {
                self.expire_delegation_token(&request, requester, now)
            }
            _ => return None,
        })
    }

    /// Applies a record to the image and the indexes.
    fn apply_record(&mut self, offset: Offset, record: &MetadataRecord) -> Result<(), ApplyError> {
        use MetadataRecord as R;
        match record {
            R::RegisterBroker(record) => {
                self.registered_at.insert(NodeId(record.broker_id), offset);
            }
            R::UnregisterBroker(record) => {
                self.registered_at.remove(&NodeId(record.broker_id));
                self.leadership_changed_at.remove(&NodeId(record.broker_id));
                self.sessions.forget(NodeId(record.broker_id));
            }
            R::RemoveTopic(removed) => {
                let topic = self.image.topics.by_id(removed.topic_id).cloned();
                self.image.apply(record)?;
                if let Some(topic) = topic {
                    self.index.remove_topic(&topic);
                    for (_, partition) in &topic.partitions {
                        self.record_leadership_change(partition, offset);
                    }
                }
                return Ok(());
            }
            R::Partition(changed) => {
                let key = TopicIdPartition::new(changed.topic_id, changed.partition_id);
                return self.apply_partition_record(key, offset, record);
            }
            R::PartitionChange(changed) => {
                let key = TopicIdPartition::new(changed.topic_id, changed.partition_id);
                return self.apply_partition_record(key, offset, record);
            }
            R::ClearElr(_) => {
                self.image.apply(record)?;
                self.index = PartitionIndex::from_image(&self.image);
                return Ok(());
            }
            R::Config(config) if is_topic_rule(&config.name) => {
                self.image.apply(record)?;
                self.topic_rules = topic_rules(&self.settings, &self.image);
                return Ok(());
            }
            R::AccessControlEntry(entry) => return self.apply_acl_record(entry.id, record),
            R::RemoveAccessControlEntry(entry) => return self.apply_acl_record(entry.id, record),
            R::Topic(created) => {
                self.image.apply(record)?;
                let topic: Option<&TopicImage> =
                    self.image.topics.by_id(created.topic_id).map(AsRef::as_ref);
                if let Some(topic) = topic {
                    self.index.add_topic(&topic.name);
                }
                return Ok(());
            }
            _ => {}
        }
        self.image.apply(record)
    }

    fn apply_acl_record(&mut self, id: Uuid, record: &MetadataRecord) -> Result<(), ApplyError> {
        let old = self.image.security.acls.get(&id).cloned();
        self.image.apply(record)?;
        if let Some(old) = old {
            self.acl_index.remove(&old);
        }
        if let Some(new) = self.image.security.acls.get(&id) {
            self.acl_index.insert(new);
        }
        Ok(())
    }

    fn apply_partition_record(
        &mut self,
        key: TopicIdPartition,
        offset: Offset,
        record: &MetadataRecord,
    ) -> Result<(), ApplyError> {
        let state = |image: &MetadataImage| {
            image.topics.by_id(key.topic_id)?.partitions.get(&key.partition).cloned()
        };
        let old = state(&self.image);
        self.image.apply(record)?;
        let new = state(&self.image);
        self.index.update_partition(key, old.as_deref(), new.as_deref());
        if let Some(new) = &new
            && old.as_ref().is_none_or(|old| affects_leaders(old, new))
        {
            for partition in old.iter().chain([new]) {
                self.record_leadership_change(partition, offset);
            }
        }
        Ok(())
    }

    fn record_leadership_change(&mut self, partition: &PartitionImage, offset: Offset) {
        if partition.has_leader() {
            self.leadership_changed_at.insert(partition.leader, offset);
        }
    }
}

/// Returns true if a leader that misses this change would mishandle writes or replica fetches.
fn affects_leaders(old: &PartitionImage, new: &PartitionImage) -> bool {
    old.leader_epoch != new.leader_epoch
        || new.replicas.iter().any(|replica| !old.replicas.contains(replica))
        || old.isr.iter().any(|replica| !new.isr.contains(replica))
}

fn topic_rules(settings: &Settings, image: &MetadataImage) -> TopicRules {
    let cluster = image.configs.get(&ConfigResource::all_brokers());
    TopicRules::new(cluster.map(Arc::as_ref), settings.server.values())
}

impl Machine for Controller {
    type Request = Request;
    type Response = Response;
    type Record = MetadataRecord;
    type Touch = SoftStateUpdate;

    fn decide(&self, token: Token, request: Request, now: MonotonicMillis) -> Decision<Self> {
        let mut rng = SeededRng::new(request.seed);
        let ControllerResult { records, updates, response } = match request.body {
            RequestBody::Activate => return self.activate(token, now),
            RequestBody::Balance(command) => self.balance(&command),
            RequestBody::Call { body, version } => {
                let api = body.api_key();
                let Request { requester, mutations, .. } = request;
                match self.call(body, version, &requester, mutations, &mut rng, now) {
                    Some(result) => result,
                    None => return Decision::answer(token, Response::UnsupportedApi(api)),
                }
            }
        };
        Decision { records, touches: updates, ..Decision::answer(token, Response::Body(response)) }
    }

    fn expire(&self, now: MonotonicMillis) -> Decision<Self> {
        let one_broker = self
            .continue_reregistration()
            .or_else(|| self.fence_one_stale_broker(now))
            .or_else(|| self.continue_controlled_shutdown());
        if let Some(decision) = one_broker {
            return decision;
        }
        if self.missing_leaders_due.is_some() {
            return self.elect_missing_leaders(now);
        }
        let mut decision = self.balance_leaders(now);
        decision.extend(self.elect_unclean_leaders(now));
        decision.extend(self.write_no_op(now));
        decision.extend(self.remove_expired_tokens(now));
        decision
    }

    fn next_deadline(&self) -> Option<MonotonicMillis> {
        if self.sessions.reregistering().is_some() || self.next_shutting_down().is_some() {
            return Some(MonotonicMillis(i64::MIN));
        }
        let session = self.next_stale_broker().map(|(at, _)| at);
        let scans = [self.missing_leaders_due, self.balance_due, self.unclean_election_due];
        let scans = scans.map(|due| due.map(|due| due.at));
        let others = [session, self.no_op_due, self.tokens_due];
        scans.into_iter().chain(others).flatten().min()
    }

    fn apply(&mut self, offset: Offset, record: &MetadataRecord) {
        self.next_offset = offset + 1;
        match record {
            MetadataRecord::BeginTransaction(_) => {
                self.before_transaction = Some(self.image.clone());
            }
            MetadataRecord::EndTransaction(_) => self.before_transaction = None,
            MetadataRecord::AbortTransaction(_) => {
                if let Some(image) = self.before_transaction.take() {
                    self.index = PartitionIndex::from_image(&image);
                    self.acl_index = AclIndex::from_image(&image);
                    self.topic_rules = topic_rules(&self.settings, &image);
                    self.image = image;
                }
            }
            other => {
                if let Err(error) = self.apply_record(offset, other) {
                    self.apply_error.get_or_insert(error);
                }
            }
        }
    }

    fn touch(&mut self, update: SoftStateUpdate) {
        match update {
            SoftStateUpdate::Session(update) => self.sessions.update(update),
            SoftStateUpdate::BalanceDue(at) => self.balance_due = Some(at),
            SoftStateUpdate::UncleanElectionDue(at) => self.unclean_election_due = Some(at),
            SoftStateUpdate::MissingLeadersDue(due) => self.missing_leaders_due = due,
            SoftStateUpdate::NoOpDue(at) => self.no_op_due = Some(at),
            SoftStateUpdate::TokensDue(at) => self.tokens_due = Some(at),
        }
    }

    fn set_wall_clock_lead(&mut self, lead: Millis) {
        self.wall_clock_lead = lead;
    }

    fn check_consistency(&self) -> Result<(), String> {
        if let Some(error) = &self.apply_error {
            return Err(error.to_string());
        }
        let expected = PartitionIndex::from_image(&self.image);
        if self.index != expected {
            return Err(format!("the partition index is {:?}, expected {expected:?}", self.index));
        }
        if self.acl_index != AclIndex::from_image(&self.image) {
            return Err("the ACL index differs from the ACLs in the image".to_owned());
        }
        self.image_before_transaction().unwrap_or(&self.image).check_consistency()
    }
}
