//! ListTransactions: lists the transactions that this broker coordinates (KIP-664).
//!
//! - v1: filter by duration
//! - v2: filter by transactional ID pattern
//!
//! A client sees only the transactional IDs that it may describe.

use ottla_security::acl::{Operation, ResourceType};
use ottla_transaction_coordinator::{Body, Response, listing_without_coordinator};
use ottla_wire::messages::{ListTransactionsRequest, ListTransactionsResponse};

use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) async fn list_transactions(
    broker: &Broker,
    context: &RequestContext,
    request: ListTransactionsRequest,
) -> ListTransactionsResponse {
    let mut response = listing_without_coordinator(&request);
    for result in broker.transactions.call_all(|| Body::List(request.clone()).into()).await {
        match result {
            // Each coordinator would repeat the same validation errors, so only the states are
            // merged.
            Ok(Response::Listed(part)) => {
                response.transaction_states.extend(part.transaction_states);
            }
            Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
            // An incomplete list would make open transactions appear to have ended.
            Err(code) => {
                return ListTransactionsResponse { error_code: code.code(), ..Default::default() };
            }
        }
    }
    response.transaction_states.retain(|state| {
        let resource = ResourceType::TransactionalId;
        let id = &state.transactional_id;
        context.is_allowed_quietly(broker, Operation::Describe, resource, id)
    });
    response
}
