//! Sends AddPartitionsToTxn (versions 4 and 5) to a transaction coordinator on another broker.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use ottla_coordinator_runtime::{BatchedRequest, RequestBatcher, partition_for};
use ottla_ids::NodeId;
use ottla_transaction_coordinator::{Partitions, Producer};
use ottla_wire::ErrorCode;
use ottla_wire::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use ottla_wire::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};

use super::verification::CoordinatorResult;
use crate::broker::Broker;
use crate::internal_topics::TRANSACTIONS_TOPIC;

/// Name of the connections used for these requests.
const CONNECTION: &str = "partitions of transactions";

/// The operation requested from the coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PartitionAction {
    /// Add the partitions to the transaction.
    Add,
    /// Check that the partitions are already in the transaction.
    Verify,
}

/// A transaction coordinator on another broker.
pub(super) struct RemoteCoordinator<'a> {
    broker: NodeId,
    requests: &'a Arc<RequestBatcher<TransactionPartitions>>,
}

/// Batches the partitions of all producers with the same coordinator into shared AddPartitionsToTxn
/// requests.
pub(crate) struct TransactionPartitions;

impl BatchedRequest for TransactionPartitions {
    type Request = AddPartitionsToTxnRequest;
    type Part = AddPartitionsToTxnTransaction;
    type Answer = CoordinatorResult;

    /// Version 4 is the first inter-broker version.
    const VERSIONS: RangeInclusive<i16> = 4..=i16::MAX;

    /// Adds a transaction unless its ID is already in the request, because the response has one
    /// result per transactional ID.
    fn add(
        request: &mut AddPartitionsToTxnRequest,
        transaction: &AddPartitionsToTxnTransaction,
    ) -> bool {
        let id = &transaction.transactional_id;
        let is_new = request.transactions.iter().all(|known| known.transactional_id != *id);
        if is_new {
            request.transactions.push(transaction.clone());
        }
        is_new
    }

    fn extract_result(
        response: &AddPartitionsToTxnResponse,
        transaction: &AddPartitionsToTxnTransaction,
    ) -> CoordinatorResult {
        parse_response(response, &transaction.transactional_id)
    }
}

/// Returns the coordinator for a transactional ID, or `None` if the coordinator is local or
/// unavailable.
pub(super) fn remote_coordinator<'a>(
    broker: &'a Broker,
    transactional_id: &str,
) -> Option<RemoteCoordinator<'a>> {
    broker.replicas.broker_connections()?;
    let image = broker.image();
    let topic = image.topics.by_name(TRANSACTIONS_TOPIC)?;
    let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    let leader = topic.partition(partition_for(transactional_id, count))?.leader;
    let requests = &broker.transaction_partitions;
    (leader.is_valid() && leader != broker.node_id)
        .then_some(RemoteCoordinator { broker: leader, requests })
}

impl RemoteCoordinator<'_> {
    pub(super) async fn send(
        &self,
        producer: &Producer,
        partitions: &Partitions,
        action: PartitionAction,
    ) -> CoordinatorResult {
        let transaction = transaction(producer, partitions, action);
        let response = self.requests.request((self.broker, CONNECTION), transaction).await;
        response.unwrap_or(CoordinatorResult::All(ErrorCode::NetworkException))
    }
}

fn transaction(
    producer: &Producer,
    partitions: &Partitions,
    action: PartitionAction,
) -> AddPartitionsToTxnTransaction {
    let topic =
        |(name, indices): (&String, &std::collections::BTreeSet<i32>)| AddPartitionsToTxnTopic {
            name: name.clone(),
            partitions: indices.iter().copied().collect(),
            ..AddPartitionsToTxnTopic::default()
        };
    AddPartitionsToTxnTransaction {
        transactional_id: producer.transactional_id.clone(),
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch.0,
        verify_only: action == PartitionAction::Verify,
        topics: partitions.iter().map(topic).collect(),
        ..AddPartitionsToTxnTransaction::default()
    }
}

