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
use ottla_wire::ErrorCode;
use ottla_wire::messages::create_topics_request::CreatableTopic;
use ottla_wire::messages::streams_group_heartbeat_response::{Status, TaskIds};
use ottla_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::draft::Draft;
use super::state::{LEAVE, LEAVE_STATIC, Member, State, StreamsGroup};
use super::status::{MISSING_CLIENT_TAGS, SHUTDOWN_APPLICATION, STALE_TOPOLOGY, status};
use super::tasks::{TaskId, Tasks, by_subtopology, task_ids};
use super::validation::refused;
use crate::consumer::{Refusal, interval_ms};
use crate::coordinator::GroupCoordinator;
use crate::group::Group;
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
        let decided = match request.member_epoch {
            LEAVE | LEAVE_STATIC => self.leave_streams_group(token, request, now),
            _ => self.heartbeat_streams_group(token, caller, request, now),
        };
        decided.unwrap_or_else(|refusal| Decision::answer(token, refused(refusal)))
    }

    fn heartbeat_streams_group(
        &self,
        token: Token,
        caller: &Caller,
        request: &StreamsGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Result<Decision<Self>, Refusal> {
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
    ) -> Result<Draft<'_>, Refusal> {
        let group_id = &request.group_id;
        let joins = request.member_epoch == 0;
        let new = || Draft::new(self, now, StreamsGroup::new(group_id.clone()));
        match self.group(group_id) {
            Some(Group::Streams(group)) => Ok(Draft::new(self, now, group.clone())),
            Some(known @ Group::Classic(group)) if joins && group.is_empty() => {
                let mut draft = new();
                draft.records = self.group_tombstones(known, now);
                Ok(draft)
            }
            Some(_) => Err(not_a_streams_group(group_id)),
            None if joins => Ok(new()),
            None => {
                let message = format!("Streams group {group_id} not found.");
                Err(Refusal::new(ErrorCode::GroupIdNotFound, message))
            }
        }
    }
}

pub(super) fn not_a_streams_group(group_id: &str) -> Refusal {
    Refusal::new(ErrorCode::GroupIdNotFound, format!("Group {group_id} is not a streams group."))
}

impl Draft<'_> {
    fn heartbeat(
        &mut self,
        caller: &Caller,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<StreamsHeartbeat, Refusal> {
        let joins = request.member_epoch == 0;
        let was_empty = self.group.is_empty();
        let is_new = self.group.topology.is_none();
        let reported = reported_tasks(request);
        let member = self.find_member(request, reported.as_ref())?;
        let updated = update(&member, caller, request);
        let bumps_epoch = self.change_member(&member, &updated, request.instance_id.is_some());
        let mut statuses: Vec<Status> = self.stale_topology(&updated).into_iter().collect();
        self.configure(request, reported.as_ref(), bumps_epoch)?;
        if was_empty && self.settings.first_assignment_delay_ms > 0 {
            let until = self.after(self.settings.first_assignment_delay_ms);
            self.group.soft.delay_first_assignment(until);
        }
        statuses.extend(self.update_target());
        let reconciled = self.reconcile(&updated, reported.as_ref())?;
        let deadline = self.after(self.settings.session_timeout_ms);
        self.group.soft.set(&member.id, |timers| timers.session = Some(deadline));
        if request.shutdown_application {
            self.group.soft.shutdown_by.get_or_insert_with(|| member.id.clone());
        }
        let is_out_of_sync =
            reported.as_ref().is_some_and(|tasks| !tasks.equals(&reconciled.assigned));
        let needs_tasks = joins || is_out_of_sync || member.assigned != reconciled.assigned;
        let partitions = self.endpoints(&member, &reconciled, request.endpoint_information_epoch);
        if is_new {
            // Kafka does not count the first change either.
            self.group.soft.endpoint_epoch = 0;
        }
        let (problem, missing_topics) = self.topic_problem();
        statuses.extend(problem);
        statuses.extend(self.shutdown_request());
        if caller.api_version >= FIRST_VERSION_WITH_TAGS {
            statuses.extend(self.missing_tags(&reconciled));
        }
        let mut response = StreamsGroupHeartbeatResponse {
            member_id: reconciled.id.clone(),
            member_epoch: reconciled.epoch,
            heartbeat_interval_ms: self.heartbeat_interval_ms(),
            task_offset_interval_ms: self.settings.task_offset_interval_ms,
            acceptable_recovery_lag: self.settings.acceptable_recovery_lag,
            status: Some(statuses),
            endpoint_information_epoch: self.group.soft.endpoint_epoch,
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

    /// Returns the heartbeat interval, which is shorter than Kafka's while the group is waiting for
    /// topics, assigning or reconciling.
    fn heartbeat_interval_ms(&self) -> i32 {
        let is_rebalancing = matches!(self.group.state(), State::Assigning | State::Reconciling);
        let rebalancing_for = is_rebalancing.then(|| match self.group.target_since {
            0 => 0,
            since => self.wall_time.saturating_sub(since),
        });
        let creating_for = self.group.soft.missing_since.map(|since| self.now.millis_since(since));
        let regular_ms = self.settings.heartbeat_interval_ms;
        interval_ms(regular_ms, self.group.members.len(), creating_for.or(rebalancing_for))
    }

    fn stale_topology(&self, member: &Member) -> Option<Status> {
        let group = self.group.topology.as_ref()?.epoch;
        let own = member.topology_epoch;
        (own < group).then(|| {
            let detail = format!(
                "The member's topology epoch {own} is behind the group's topology epoch {group}."
            );
            status(STALE_TOPOLOGY, detail)
        })
    }

    fn topic_problem(&self) -> (Option<Status>, Vec<CreatableTopic>) {
        let configured = self.group.soft.configured.as_ref();
        configured.map_or_else(Default::default, |configured| {
            (configured.problem.clone(), configured.missing.clone())
        })
    }

    fn shutdown_request(&self) -> Option<Status> {
        let member_id = self.group.soft.shutdown_by.as_ref()?;
        let detail = format!(
            "Streams group member {member_id} encountered a fatal error and requested a shutdown for the entire \
             application."
        );
        Some(status(SHUTDOWN_APPLICATION, detail))
    }

    fn missing_tags(&self, member: &Member) -> Option<Status> {
        let is_missing = |tag: &&String| !member.client_tags.contains_key(*tag);
        let missing: Vec<&str> =
            self.settings.rack_tags.iter().filter(is_missing).map(String::as_str).collect();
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
    if let Some(instance_id) = &request.instance_id {
        updated.instance_id = Some(instance_id.clone());
    }
    if let Some(rack_id) = &request.rack_id {
        updated.rack_id = Some(rack_id.clone());
    }
    if request.rebalance_timeout_ms != -1 {
        updated.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    if let Some(topology) = &request.topology {
        updated.topology_epoch = topology.epoch;
    }
    if let Some(process_id) = &request.process_id {
        updated.process_id.clone_from(process_id);
    }
    if let Some(tags) = &request.client_tags {
        updated.client_tags = tags.iter().map(|tag| (tag.key.clone(), tag.value.clone())).collect();
    }
    let endpoint = request.user_endpoint.as_ref().map(|endpoint| Endpoint {
        host: endpoint.host.clone(),
        port: endpoint.port,
        ..Endpoint::default()
    });
    if request.member_epoch == 0 || endpoint.is_some() {
        updated.endpoint = endpoint;
    }
    updated.client_id.clone_from(&caller.client_id);
    updated.client_host.clone_from(&caller.client_host);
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
