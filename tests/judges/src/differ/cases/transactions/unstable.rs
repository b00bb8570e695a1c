//! Unstable API versions for two-phase commit (KIP-939), and transaction timeouts.

use super::terms::*;
use crate::differ::case::Case;
use crate::differ::cases::terms::{CoordinatorType, text, wait_for_coordinator};
use crate::differ::variables::Variables;
use ottla_wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ottla_wire::messages::{
    ApiVersionsRequest, InitProducerIdRequest, ListTransactionsRequest, TxnOffsetCommitRequest,
};

const INIT: i16 = 6;
const TOPIC: &str = "two-phases";

/// Returns the cases for servers with unstable API versions, two-phase commit and frequent timeout
/// checks.
pub fn cases(settings: &'static str) -> Vec<Case> {
    vec![listed(settings), two_phases(settings), late(settings)]
}

fn listed(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "api versions with unstable ones");
    case.versions("are listed", |_, version| ApiVersionsRequest {
        client_software_name: if version < 3 { String::new() } else { text("differ") },
        client_software_version: if version < 3 { String::new() } else { text("1") },
        ..Default::default()
    });
    case
}

fn two_phases(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "transactions of two phases");
    case.topic(TOPIC, 1, &[]);
    let requested = |id: &str, timeout_ms, enable2_pc, keep_prepared_txn| InitProducerIdRequest {
        transaction_timeout_ms: timeout_ms,
        enable2_pc,
        keep_prepared_txn,
        ..init_request(id)
    };
    wait_for_coordinator(&mut case, CoordinatorType::Transaction, "two");
    for (timeout_ms, two) in
        [(60_000, false), (60_000, true), (0, true), (i32::MAX, true), (i32::MAX, false)]
    {
        let name = format!("in {timeout_ms} ms, two phases {two}");
        case.request(INIT, &name, move |_| requested("two", timeout_ms, two, false))
            .retry_while_busy();
    }
    case.request(INIT, "keeps what an empty id has", move |_| requested("", 60_000, true, true));
    case.request(INIT, "two phases", move |_| requested("two", 0, true, false))
        .retry_while_busy()
        .learn("two.id", "producerId")
        .learn("two.epoch", "producerEpoch");
    describe(&mut case, "two");
    write(&mut case, PRODUCE_V2, "two", WritePosition { topic: TOPIC, index: 0, sequence: 0 });
    describe(&mut case, "two");
    end_and_bump(&mut case, "two", true);
    write(&mut case, PRODUCE_V2, "two", WritePosition { topic: TOPIC, index: 0, sequence: 0 });
    case.request(INIT, "another comes", move |_| requested("two", 0, true, false));
    case.request(INIT, "another has come", move |_| requested("two", 0, true, false))
        .retry_while_busy()
        .learn("two.epoch", "producerEpoch");
    describe(&mut case, "two");
    case
}

/// KIP-588: after its transaction times out, a producer continues with a new epoch.
fn late(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "transactions that take too long");
    case.topic(LATE, 1, &[]);
    wait_for_coordinator(&mut case, CoordinatorType::Transaction, "late-1");
    wait_for_coordinator(&mut case, CoordinatorType::Group, "late-group");
    for (id, version, init_version) in [
        ("late-1", PRODUCE_V1, 5),
        ("late-2", PRODUCE_V2, 5),
        ("late-3", PRODUCE_V1, 3),
        ("late-4", PRODUCE_V2, 4),
    ] {
        case.request(init_version, &format!("{id} gets its producer id"), move |_| {
            InitProducerIdRequest { transaction_timeout_ms: 1_000, ..init_request(id) }
        })
        .retry_while_busy()
        .learn(&format!("{id}.id"), "producerId")
        .learn(&format!("{id}.epoch"), "producerEpoch");
        if version == PRODUCE_V1 {
            add(&mut case, id, &[(LATE, &[0])]);
        } else {
            write(&mut case, version, id, WritePosition { topic: LATE, index: 0, sequence: 0 });
        }
        ended(&mut case, id, false);
        too_late(&mut case, id, version);
        resume_with_new_epoch(&mut case, id, version, init_version);
    }
    for isolation in [0, 1] {
        case.request(12, &format!("is read, isolation {isolation}"), move |_| {
            fetch_request(LATE, 0, 0, isolation)
        });
    }
    case.request(1, "what takes long", |_| ListTransactionsRequest {
        duration_filter: 0,
        ..Default::default()
    });
    case
}

const LATE: &str = "late";

/// Sends requests as a producer that does not yet know its transaction has timed out.
fn too_late(case: &mut Case, id: &'static str, version: i16) {
    let sequence = if version == PRODUCE_V1 { 0 } else { 2 };
    for version in [3, 9, PRODUCE_V1, PRODUCE_V2] {
        write(case, version, id, WritePosition { topic: LATE, index: 0, sequence });
    }
    case.versions(&format!("{id} adds"), move |variables, version| {
        add_request(version, id, own(variables, id), &[(LATE, &[0])])
    });
    case.versions(&format!("{id} adds a group"), move |variables, _| {
        add_offsets_request(id, own(variables, id), "late-group")
    });
    for version in 0..=5 {
        case.request(version, &format!("{id} commits offsets"), move |variables| {
            let (producer_id, producer_epoch) = own(variables, id);
            TxnOffsetCommitRequest {
                transactional_id: text(id),
                group_id: text("late-group"),
                producer_id,
                producer_epoch,
                generation_id_or_member_epoch: -1,
                topics: vec![TxnOffsetCommitRequestTopic {
                    name: text(LATE),
                    partitions: vec![TxnOffsetCommitRequestPartition::default()],
                    ..Default::default()
                }],
                ..Default::default()
            }
        });
    }
    for committed in [true, false] {
        case.versions(&format!("{id} ends, {committed}"), move |variables, _| {
            end_request(id, own(variables, id), committed)
        });
    }
}

/// The producer gets a new epoch and writes. Requests with its old epoch are rejected.
fn resume_with_new_epoch(case: &mut Case, id: &'static str, version: i16, init_version: i16) {
    let with = move |variables: &Variables, behind: i16| {
        let (producer_id, producer_epoch) = own(variables, id);
        InitProducerIdRequest {
            producer_id,
            producer_epoch: producer_epoch - behind,
            ..init_request(id)
        }
    };
    case.request(init_version, &format!("{id} goes on"), move |variables| with(variables, 0))
        .learn(&format!("{id}.id"), "producerId")
        .learn(&format!("{id}.epoch"), "producerEpoch");
    describe(case, id);
    if version == PRODUCE_V1 {
        add(case, id, &[(LATE, &[0])]);
    }
    write(case, version, id, WritePosition { topic: LATE, index: 0, sequence: 0 });
    if version == PRODUCE_V1 {
        end(case, id, true);
    } else {
        end_and_bump(case, id, true);
    }
    for behind in [1, 2, 3] {
        for version in [3, 4, 5] {
            case.request(
                version,
                &format!("{id} with an epoch {behind} behind"),
                move |variables| with(variables, behind),
            );
        }
    }
    describe(case, id);
}
