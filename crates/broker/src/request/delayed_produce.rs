//! A produce request whose response is delayed while its connection processes further requests.

use std::sync::Arc;

use super::context::Connection;
use super::reply::{ReplyTo, RequestOutcome};
use crate::api::records::produce_appended::PendingProduce;
use crate::broker::Broker;
use crate::metrics::requests::{InProgress, RequestTiming};

/// A produce request whose records are appended but not yet durable.
#[derive(Debug)]
pub struct DelayedProduce {
    reply_to: ReplyTo,
    connection: Arc<Connection>,
    appended: PendingProduce,
    timing: RequestTiming,
    in_progress: Option<InProgress>,
}

impl DelayedProduce {
    pub(super) fn new(
        reply_to: ReplyTo,
        connection: Arc<Connection>,
        appended: PendingProduce,
    ) -> DelayedProduce {
        DelayedProduce {
            reply_to,
            connection,
            appended,
            timing: RequestTiming::default(),
            in_progress: None,
        }
    }

    /// Carries over the request's timing so far. The request counts as in progress until it has a
    /// response.
    pub(crate) fn continue_timing(&mut self, timing: RequestTiming, in_progress: InProgress) {
        self.timing = timing;
        self.in_progress = Some(in_progress);
    }

    /// Returns true if the connection may append its next request before this request completes.
    /// While the disk is lagging, each connection is limited to one pending request.
    #[must_use]
    pub fn allows_pipelining(&self) -> bool {
        !self.appended.is_disk_lagging()
    }

    /// Returns the response if it is ready. The response can be taken only once.
    pub fn try_complete(&mut self, broker: &Broker) -> Option<RequestOutcome> {
        self.appended.try_complete().then(|| self.outcome(broker))
    }

    /// Waits for the response. The future is cancel-safe, but the response can be taken only once.
    pub async fn complete(&mut self, broker: &Broker) -> RequestOutcome {
        self.appended.completed().await;
        self.outcome(broker)
    }

    fn outcome(&mut self, broker: &Broker) -> RequestOutcome {
        let response = self.appended.take_outcome(broker, &self.connection.listener);
        let outcome = self.reply_to.reply_to_produce(response);
        broker.requests.record_completion(
            self.reply_to.api,
            self.timing,
            broker.monotonic_time(),
            &outcome,
        );
        self.in_progress = None;
        outcome
    }
}

#[cfg(test)]
mod tests {
    use bytes::{BufMut, Bytes, BytesMut};
    use ottla_wire::api::Request;
    use ottla_wire::messages::ProduceRequest;
    use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
    use ottla_wire::{Message, Records};

    use crate::fixture::{BROKER, Fixture, batch, context, follow};
    use crate::request::{Completion, RequestOutcome, ResponseChunk};

    fn frame(correlation_id: i32, value: &str) -> Bytes {
        let partition = PartitionProduceData {
            records: Some(Records::Bytes(batch(&[value]))),
            ..PartitionProduceData::default()
        };
        let topic = TopicProduceData {
            name: "a".to_owned(),
            partition_data: vec![partition],
            ..TopicProduceData::default()
        };
        let request = ProduceRequest {
            acks: -1,
            timeout_ms: 1_000,
            topic_data: vec![topic],
            ..ProduceRequest::default()
        };
        let mut frame = BytesMut::new();
        frame.put_i16(<ProduceRequest as Request>::API_KEY.number());
        frame.put_i16(8);
        frame.put_i32(correlation_id);
        frame.put_i16(-1);
        frame.extend_from_slice(&request.encode_to_bytes(8).expect("a small request"));
        frame.freeze()
    }

    fn advance_follower(fixture: &Fixture, log_end_offset: i64) {
        follow(&fixture.partition("a", 0), 2, 0, log_end_offset);
    }

    fn response_correlation_id(outcome: Option<RequestOutcome>) -> Option<i32> {
        let RequestOutcome::Reply { chunks: pieces, .. } = outcome? else {
            panic!("expected a response for acks=all")
        };
        let Some(ResponseChunk::Bytes(bytes)) = pieces.first() else {
            panic!("expected no records in the response")
        };
        bytes.first_chunk().map(|id| i32::from_be_bytes(*id))
    }

    #[tokio::test(start_paused = true)]
    async fn requests_are_appended_while_earlier_ones_wait_for_a_replica() {
        let mut fixture = Fixture::new();
        fixture.create_replicated("a", 1, &[], &[BROKER, 2], &[BROKER, 2]);
        let connection = context(8).connection;
        let mut pending = Vec::new();
        for (correlation_id, value) in [(7, "x"), (8, "y"), (9, "z")] {
            let response = fixture.broker.handle(&connection, frame(correlation_id, value)).await;
            let Completion::Delayed(waiting) = response else {
                panic!("a replica lacks it: {response:?}")
            };
            assert!(waiting.allows_pipelining());
            pending.push(waiting);
        }
        let broker = &fixture.broker;
        assert_eq!(response_correlation_id(pending[0].try_complete(broker)), None);
        advance_follower(&fixture, 2);
        assert_eq!(response_correlation_id(pending[2].try_complete(broker)), None);
        assert_eq!(
            response_correlation_id(pending[1].try_complete(broker)),
            Some(8),
            "requests can complete in any order"
        );
        let first = &mut pending[0];
        assert_eq!(response_correlation_id(Some(first.complete(broker).await)), Some(7));
        let last = &mut pending[2];
        let waiting =
            tokio::time::timeout(std::time::Duration::from_millis(10), last.complete(broker));
        assert!(waiting.await.is_err());
        advance_follower(&fixture, 3);
        assert_eq!(response_correlation_id(Some(last.complete(broker).await)), Some(9));
    }
}
