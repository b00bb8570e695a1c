//! Producer IDs whose epochs are exhausted or nearly exhausted.
//!
//! Bumping an epoch 32,767 times would take too long. Instead, the cases write records directly to
//! the coordinator's log, which it loads after a restart.

use super::terms::*;
use crate::differ::case::Case;
use crate::differ::cases::batches::single;
use crate::differ::cases::terms::{CoordinatorType, text, wait_for_coordinator};
use crate::differ::variables::Variables;
use ottla_wire::messages::transaction_log_value::PartitionsSchema;
use ottla_wire::messages::update_features_request::FeatureUpdateKey;
use ottla_wire::messages::{
    InitProducerIdRequest, TransactionLogKey, TransactionLogValue, TransactionRecordKey,
    TransactionRecordValue, UpdateFeaturesRequest,
};

/// A single partition holds every transactional ID.
pub const SETTINGS: &str = "transaction.state.log.num.partitions=1\n";

const TOPIC: &str = "worn";
/// The client ID that is allowed to write to internal topics.
const ADMIN_CLIENT: &str = "__admin_client";
const STATES: [(&str, i8); 2] = [("Ongoing", 1), ("CompleteCommit", 4)];
/// The last two epochs that a client can be given.
const EPOCHS: [i16; 2] = [i16::MAX - 2, i16::MAX - 1];

/// The action to test on a producer ID.
#[derive(Clone, Copy, Debug)]
enum Act {
    /// Another producer takes over the transactional ID.
    Taken,
    /// The producer reinitializes with an epoch that is this much lower than its latest.
    GoesOn(i16),
    /// A transaction is ended with this EndTxn version.
    Ends(i16, bool),
    /// The next transaction is written and ended under transaction version 1 or 2.
    Writes(i16, bool),
}

/// The last four need `transaction.version` 1 or higher. At level 0, Kafka cannot persist the
/// resulting state, and the transactional ID gets stuck.
const ACTS: [Act; 12] = [
    Act::Taken,
    Act::GoesOn(0),
    Act::GoesOn(1),
    Act::GoesOn(2),
    Act::Ends(END_V1, true),
    Act::Ends(END_V1, false),
    Act::Writes(END_V1, true),
    Act::Writes(END_V1, false),
    Act::Ends(END_V2, true),
    Act::Ends(END_V2, false),
    Act::Writes(END_V2, true),
    Act::Writes(END_V2, false),
];

/// Returns the cases for each `transaction.version` level.
pub fn cases() -> Vec<Case> {
    [2_i16, 1, 0].into_iter().flat_map(cases_for_level).collect()
}

/// A transactional ID with its initial state and the action to test.
struct ExhaustedProducer {
    id: &'static str,
    status: i8,
    epoch: i16,
    act: Act,
}

/// Returns the transactional IDs for one epoch and state.
fn worn(level: i16, epoch: i16, state: &str, status: i8) -> Vec<ExhaustedProducer> {
    let id = |act| {
        // Leaking is fine, because cases live for the whole run.
        let id: &'static str = format!("{level} {epoch} {state} {act:?}").leak();
        ExhaustedProducer { id, status, epoch, act }
    };
    let served = if level == 0 { &ACTS[..8] } else { &ACTS[..] };
    served.iter().copied().map(id).collect()
}

