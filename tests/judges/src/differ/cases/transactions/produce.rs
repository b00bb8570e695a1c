//! Transactional produce requests, and errors for the wrong producer, transaction state or batch
//! type.

use super::terms::*;
use crate::differ::case::Case;
use crate::differ::cases::batches::{Producer, changed, plain, sequenced, transactional};
use crate::differ::variables::Variables;
use bytes::Bytes;
use ottla_wire::messages::produce_request::PartitionProduceData;
use ottla_wire::{
    Records, messages::DescribeProducersRequest, messages::describe_producers_request::TopicRequest,
};

pub fn cases() -> Vec<Case> {
    vec![unregistered(), implicit(), mixed(), wrong_batches(), open_producers()]
}

const TOPIC: &str = "txn-write";

fn batch(variables: &Variables, name: &str, epoch_delta: i16, sequence: i32) -> Bytes {
    let (id, epoch) = own(variables, name);
    transactional(1, Producer { id, epoch: epoch + epoch_delta, sequence })
}

/// With transaction version 1, a producer must add its partitions first.
fn unregistered() -> Case {
    let mut case = Case::new("writes to partitions that were not added");
    case.topic(TOPIC, 3, &[]);
    init(&mut case, "late");
    for version in [3, 7, 9, PRODUCE_V1] {
        case.request(version, "before anything was added", |variables| {
            produce_request(Some("late"), TOPIC, 0, batch(variables, "late", 0, 0))
        });
    }
    add(&mut case, "late", &[(TOPIC, &[0])]);
    for version in [3, 9, PRODUCE_V1] {
        case.request(version, "to another partition", |variables| {
            produce_request(Some("late"), TOPIC, 1, batch(variables, "late", 0, 0))
        });
        case.request(version, "to both", move |variables| {
            let mut request =
                produce_request(Some("late"), TOPIC, 1, batch(variables, "late", 0, 0));
            request.topic_data[0].partition_data.push(PartitionProduceData {
                index: 0,
                records: Some(Records::Bytes(batch(variables, "late", 0, i32::from(version)))),
                ..Default::default()
            });
            request
        });
    }
    write(&mut case, PRODUCE_V1, "late", WritePosition { topic: TOPIC, index: 0, sequence: 0 });
    end(&mut case, "late", true);
    case.request(PRODUCE_V1, "after the end", |variables| {
        produce_request(Some("late"), TOPIC, 0, batch(variables, "late", 0, 2))
    });
    case
}

/// KIP-890: the first write adds its partition.
fn implicit() -> Case {
    let mut case = Case::new("writes that add their partitions");
    init(&mut case, "joins");
    for epoch_delta in [1, -1, 9] {
        case.request(PRODUCE_V2, &format!("with its epoch and {epoch_delta}"), move |variables| {
            produce_request(Some("joins"), TOPIC, 0, batch(variables, "joins", epoch_delta, 0))
        });
    }
    case.request(PRODUCE_V2, "a sequence that is not 0", |variables| {
        produce_request(Some("joins"), TOPIC, 0, batch(variables, "joins", 0, 5))
    });
    describe(&mut case, "joins");
    write(&mut case, PRODUCE_V2, "joins", WritePosition { topic: TOPIC, index: 0, sequence: 0 });
    write(&mut case, PRODUCE_V2, "joins", WritePosition { topic: TOPIC, index: 0, sequence: 0 });
    write(&mut case, PRODUCE_V2, "joins", WritePosition { topic: TOPIC, index: 1, sequence: 0 });
    case.request(13, "by the topic's id", |variables| {
        let mut request = produce_request(Some("joins"), "", 1, batch(variables, "joins", 0, 2));
        request.topic_data[0].topic_id = variables.id(TOPIC);
        request
    });
    case.request(PRODUCE_V2, "to a topic that is not there", |variables| {
        produce_request(Some("joins"), "no-such-topic", 0, batch(variables, "joins", 0, 0))
    });
    case.request(PRODUCE_V2, "to a partition that is not there", |variables| {
        produce_request(Some("joins"), TOPIC, 9, batch(variables, "joins", 0, 0))
    });
    case.request(PRODUCE_V2, "to an internal topic", |variables| {
        produce_request(Some("joins"), "__transaction_state", 0, batch(variables, "joins", 0, 0))
    });
    describe(&mut case, "joins");
    end_and_bump(&mut case, "joins", true);
    case.request(PRODUCE_V2, "the epoch before writes", |variables| {
        produce_request(Some("joins"), TOPIC, 0, batch(variables, "joins", -1, 2))
    });
    case.request(PRODUCE_V2, "goes on with the old sequence", |variables| {
        produce_request(Some("joins"), TOPIC, 0, batch(variables, "joins", 0, 3))
    });
    describe(&mut case, "joins");
    case.request(END_V2, "aborts what it may have", |variables| {
        end_request("joins", own(variables, "joins"), false)
    })
    .retry_while_busy();
    case
}

