//! InitProducerId with transactional IDs, and EndTxn: epochs, fencing and errors.

use super::terms::*;
use crate::differ::case::Case;
use crate::differ::cases::batches::{Producer, transactional};
use crate::differ::cases::groups::alone;
use crate::differ::cases::terms::text;
use crate::differ::variables::Variables;
use ottla_wire::messages::{FindCoordinatorRequest, InitProducerIdRequest, TxnOffsetCommitRequest};

pub fn cases() -> Vec<Case> {
    vec![
        coordinators(),
        producer_ids(),
        returning(),
        every_version(),
        ends(),
        bumping_ends(),
        fencing(),
    ]
}

fn coordinators() -> Case {
    let mut case = Case::new("coordinators of transactions");
    case.versions("of a transactional id", |_, version| match version {
        0..=3 => FindCoordinatorRequest { key: text("t"), key_type: 1, ..Default::default() },
        _ => FindCoordinatorRequest {
            coordinator_keys: vec![text("t"), text("u"), text("t")],
            key_type: 1,
            ..Default::default()
        },
    });
    // The first requests create the internal topics for transactions and groups.
    init(&mut case, "first-of-all");
    case.request(6, "of a group", |_| FindCoordinatorRequest {
        coordinator_keys: vec![text("first-of-all")],
        ..Default::default()
    })
    .retry_while_busy();
    alone(&mut case, "first-of-all", "first");
    case
}

/// Must run before any group case, while `__consumer_offsets` does not exist yet.
pub fn before_groups() -> Case {
    let mut case = Case::new("transactions before there are groups");
    init(&mut case, "early");
    for version in 0..=4 {
        case.request(version, "adds a group", |variables| {
            add_offsets_request("early", own(variables, "early"), "early-group")
        })
        .retry_while_busy();
    }
    for version in [0, 3, 5] {
        case.request(version, "commits an offset", |variables| {
            let (producer_id, producer_epoch) = own(variables, "early");
            TxnOffsetCommitRequest {
                transactional_id: text("early"),
                group_id: text("early-group"),
                producer_id,
                producer_epoch,
                generation_id_or_member_epoch: -1,
                ..Default::default()
            }
        });
    }
    describe(&mut case, "early");
    end(&mut case, "early", true);
    case
}

fn producer_ids() -> Case {
    let mut case = Case::new("producer ids of transactional ids");
    case.versions("a new transactional id", |_, version| init_request(&format!("new-v{version}")));
    case.versions("the same again", |_, version| init_request(&format!("new-v{version}")));
    for timeout in [0, -1, 1, 900_000, 900_001, i32::MAX, i32::MIN] {
        case.request(5, &format!("a time-out of {timeout}"), move |_| InitProducerIdRequest {
            transaction_timeout_ms: timeout,
            ..init_request(&format!("timeout{timeout}"))
        });
    }
    for (name, producer_id, producer_epoch) in [
        ("an id and epoch that it never had", 7_i64, 3_i16),
        ("an id alone", 7, -1),
        ("an epoch alone", -1, 3),
        ("numbers below -1", -2, -2),
        ("the largest epoch", 7, i16::MAX),
    ] {
        for version in [3, 4, 5] {
            case.request(version, name, move |_| InitProducerIdRequest {
                producer_id,
                producer_epoch,
                ..init_request(&format!("guess {name} {version}"))
            });
        }
    }
    case.request(5, "two phases", |_| InitProducerIdRequest {
        enable2_pc: true,
        ..init_request("two-phases")
    })
    .may_not_fit = true;
    case.request(5, "a long transactional id", |_| init_request(&"t".repeat(30_000)));
    case.request(5, "a transactional id of another alphabet", |_| {
        init_request("\u{e9}\u{1f600}\n\0")
    });
    case
}

