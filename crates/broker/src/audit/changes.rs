//! Records a change before it is made, and its outcome before the client learns it.
//!
//! The node that receives a request from the client records it, because only that node knows the
//! client's connection and sees the requests that never reach the controller.
//!
//! A controller records a forwarded request only if the broker did not.

use std::collections::BTreeMap;

use ottla_audit::{
    Action, Caller, Category, Event, NotRecorded, Outcome, Request, Resource, Service, Status,
};
use ottla_audit_recorder::Priority;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::broker::OTTLA_DECOMMISSION;
use ottla_wire::messages::{RequestBody, ResponseBody};
use ottla_wire::{ApiKey, ErrorCode};

use super::description::Description;
use super::protection::{is_about_audit_topic, send_unless_protected};
use super::rejection::{NOT_RECORDED, rejection};
use super::{Audit, has_credential, is_describe, operation};
use crate::activity::required_controller_operation;

/// The cause of a request to the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// The client has asked for the change.
    Explicit,
    /// The client has used a topic that does not exist, and repeats that for as long as the creation
    /// fails. The failures are folded and have a low priority, so that they cannot fill the spool.
    Automatic,
}

/// A request whose outcome has not been recorded yet.
pub(crate) struct PendingRequest<'a> {
    audit: &'a Audit,
    api: ApiKey,
    caller: Caller,
    /// `None` for a request that is recorded only if it is denied.
    category: Option<Category>,
    priority: Priority,
    description: Description,
    intent: Option<u64>,
    /// The node's count of retried requests when this request began.
    retries_before: u64,
    trigger: Trigger,
}

impl Audit {
    /// Records a request to the controller, which `send` carries out. Changes to the audit topic
    /// are removed from the request and denied.
    ///
    /// # Errors
    /// Returns the error from `send`.
    pub async fn forward<F: Future<Output = Result<ResponseBody, ErrorCode>>>(
        &self,
        caller: Caller,
        trigger: Trigger,
        request: RequestBody,
        version: i16,
        image: &MetadataImage,
        send: impl FnOnce(RequestBody) -> F,
    ) -> Result<ResponseBody, ErrorCode> {
        if is_topic_maintenance(&request, image) {
            return send(request).await;
        }
        match self.begin(caller, &request, version, image).await {
            Ok(pending) => {
                let pending = PendingRequest { trigger, ..pending };
                pending.finish_after(send_unless_protected(request, version, image, send)).await
            }
            Err(error) => rejection(&request, version, &error).ok_or(NOT_RECORDED),
        }
    }

    /// Stores the intent of a request if it is a change.
    ///
    /// # Errors
    /// The change must be rejected.
    pub(crate) async fn begin(
        &self,
        caller: Caller,
        request: &RequestBody,
        version: i16,
        image: &MetadataImage,
    ) -> Result<PendingRequest<'_>, NotRecorded> {
        let api = request.api_key();
        let description = Description::new(request, version, image, &self.tokens);
        let priority = match request {
            RequestBody::OffsetCommit(commit) => {
                self.committers.priority(&caller, commit, image, self.recorder.policy())
            }
            _ => Some(priority(request)),
        };
        let category = if is_describe(api) {
            Some(Category::Describe)
        } else {
            (priority.is_some() && !description.is_validation()).then_some(Category::Management)
        };
        let priority = priority.unwrap_or(Priority::Routine);
        let mut pending = PendingRequest {
            audit: self,
            api,
            caller,
            category,
            priority,
            description,
            intent: None,
            retries_before: self.retries(),
            trigger: Trigger::Explicit,
        };
        if category != Some(Category::Management) {
            return Ok(pending);
        }
        let event = pending.event(pending.description.requested(), Outcome::default());
        match self.recorder.begin(event.clone(), priority).await {
            Ok(intent) => pending.intent = intent,
            Err(error) => {
                tracing::warn!(%api, principal = pending.caller.principal, "{error}");
                self.recorder.record(event.with_outcome(Outcome::from_error_code(NOT_RECORDED)));
                return Err(error);
            }
        }
        Ok(pending)
    }
}

