//! Group explanations, an opt-in protocol extension to the describe APIs.

use std::collections::BTreeSet;

use ottla_coordinator_runtime::lag_behind;
use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::GroupExplanation;
use ottla_wire::codec::RawTaggedField;

use crate::broker::Broker;
use crate::request::RequestContext;

/// The explanations in one response.
pub(super) struct Explanations {
    is_asked_for: bool,
    /// Groups already explained. A group listed several times is explained only once.
    explained: BTreeSet<String>,
}

/// The explanation of one group.
pub(super) struct Explained(Option<RawTaggedField>);

impl Explanations {
    pub(super) fn of(fields: &[RawTaggedField]) -> Self {
        Self { is_asked_for: GroupExplanation::is_asked_for(fields), explained: BTreeSet::new() }
    }

    pub(super) async fn of_group(
        &mut self,
        broker: &Broker,
        context: &RequestContext,
        group_id: &str,
    ) -> Explained {
        if !self.is_asked_for || !self.explained.insert(group_id.to_owned()) {
            return Explained(None);
        }
        let body = Body::ExplainGroup(group_id.to_owned());
        let Ok(Response::GroupExplained(Some(mut explanation))) =
            context.ask_group(broker, group_id, body).await
        else {
            return Explained(None);
        };
        explanation.topics.retain(|topic| {
            context.may(broker, Operation::Describe, ResourceType::Topic, &topic.name)
        });
        for topic in &mut explanation.topics {
            for offset in &mut topic.offsets {
                let partition = offset.partition;
                let committed = offset.offset;
                let lag = lag_behind(&broker.replicas, &topic.name, partition, committed);
                offset.lag = lag.unwrap_or(offset.lag);
            }
        }
        Explained(explanation.field().ok())
    }
}

impl Explained {
    /// Adds the explanation, if there is one, to a described group's tagged fields.
    pub(super) fn add_to(&self, fields: &mut Vec<RawTaggedField>) {
        fields.extend(self.0.clone());
    }
}
