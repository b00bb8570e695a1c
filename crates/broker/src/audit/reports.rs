//! Accepts the events of standalone servers, which arrive in DescribeCluster requests.
//!
//! A reporter vouches for the users that it names, so only trusted principals may report. The
//! broker encodes each event itself and adds the reporter's identity, and a reported event can
//! never pass for an event of a node.

use ottla_audit::protocol::{AuditRequest, AuditResponse, PastEvent};
use ottla_audit::{Action, Event, Service, TOPIC};
use ottla_audit_recorder::{FailurePolicy, Priority};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::additions::Addition as _;
use ottla_wire::codec::RawTaggedField;

use super::Audit;
use super::description::acl_resource;
use crate::broker::Broker;
use crate::request::RequestContext;

impl RequestContext {
    /// Handles the audit field among a request's tagged fields. Returns the field for the response
    /// if there is such a field and auditing is enabled.
    pub(crate) async fn answer_audit_request(
        &self,
        broker: &Broker,
        fields: &[RawTaggedField],
    ) -> Option<RawTaggedField> {
        let audit = broker.audit().filter(|_| AuditRequest::is_asked_for(fields))?;
        let mut response = AuditResponse {
            rejects_unrecorded: audit.recorder.policy().on_failure == FailurePolicy::Reject,
            ..AuditResponse::default()
        };
        // An empty field only asks whether auditing is enabled.
        if fields.iter().any(|field| field.tag == AuditRequest::TAG && !field.data.is_empty()) {
            match audit.accept(broker, self, fields).await {
                Ok(intent) => response.intent = intent,
                Err(error) => response.error = Some(error),
            }
        }
        Some(response.to_field())
    }
}

impl Audit {
    /// Records a report, and returns the intent's ID if it announces a change.
    async fn accept(
        &self,
        broker: &Broker,
        context: &RequestContext,
        fields: &[RawTaggedField],
    ) -> Result<Option<u64>, String> {
        self.authorize_reporter(broker, context)?;
        let stamp = |event: Event| {
            if event.service == Service::Kafka || matches!(event.action, Action::Lifecycle(_)) {
                return Err("only a node can record the events of a node".to_owned());
            }
            Ok(Event { reported_by: Some(Box::new(context.caller())), ..event })
        };
        match AuditRequest::from_fields(fields) {
            Some(AuditRequest::Begin(event)) => {
                let begun = self.recorder.begin(stamp(event)?, Priority::Change).await;
                return begun.map_err(|error| error.0);
            }
            Some(AuditRequest::Finish { intent, event }) => {
                self.recorder.finish(intent, vec![stamp(event)?], Priority::Change).await;
            }
            Some(AuditRequest::Record(events)) => {
                for PastEvent { event, age_ms } in events {
                    self.recorder.record_past(stamp(event)?, age_ms);
                }
            }
            _ => return Err("the report is malformed or too large".to_owned()),
        }
        Ok(None)
    }

    fn authorize_reporter(&self, broker: &Broker, context: &RequestContext) -> Result<(), String> {
        let principal = context.connection.principal.as_str();
        let is_allowed = if self.reporters.is_empty() {
            context.is_allowed_on_cluster_quietly(broker, Operation::ClusterAction)
        } else {
            self.reporters.iter().any(|reporter| reporter == principal)
        };
        if is_allowed {
            return Ok(());
        }
        let topic = acl_resource(ResourceType::Topic, TOPIC).with_change("report audit events");
        let code = ErrorCode::ClusterAuthorizationFailed;
        self.record_denial(context.caller(), context.api, topic, None, code);
        Err(format!(
            "{principal} may not report audit events; hint: add it to ottla.audit.reporters on \
             the brokers"
        ))
    }
}
