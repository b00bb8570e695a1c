//! Handles StreamsGroupHeartbeat (KIP-1071).
//!
//! A member joins with epoch 0 and its topology, and then sends the latest epoch that it has
//! received. It leaves with -1, or with -2 if it is a static member that will return. Version 1
//! reports missing client tags.
//!
//! As in Kafka, the response includes the assigned tasks if they have changed or the member is
//! joining. Unlike in Kafka, it also includes them if the member reports different tasks. After a
//! lost response, the member would otherwise never start its new tasks or never release its old
//! tasks to the group.

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::create_topics_request::CreatableTopic;
use ottla_wire::messages::streams_group_heartbeat_response::{Status, TaskIds};
use ottla_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::state::{Draft, Member, Streams, StreamsGroup, StreamsGroupState};
use super::status::{MISSING_CLIENT_TAGS, SHUTDOWN_APPLICATION, STALE_TOPOLOGY, status};
use super::tasks::{TaskId, Tasks, by_subtopology, task_ids};
use super::validation::error_response;
use crate::coordinator::GroupCoordinator;
use crate::group::{CauseKind, Group};
use crate::modern::{GroupEpoch, GroupError, interval_ms};
use crate::request::{Caller, Response};

/// First version that reports missing client tags.
const FIRST_VERSION_WITH_TAGS: i16 = 1;

/// The result of a StreamsGroupHeartbeat request.
#[derive(Clone, Debug, PartialEq)]
pub struct StreamsHeartbeat {
    pub response: StreamsGroupHeartbeatResponse,
    /// The topology's internal topics that must be created.
    pub missing_topics: Vec<CreatableTopic>,
}

impl GroupCoordinator {
    pub(crate) fn streams_heartbeat(
        &self,
        token: Token,
        caller: &Caller,
        request: &StreamsGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let decided = match GroupEpoch(request.member_epoch) {
            GroupEpoch::LEAVE | GroupEpoch::LEAVE_STATIC => {
                self.leave_streams_group(token, request, now)
            }
            _ => self.heartbeat_streams_group(token, caller, request, now),
        };
        decided.unwrap_or_else(|error| Decision::answer(token, error_response(error)))
    }