/// Transactional and non-transactional writes with the same producer ID.
fn mixed() -> Case {
    let mut case = Case::new("writes of two kinds");
    init(&mut case, "mixed");
    case.request(PRODUCE_V2, "plain while nothing is open", |variables| {
        let (id, epoch) = own(variables, "mixed");
        produce_request(None, TOPIC, 2, sequenced(1, Producer { id, epoch, sequence: 0 }))
    });
    add(&mut case, "mixed", &[(TOPIC, &[2])]);
    write(&mut case, PRODUCE_V1, "mixed", WritePosition { topic: TOPIC, index: 2, sequence: 1 });
    for id in [None, Some("mixed")] {
        case.request(PRODUCE_V2, &format!("plain while it is open, as {id:?}"), move |variables| {
            let (producer, epoch) = own(variables, "mixed");
            let batch = sequenced(1, Producer { id: producer, epoch, sequence: 3 });
            produce_request(id, TOPIC, 2, batch)
        });
    }
    case.request(PRODUCE_V2, "of nobody while it is open", |_| {
        produce_request(None, TOPIC, 2, plain(1))
    });
    case.request(PRODUCE_V2, "of nobody in its name", |_| {
        produce_request(Some("mixed"), TOPIC, 2, plain(1))
    });
    end(&mut case, "mixed", true);
    case
}

fn wrong_batches() -> Case {
    let mut case = Case::new("batches that no transaction may hold");
    init(&mut case, "wrong");
    init(&mut case, "other");
    add(&mut case, "wrong", &[(TOPIC, &[0])]);
    for version in [8, PRODUCE_V1, PRODUCE_V2] {
        case.request(version, "without a transactional id", |variables| {
            produce_request(None, TOPIC, 0, batch(variables, "wrong", 0, 0))
        });
        case.request(version, "with an empty transactional id", |variables| {
            produce_request(Some(""), TOPIC, 0, batch(variables, "wrong", 0, 0))
        });
        case.request(version, "with an unknown transactional id", |variables| {
            produce_request(Some("no-such-id"), TOPIC, 0, batch(variables, "wrong", 0, 0))
        });
        case.request(version, "with another's transactional id", |variables| {
            produce_request(Some("other"), TOPIC, 0, batch(variables, "wrong", 0, 0))
        });
        case.request(version, "of two producers", |variables| {
            let mut request =
                produce_request(Some("wrong"), TOPIC, 0, batch(variables, "wrong", 0, 0));
            request.topic_data[0].partition_data.push(PartitionProduceData {
                index: 1,
                records: Some(Records::Bytes(batch(variables, "other", 0, 0))),
                ..Default::default()
            });
            request
        });
        case.request(version, "a control batch", |variables| {
            let control = changed(&batch(variables, "wrong", 0, 0), 22, &[0x30]);
            produce_request(Some("wrong"), TOPIC, 0, control)
        });
        case.request(version, "without a producer id", |variables| {
            let anonymous = changed(&batch(variables, "wrong", 0, 0), 43, &(-1_i64).to_be_bytes());
            produce_request(Some("wrong"), TOPIC, 0, anonymous)
        });
        case.request(version, "with an epoch of -1", |variables| {
            let without = changed(&batch(variables, "wrong", 0, 0), 51, &(-1_i16).to_be_bytes());
            produce_request(Some("wrong"), TOPIC, 0, without)
        });
    }
    for acks in [0_i16, 1] {
        let step = case.request(PRODUCE_V2, &format!("acks {acks}"), move |variables| {
            let batch = batch(variables, "wrong", 0, i32::from(acks));
            ottla_wire::messages::ProduceRequest {
                acks,
                ..produce_request(Some("wrong"), TOPIC, 0, batch)
            }
        });
        if acks == 0 {
            step.probe();
        }
    }
    describe(&mut case, "wrong");
    end(&mut case, "wrong", false);
    case
}

fn open_producers() -> Case {
    let mut case = Case::new("producers with open transactions");
    init(&mut case, "open");
    let described = |case: &mut Case, when: &str| {
        case.request(0, when, |_| DescribeProducersRequest {
            topics: vec![TopicRequest {
                name: "txn-open".to_owned(),
                partition_indexes: vec![0, 1, 1, 7],
                ..Default::default()
            }],
            ..Default::default()
        });
    };
    case.topic("txn-open", 2, &[]);
    add(&mut case, "open", &[("txn-open", &[0, 1])]);
    described(&mut case, "nothing is written");
    write(
        &mut case,
        PRODUCE_V1,
        "open",
        WritePosition { topic: "txn-open", index: 0, sequence: 0 },
    );
    described(&mut case, "one partition is written");
    write(
        &mut case,
        PRODUCE_V1,
        "open",
        WritePosition { topic: "txn-open", index: 0, sequence: 2 },
    );
    write(
        &mut case,
        PRODUCE_V1,
        "open",
        WritePosition { topic: "txn-open", index: 1, sequence: 0 },
    );
    described(&mut case, "both are written");
    end(&mut case, "open", true);
    described(&mut case, "after the end");
    case
}