/// A producer that reinitializes with its previous ID and epoch (KIP-360).
fn returning() -> Case {
    let mut case = Case::new("a producer that comes back");
    init(&mut case, "back");
    let with = |variables: &Variables, delta_id: i64, delta_epoch: i16| {
        let (producer_id, producer_epoch) = own(variables, "back");
        InitProducerIdRequest {
            producer_id: producer_id + delta_id,
            producer_epoch: producer_epoch + delta_epoch,
            ..init_request("back")
        }
    };
    for version in [2, 3, 4, 5] {
        let name = format!("with another producer id, version {version}");
        case.request(version, &name, move |variables| match version {
            2 => init_request("back"),
            _ => with(variables, 1_000, 0),
        });
    }
    init(&mut case, "back");
    case.request(5, "with an epoch to come", move |variables| with(variables, 0, 1));
    case.request(5, "with an epoch far ahead", move |variables| with(variables, 0, 50));
    case.request(5, "with its own", move |variables| with(variables, 0, 0)).retry_while_busy();
    case.request(3, "with the one before", move |variables| with(variables, 0, -1))
        .retry_while_busy();
    case.request(4, "with the one before", move |variables| with(variables, 0, -1))
        .retry_while_busy();
    init(&mut case, "back");
    case.request(3, "with one long gone", move |variables| with(variables, 0, -2));
    case.request(4, "with one long gone", move |variables| with(variables, 0, -2));
    describe(&mut case, "back");
    case
}

fn every_version() -> Case {
    let mut case = Case::new("transactions in every version");
    case.topic("txn-every", 1, &[]);
    for version in 0..=5_i16 {
        let id: &'static str = EVERY[usize::from(version.unsigned_abs())];
        init(&mut case, id);
        describe(&mut case, id);
        case.request(version, "adds a partition", move |variables| {
            add_request(version, id, own(variables, id), &[("txn-every", &[0])])
        })
        .retry_while_busy();
        let position = WritePosition { topic: "txn-every", index: 0, sequence: 0 };
        write(&mut case, version + 3, id, position);
        case.request(version.min(4), "adds a group", move |variables| {
            add_offsets_request(id, own(variables, id), "txn-every")
        })
        .retry_while_busy();
        describe(&mut case, id);
        case.request(version, "ends", move |variables| {
            end_request(id, own(variables, id), version % 2 == 0)
        })
        .retry_while_busy();
        ended(&mut case, id, version % 2 == 0);
        for isolation in [0, 1] {
            case.request(version + 4, &format!("is read, isolation {isolation}"), move |_| {
                fetch_request("txn-every", 0, 0, isolation)
            });
        }
    }
    case
}

const EVERY: [&str; 6] = ["every-0", "every-1", "every-2", "every-3", "every-4", "every-5"];

fn ends() -> Case {
    let mut case = Case::new("ends of transactions");
    case.topic("txn-ends", 1, &[]);
    init(&mut case, "ends");
    for committed in [true, false] {
        case.versions(&format!("of nobody, {committed}"), move |_, _| {
            end_request("no-such-transaction", (5, 0), committed)
        });
        case.versions(&format!("of an empty id, {committed}"), move |_, _| {
            end_request("", (5, 0), committed)
        });
        case.versions(&format!("of a stranger, {committed}"), move |variables, _| {
            let (id, epoch) = own(variables, "ends");
            end_request("ends", (id + 1_000, epoch), committed)
        });
        for epoch in [-1, 1, 9, i16::MAX, i16::MIN] {
            case.versions(&format!("of epoch {epoch}, {committed}"), move |variables, _| {
                end_request("ends", (producer_id(variables, "ends"), epoch), committed)
            });
        }
        for version in 0..=END_V1 {
            case.request(version, &format!("before it began, {committed}"), move |variables| {
                end_request("ends", own(variables, "ends"), committed)
            });
        }
    }
    for committed in [true, false] {
        add(&mut case, "ends", &[("txn-ends", &[0])]);
        end(&mut case, "ends", committed);
        for again in [true, false] {
            for version in 0..=END_V1 {
                let name = format!("{again} after {committed}");
                case.request(version, &name, move |variables| {
                    end_request("ends", own(variables, "ends"), again)
                })
                .retry_while_busy();
            }
        }
    }
    case
}