/// Extracts a transaction's per-partition error codes. A top-level error applies to all partitions.
fn parse_response(
    response: &AddPartitionsToTxnResponse,
    transactional_id: &str,
) -> CoordinatorResult {
    match ErrorCode::from_code(response.error_code) {
        ErrorCode::None => {}
        // The authorization failure is this broker's, so do not report it as the client's.
        ErrorCode::ClusterAuthorizationFailed => {
            return CoordinatorResult::All(ErrorCode::InvalidTxnState);
        }
        code => return CoordinatorResult::All(code),
    }
    let mut codes = BTreeMap::<String, BTreeMap<i32, ErrorCode>>::new();
    let results = response
        .results_by_transaction
        .iter()
        .filter(|result| result.transactional_id == transactional_id);
    for topic in results.flat_map(|result| &result.topic_results) {
        let known = codes.entry(topic.name.clone()).or_default();
        let results = topic.results_by_partition.iter();
        known.extend(results.map(|result| {
            (result.partition_index, ErrorCode::from_code(result.partition_error_code))
        }));
    }
    CoordinatorResult::PerPartition(codes)
}

#[cfg(test)]
mod tests {
    use ottla_ids::ProducerEpoch;

    use std::collections::BTreeSet;

    use ottla_transaction_coordinator::{Partitions, Producer};
    use ottla_wire::ErrorCode;
    use ottla_wire::messages::AddPartitionsToTxnResponse;
    use ottla_wire::messages::add_partitions_to_txn_response::{
        AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
    };

    use super::{CoordinatorResult, PartitionAction, parse_response, transaction};

    #[test]
    fn verify_only_is_set_only_for_verification() {
        let producer = Producer {
            transactional_id: "id".to_owned(),
            producer_id: 7,
            producer_epoch: ProducerEpoch(2),
        };
        let partitions = Partitions::from([("a".to_owned(), BTreeSet::from([0, 2]))]);
        let adds = transaction(&producer, &partitions, PartitionAction::Add);
        assert!(!adds.verify_only);
        assert_eq!((&*adds.topics[0].name, &*adds.topics[0].partitions), ("a", &[0, 2][..]));
        assert!(transaction(&producer, &partitions, PartitionAction::Verify).verify_only);
    }

    #[test]
    fn broker_authorization_failure_is_not_blamed_on_the_client() {
        let error = |code: ErrorCode| {
            let response =
                AddPartitionsToTxnResponse { error_code: code.code(), ..Default::default() };
            match parse_response(&response, "id") {
                CoordinatorResult::All(code) => code,
                CoordinatorResult::PerPartition(codes) => {
                    panic!("expected one code for all partitions, got {codes:?}")
                }
            }
        };
        assert_eq!(error(ErrorCode::ClusterAuthorizationFailed), ErrorCode::InvalidTxnState);
        assert_eq!(error(ErrorCode::NotCoordinator), ErrorCode::NotCoordinator);
    }

    #[test]
    fn each_partition_has_its_code() {
        let partition = AddPartitionsToTxnPartitionResult {
            partition_index: 3,
            partition_error_code: ErrorCode::InvalidTxnState.code(),
            ..Default::default()
        };
        let topic = AddPartitionsToTxnTopicResult {
            name: "a".to_owned(),
            results_by_partition: vec![partition],
            ..Default::default()
        };
        let result = AddPartitionsToTxnResult {
            transactional_id: "id".to_owned(),
            topic_results: vec![topic],
            ..Default::default()
        };
        let response = AddPartitionsToTxnResponse {
            results_by_transaction: vec![result],
            ..Default::default()
        };
        assert!(parse_response(&response, "id").contains(ErrorCode::InvalidTxnState));
        assert!(!parse_response(&response, "id").contains(ErrorCode::None));
        assert!(!parse_response(&response, "other").contains(ErrorCode::InvalidTxnState));
    }
}