    fn heartbeat_streams_group(
        &self,
        token: Token,
        caller: &Caller,
        request: &StreamsGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Result<Decision<Self>, GroupError> {
        let mut draft = self.draft_for_streams_heartbeat(request, now)?;
        let heartbeat = draft.heartbeat(caller, request)?;
        let response = Response::StreamsGroupHeartbeat(Box::new(heartbeat));
        Ok(draft.into_decision().and_answer(token, response))
    }

    /// Returns a draft of the group for a heartbeat. A joining member creates the group or replaces
    /// an empty classic group if necessary.
    fn draft_for_streams_heartbeat(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Result<Draft<'_>, GroupError> {
        let group_id = &request.group_id;
        let joins = GroupEpoch(request.member_epoch) == GroupEpoch::JOIN;
        let new = || Draft::new(self, now, StreamsGroup::new(group_id.clone()));
        match self.group(group_id) {
            Some(Group::Streams(group)) => Ok(Draft::new(self, now, group.clone())),
            Some(known @ Group::Classic(group)) if joins && group.is_empty() => {
                let mut draft = new();
                draft.records = self.group_tombstones(known);
                Ok(draft)
            }
            Some(_) => Err(GroupError::wrong_type::<Streams>(group_id)),
            None if joins => Ok(new()),
            None => Err(GroupError::not_found("Streams group", group_id)),
        }
    }
}

impl Draft<'_> {
    fn heartbeat(
        &mut self,
        caller: &Caller,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<StreamsHeartbeat, GroupError> {
        let joins = GroupEpoch(request.member_epoch) == GroupEpoch::JOIN;
        let was_empty = self.group.is_empty();
        let is_new = self.group.details.topology.is_none();
        let reported = reported_tasks(request);
        let member = self.find_sender(request, reported.as_ref())?;
        let updated = update(&member, caller, request);
        let bumps_epoch = self.change_member(&member, &updated, request.instance_id.is_some());
        let mut statuses: Vec<Status> = self.stale_topology(&updated).into_iter().collect();
        self.configure(request, reported.as_ref(), bumps_epoch)?;
        if was_empty && self.settings().first_assignment_delay_ms > 0 {
            let until = self.deadline_after(self.settings().first_assignment_delay_ms);
            self.group.soft.schedule(until);
        }
        statuses.extend(self.update_target());
        let reconciled = self.reconcile(&updated, reported.as_ref())?;
        self.renew_session(&member.id);
        if request.shutdown_application {
            self.group.soft.details.shutdown_by.get_or_insert_with(|| member.id.clone());
        }
        let is_out_of_sync =
            reported.as_ref().is_some_and(|tasks| !tasks.equals(&reconciled.assigned));
        let needs_tasks = joins || is_out_of_sync || member.assigned != reconciled.assigned;
        let partitions = self.endpoints(&member, &reconciled, request.endpoint_information_epoch);
        if is_new {
            // Kafka does not count the first change either.
            self.group.soft.details.endpoint_epoch = 0;
        }
        let (problem, missing_topics) = self.topic_problem();
        statuses.extend(problem);
        statuses.extend(self.shutdown_request());
        if caller.api_version >= FIRST_VERSION_WITH_TAGS {
            statuses.extend(self.missing_tags(&reconciled));
        }
        let mut response = StreamsGroupHeartbeatResponse {
            member_id: reconciled.id.clone(),
            member_epoch: reconciled.epoch.0,
            heartbeat_interval_ms: self.heartbeat_interval_ms(),
            task_offset_interval_ms: self.settings().task_offset_interval_ms,
            acceptable_recovery_lag: self.settings().acceptable_recovery_lag,
            status: Some(statuses),
            endpoint_information_epoch: self.group.soft.details.endpoint_epoch,
            partitions_by_user_endpoint: partitions,
            ..StreamsGroupHeartbeatResponse::default()
        };
        if needs_tasks {
            response.active_tasks = Some(listed(reconciled.assigned.active.keys()));
            response.standby_tasks = Some(listed(&reconciled.assigned.standby));
            response.warmup_tasks = Some(listed(&reconciled.assigned.warmup));
        }
        Ok(StreamsHeartbeat { response, missing_topics })
    }

    /// Returns the member's state before this heartbeat, or a new member if it is joining.
    fn find_sender(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
        reported: Option<&Tasks>,
    ) -> Result<Member, GroupError> {
        let epoch = GroupEpoch(request.member_epoch);
        let instance_id = request.instance_id.as_deref();
        if epoch == GroupEpoch::JOIN {
            self.group.check_capacity(
                &request.member_id,
                instance_id,
                self.config.streams.max_size,
            )?;
        }
        self.find_member(&request.member_id, instance_id, epoch, |member| {
            reported.is_some_and(|tasks| tasks.is_within(&member.assigned))
        })
    }

    /// Writes the member's record if it changed. Returns true if the change requires a new
    /// assignment.
    fn change_member(&mut self, before: &Member, updated: &Member, is_static: bool) -> bool {
        let is_new = self.group.member(&updated.id).is_none();
        if !self.update_member(before, updated) {
            return false;
        }
        let is_relevant = !is_static
            || before.details.topology_epoch != updated.details.topology_epoch
            || before.rack_id != updated.rack_id
            || before.details.client_tags != updated.details.client_tags
            || before.details.process_id != updated.details.process_id;
        if is_relevant {
            let kind = if is_new { CauseKind::MemberJoined } else { CauseKind::MemberRejoined };
            self.add_member_cause(kind, updated, "");
        }
        is_relevant
    }

    /// Returns the heartbeat interval, which is shorter than Kafka's while the group is waiting for
    /// topics, assigning or reconciling.
    fn heartbeat_interval_ms(&self) -> i32 {
        let is_rebalancing = matches!(
            self.group.state(),
            StreamsGroupState::Assigning | StreamsGroupState::Reconciling
        );
        let rebalancing_for = is_rebalancing.then(|| match self.group.target_since {
            0 => 0,
            since => self.wall_time.saturating_sub(since),
        });
        let creating_for =
            self.group.soft.details.missing_since.map(|since| self.now.millis_since(since));
        let regular_ms = self.settings().common.heartbeat_interval_ms;
        interval_ms(regular_ms, self.group.members.len(), creating_for.or(rebalancing_for))
    }

    fn stale_topology(&self, member: &Member) -> Option<Status> {
        let group = self.group.details.topology.as_ref()?.epoch;
        let own = member.details.topology_epoch;
        (own < group).then(|| {
            let detail = format!(
                "The member's topology epoch {own} is behind the group's topology epoch {group}."
            );
            status(STALE_TOPOLOGY, detail)
        })
    }

    fn topic_problem(&self) -> (Option<Status>, Vec<CreatableTopic>) {
        let configured = self.group.soft.details.configured.as_ref();
        configured.map_or_else(Default::default, |configured| {
            (configured.problem.clone(), configured.missing.clone())
        })
    }

    fn shutdown_request(&self) -> Option<Status> {
        let member_id = self.group.soft.details.shutdown_by.as_ref()?;
        let detail = format!(
            "Streams group member {member_id} encountered a fatal error and requested a shutdown for the entire \
             application."
        );
        Some(status(SHUTDOWN_APPLICATION, detail))
    }

    fn missing_tags(&self, member: &Member) -> Option<Status> {
        let is_missing = |tag: &&String| !member.details.client_tags.contains_key(*tag);
        let missing: Vec<&str> =
            self.settings().rack_tags.iter().filter(is_missing).map(String::as_str).collect();
        (!missing.is_empty()).then(|| {
            let detail = format!(
                "Missing required client tags for rack-aware standby assignment: [{}]. Configure them via \
                 'client.tag.<tagKey>' in your Streams config.",
                missing.join(", ")
            );
            status(MISSING_CLIENT_TAGS, detail)
        })
    }
}

/// Returns the tasks that the member reports owning, or `None` if the request omits them. A request
/// has either all three lists or none.
fn reported_tasks(request: &StreamsGroupHeartbeatRequest) -> Option<Tasks> {
    use ottla_wire::messages::streams_group_heartbeat_request::TaskIds as Reported;
    let read = |tasks: &Option<Vec<Reported>>| {
        let subtopologies = tasks.as_ref()?.iter();
        Some(subtopologies.flat_map(|ids| task_ids(&ids.subtopology_id, &ids.partitions)).collect())
    };
    Some(Tasks {
        active: read(&request.active_tasks)?,
        standby: read(&request.standby_tasks)?,
        warmup: read(&request.warmup_tasks)?,
    })
}

/// Returns the member updated with the fields that are set in the request. Other fields are
/// unchanged, except that joining without an endpoint clears the endpoint.
fn update(member: &Member, caller: &Caller, request: &StreamsGroupHeartbeatRequest) -> Member {
    use ottla_wire::messages::streams_group_member_metadata_value::Endpoint;
    let mut updated = member.clone();
    updated.update_client(caller, request.instance_id.as_deref(), request.rack_id.as_deref());
    updated.update_rebalance_timeout(request.rebalance_timeout_ms);
    if let Some(topology) = &request.topology {
        updated.details.topology_epoch = topology.epoch;
    }
    if let Some(process_id) = &request.process_id {
        updated.details.process_id.clone_from(process_id);
    }
    if let Some(tags) = &request.client_tags {
        updated.details.client_tags =
            tags.iter().map(|tag| (tag.key.clone(), tag.value.clone())).collect();
    }
    let endpoint = request.user_endpoint.as_ref().map(|endpoint| Endpoint {
        host: endpoint.host.clone(),
        port: endpoint.port,
        ..Endpoint::default()
    });
    if GroupEpoch(request.member_epoch) == GroupEpoch::JOIN || endpoint.is_some() {
        updated.details.endpoint = endpoint;
    }
    updated
}

fn listed<'a>(tasks: impl IntoIterator<Item = &'a TaskId>) -> Vec<TaskIds> {
    let subtopologies = by_subtopology(tasks).into_iter().map(|(id, partitions)| TaskIds {
        subtopology_id: id.to_owned(),
        partitions,
        ..TaskIds::default()
    });
    subtopologies.collect()
}
