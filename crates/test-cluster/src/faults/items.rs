//! The items of each API's requests, which are what a fault's `topic`, `partition` and `group`
//! match. A request that lists nothing of the kind is a single item.

use ottla_metadata::{MetadataImage, ResourceType};
use ottla_wire::api::RequestBody;
use ottla_wire::messages::{FindCoordinatorRequest, OffsetFetchRequest};
use ottla_wire::{ApiKey, Uuid};

use super::table::Arrival;

/// The first versions that list several groups or keys in one request.
pub(super) const OFFSET_FETCH_GROUPS_VERSION: i16 = 8;
pub(super) const FIND_COORDINATOR_KEYS_VERSION: i16 = 4;

/// FindCoordinator's key type for a group.
const GROUP_KEY_TYPE: i8 = 0;

/// The smallest part of a request that can fail on its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Item<'a> {
    pub group: Option<&'a str>,
    pub topic: Option<&'a str>,
    pub partition: Option<i32>,
}

/// The fields that the items of an API can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ItemFields {
    pub has_group: bool,
    pub has_topic: bool,
    pub has_partition: bool,
}

impl ItemFields {
    pub(super) fn of(api: ApiKey) -> Self {
        use ApiKey as A;
        let has_offsets =
            matches!(api, A::OffsetCommit | A::TxnOffsetCommit | A::OffsetFetch | A::OffsetDelete);
        let has_partition = has_offsets
            || matches!(
                api,
                A::Produce
                    | A::Fetch
                    | A::ListOffsets
                    | A::AddPartitionsToTxn
                    | A::DeleteRecords
                    | A::OffsetForLeaderEpoch
                    | A::DescribeProducers
            );
        let has_topic = has_partition
            || matches!(
                api,
                A::Metadata
                    | A::DescribeTopicPartitions
                    | A::CreateTopics
                    | A::DeleteTopics
                    | A::CreatePartitions
                    | A::DescribeConfigs
                    | A::AlterConfigs
                    | A::IncrementalAlterConfigs
            );
        let has_group = has_offsets
            || matches!(
                api,
                A::FindCoordinator
                    | A::DescribeGroups
                    | A::DeleteGroups
                    | A::ConsumerGroupDescribe
                    | A::ShareGroupDescribe
                    | A::StreamsGroupDescribe
                    | A::JoinGroup
                    | A::SyncGroup
                    | A::Heartbeat
                    | A::LeaveGroup
                    | A::ConsumerGroupHeartbeat
                    | A::ShareGroupHeartbeat
                    | A::StreamsGroupHeartbeat
                    | A::AddOffsetsToTxn
                    | A::ShareFetch
                    | A::ShareAcknowledge
            );
        Self { has_group, has_topic, has_partition }
    }
}

/// Returns a copy of the request with only the items that pass `keep`, or `None` if there are none.
pub(super) fn select(
    request: &RequestBody,
    arrival: Arrival<'_>,
    keep: &dyn Fn(Item<'_>) -> bool,
) -> Option<RequestBody> {
    let selector = Selector { image: arrival.image, version: arrival.header.version, keep };
    let mut request = request.clone();
    selector.retain(&mut request).then_some(request)
}

struct Selector<'a> {
    image: &'a MetadataImage,
    version: i16,
    keep: &'a dyn Fn(Item<'_>) -> bool,
}

/// A topic as a request names it. Newer versions use an ID and leave the name empty.
type TopicKey<'a> = (&'a str, Uuid);

