//! Selects the replica that a consumer should read from (KIP-392), following Kafka's
//! `RackAwareReplicaSelector`. The leader is selected if it is in the consumer's rack or if no
//! follower is. Otherwise the most caught-up follower in that rack is selected. Performs no I/O.

use std::cmp::Reverse;

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_replicas::ReadableFollower;

/// The inputs to rack-aware replica selection for one consumer.
#[derive(Clone, Copy)]
pub(super) struct ReplicaSelector<'a> {
    pub image: &'a MetadataImage,
    /// The listener that the consumer uses.
    pub listener: &'a str,
    pub rack: &'a str,
}

impl ReplicaSelector<'_> {
    /// Returns the follower to read from, or `None` to read from the leader.
    pub fn choose(&self, leader: NodeId, followers: &[ReadableFollower]) -> Option<NodeId> {
        if self.is_in_rack(leader) {
            return None;
        }
        let in_rack = followers.iter().filter(|follower| self.is_in_rack(follower.broker));
        let best = in_rack
            .max_by_key(|follower| (follower.log_end, Reverse(follower.lag), follower.broker));
        best.map(|follower| follower.broker)
    }

    fn is_in_rack(&self, broker: NodeId) -> bool {
        self.image.broker(broker).is_some_and(|broker| {
            broker.rack.as_deref() == Some(self.rack) && broker.endpoint(self.listener).is_some()
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ottla_wire::messages::fetch_request::{FetchPartition, FetchTopic};
    use ottla_wire::messages::register_broker_record::BrokerEndpoint;
    use ottla_wire::messages::{ConfigRecord, FetchRequest, MetadataRecord, RegisterBrokerRecord};

    use super::*;
    use crate::api::records::fetch;
    use crate::fixture::{BROKER, Fixture, append, batch, context, follow};

    fn broker(broker_id: i32, rack: &str) -> MetadataRecord {
        let endpoint = BrokerEndpoint { name: "PLAINTEXT".to_owned(), ..Default::default() };
        MetadataRecord::RegisterBroker(RegisterBrokerRecord {
            broker_id,
            rack: Some(rack.to_owned()),
            end_points: vec![endpoint],
            ..RegisterBrokerRecord::default()
        })
    }

    fn image() -> MetadataImage {
        let mut image = MetadataImage::empty();
        for (id, rack) in [(1, "a"), (2, "b"), (3, "b"), (4, "b"), (5, "c")] {
            image.apply(&broker(id, rack)).expect("the record applies");
        }
        image
    }

    /// Fetches from a rack. Returns the preferred replica and whether there were records.
    async fn fetched(fixture: &Fixture, rack: &str) -> (i32, bool) {
        let partition = FetchPartition { partition_max_bytes: 1_000, ..FetchPartition::default() };
        let topic = FetchTopic {
            topic: "a".to_owned(),
            partitions: vec![partition],
            ..FetchTopic::default()
        };
        let request = FetchRequest {
            max_bytes: 1_000,
            session_epoch: -1,
            rack_id: rack.to_owned(),
            topics: vec![topic],
            ..FetchRequest::default()
        };
        let response = fetch(&fixture.broker, &context(12), request).await;
        let found = &response.response.responses[0].partitions[0];
        assert_eq!(found.error_code, 0);
        (found.preferred_read_replica, !response.slices.is_empty())
    }

    #[tokio::test]
    async fn fetches_from_another_rack_are_sent_to_the_follower_there() {
        let mut fixture = Fixture::new();
        fixture.create_replicated("a", 1, &[], &[BROKER, 2], &[BROKER, 2]);
        fixture.apply([broker(BROKER, "a"), broker(2, "b")]);
        fixture
            .partition("a", 0)
            .append(batch(&["x"]), append(1))
            .expect("the replica is the leader");
        follow(&fixture.partition("a", 0), 2, 0, 1);
        assert_eq!(fetched(&fixture, "b").await, (-1, true), "no replica selector is configured");
        let selector = ConfigRecord {
            resource_type: 4,
            name: "replica.selector.class".to_owned(),
            value: Some("org.apache.kafka.common.replica.RackAwareReplicaSelector".to_owned()),
            ..ConfigRecord::default()
        };
        fixture.apply([MetadataRecord::Config(selector)]);
        assert_eq!(fetched(&fixture, "b").await, (2, false));
        assert_eq!(fetched(&fixture, "a").await, (-1, true));
        assert_eq!(fetched(&fixture, "").await, (-1, true));
    }

    #[test]
    fn consumers_read_from_the_best_follower_of_their_rack() {
        let image = image();
        let follower = |broker, log_end, lag| ReadableFollower {
            broker,
            log_end,
            lag: Duration::from_millis(lag),
        };
        let followers =
            [follower(NodeId(2), 9, 5), follower(NodeId(3), 9, 2), follower(NodeId(4), 8, 0)];
        let choose = |listener, rack| {
            ReplicaSelector { image: &image, listener, rack }.choose(NodeId(1), &followers)
        };
        assert_eq!(choose("PLAINTEXT", "a"), None, "the leader is in that rack");
        assert_eq!(
            choose("PLAINTEXT", "b"),
            Some(NodeId(3)),
            "broker 3 has the same log end offset as broker 2, but less lag"
        );
        assert_eq!(choose("PLAINTEXT", "c"), None, "no replica is in that rack");
        assert_eq!(choose("INTERNAL", "b"), None, "the consumer cannot reach the followers");
    }
}
