//! Authorizes the requests for cluster mirrors, and passes them to the service that runs the mirrors.

mod audit;

use std::fmt;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_metadata::{Changes, MetadataImage};
use ottla_mirror::Tagged;
use ottla_mirror::protocol::{Call, Reply, Request, RequestError, Response};
use ottla_mirror::state::MirrorPartition;
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::TopicIdPartition;
use ottla_wire::codec::RawTaggedField;

use self::audit::AuditedRequest;
use crate::{Broker, RequestContext};

/// Runs a broker's mirrors.
pub trait MirrorService: Send + Sync {
    /// Signals that the broker has applied a metadata change.
    fn metadata_changed(&self);

    /// Handles an authorized request.
    fn handle(&self, call: Call) -> BoxFuture<'_, Result<Response, RequestError>>;

    /// Writes the mirrors' metrics.
    ///
    /// # Errors
    /// Fails if the output cannot be written.
    fn write_metrics(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result;
}

impl Broker {
    pub(crate) fn mirror_service(&self) -> Option<Arc<dyn MirrorService>> {
        self.mirrors.get()?.upgrade()
    }
}

/// Returns the reply to the mirror request among a request's tagged fields, if there is one.
pub(crate) async fn respond(
    broker: &Broker,
    context: &RequestContext,
    fields: &[RawTaggedField],
) -> Option<RawTaggedField> {
    let result = match Call::find(fields)? {
        Ok(call) => handle(broker, context, call).await,
        Err(message) => Err(RequestError::Rejected(message)),
    };
    Some(Reply { offset: broker.image().provenance.offset, result }.field())
}

async fn handle(
    broker: &Broker,
    context: &RequestContext,
    call: Call,
) -> Result<Response, RequestError> {
    match AuditedRequest::new(broker, context, &call.request) {
        None if may_describe(broker, context, &call.request) => serve(broker, call).await,
        None => Err(RequestError::Denied),
        Some(request) if context.is_allowed_on_cluster_unaudited(broker, Operation::Alter) => {
            request.record(serve(broker, call)).await
        }
        Some(request) => {
            request.record_denial();
            Err(RequestError::Denied)
        }
    }
}

/// Describe on a topic is enough for its lineage, which a schema registry asks for.
fn may_describe(broker: &Broker, context: &RequestContext, request: &Request) -> bool {
    let is_allowed = |topic: &String| {
        context.is_allowed_quietly(broker, Operation::Describe, ResourceType::Topic, topic)
    };
    matches!(request, Request::Lineage { topics } if topics.iter().all(is_allowed))
        || context.is_allowed_on_cluster(broker, Operation::Describe)
}

async fn serve(broker: &Broker, call: Call) -> Result<Response, RequestError> {
    let stopping = || RequestError::Unavailable("The broker is shutting down.".to_owned());
    broker.mirror_service().ok_or_else(stopping)?.handle(call).await
}

/// Returns true if a changed topic is or was mirrored.
pub(crate) fn changes_mirrored_topic(changes: &Changes, image: &MetadataImage) -> bool {
    changes
        .topics
        .keys()
        .any(|id| MirrorPartition::find(image, TopicIdPartition::new(*id, 0)).is_some())
}
