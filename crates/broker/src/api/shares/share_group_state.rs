//! InitializeShareGroupState, ReadShareGroupState, WriteShareGroupState, DeleteShareGroupState and
//! ReadShareGroupStateSummary: the requests that brokers send to this broker's share coordinators.
//!
//! Version 1 of WriteShareGroupState and ReadShareGroupStateSummary adds the delivery-complete
//! count.
//!
//! As in Kafka, these APIs work regardless of the `share.version` level.

use ottla_security::acl::Operation;
use ottla_share_coordinator::StateRequest;
use ottla_wire::ErrorCode;

use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) async fn share_group_state<R: StateRequest>(
    broker: &Broker,
    context: &RequestContext,
    request: R,
) -> R::Response {
    if context.is_allowed_on_cluster(broker, Operation::ClusterAction) {
        return broker.shares.handle(request).await;
    }
    let code = ErrorCode::ClusterAuthorizationFailed;
    let (group_id, parts) = request.into_parts();
    let rejected = parts.into_iter().map(|(topic_id, part)| {
        let partition = R::key(&group_id, topic_id, &part).partition;
        (topic_id, R::error_outcome(partition, code, code.message().to_owned()))
    });
    R::response(rejected.collect())
}