/// KIP-890: every commit or abort bumps the epoch.
fn bumping_ends() -> Case {
    let mut case = Case::new("ends that bump the epoch");
    case.topic("txn-bumps", 1, &[]);
    init(&mut case, "bumps");
    for committed in [true, false] {
        let name = if committed { "commits nothing" } else { "aborts nothing" };
        case.request(END_V2, name, move |variables| {
            end_request("bumps", own(variables, "bumps"), committed)
        });
    }
    init(&mut case, "bumps");
    for committed in [true, false] {
        write(
            &mut case,
            PRODUCE_V2,
            "bumps",
            WritePosition { topic: "txn-bumps", index: 0, sequence: 0 },
        );
        describe(&mut case, "bumps");
        end_and_bump(&mut case, "bumps", committed);
        for again in [true, false] {
            let before = format!("the epoch before ends again, {again} after {committed}");
            case.request(END_V2, &before, move |variables| {
                let (id, epoch) = own(variables, "bumps");
                end_request("bumps", (id, epoch - 1), again)
            })
            .retry_while_busy();
            let old = format!("the epoch before ends again, {again} after {committed}, old");
            case.request(END_V1, &old, move |variables| {
                let (id, epoch) = own(variables, "bumps");
                end_request("bumps", (id, epoch - 1), again)
            })
            .retry_while_busy();
        }
        let new = format!("commits nothing after {committed}");
        case.request(END_V2, &new, move |variables| {
            end_request("bumps", own(variables, "bumps"), true)
        })
        .retry_while_busy();
        init(&mut case, "bumps");
        let new = format!("aborts nothing after {committed}");
        case.request(END_V2, &new, move |variables| {
            end_request("bumps", own(variables, "bumps"), false)
        })
        .retry_while_busy()
        .learn("bumps.epoch", "producerEpoch");
        describe(&mut case, "bumps");
    }
    case.request(3, "mixes the versions: adds", |variables| {
        add_request(3, "bumps", own(variables, "bumps"), &[("txn-bumps", &[0])])
    })
    .retry_while_busy();
    end_and_bump(&mut case, "bumps", true);
    case
}

/// A second producer takes over a transactional ID.
fn fencing() -> Case {
    let mut case = Case::new("fenced producers");
    case.topic("txn-fence", 1, &[]);
    init(&mut case, "fence");
    add(&mut case, "fence", &[("txn-fence", &[0])]);
    write(
        &mut case,
        PRODUCE_V1,
        "fence",
        WritePosition { topic: "txn-fence", index: 0, sequence: 0 },
    );
    let old = |variables: &Variables| {
        let (id, epoch) = own(variables, "fence");
        (id, epoch - 1)
    };
    case.request(5, "the second comes while a transaction is open", |_| init_request("fence"));
    init(&mut case, "fence");
    describe(&mut case, "fence");
    for version in 0..=5_i16 {
        case.request(version, "the first adds", move |variables| {
            add_request(version, "fence", old(variables), &[("txn-fence", &[0])])
        });
        case.request(version.min(4), "the first adds a group", move |variables| {
            add_offsets_request("fence", old(variables), "fenced-group")
        });
        case.request(version, "the first commits", move |variables| {
            end_request("fence", old(variables), true)
        });
        case.request(version + 3, "the first writes", move |variables| {
            let (id, epoch) = old(variables);
            let batch = transactional(1, Producer { id, epoch, sequence: 2 });
            produce_request(Some("fence"), "txn-fence", 0, batch)
        });
        if version >= 3 {
            case.request(version, "the first wants a new epoch", move |variables| {
                let (producer_id, producer_epoch) = own(variables, "fence");
                InitProducerIdRequest {
                    producer_id,
                    producer_epoch: producer_epoch - 2,
                    ..init_request("fence")
                }
            });
        }
    }
    for isolation in [0, 1] {
        case.request(12, &format!("is read, isolation {isolation}"), move |_| {
            fetch_request("txn-fence", 0, 0, isolation)
        });
    }
    case
}
