//! AddOffsetsToTxn, versions 0 to 4.
//!
//! Adds a group's `__consumer_offsets` partition to a transaction that is about to commit offsets.
//!
//! - v2: `PRODUCER_FENCED`
//! - v4: `TRANSACTION_ABORTABLE`

use std::collections::BTreeSet;

use ottla_coordinator_runtime::partition_for;
use ottla_ids::ProducerEpoch;
use ottla_security::acl::{Operation, ResourceType};
use ottla_transaction_coordinator::{Body, Partitions, Producer, Response};
use ottla_wire::ErrorCode;
use ottla_wire::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};

use super::transaction_call::{call_coordinator, downgrade_fenced_error, is_allowed};
use crate::broker::Broker;
use crate::internal_topics::OFFSETS_TOPIC;
use crate::request::RequestContext;

const FIRST_VERSION_WITH_FENCED: i16 = 2;

pub(crate) async fn add_offsets_to_txn(
    broker: &Broker,
    context: &RequestContext,
    request: AddOffsetsToTxnRequest,
) -> AddOffsetsToTxnResponse {
    let respond = |code: ErrorCode| AddOffsetsToTxnResponse {
        error_code: code.code(),
        ..AddOffsetsToTxnResponse::default()
    };
    if !is_allowed(broker, context, Operation::Write, &request.transactional_id) {
        return respond(ErrorCode::TransactionalIdAuthorizationFailed);
    }
    if !context.is_allowed(broker, Operation::Read, ResourceType::Group, &request.group_id) {
        return respond(ErrorCode::GroupAuthorizationFailed);
    }
    // A group's partition can be computed even before the offsets topic exists.
    let index = broker.groups.partition_of(&request.group_id).unwrap_or_else(|| {
        partition_for(&request.group_id, broker.settings().offsets_partitions.max(1))
    });
    let code = add(broker, request, index).await;
    let is_old_client = context.version < FIRST_VERSION_WITH_FENCED;
    let code = if is_old_client { downgrade_fenced_error(code) } else { code };
    respond(code)
}

async fn add(broker: &Broker, request: AddOffsetsToTxnRequest, index: i32) -> ErrorCode {
    let transactional_id = request.transactional_id;
    let producer = Producer {
        transactional_id: transactional_id.clone(),
        producer_id: request.producer_id,
        producer_epoch: ProducerEpoch(request.producer_epoch),
    };
    let partitions = Partitions::from([(OFFSETS_TOPIC.to_owned(), BTreeSet::from([index]))]);
    // Clients using `transaction.version` 2 do not send this request, because the offset commit
    // adds the partition.
    let body = Body::AddPartitions { producer, partitions, client_version: 0 };
    match call_coordinator(broker, &transactional_id, body).await {
        Ok(Response::Added(code)) | Err(code) => code,
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
    }
}
