//! StreamsGroupHeartbeat (KIP-1071).
//!
//! Version 1 reports missing client tags.
//!
//! Both `streams.version` and `group.coordinator.rebalance.protocols` must enable the protocol. If
//! the client is authorized to create the topology's internal topics, the broker creates them in
//! the background.

use ottla_group_coordinator::{Body, Response, StreamsHeartbeat};
use ottla_metadata::topic_name;
use ottla_metadata::version::STREAMS_VERSION;
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::streams_group_heartbeat_request::Topology;
use ottla_wire::messages::streams_group_heartbeat_response::Status;
use ottla_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use crate::broker::Broker;
use crate::internal_topics::is_internal;
use crate::request::RequestContext;

/// Status code that reports missing internal topics to a member.
const MISSING_INTERNAL_TOPICS: i8 = 3;
/// Maximum number of failures listed in a status.
const LISTED_FAILURES_MAX: usize = 3;
/// How long a creation failure is reported, in heartbeat intervals.
const FAILURE_REPORT_HEARTBEATS: i64 = 2;

pub(crate) async fn streams_group_heartbeat(
    broker: &Broker,
    context: &RequestContext,
    request: StreamsGroupHeartbeatRequest,
) -> StreamsGroupHeartbeatResponse {
    if !is_enabled(broker) {
        return error_response(ErrorCode::UnsupportedVersion, None);
    }
    if !context.is_allowed_on_group(broker, Operation::Read, &request.group_id) {
        return error_response(ErrorCode::GroupAuthorizationFailed, None);
    }
    if let Some(topology) = &request.topology
        && let Err(error) = check_topics(broker, context, topology)
    {
        return *error;
    }
    let group_id = request.group_id.clone();
    match context.call_group(broker, &group_id, Body::StreamsGroupHeartbeat(request)).await {
        Ok(Response::StreamsGroupHeartbeat(heartbeat)) => {
            create_topics(broker, context, *heartbeat)
        }
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => error_response(code, None),
    }
}

/// Returns true if streams groups are enabled.
pub(super) fn is_enabled(broker: &Broker) -> bool {
    broker.settings().streams_protocol && broker.image().feature_level(STREAMS_VERSION) > 0
}

fn error_response(code: ErrorCode, message: Option<String>) -> StreamsGroupHeartbeatResponse {
    StreamsGroupHeartbeatResponse {
        error_code: code.code(),
        error_message: message,
        ..StreamsGroupHeartbeatResponse::default()
    }
}

/// Rejects a topology that uses Kafka's internal topics, invalid topic names, or topics that the
/// client may not describe.
fn check_topics(
    broker: &Broker,
    context: &RequestContext,
    topology: &Topology,
) -> Result<(), Box<StreamsGroupHeartbeatResponse>> {
    let invalid =
        |message| Err(Box::new(error_response(ErrorCode::StreamsInvalidTopology, Some(message))));
    let topics = topics_of(topology);
    let listed = |is_listed: fn(&str) -> bool| {
        let listed: Vec<&str> = topics.iter().copied().filter(|topic| is_listed(topic)).collect();
        (!listed.is_empty()).then(|| listed.join(","))
    };
    if let Some(topics) = listed(is_internal) {
        return invalid(format!(
            "Use of Kafka internal topics {topics} in a Kafka Streams topology is prohibited."
        ));
    }
    if let Some(topics) = listed(|topic| topic_name::check(topic).is_err()) {
        return invalid(format!("Topic names {topics} are not valid topic names."));
    }
    let is_unauthorized = |topic: &&&str| {
        !context.is_allowed(broker, Operation::Describe, ResourceType::Topic, topic)
    };
    // Check every topic, so that the audit log records all denials and not just the first.
    if topics.iter().filter(is_unauthorized).count() > 0 {
        return Err(Box::new(error_response(ErrorCode::TopicAuthorizationFailed, None)));
    }
    Ok(())
}

/// Returns the distinct topics in a topology.
fn topics_of(topology: &Topology) -> Vec<&str> {
    let mut known = std::collections::BTreeSet::new();
    let topics = topology.subtopologies.iter().flat_map(|subtopology| {
        let plain = subtopology.source_topics.iter().chain(&subtopology.repartition_sink_topics);
        let repartitioned = subtopology.repartition_source_topics.iter();
        let internal = repartitioned.chain(&subtopology.state_changelog_topics);
        plain.chain(internal.map(|topic| &topic.name))
    });
    topics.map(String::as_str).filter(|topic| known.insert(*topic)).collect()
}

/// Starts creating the missing internal topics. If they cannot be created, adds the reason to the
/// response status.
fn create_topics(
    broker: &Broker,
    context: &RequestContext,
    heartbeat: StreamsHeartbeat,
) -> StreamsGroupHeartbeatResponse {
    let StreamsHeartbeat { mut response, missing_topics } = heartbeat;
    if missing_topics.is_empty() {
        return response;
    }
    let may_create_all = context.is_allowed_on_cluster_quietly(broker, Operation::Create);
    let may_create = |topic: &str| {
        may_create_all || context.is_allowed(broker, Operation::Create, ResourceType::Topic, topic)
    };
    let names: Vec<String> = missing_topics.iter().map(|topic| topic.name.clone()).collect();
    let rejected: Vec<&str> =
        names.iter().map(String::as_str).filter(|topic| !may_create(topic)).collect();
    if !rejected.is_empty() {
        let detail = format!("Unauthorized to CREATE on topics {}.", rejected.join(", "));
        add_detail(&mut response, &detail);
        return response;
    }
    let retention_ms = i64::from(response.heartbeat_interval_ms) * FAILURE_REPORT_HEARTBEATS;
    let failures =
        broker.streams_topics.failures(names.iter().map(String::as_str), broker.clock.now_ms());
    broker.streams_topics.create(broker, context, missing_topics, retention_ms);
    if !failures.is_empty() {
        let named: Vec<String> = failures
            .iter()
            .take(LISTED_FAILURES_MAX)
            .map(|(topic, reason)| format!("{topic} ({reason})"))
            .collect();
        let more = match failures.len().saturating_sub(LISTED_FAILURES_MAX) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        add_detail(&mut response, &format!("Creation failed: {}{more}.", named.join(", ")));
    }
    response
}

fn add_detail(response: &mut StreamsGroupHeartbeatResponse, detail: &str) {
    let statuses = response.status.get_or_insert_default();
    match statuses.iter_mut().find(|status| status.status_code == MISSING_INTERNAL_TOPICS) {
        Some(status) => status.status_detail = format!("{}; {detail}", status.status_detail),
        None => statuses.push(Status {
            status_code: MISSING_INTERNAL_TOPICS,
            status_detail: detail.to_owned(),
            ..Status::default()
        }),
    }
}