fn cases_for_level(level: i16) -> Vec<Case> {
    let name = format!("producer ids of transaction version {level} wear out");
    let mut first = Case::with_settings(SETTINGS, &name);
    wait_for_coordinator(&mut first, CoordinatorType::Transaction, TOPIC);
    first.topic(TOPIC, 1, &[]);
    first.request(2, "the level", move |_| UpdateFeaturesRequest {
        timeout_ms: 5_000,
        feature_updates: vec![FeatureUpdateKey {
            feature: text("transaction.version"),
            max_version_level: level,
            upgrade_type: 2,
            ..Default::default()
        }],
        ..Default::default()
    });
    let mut producer_ids = 1_000_000 * (i64::from(level) + 1)..;
    let mut cases = Vec::new();
    for epoch in EPOCHS {
        for (state, status) in STATES {
            let name = format!("worn out producer ids: {level}, {epoch}, {state}");
            let mut case = Case::with_settings(SETTINGS, &name);
            for (worn, producer_id) in
                worn(level, epoch, state, status).iter().zip(&mut producer_ids)
            {
                written(&mut first, worn, producer_id, level);
                describe(&mut case, worn.id)
                    .retry_while_busy()
                    .learn(&format!("{}.id", worn.id), "transactionStates[0].producerId")
                    .learn(&format!("{}.epoch", worn.id), "transactionStates[0].producerEpoch");
                acted(&mut case, worn);
            }
            cases.push(case);
        }
    }
    first.restart();
    cases.insert(0, first);
    cases
}

/// Writes the records that the coordinator would have written for a transactional ID.
fn written(case: &mut Case, worn: &ExhaustedProducer, producer_id: i64, level: i16) {
    let is_open = worn.status == 1;
    let partitions =
        PartitionsSchema { topic: text(TOPIC), partition_ids: vec![0], ..Default::default() };
    let value = TransactionLogValue {
        producer_id,
        producer_epoch: worn.epoch,
        transaction_timeout_ms: 60_000,
        transaction_status: worn.status,
        transaction_partitions: Some(if is_open { vec![partitions] } else { Vec::new() }),
        transaction_last_update_timestamp_ms: 1,
        transaction_start_timestamp_ms: if is_open { i64::MAX / 2 } else { -1 },
        client_transaction_version: level,
        ..Default::default()
    };
    let key = TransactionLogKey { transactional_id: text(worn.id) };
    let key = TransactionRecordKey::from(key).encode().expect("the key should encode");
    let value = TransactionRecordValue::from(value).encode(i16::from(level > 0));
    let batch = single(&key, &value.expect("the state should encode"));
    case.request_as(ADMIN_CLIENT, PRODUCE_V1, &format!("{} is written", worn.id), move |_| {
        produce_request(None, "__transaction_state", 0, batch.clone())
    });
}

fn acted(case: &mut Case, worn: &ExhaustedProducer) {
    let id = worn.id;
    match worn.act {
        Act::Taken => {
            case.request(5, "is taken", move |_| init_request(id));
        }
        Act::GoesOn(behind) => {
            case.request(5, "goes on", move |variables| returning(variables, id, behind));
        }
        Act::Ends(version, committed) => {
            case.request(version, "ends", move |variables| {
                end_request(id, own(variables, id), committed)
            });
        }
        Act::Writes(END_V1, committed) => {
            case.request(3, "adds", move |variables| {
                add_request(3, id, own(variables, id), &[(TOPIC, &[0])])
            });
            write(case, PRODUCE_V1, id, WritePosition { topic: TOPIC, index: 0, sequence: 0 });
            case.request(END_V1, "ends", move |variables| {
                end_request(id, own(variables, id), committed)
            });
        }
        Act::Writes(version, committed) => {
            write(case, PRODUCE_V2, id, WritePosition { topic: TOPIC, index: 0, sequence: 0 });
            case.request(version, "ends", move |variables| {
                end_request(id, own(variables, id), committed)
            });
        }
    }
    // The producer retries as if the response had been lost, and then another producer takes over.
    if let Act::Ends(version, committed) | Act::Writes(version, committed) = worn.act {
        case.request(version, "ends again", move |variables| {
            end_request(id, own(variables, id), committed)
        })
        .retry_while_busy();
    }
    describe(case, id).retry_while_busy();
    case.request(5, "the next one comes", move |_| init_request(id)).retry_while_busy();
    describe(case, id);
}

/// Returns an InitProducerId request with the producer's previous ID and epoch.
fn returning(variables: &Variables, id: &str, behind: i16) -> InitProducerIdRequest {
    let (producer_id, producer_epoch) = own(variables, id);
    InitProducerIdRequest {
        producer_id,
        producer_epoch: producer_epoch - behind,
        ..init_request(id)
    }
}
