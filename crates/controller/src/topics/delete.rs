//! DeleteTopics.
//!
//! Topics are identified by name up to version 5, and by name or ID since version 6. A topic that
//! is listed twice, even once by name and once by ID, is not deleted.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::messages::delete_topics_response::DeletableTopicResult;
use ottla_wire::messages::{
    DeleteTopicsRequest, DeleteTopicsResponse, MetadataRecord, RemoveTopicRecord,
};
use ottla_wire::{ErrorCode, Uuid};

use crate::controller::{Controller, Outcome, RECORDS_PER_REQUEST_MAX};
use crate::mutation_quota::Mutations;
use crate::refusal::Refusal;

/// Requested names or IDs in request order, with duplicate tracking.
struct RequestedItems<T> {
    order: Vec<T>,
    seen: BTreeSet<T>,
    repeated: BTreeSet<T>,
}

impl<T: Clone + Ord> RequestedItems<T> {
    fn new() -> Self {
        Self { order: Vec::new(), seen: BTreeSet::new(), repeated: BTreeSet::new() }
    }

    fn add(&mut self, item: T) {
        if self.seen.insert(item.clone()) {
            self.order.push(item);
        } else {
            self.repeated.insert(item);
        }
    }

    fn once(&self) -> impl Iterator<Item = &T> {
        self.order.iter().filter(|item| !self.repeated.contains(*item))
    }
}

impl Controller {
    pub(crate) fn delete_topics(
        &self,
        request: DeleteTopicsRequest,
        version: i16,
        mut mutations: Mutations,
    ) -> Outcome {
        if !self.settings.server.flag("delete.topic.enable") {
            return Outcome::answer(deletion_disabled(&request, version));
        }
        let mut responses = Vec::new();
        let (names, ids) = split_names_and_ids(request, &mut responses);
        for name in &names.repeated {
            let refusal = Refusal::invalid_request("Duplicate topic name.");
            responses.push(refused(Some(name), Uuid::ZERO, refusal));
        }
        for id in &ids.repeated {
            let refusal = Refusal::invalid_request("Duplicate topic id.");
            responses.push(refused(None, *id, refusal));
        }
        let mut chosen: BTreeMap<Uuid, String> = BTreeMap::new();
        for id in ids.once() {
            match self.image.topics.by_id(*id) {
                None => {
                    responses.push(refused(None, *id, Refusal::plain(ErrorCode::UnknownTopicId)))
                }
                Some(topic) => {
                    chosen.insert(*id, topic.name.to_string());
                }
            }
        }
        for name in names.once() {
            let Some(id) = self.image.topics.id_of(name) else {
                let refusal = Refusal::plain(ErrorCode::UnknownTopicOrPartition);
                responses.push(refused(Some(name), Uuid::ZERO, refusal));
                continue;
            };
            if ids.repeated.contains(&id) || chosen.remove(&id).is_some() {
                let message = "The provided topic name maps to an ID that was already supplied.";
                responses.push(refused(Some(name), id, Refusal::invalid_request(message)));
            } else {
                chosen.insert(id, name.clone());
            }
        }
        let mut records = Vec::new();
        for (topic_id, name) in chosen {
            if records.len() >= RECORDS_PER_REQUEST_MAX {
                // Kafka returns this error for topics that exceed its record limit.
                let refusal = Refusal::silent(ErrorCode::UnknownServerError);
                responses.push(refused(Some(&name), topic_id, refusal));
                continue;
            }
            let partitions =
                self.image.topics.by_id(topic_id).map_or(0, |topic| topic.partitions.len());
            if let Err(refusal) = mutations.record(partitions) {
                responses.push(refused(Some(&name), topic_id, refusal));
                continue;
            }
            records.push(MetadataRecord::RemoveTopic(RemoveTopicRecord {
                topic_id,
                ..Default::default()
            }));
            let name = Some(name);
            responses.push(DeletableTopicResult { name, topic_id, ..Default::default() });
        }
        let throttle_time_ms = mutations.throttle_time_ms();
        let response = DeleteTopicsResponse { responses, throttle_time_ms, ..Default::default() };
        Outcome::new(records, response)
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
                responses.push(refused(None, Uuid::ZERO, Refusal::invalid_request(message)));
            }
            (Some(name), false) => {
                let message = "You may not specify both topic name and topic id.";
                let refusal = Refusal::invalid_request(message);
                responses.push(refused(Some(&name), topic.topic_id, refusal));
            }
        }
    }
    (names, ids)
}

fn refused(name: Option<&String>, topic_id: Uuid, refusal: Refusal) -> DeletableTopicResult {
    DeletableTopicResult {
        name: name.cloned(),
        topic_id,
        error_code: refusal.code.code(),
        error_message: refusal.message,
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
