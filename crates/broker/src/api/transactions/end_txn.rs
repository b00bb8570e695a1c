//! EndTxn, versions 0 to 5.
//!
//! - v2: `PRODUCER_FENCED`
//! - v4: `TRANSACTION_ABORTABLE`
//! - v5: ending a transaction bumps the producer epoch, and the response contains the new epoch
//!   (KIP-890)

use ottla_ids::ProducerEpoch;
use ottla_mirror::state::{Mirror, MirrorTopic, Stored};
use ottla_security::acl::Operation;
use ottla_transaction_coordinator::{Body, EPOCH_PER_TRANSACTION, Producer, Response};
use ottla_wire::ErrorCode;
use ottla_wire::messages::{EndTxnRequest, EndTxnResponse};
use ottla_wire::records::ProducerIdAndEpoch;

use super::transaction_call::{call_coordinator, downgrade_fenced_error, is_allowed};
use crate::broker::Broker;
use crate::request::RequestContext;

const FIRST_VERSION_WITH_FENCED: i16 = 2;
const FIRST_VERSION_WITH_ABORTABLE: i16 = 4;
const FIRST_VERSION_WITH_EPOCHS: i16 = 5;

pub(crate) async fn end_txn(
    broker: &Broker,
    context: &RequestContext,
    request: EndTxnRequest,
) -> EndTxnResponse {
    if !is_allowed(broker, context, Operation::Write, &request.transactional_id) {
        let error_code = ErrorCode::TransactionalIdAuthorizationFailed.code();
        return EndTxnResponse { error_code, ..EndTxnResponse::default() };
    }
    if request.committed && includes_mirrored_topic(broker, &request.transactional_id).await {
        let is_new_client = context.version >= FIRST_VERSION_WITH_ABORTABLE;
        let code = if is_new_client {
            ErrorCode::TransactionAbortable
        } else {
            ErrorCode::InvalidTxnState
        };
        return EndTxnResponse { error_code: code.code(), ..EndTxnResponse::default() };
    }
    let has_epochs = context.version >= FIRST_VERSION_WITH_EPOCHS;
    let body = Body::End {
        producer: Producer {
            transactional_id: request.transactional_id.clone(),
            producer_id: request.producer_id,
            producer_epoch: ProducerEpoch(request.producer_epoch),
        },
        is_commit: request.committed,
        client_version: if has_epochs { EPOCH_PER_TRANSACTION } else { 0 },
    };
    let ended = match call_coordinator(broker, &request.transactional_id, body).await {
        Ok(Response::Producer(ended)) => ended,
        Err(code) => Err(code),
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
    };
    let (code, producer) = match ended {
        Ok(producer) => (ErrorCode::None, producer),
        Err(code) => (code, ProducerIdAndEpoch::NONE),
    };
    let is_old_client = context.version < FIRST_VERSION_WITH_FENCED;
    let code = if is_old_client { downgrade_fenced_error(code) } else { code };
    EndTxnResponse {
        error_code: code.code(),
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        ..EndTxnResponse::default()
    }
}

/// Returns true if a topic of an open transaction has been mirrored back, which has aborted or
/// truncated the transaction's records in that topic.
async fn includes_mirrored_topic(broker: &Broker, transactional_id: &str) -> bool {
    if Mirror::all(&broker.image()).is_empty() {
        return false;
    }
    let body = Body::Describe { transactional_id: transactional_id.to_owned() };
    let Ok(Response::Described(state)) = call_coordinator(broker, transactional_id, body).await
    else {
        return false;
    };
    state.transaction_state == "Ongoing"
        && state
            .topics
            .iter()
            .any(|topic| MirrorTopic::writer(&broker.image(), &topic.topic).is_some())
}
