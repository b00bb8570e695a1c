//! Batches many callers' work into shared requests to other brokers.
//!
//! At most one request of each type is in flight per destination. Work that arrives in the meantime
//! is queued and combined into the next request. A slow broker therefore delays the queued callers
//! together, and their delays do not add up.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::ops::RangeInclusive;
use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_replicas::ReplicaManager;
use ottla_wire::api::Request;
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// Maximum number of parts per request.
const PARTS_MAX: usize = 1_000;

/// A request type that can combine parts from many callers.
pub trait BatchedRequest: 'static {
    type Request: Request + Default + Send + Sync;
    /// One caller's part of the request.
    type Part: Send + Sync + 'static;
    /// The result for one part.
    type Answer: Send + 'static;

    /// Versions that can be sent.
    const VERSIONS: RangeInclusive<i16>;

    /// Adds a part. Returns false if the part must wait for the next request, for example because
    /// its result would be indistinguishable from another part's.
    fn add(request: &mut Self::Request, part: &Self::Part) -> bool;

    /// Extracts one part's result from the response.
    fn extract_result(response: &ResponseOf<Self>, part: &Self::Part) -> Self::Answer;
}

type ResponseOf<R> = <<R as BatchedRequest>::Request as Request>::Response;

/// The target broker's ID and the name of the shared connection to use.
pub type Destination = (NodeId, &'static str);

/// Sends batched requests of one type. Callers wait for their results, which bounds the queue.
pub struct RequestBatcher<R: BatchedRequest> {
    partitions: Arc<ReplicaManager>,
    /// The parts queued for the next request. A destination has an entry while its sender task is
    /// running.
    waiting: Mutex<HashMap<Destination, Vec<QueuedPart<R>>>>,
}

struct QueuedPart<R: BatchedRequest> {
    part: R::Part,
    sender: oneshot::Sender<R::Answer>,
}

impl<R: BatchedRequest> RequestBatcher<R> {
    /// Creates a sender that uses the replica manager's inter-broker connections.
    #[must_use]
    pub fn new(partitions: Arc<ReplicaManager>) -> Arc<Self> {
        Arc::new(Self { partitions, waiting: Mutex::default() })
    }

    /// Sends one part and waits for its result. Returns `None` if the broker is unreachable or the
    /// request times out.
    pub async fn request(
        self: &Arc<Self>,
        destination: Destination,
        part: R::Part,
    ) -> Option<R::Answer> {
        self.send(destination, vec![part]).pop()?.await.ok()
    }

    /// Sends parts to a broker in as few requests as possible. If the broker is unreachable or the
    /// request times out, the result channels are closed. Dropping a receiver cancels its part if
    /// it has not been sent yet.
    pub fn send(
        self: &Arc<Self>,
        destination: Destination,
        parts: Vec<R::Part>,
    ) -> Vec<oneshot::Receiver<R::Answer>> {
        let (parts, receivers): (Vec<QueuedPart<R>>, Vec<_>) = parts
            .into_iter()
            .map(|part| {
                let (sender, receiver) = oneshot::channel();
                (QueuedPart { part, sender }, receiver)
            })
            .unzip();
        match self.waiting.lock().entry(destination) {
            Entry::Occupied(mut sending) => sending.get_mut().extend(parts),
            Entry::Vacant(idle) => {
                idle.insert(parts);
                tokio::spawn(Arc::clone(self).send_all(destination));
            }
        }
        receivers
    }

    /// Sends requests one at a time until the queue is empty.
    async fn send_all(self: Arc<Self>, destination: Destination) {
        let (broker, purpose) = destination;
        while let Some((request, parts)) = self.next_request(destination) {
            let Some(response) = self.call(broker, purpose, &request).await else {
                // Dropping the parts closes their channels. Fail the queued parts too, so that a
                // hung broker does not cost a caller more than one timeout.
                self.waiting.lock().entry(destination).and_modify(Vec::clear);
                continue;
            };
            for QueuedPart { part, sender: result } in parts {
                let _ = result.send(R::extract_result(&response, &part));
            }
        }
    }

    /// Builds the next request and returns it with its parts, or returns `None` if the queue is
    /// empty.
    fn next_request(&self, destination: Destination) -> Option<(R::Request, Vec<QueuedPart<R>>)> {
        let mut all = self.waiting.lock();
        let waiting = all.get_mut(&destination)?;
        let mut request = R::Request::default();
        let mut parts = Vec::new();
        let mut later = Vec::new();
        for queued in waiting.drain(..).filter(|queued| !queued.sender.is_closed()) {
            if parts.len() < PARTS_MAX && R::add(&mut request, &queued.part) {
                parts.push(queued);
            } else {
                later.push(queued);
            }
        }
        if parts.is_empty() {
            all.remove(&destination);
            return None;
        }
        *waiting = later;
        Some((request, parts))
    }

    async fn call(
        &self,
        broker: NodeId,
        purpose: &'static str,
        request: &R::Request,
    ) -> Option<ResponseOf<R>> {
        let connections = self.partitions.broker_connections()?;
        let result = connections.call(broker, purpose, request, &R::VERSIONS).await;
        if let Err(error) = &result {
            let api = R::Request::API_KEY.name();
            tracing::debug!(broker = broker.0, api, %error, "a request to another broker failed");
        }
        result.ok()
    }
}

#[cfg(test)]
mod tests {
    use ottla_replicas::fixture::Fixture;
    use ottla_wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTransaction;
    use ottla_wire::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};

    use super::*;

    /// Batches transactions, keyed by transactional ID.
    struct Transactions;

    impl BatchedRequest for Transactions {
        type Request = AddPartitionsToTxnRequest;
        type Part = &'static str;
        type Answer = ();

        const VERSIONS: RangeInclusive<i16> = 4..=5;

        fn add(request: &mut AddPartitionsToTxnRequest, part: &&'static str) -> bool {
            let is_new = request.transactions.iter().all(|known| known.transactional_id != *part);
            if is_new {
                let transactional_id = (*part).to_owned();
                request.transactions.push(AddPartitionsToTxnTransaction {
                    transactional_id,
                    ..AddPartitionsToTxnTransaction::default()
                });
            }
            is_new
        }

        fn extract_result(_: &AddPartitionsToTxnResponse, _: &&'static str) {}
    }

    #[tokio::test]
    async fn queued_parts_share_the_next_request() {
        let fixture = Fixture::new();
        let requests = RequestBatcher::<Transactions>::new(Arc::clone(fixture.partitions()));
        // The sender task has not run yet.
        let mut receivers = requests.send((NodeId(2), "test"), vec!["a", "b"]);
        receivers.extend(requests.send((NodeId(2), "test"), vec!["a", "c", "d"]));
        receivers.extend(requests.send((NodeId(3), "test"), vec!["e"]));
        receivers.pop();
        drop(receivers.remove(4));
        let next = |broker| {
            let (request, parts) = requests.next_request((broker, "test"))?;
            assert_eq!(request.transactions.len(), parts.len());
            Some(parts.iter().map(|waiting| waiting.part).collect::<Vec<_>>())
        };
        assert_eq!(next(NodeId(2)), Some(vec!["a", "b", "c"]), "no caller is waiting for d");
        assert_eq!(
            next(NodeId(2)),
            Some(vec!["a"]),
            "a transaction appears at most once per request"
        );
        assert_eq!((next(NodeId(2)), next(NodeId(3))), (None, None));
        assert!(requests.waiting.lock().is_empty(), "idle brokers should be removed");
    }

    #[tokio::test]
    async fn unreachable_broker_leaves_no_caller_waiting() {
        let fixture = Fixture::new();
        let requests = RequestBatcher::<Transactions>::new(Arc::clone(fixture.partitions()));
        for response in requests.send((NodeId(2), "test"), vec!["a", "a", "b"]) {
            assert!(response.await.is_err());
        }
    }
}
