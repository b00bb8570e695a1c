//! DeleteTopics.
//!
//! Topics are identified by name up to version 5, and by name or ID since version 6. A topic that
//! is listed twice, even once by name and once by ID, is not deleted.

use std::collections::{BTreeMap, BTreeSet};

use ottla_metadata::config::broker::DELETE_TOPIC_ENABLE;
use ottla_wire::messages::delete_topics_response::DeletableTopicResult;
use ottla_wire::messages::{
    DeleteTopicsRequest, DeleteTopicsResponse, MetadataRecord, RemoveTopicRecord,
};
use ottla_wire::{ErrorCode, Uuid};

use crate::api_error::ApiError;
use crate::controller::{Controller, ControllerResult, RECORDS_PER_REQUEST_MAX};
use crate::mutation_quota::Mutations;
use crate::replication::Mark;

/// Requested names or IDs in request order, with duplicate tracking.
struct RequestedItems<T> {
    order: Vec<T>,
    seen: BTreeSet<T>,
    duplicates: BTreeSet<T>,
}

impl<T: Clone + Ord> RequestedItems<T> {
    fn new() -> Self {
        Self { order: Vec::new(), seen: BTreeSet::new(), duplicates: BTreeSet::new() }
    }

    fn add(&mut self, item: T) {
        if self.seen.insert(item.clone()) {
            self.order.push(item);
        } else {
            self.duplicates.insert(item);
        }
    }

    fn unique(&self) -> impl Iterator<Item = &T> {
        self.order.iter().filter(|item| !self.duplicates.contains(*item))
    }
}

impl Controller {
    pub(crate) fn delete_topics(
        &self,
        request: DeleteTopicsRequest,
        version: i16,
        mut mutations: Mutations,
    ) -> ControllerResult {
        if !self.settings.server.flag(DELETE_TOPIC_ENABLE) {
            return ControllerResult::build_result(deletion_disabled(&request, version));
        }
        let mut responses = Vec::new();
        let (names, ids) = split_names_and_ids(request, &mut responses);
        for name in &names.duplicates {
            let error = ApiError::invalid_request("Duplicate topic name.");
            responses.push(error_result(Some(name), Uuid::ZERO, error));
        }
        for id in &ids.duplicates {
            let error = ApiError::invalid_request("Duplicate topic id.");
            responses.push(error_result(None, *id, error));
        }
        let mut chosen: BTreeMap<Uuid, String> = BTreeMap::new();
        for id in ids.unique() {
            match self.image.topics.by_id(*id) {
                None => responses.push(error_result(
                    None,
                    *id,
                    ApiError::from_code(ErrorCode::UnknownTopicId),
                )),
                Some(topic) => {
                    chosen.insert(*id, topic.name.to_string());
                }
            }
        }
        for name in names.unique() {
            let Some(id) = self.image.topics.id_of(name) else {
                let error = ApiError::from_code(ErrorCode::UnknownTopicOrPartition);
                responses.push(error_result(Some(name), Uuid::ZERO, error));
                continue;
            };
            if ids.duplicates.contains(&id) || chosen.remove(&id).is_some() {
                let message = "The provided topic name maps to an ID that was already supplied.";
                responses.push(error_result(Some(name), id, ApiError::invalid_request(message)));
            } else {
                chosen.insert(id, name.clone());
            }
        }
        let mut records = Vec::new();
        // The marks of automatic replication do not count toward Kafka's limit.
        let mut marks = Vec::new();
        for (topic_id, name) in chosen {
            let allowed = self.topic_rules.check_deletion(&name).map_err(ApiError::from);
            if let Err(error) = allowed.and_then(|()| self.check_not_mirrored(&name)) {
                responses.push(error_result(Some(&name), topic_id, error));
                continue;
            }
            if records.len() >= RECORDS_PER_REQUEST_MAX {
                // Kafka returns this error for topics that exceed its record limit.
                let error = ApiError::without_message(ErrorCode::UnknownServerError);
                responses.push(error_result(Some(&name), topic_id, error));
                continue;
            }
            let topic = self.image.topics.by_id(topic_id).expect("the chosen topics exist");
            if let Err(error) = mutations.record(topic.partitions.len()) {
                responses.push(error_result(Some(&name), topic_id, error));
                continue;
            }
            records.push(MetadataRecord::RemoveTopic(RemoveTopicRecord {
                topic_id,
                ..Default::default()
            }));
            marks.extend(Mark::default().change(&self.image, topic_id));
            records.extend(self.forget_mirrored_partitions(topic));
            let name = Some(name);
            responses.push(DeletableTopicResult { name, topic_id, ..Default::default() });
        }
        records.extend(marks);
        let throttle_time_ms = mutations.throttle_time_ms();
        let response = DeleteTopicsResponse { responses, throttle_time_ms, ..Default::default() };
        ControllerResult::new(records, response)
    }
}

/// Splits the request into names and IDs, rejecting entries that have neither or both.
fn split_names_and_ids(
    request: DeleteTopicsRequest,
    responses: &mut Vec<DeletableTopicResult>,
) -> (RequestedItems<String>, RequestedItems<Uuid>) {
    let mut names = RequestedItems::new();
    let mut ids = RequestedItems::new();
    for name in request.topic_names {
        names.add(name);
    }
    for topic in request.topics {
        match (topic.name, topic.topic_id.is_zero()) {
            (Some(name), true) => names.add(name),
            (None, false) => ids.add(topic.topic_id),
            (None, true) => {
                let message = "Neither topic name nor id were specified.";
                responses.push(error_result(None, Uuid::ZERO, ApiError::invalid_request(message)));
            }
            (Some(name), false) => {
                let message = "You may not specify both topic name and topic id.";
                let error = ApiError::invalid_request(message);
                responses.push(error_result(Some(&name), topic.topic_id, error));
            }
        }
    }
    (names, ids)
}

fn error_result(name: Option<&String>, topic_id: Uuid, error: ApiError) -> DeletableTopicResult {
    DeletableTopicResult {
        name: name.cloned(),
        topic_id,
        error_code: error.code.code(),
        error_message: error.message,
        ..Default::default()
    }
}

/// Builds the response for disabled topic deletion, which had no dedicated error code before
/// version 3.
fn deletion_disabled(request: &DeleteTopicsRequest, version: i16) -> DeleteTopicsResponse {
    let code =
        if version < 3 { ErrorCode::InvalidRequest } else { ErrorCode::TopicDeletionDisabled };
    let named = request.topic_names.iter().map(|name| (Some(name.clone()), Uuid::ZERO));
    let others = request.topics.iter().map(|topic| (topic.name.clone(), topic.topic_id));
    let responses = named.chain(others).map(|(name, topic_id)| DeletableTopicResult {
        name,
        topic_id,
        error_code: code.code(),
        ..Default::default()
    });
    DeleteTopicsResponse { responses: responses.collect(), ..Default::default() }
}
