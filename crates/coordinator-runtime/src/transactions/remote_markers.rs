//! Sends transaction markers to remote partition leaders with WriteTxnMarkers.
//!
//! All pending markers for a broker are batched into one request, across transactions.

use std::ops::RangeInclusive;

use ottla_wire::ErrorCode;
use ottla_wire::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use ottla_wire::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};

use super::local_markers::TransactionMarker;
use crate::batcher::BatchedRequest;

/// Markers for a single broker's partitions.
pub(super) struct RemoteMarkers;

impl BatchedRequest for RemoteMarkers {
    type Request = WriteTxnMarkersRequest;
    type Part = TransactionMarker;
    type Answer = Result<(), ErrorCode>;

    const VERSIONS: RangeInclusive<i16> = 0..=i16::MAX;

    /// The response is keyed only by producer ID, so a request can contain only one transaction per
    /// producer.
    fn add(request: &mut WriteTxnMarkersRequest, part: &TransactionMarker) -> bool {
        let entry = transaction(part);
        // Search from the end, because a transaction's partitions usually arrive consecutively.
        let known = request.markers.iter_mut().rev();
        let mut known = known.filter(|known| known.producer_id == entry.producer_id);
        let Some(marker) = known.next() else {
            let topics = vec![topic(part)];
            request.markers.push(WritableTxnMarker { topics, ..entry });
            return true;
        };
        let topics = std::mem::take(&mut marker.topics);
        let is_same = *marker == entry;
        marker.topics = topics;
        if is_same {
            match marker.topics.iter_mut().rev().find(|known| known.name == part.topic) {
                Some(known) => known.partition_indexes.push(part.partition),
                None => marker.topics.push(topic(part)),
            }
        }
        is_same
    }

    fn extract_result(
        response: &WriteTxnMarkersResponse,
        part: &TransactionMarker,
    ) -> Result<(), ErrorCode> {
        let producer_id = part.ended.producer.producer_id;
        let markers = response.markers.iter().filter(|marker| marker.producer_id == producer_id);
        let topics = markers.flat_map(|marker| &marker.topics);
        let mut results =
            topics.filter(|topic| topic.name == part.topic).flat_map(|topic| &topic.partitions);
        let result = results.find(|result| result.partition_index == part.partition);
        match result.map(|result| ErrorCode::from_code(result.error_code)) {
            Some(ErrorCode::None) => Ok(()),
            Some(code) => Err(code),
            None => Err(ErrorCode::NetworkException),
        }
    }
}

/// Builds the request entry for a transaction, without its partitions.
fn transaction(TransactionMarker { ended, .. }: &TransactionMarker) -> WritableTxnMarker {
    WritableTxnMarker {
        producer_id: ended.producer.producer_id,
        producer_epoch: ended.producer.producer_epoch,
        transaction_result: ended.is_commit,
        coordinator_epoch: ended.coordinator_epoch,
        transaction_version: i8::try_from(ended.transaction_version).unwrap_or(0),
        ..WritableTxnMarker::default()
    }
}

fn topic(part: &TransactionMarker) -> WritableTxnMarkerTopic {
    WritableTxnMarkerTopic {
        name: part.topic.clone(),
        partition_indexes: vec![part.partition],
        ..WritableTxnMarkerTopic::default()
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::write_txn_markers_response::{
        WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    };
    use ottla_wire::records::{EndedTransaction, ProducerIdAndEpoch};

    use super::*;

    fn marker(producer_id: i64, topic: &str, partition: i32) -> TransactionMarker {
        let ended = EndedTransaction {
            producer: ProducerIdAndEpoch { producer_id, producer_epoch: 2 },
            is_commit: true,
            coordinator_epoch: 3,
            transaction_version: 2,
        };
        TransactionMarker { topic: topic.to_owned(), partition, ended }
    }

    #[test]
    fn markers_of_all_transactions_are_one_request() {
        let mut request = WriteTxnMarkersRequest::default();
        for (producer_id, topic, partition) in
            [(7, "a", 0), (7, "a", 2), (8, "a", 2), (7, "b", 1), (8, "a", 5)]
        {
            assert!(RemoteMarkers::add(&mut request, &marker(producer_id, topic, partition)));
        }
        let named = |marker: &WritableTxnMarker| {
            let topics = marker
                .topics
                .iter()
                .map(|topic| (topic.name.clone(), topic.partition_indexes.clone()));
            (marker.producer_id, topics.collect::<Vec<_>>())
        };
        let a = "a".to_owned();
        let b = "b".to_owned();
        let expected =
            [(7, vec![(a.clone(), vec![0, 2]), (b, vec![1])]), (8, vec![(a, vec![2, 5])])];
        assert_eq!(request.markers.iter().map(named).collect::<Vec<_>>(), expected);
        let marker = &request.markers[0];
        assert_eq!((marker.producer_epoch, marker.transaction_result), (2, true));
        assert_eq!((marker.coordinator_epoch, marker.transaction_version), (3, 2));
    }

    #[test]
    fn different_marker_of_the_same_producer_waits_for_the_next_request() {
        let mut request = WriteTxnMarkersRequest::default();
        let first = marker(7, "a", 0);
        let mut other = marker(7, "a", 1);
        other.ended.coordinator_epoch += 1;
        assert!(RemoteMarkers::add(&mut request, &first));
        assert!(!RemoteMarkers::add(&mut request, &other));
        assert_eq!(request.markers[0].topics[0].partition_indexes, [0]);
        assert!(RemoteMarkers::add(&mut WriteTxnMarkersRequest::default(), &other));
    }

    #[test]
    fn partition_missing_from_the_response_is_retried() {
        let partition = |partition_index, code: ErrorCode| WritableTxnMarkerPartitionResult {
            partition_index,
            error_code: code.code(),
            ..WritableTxnMarkerPartitionResult::default()
        };
        let topic = WritableTxnMarkerTopicResult {
            name: "a".to_owned(),
            partitions: vec![
                partition(0, ErrorCode::None),
                partition(1, ErrorCode::InvalidProducerEpoch),
            ],
            ..WritableTxnMarkerTopicResult::default()
        };
        let result =
            WritableTxnMarkerResult { producer_id: 7, topics: vec![topic], ..Default::default() };
        let response = WriteTxnMarkersResponse { markers: vec![result], ..Default::default() };
        let code = |producer_id, partition| {
            RemoteMarkers::extract_result(&response, &marker(producer_id, "a", partition))
        };
        assert_eq!(code(7, 0), Ok(()));
        assert_eq!(code(7, 1), Err(ErrorCode::InvalidProducerEpoch));
        assert_eq!(code(7, 2), Err(ErrorCode::NetworkException));
        assert_eq!(
            code(8, 0),
            Err(ErrorCode::NetworkException),
            "the result belongs to another producer"
        );
    }
}
