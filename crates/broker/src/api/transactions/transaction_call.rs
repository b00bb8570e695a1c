//! Helpers shared by the transaction APIs, including the call to the coordinator, which supplies a
//! new producer ID on demand.

use ottla_security::acl::{Operation, ResourceType};
use ottla_transaction_coordinator::{Body, Partitions, Request, Response};
use ottla_wire::ErrorCode;
use ottla_wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;

use crate::broker::Broker;
use crate::request::RequestContext;

/// Returns true if the client may perform `operation` on a transactional ID.
pub(super) fn is_allowed(
    broker: &Broker,
    context: &RequestContext,
    operation: Operation,
    transactional_id: &str,
) -> bool {
    context.is_allowed(broker, operation, ResourceType::TransactionalId, transactional_id)
}

/// Sends a request to the coordinator for `transactional_id`.
pub(super) async fn call_coordinator(
    broker: &Broker,
    transactional_id: &str,
    body: Body,
) -> Result<Response, ErrorCode> {
    let mut fresh_producer_id = None;
    loop {
        let request = Request { body: body.clone(), fresh_producer_id };
        match broker.transactions.call(transactional_id, request).await? {
            Response::NeedsProducerId => {
                fresh_producer_id = Some(broker.producer_ids.next(broker).await?);
            }
            response => return Ok(response),
        }
    }
}

/// Translates an error code for clients that predate `PRODUCER_FENCED`.
pub(super) fn downgrade_fenced_error(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        code => code,
    }
}

/// Collects a request's partitions, skipping empty topics.
pub(super) fn partitions(topics: &[AddPartitionsToTxnTopic]) -> Partitions {
    let mut partitions = Partitions::new();
    for topic in topics.iter().filter(|topic| !topic.partitions.is_empty()) {
        let known = partitions.entry(topic.name.clone()).or_default();
        known.extend(topic.partitions.iter().copied());
    }
    partitions
}
