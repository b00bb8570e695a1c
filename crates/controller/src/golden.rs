//! Replays a metadata log written by Apache Kafka 4.3.1.

use bytes::Bytes;
use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_metadata::{MetadataImage, NO_LEADER, Provenance, Replayer};
use ottla_state_machine::Machine;
use ottla_wire::messages::MetadataRecord;
use ottla_wire::records::Batches;

use crate::controller::Controller;
use crate::request::Settings;

/// Returns the offset, decoded record, version and bytes of each record, grouped by batch.
fn kafkas_log() -> Vec<Vec<(i64, MetadataRecord, i16, Bytes)>> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/golden/metadata/kafka-4.3.1.log");
    let bytes = Bytes::from(std::fs::read(path).expect("the golden file is part of the project"));
    let batches = Batches::new(bytes).map(|batch| batch.expect("the batch is complete"));
    let data = batches.filter(|batch| !batch.view().header().attributes.is_control());
    data.map(|batch| {
        let records = batch.records(1 << 20).expect("the batch is not compressed");
        let decoded = records.iter().map(|record| {
            let record = record.expect("the record is complete");
            let value = record.value.expect("metadata records have values");
            let (decoded, version) = MetadataRecord::decode(&value).expect("a known record");
            (record.offset, decoded, version, value)
        });
        decoded.collect()
    })
    .collect()
}

#[test]
fn records_are_written_again_as_kafka_wrote_them() {
    for (offset, record, version, bytes) in kafkas_log().into_iter().flatten() {
        let again =
            record.encode(version).expect("the record should encode in its original version");
        assert_eq!(again, bytes, "offset {offset}: {record:?}");
    }
}

#[test]
fn kafkas_log_is_replayed_without_loss() {
    let mut replayer = Replayer::default();
    let mut controller = Controller::new(Settings::new("cluster", NodeId(1), Default::default()));
    for batch in kafkas_log() {
        let last = batch.last().expect("a batch has records").0;
        let provenance = Provenance { offset: last, epoch: LeaderEpoch(1), timestamp_ms: 0 };
        let records = batch.iter().map(|(_, record, ..)| record);
        replayer.apply_batch(records, provenance).expect("Kafka's records should apply");
        for (offset, record, ..) in &batch {
            controller.apply(*offset, record);
        }
    }
    assert_eq!(controller.apply_error(), None);
    let image = MetadataImage { provenance: Provenance::EMPTY, ..replayer.image().clone() };
    assert_eq!(*controller.image(), image);

    let broker = image.broker(NodeId(1)).expect("the broker should be registered");
    assert!(broker.fenced && broker.in_controlled_shutdown);
    assert_eq!((broker.epoch, broker.endpoints[0].port), (BrokerEpoch(15), 29731));
    assert_eq!(image.feature_level("transaction.version"), 2);
    assert_eq!((image.controllers.len(), image.configs.iter().count()), (1, 5));
    let topic = image.topics.by_name("ok.1").expect("the topic should have been created");
    for (index, partition) in &topic.partitions {
        // The last broker did a controlled shutdown, so there is no leader and the broker is in the
        // ELR.
        assert_eq!(
            (partition.leader, partition.leader_epoch),
            (NO_LEADER, LeaderEpoch(1)),
            "{index}"
        );
        assert_eq!((&partition.isr, &partition.elr), (&vec![], &vec![NodeId(1)]), "{index}");
    }

    let mut again = MetadataImage::empty();
    for record in &image.to_records() {
        again.apply(record).expect("the image's own records should apply");
    }
    assert_eq!(again, image);
}
