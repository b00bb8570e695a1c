//! Group explanations, an opt-in protocol extension to the describe APIs.

use std::collections::BTreeSet;

use ottla_coordinator_runtime::consumer_lag;
use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::GroupExplanation;
use ottla_wire::codec::RawTaggedField;

use crate::broker::Broker;
use crate::request::RequestContext;

/// The explanations in a response.
pub(super) struct Explanations {
    is_requested: bool,
    /// Groups already explained. A group listed several times is explained only once.
    explained: BTreeSet<String>,
}

/// A group's explanation.
pub(super) struct OptionalExplanation(Option<RawTaggedField>);

impl Explanations {
    pub(super) fn from_tagged_fields(fields: &[RawTaggedField]) -> Self {
        Self { is_requested: GroupExplanation::is_asked_for(fields), explained: BTreeSet::new() }
    }

    pub(super) async fn explain(
        &mut self,
        broker: &Broker,
        context: &RequestContext,
        group_id: &str,
    ) -> OptionalExplanation {
        if !self.is_requested || !self.explained.insert(group_id.to_owned()) {
            return OptionalExplanation(None);
        }
        let body = Body::ExplainGroup(group_id.to_owned());
        let Ok(Response::GroupExplained(Some(mut explanation))) =
            context.call_group(broker, group_id, body).await
        else {
            return OptionalExplanation(None);
        };
        explanation.topics.retain(|topic| {
            context.is_allowed_quietly(
                broker,
                Operation::Describe,
                ResourceType::Topic,
                &topic.name,
            )
        });
        for topic in &mut explanation.topics {
            for offset in &mut topic.offsets {
                let partition = offset.partition;
                let committed = Some(offset.offset);
                let lag = consumer_lag(&broker.replicas, &topic.name, partition, committed);
                offset.lag = lag.unwrap_or(offset.lag);
            }
        }
        OptionalExplanation(explanation.field().ok())
    }
}

impl OptionalExplanation {
    /// Adds the explanation, if there is one, to a described group's tagged fields.
    pub(super) fn add_to(&self, fields: &mut Vec<RawTaggedField>) {
        fields.extend(self.0.clone());
    }
}
