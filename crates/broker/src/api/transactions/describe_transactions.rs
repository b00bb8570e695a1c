//! DescribeTransactions, version 0 (KIP-664).
//!
//! Topics that the client may not describe are omitted.

use futures_util::stream::{self, StreamExt};
use ottla_security::acl::{Operation, ResourceType};
use ottla_transaction_coordinator::{Body, Response};
use ottla_wire::ErrorCode;
use ottla_wire::messages::describe_transactions_response::TransactionState;
use ottla_wire::messages::{DescribeTransactionsRequest, DescribeTransactionsResponse};

use super::transaction_call::{call_coordinator, is_allowed};
use crate::broker::Broker;
use crate::request::RequestContext;

/// Maximum number of concurrent coordinator lookups. A lookup can wait for a commit, so running
/// them concurrently overlaps the waits.
const CONCURRENCY_MAX: usize = 1_000;

/// Describes the state of each transactional ID in the request.
pub(crate) async fn describe_transactions(
    broker: &Broker,
    context: &RequestContext,
    request: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    let ids = request.transactional_ids.into_iter();
    let described = stream::iter(ids.map(|id| describe(broker, context, id)));
    let transaction_states = described.buffered(CONCURRENCY_MAX).collect().await;
    DescribeTransactionsResponse { transaction_states, ..Default::default() }
}

async fn describe(
    broker: &Broker,
    context: &RequestContext,
    transactional_id: String,
) -> TransactionState {
    let body = Body::Describe { transactional_id: transactional_id.clone() };
    let described = if is_allowed(broker, context, Operation::Describe, &transactional_id) {
        call_coordinator(broker, &transactional_id, body).await
    } else {
        Err(ErrorCode::TransactionalIdAuthorizationFailed)
    };
    match described {
        Ok(Response::Described(mut state)) => {
            state.topics.retain(|topic| {
                context.is_allowed_quietly(
                    broker,
                    Operation::Describe,
                    ResourceType::Topic,
                    &topic.topic,
                )
            });
            state
        }
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => TransactionState {
            error_code: code.code(),
            transactional_id,
            ..TransactionState::default()
        },
    }
}
