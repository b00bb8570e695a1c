//! Merges the responses to two parts of a request.

use ottla_wire::api::ResponseBody;
use ottla_wire::messages::OffsetFetchResponse;

/// Adds the items in `errors` to `response`.
pub(super) fn merge(response: &mut ResponseBody, errors: ResponseBody) {
    use ResponseBody as R;
    match (response, errors) {
        (R::Produce(response), R::Produce(errors)) => merge_lists(
            &mut response.responses,
            errors.responses,
            |topic| (topic.name.clone(), topic.topic_id),
            |topic, other| topic.partition_responses.extend(other.partition_responses),
        ),
        // A session error applies to the whole request.
        (R::Fetch(response), R::Fetch(errors)) if errors.error_code != 0 => *response = errors,
        (R::Fetch(response), R::Fetch(errors)) => merge_lists(
            &mut response.responses,
            errors.responses,
            |topic| (topic.topic.clone(), topic.topic_id),
            |topic, other| topic.partitions.extend(other.partitions),
        ),
        (R::ListOffsets(response), R::ListOffsets(errors)) => merge_lists(
            &mut response.topics,
            errors.topics,
            |topic| topic.name.clone(),
            |topic, other| topic.partitions.extend(other.partitions),
        ),
        (R::AddPartitionsToTxn(response), R::AddPartitionsToTxn(errors)) => merge_lists(
            &mut response.results_by_topic_v3_and_below,
            errors.results_by_topic_v3_and_below,
            |topic| topic.name.clone(),
            |topic, other| topic.results_by_partition.extend(other.results_by_partition),
        ),
        (R::DeleteRecords(response), R::DeleteRecords(errors)) => merge_lists(
            &mut response.topics,
            errors.topics,
            |topic| topic.name.clone(),
            |topic, other| topic.partitions.extend(other.partitions),
        ),
        (R::OffsetForLeaderEpoch(response), R::OffsetForLeaderEpoch(errors)) => merge_lists(
            &mut response.topics,
            errors.topics,
            |topic| topic.topic.clone(),
            |topic, other| topic.partitions.extend(other.partitions),
        ),
        (R::DescribeProducers(response), R::DescribeProducers(errors)) => merge_lists(
            &mut response.topics,
            errors.topics,
            |topic| topic.name.clone(),
            |topic, other| topic.partitions.extend(other.partitions),
        ),
        (R::OffsetCommit(response), R::OffsetCommit(errors)) => merge_lists(
            &mut response.topics,
            errors.topics,
            |topic| (topic.name.clone(), topic.topic_id),
            |topic, other| topic.partitions.extend(other.partitions),
        ),
        (R::TxnOffsetCommit(response), R::TxnOffsetCommit(errors)) => merge_lists(
            &mut response.topics,
            errors.topics,
            |topic| (topic.name.clone(), topic.topic_id),
            |topic, other| topic.partitions.extend(other.partitions),
        ),
        (R::OffsetDelete(response), R::OffsetDelete(errors)) if errors.error_code != 0 => {
            *response = errors;
        }
        (R::OffsetDelete(response), R::OffsetDelete(errors)) => merge_lists(
            &mut response.topics,
            errors.topics,
            |topic| topic.name.clone(),
            |topic, other| topic.partitions.extend(other.partitions),
        ),
        (R::OffsetFetch(response), R::OffsetFetch(errors)) => offset_fetch(response, *errors),
        // The response to a request for all topics also describes the rejected ones.
        (R::Metadata(response), R::Metadata(errors)) => merge_lists(
            &mut response.topics,
            errors.topics,
            |topic| topic.name.clone().ok_or(topic.topic_id),
            |topic, other| {
                topic.error_code = other.error_code;
                topic.partitions.clear();
            },
        ),
        (response, errors) => append(response, errors),
    }
}

/// Merges responses that have one flat list of results.
fn append(response: &mut ResponseBody, errors: ResponseBody) {
    use ResponseBody as R;
    match (response, errors) {
        (R::DescribeTopicPartitions(all), R::DescribeTopicPartitions(errors)) => {
            all.topics.extend(errors.topics);
        }
        (R::CreateTopics(all), R::CreateTopics(errors)) => all.topics.extend(errors.topics),
        (R::DeleteTopics(all), R::DeleteTopics(errors)) => all.responses.extend(errors.responses),
        (R::CreatePartitions(all), R::CreatePartitions(errors)) => {
            all.results.extend(errors.results);
        }
        (R::DescribeConfigs(all), R::DescribeConfigs(errors)) => all.results.extend(errors.results),
        (R::AlterConfigs(all), R::AlterConfigs(errors)) => all.responses.extend(errors.responses),
        (R::IncrementalAlterConfigs(all), R::IncrementalAlterConfigs(errors)) => {
            all.responses.extend(errors.responses);
        }
        (R::FindCoordinator(all), R::FindCoordinator(errors)) => {
            all.coordinators.extend(errors.coordinators);
        }
        (R::DescribeGroups(all), R::DescribeGroups(errors)) => all.groups.extend(errors.groups),
        (R::DeleteGroups(all), R::DeleteGroups(errors)) => all.results.extend(errors.results),
        (R::ConsumerGroupDescribe(all), R::ConsumerGroupDescribe(errors)) => {
            all.groups.extend(errors.groups);
        }
        (R::ShareGroupDescribe(all), R::ShareGroupDescribe(errors)) => {
            all.groups.extend(errors.groups);
        }
        (R::StreamsGroupDescribe(all), R::StreamsGroupDescribe(errors)) => {
            all.groups.extend(errors.groups);
        }
        (response, _) => unreachable!("a {} request is a single item", response.api_key()),
    }
}

fn offset_fetch(response: &mut OffsetFetchResponse, errors: OffsetFetchResponse) {
    if errors.error_code != 0 {
        *response = errors;
        return;
    }
    merge_lists(
        &mut response.topics,
        errors.topics,
        |topic| topic.name.clone(),
        |topic, other| topic.partitions.extend(other.partitions),
    );
    merge_lists(
        &mut response.groups,
        errors.groups,
        |group| group.group_id.clone(),
        |group, other| {
            if other.error_code != 0 {
                *group = other;
                return;
            }
            merge_lists(
                &mut group.topics,
                other.topics,
                |topic| (topic.name.clone(), topic.topic_id),
                |topic, other| topic.partitions.extend(other.partitions),
            );
        },
    );
}

/// Adds `others` to `entries`, and combines the entries that have the same key. Some clients keep
/// only the last entry for a topic.
fn merge_lists<T, K: PartialEq>(
    entries: &mut Vec<T>,
    others: Vec<T>,
    key: impl Fn(&T) -> K,
    combine: impl Fn(&mut T, T),
) {
    for other in others {
        match entries.iter_mut().find(|entry| key(entry) == key(&other)) {
            Some(entry) => combine(entry, other),
            None => entries.push(other),
        }
    }
}
