//! A share group with records in every state.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::{AcknowledgeType, ShareConsumer, ShareConsumerConfig};

use super::node::Depot;
use crate::harness::wait::until;
use crate::restore::fixture::{SNAPSHOTS, append, tool};

const TOPIC: &str = "jobs";
const GROUP: &str = "workers";

const POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// Acknowledgments by offset. The member keeps holding any unacknowledged records.
const ACKNOWLEDGEMENTS: [Option<AcknowledgeType>; 8] = [
    Some(AcknowledgeType::Accept),
    Some(AcknowledgeType::Accept),
    None,
    Some(AcknowledgeType::Release),
    Some(AcknowledgeType::Reject),
    None,
    Some(AcknowledgeType::Accept),
    None,
];

/// Returns the member that holds the in-flight records.
pub fn begin(depot: &Depot) -> ShareConsumer {
    let mut client = depot.client();
    client.create_topic(TOPIC, 1, &[SNAPSHOTS]);
    append(&mut client, TOPIC, &["job"; ACKNOWLEDGEMENTS.len()]);
    let earliest = "share.auto.offset.reset=earliest";
    tool(&depot.setup, &format!("configs --group {GROUP} --alter --add-config {earliest}"));
    let mut member = member(depot);
    let records = until("the jobs are delivered", || {
        let records = depot.runtime.block_on(member.poll(POLL_TIMEOUT)).expect("the poll succeeds");
        (!records.is_empty()).then_some(records)
    });
    assert_eq!(records.len(), ACKNOWLEDGEMENTS.len());
    for (record, kind) in records.iter().zip(ACKNOWLEDGEMENTS) {
        if let Some(kind) = kind {
            member.acknowledge(record, kind).expect("a record from the last poll");
        }
    }
    for (_, outcome) in depot.runtime.block_on(member.commit_sync()) {
        outcome.expect("acknowledged");
    }
    member
}

/// Only the in-flight and released records are redelivered.
pub fn continue_group(depot: &Depot) {
    let last = append(&mut depot.client(), TOPIC, &["new job"]);
    let mut member = member(depot);
    let mut delivery_counts = BTreeMap::new();
    until("the new job is delivered", || {
        for record in depot.runtime.block_on(member.poll(POLL_TIMEOUT)).expect("the poll succeeds")
        {
            delivery_counts.insert(record.offset, record.delivery_count);
            member
                .acknowledge(&record, AcknowledgeType::Accept)
                .expect("a record from the last poll");
        }
        delivery_counts.contains_key(&last).then_some(())
    });
    assert_eq!(delivery_counts.keys().copied().collect::<Vec<_>>(), [2, 3, 5, 7, 8]);
    assert_eq!(delivery_counts[&3], 2, "the released record keeps its delivery count");
    depot.runtime.block_on(member.close(POLL_TIMEOUT * 100)).expect("close succeeds");
}

fn member(depot: &Depot) -> ShareConsumer {
    let own = [("group.id", GROUP), ("share.acknowledgement.mode", "explicit")];
    let own = own.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let config = ShareConsumerConfig::from_pairs(depot.client_settings().into_iter().chain(own));
    depot.runtime.block_on(async {
        let mut member =
            ShareConsumer::new(config.expect("the config is valid")).expect("a consumer");
        member.subscribe([TOPIC]).await.expect("subscribed");
        member
    })
}