impl PendingRequest<'_> {
    async fn finish_after(
        self,
        request: impl Future<Output = Result<ResponseBody, ErrorCode>>,
    ) -> Result<ResponseBody, ErrorCode> {
        let result = request.await;
        self.finish(result.as_ref().map_err(|code| *code)).await;
        result
    }

    /// Records one event for each distinct outcome. For a change, waits until they are on disk.
    pub(crate) async fn finish(self, result: Result<&ResponseBody, ErrorCode>) {
        let mut events = match result {
            Ok(response) => self.events(response),
            Err(code) => {
                // The controller may have lost its leadership after it appended the change.
                let outcome = Outcome { status: Status::Unknown, ..Outcome::from_error_code(code) };
                vec![self.event(self.description.requested(), outcome)]
            }
        };
        if matches!(self.api, ApiKey::OffsetCommit | ApiKey::WriteTxnMarkers) {
            // The authorization checks record the denials of these requests, whoever sends them.
            events.retain(|event| event.outcome.status != Status::Denied);
        }
        let has_failed = |event: &mut Event| event.outcome.status == Status::Failure;
        if self.audit.retries() != self.retries_before {
            // For example, a deletion that an earlier attempt has made fails on the retry.
            for event in &mut events {
                if has_failed(event) {
                    event.outcome.status = Status::Unknown;
                }
            }
        }
        let recorder = &self.audit.recorder;
        if self.trigger == Trigger::Automatic {
            events.extract_if(.., has_failed).for_each(|event| recorder.record(event));
        }
        if self.category == Some(Category::Management) {
            recorder.finish(self.intent, events, self.priority).await;
        } else {
            events.into_iter().for_each(|event| recorder.record(event));
        }
    }

    fn events(&self, response: &ResponseBody) -> Vec<Event> {
        let mut by_code: BTreeMap<i16, Vec<Resource>> = BTreeMap::new();
        for (resource, code) in self.description.outcomes(response) {
            by_code.entry(code).or_default().push(resource);
        }
        let event = |(code, resources)| {
            self.event(resources, Outcome::from_error_code(ErrorCode::from_code(code)))
        };
        by_code.into_iter().map(event).collect()
    }

    fn event(&self, resources: Vec<Resource>, outcome: Outcome) -> Event {
        let mut request = Request::new(&operation(self.api), self.category, resources);
        // No ACL allows a change to the audit topic.
        let is_protected = request.resources.iter().any(|found| found.name == ottla_audit::TOPIC);
        if outcome.status == Status::Denied && !is_protected {
            let operation = required_controller_operation(self.api);
            request.missing_permission = operation.map(|operation| operation.name().to_owned());
        }
        Event::new(Service::Kafka, self.caller.clone(), Action::Request(request))
            .with_outcome(outcome)
    }
}

/// Returns true for a broker's own request about the audit topic or another internal topic.
fn is_topic_maintenance(request: &RequestBody, image: &MetadataImage) -> bool {
    let fields = match request {
        RequestBody::CreateTopics(request) => &request.unknown_tagged_fields,
        RequestBody::IncrementalAlterConfigs(request) => &request.unknown_tagged_fields,
        RequestBody::AlterPartitionReassignments(request) => &request.unknown_tagged_fields,
        _ => return false,
    };
    has_credential(fields, image)
}

/// Returns [`Priority::Repair`] for the requests that can bring the audit topic back online, and
/// for an operator's abort of a hanging transaction.
fn priority(request: &RequestBody) -> Priority {
    match request {
        RequestBody::ElectLeaders(_)
        | RequestBody::AlterPartitionReassignments(_)
        | RequestBody::AlterReplicaLogDirs(_)
        | RequestBody::UnregisterBroker(_)
        | RequestBody::UnregisterController(_)
        | RequestBody::WriteTxnMarkers(_)
        | RequestBody::AddRaftVoter(_)
        | RequestBody::RemoveRaftVoter(_) => Priority::Repair,
        RequestBody::IncrementalAlterConfigs(request) => {
            let is_repair = request.resources.iter().all(|resource| {
                is_about_audit_topic(resource.resource_type, &resource.resource_name)
                    || resource.configs.iter().all(|config| is_placement_setting(&config.name))
            });
            if is_repair { Priority::Repair } else { Priority::Change }
        }
        _ => Priority::Change,
    }
}

/// Returns true for the settings that tools change in order to move replicas.
fn is_placement_setting(name: &str) -> bool {
    name.contains("replication.throttled.")
        || name.starts_with("ottla.balancer.")
        || [OTTLA_DECOMMISSION.name(), "cordoned.log.dirs"].contains(&name)
        || name == "replica.alter.log.dirs.io.max.bytes.per.second"
}
