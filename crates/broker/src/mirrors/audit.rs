//! Records changes to mirrors in the audit log and in the broker's recent activity.
//!
//! An event includes neither a mirror's settings nor the reason for a rejection, which can quote them.

use ottla_audit::{Category, Event, Outcome, Resource, Service, snake_case};
use ottla_audit_recorder::Priority;
use ottla_mirror::command::Action;
use ottla_mirror::protocol::{Request, RequestError, Response};
use ottla_security::acl::Operation;
use ottla_wire::ErrorCode;

use crate::audit::NOT_RECORDED;
use crate::{Broker, RequestContext};

/// A request that requires Alter on the cluster.
pub(super) struct AuditedRequest<'a> {
    broker: &'a Broker,
    context: &'a RequestContext,
    /// For example, `PromoteClusterMirror`.
    name: String,
    mirror: Resource,
    /// False for a request that is recorded only if it is denied.
    is_change: bool,
}

impl<'a> AuditedRequest<'a> {
    /// Returns `None` for a request that only describes mirrors.
    pub(super) fn new(
        broker: &'a Broker,
        context: &'a RequestContext,
        request: &Request,
    ) -> Option<Self> {
        let (verb, mirror, is_change) = match request {
            Request::Create { mirror, .. } => ("Create", mirror, true),
            Request::Alter { mirror, .. } => ("Alter", mirror, true),
            Request::Delete { mirror } => ("Delete", mirror, true),
            Request::Apply { mirror, action, .. } => (verb(*action), mirror, true),
            Request::Sync { mirror, .. } => ("Sync", mirror, false),
            Request::Verify { mirror, .. } | Request::VerifyRecords { mirror, .. } => {
                ("Verify", mirror, false)
            }
            Request::Preview { mirror, .. } => ("Preview", mirror, false),
            Request::List
            | Request::Describe { .. }
            | Request::Lineage { .. }
            | Request::InheritedAcls { .. } => return None,
        };
        let topics = match request {
            Request::Apply { patterns, .. } => format!(", topics: {}", patterns.join(",")),
            _ => String::new(),
        };
        let change = format!("{} mirror {mirror}{topics}", verb.to_ascii_lowercase());
        let mirror = Resource::new("cluster_mirror", mirror).with_change(change);
        Some(Self { broker, context, name: format!("{verb}ClusterMirror"), mirror, is_change })
    }

    /// Records that the client lacks the permission.
    pub(super) fn record_denial(&self) {
        self.record_refusal(ErrorCode::ClusterAuthorizationFailed);
    }

    /// Runs `handle` between the record of its intent and the record of its outcome.
    pub(super) async fn record(
        &self,
        handle: impl Future<Output = Result<Response, RequestError>>,
    ) -> Result<Response, RequestError> {
        if !self.is_change {
            return handle.await;
        }
        let mut intent = None;
        if let Some(audit) = self.broker.audit() {
            let result = audit.recorder.begin(self.event(None), Priority::Change).await;
            intent = result.map_err(|error| {
                self.record_refusal(NOT_RECORDED);
                RequestError::Rejected(error.to_string())
            })?;
        }
        let result = handle.await;
        let code = match &result {
            Ok(_) => ErrorCode::None,
            Err(RequestError::Denied) => ErrorCode::ClusterAuthorizationFailed,
            Err(RequestError::Rejected(_)) => ErrorCode::InvalidRequest,
            Err(RequestError::Unavailable(_)) => ErrorCode::RequestTimedOut,
        };
        self.record_activity(code);
        if let Some(audit) = self.broker.audit() {
            audit.recorder.finish(intent, vec![self.event(Some(code))], Priority::Change).await;
        }
        result
    }

    fn record_refusal(&self, code: ErrorCode) {
        self.record_activity(code);
        if let Some(audit) = self.broker.audit() {
            audit.recorder.record(self.event(Some(code)));
        }
    }

    fn record_activity(&self, code: ErrorCode) {
        let requester = self.context.requester();
        self.broker.activity.record_cluster_change(
            requester,
            &self.name,
            &self.mirror.change,
            code,
        );
    }

    /// Returns the event for an outcome, or for the intent if `code` is `None`.
    fn event(&self, code: Option<ErrorCode>) -> Event {
        let is_denied = code == Some(ErrorCode::ClusterAuthorizationFailed);
        let request = ottla_audit::Request {
            operation: snake_case(&self.name),
            category: self.is_change.then_some(Category::Management),
            resources: vec![self.mirror.clone()],
            missing_permission: is_denied.then(|| Operation::Alter.name().to_owned()),
        };
        Event::new(Service::Kafka, self.context.caller(), ottla_audit::Action::Request(request))
            .with_outcome(code.map(Outcome::from_error_code).unwrap_or_default())
    }
}

fn verb(action: Action) -> &'static str {
    match action {
        Action::Start => "Start",
        Action::Pause => "Pause",
        Action::Resume => "Resume",
        Action::Recover => "Recover",
        Action::Stop => "Stop",
        Action::Promote => "Promote",
    }
}