impl Selector<'_> {
    /// Removes the other items, and returns true if any are left.
    fn retain(&self, request: &mut RequestBody) -> bool {
        use RequestBody as R;
        match request {
            R::Produce(body) => retain(&mut body.topic_data, |topic| {
                let key = (&*topic.name, topic.topic_id);
                self.partitions(None, key, &mut topic.partition_data, |data| data.index)
            }),
            R::Fetch(body) => retain(&mut body.topics, |topic| {
                let key = (&*topic.topic, topic.topic_id);
                self.partitions(None, key, &mut topic.partitions, |data| data.partition)
            }),
            R::ListOffsets(body) => retain(&mut body.topics, |topic| {
                let key = named(&topic.name);
                self.partitions(None, key, &mut topic.partitions, |data| data.partition_index)
            }),
            R::AddPartitionsToTxn(body) => retain(&mut body.v3_and_below_topics, |topic| {
                self.partitions(None, named(&topic.name), &mut topic.partitions, |index| *index)
            }),
            R::DeleteRecords(body) => retain(&mut body.topics, |topic| {
                let key = named(&topic.name);
                self.partitions(None, key, &mut topic.partitions, |data| data.partition_index)
            }),
            R::OffsetForLeaderEpoch(body) => retain(&mut body.topics, |topic| {
                let key = named(&topic.topic);
                self.partitions(None, key, &mut topic.partitions, |data| data.partition)
            }),
            R::DescribeProducers(body) => retain(&mut body.topics, |topic| {
                let key = named(&topic.name);
                self.partitions(None, key, &mut topic.partition_indexes, |index| *index)
            }),

            R::OffsetCommit(body) => retain(&mut body.topics, |topic| {
                let key = (&*topic.name, topic.topic_id);
                let group = Some(&*body.group_id);
                self.partitions(group, key, &mut topic.partitions, |data| data.partition_index)
            }),
            R::TxnOffsetCommit(body) => retain(&mut body.topics, |topic| {
                let key = (&*topic.name, topic.topic_id);
                let group = Some(&*body.group_id);
                self.partitions(group, key, &mut topic.partitions, |data| data.partition_index)
            }),
            R::OffsetDelete(body) => retain(&mut body.topics, |topic| {
                let key = named(&topic.name);
                let group = Some(&*body.group_id);
                self.partitions(group, key, &mut topic.partitions, |data| data.partition_index)
            }),
            R::OffsetFetch(body) => self.offset_fetch(body),

            R::Metadata(body) => body.topics.as_mut().is_some_and(|topics| {
                retain(topics, |topic| {
                    self.topic((topic.name.as_deref().unwrap_or_default(), topic.topic_id))
                })
            }),
            R::DescribeTopicPartitions(body) => {
                retain(&mut body.topics, |topic| self.topic(named(&topic.name)))
            }
            R::CreateTopics(body) => {
                retain(&mut body.topics, |topic| self.topic(named(&topic.name)))
            }
            R::CreatePartitions(body) => {
                retain(&mut body.topics, |topic| self.topic(named(&topic.name)))
            }
            R::DeleteTopics(body) => {
                let has_names = retain(&mut body.topic_names, |name| self.topic(named(name)));
                let has_topics = retain(&mut body.topics, |topic| {
                    self.topic((topic.name.as_deref().unwrap_or_default(), topic.topic_id))
                });
                has_names || has_topics
            }
            R::DescribeConfigs(body) => retain(&mut body.resources, |resource| {
                self.resource(resource.resource_type, &resource.resource_name)
            }),
            R::AlterConfigs(body) => retain(&mut body.resources, |resource| {
                self.resource(resource.resource_type, &resource.resource_name)
            }),
            R::IncrementalAlterConfigs(body) => retain(&mut body.resources, |resource| {
                self.resource(resource.resource_type, &resource.resource_name)
            }),

            R::FindCoordinator(body) => self.find_coordinator(body),
            R::DescribeGroups(body) => retain(&mut body.groups, |id| self.group(id)),
            R::DeleteGroups(body) => retain(&mut body.groups_names, |id| self.group(id)),
            R::ConsumerGroupDescribe(body) => retain(&mut body.group_ids, |id| self.group(id)),
            R::ShareGroupDescribe(body) => retain(&mut body.group_ids, |id| self.group(id)),
            R::StreamsGroupDescribe(body) => retain(&mut body.group_ids, |id| self.group(id)),
            R::JoinGroup(body) => self.group(&body.group_id),
            R::SyncGroup(body) => self.group(&body.group_id),
            R::Heartbeat(body) => self.group(&body.group_id),
            R::LeaveGroup(body) => self.group(&body.group_id),
            R::ConsumerGroupHeartbeat(body) => self.group(&body.group_id),
            R::ShareGroupHeartbeat(body) => self.group(&body.group_id),
            R::StreamsGroupHeartbeat(body) => self.group(&body.group_id),
            R::AddOffsetsToTxn(body) => self.group(&body.group_id),
            // A share session cannot be made to list all of its partitions.
            R::ShareFetch(body) => self.group(body.group_id.as_deref().unwrap_or_default()),
            R::ShareAcknowledge(body) => self.group(body.group_id.as_deref().unwrap_or_default()),

            _ => (self.keep)(Item::default()),
        }
    }

    /// A group without a list of partitions, which requests all offsets, is a single item.
    fn offset_fetch(&self, body: &mut OffsetFetchRequest) -> bool {
        if self.version < OFFSET_FETCH_GROUPS_VERSION {
            let Some(topics) = body.topics.as_mut().filter(|topics| !topics.is_empty()) else {
                return self.group(&body.group_id);
            };
            return retain(topics, |topic| {
                let group = Some(&*body.group_id);
                let key = named(&topic.name);
                self.partitions(group, key, &mut topic.partition_indexes, |index| *index)
            });
        }
        retain(&mut body.groups, |group| {
            let Some(topics) = group.topics.as_mut().filter(|topics| !topics.is_empty()) else {
                return self.group(&group.group_id);
            };
            retain(topics, |topic| {
                let key = (&*topic.name, topic.topic_id);
                let group = Some(&*group.group_id);
                self.partitions(group, key, &mut topic.partition_indexes, |index| *index)
            })
        })
    }

    fn find_coordinator(&self, body: &mut FindCoordinatorRequest) -> bool {
        let is_group = body.key_type == GROUP_KEY_TYPE;
        let keeps =
            |key: &str| (self.keep)(Item { group: is_group.then_some(key), ..Item::default() });
        if self.version < FIND_COORDINATOR_KEYS_VERSION {
            keeps(&body.key)
        } else {
            retain(&mut body.coordinator_keys, |key| keeps(key))
        }
    }

    fn partitions<P>(
        &self,
        group: Option<&str>,
        topic: TopicKey<'_>,
        partitions: &mut Vec<P>,
        index: impl Fn(&P) -> i32,
    ) -> bool {
        let topic = Some(self.name(topic));
        retain(partitions, |data| (self.keep)(Item { group, topic, partition: Some(index(data)) }))
    }

    fn topic(&self, topic: TopicKey<'_>) -> bool {
        (self.keep)(Item { topic: Some(self.name(topic)), ..Item::default() })
    }

    fn resource(&self, resource_type: i8, name: &str) -> bool {
        let is_topic = resource_type == ResourceType::Topic.code();
        (self.keep)(Item { topic: is_topic.then_some(name), ..Item::default() })
    }

    fn group(&self, id: &str) -> bool {
        (self.keep)(Item { group: Some(id), ..Item::default() })
    }

    fn name<'a>(&'a self, (name, id): TopicKey<'a>) -> &'a str {
        self.image.topics.by_id(id).map_or(name, |topic| &topic.name)
    }
}

fn named(name: &str) -> TopicKey<'_> {
    (name, Uuid::ZERO)
}

/// Keeps the elements that pass `keep`, and returns true if there are any.
fn retain<T>(elements: &mut Vec<T>, keep: impl FnMut(&mut T) -> bool) -> bool {
    elements.retain_mut(keep);
    !elements.is_empty()
}
