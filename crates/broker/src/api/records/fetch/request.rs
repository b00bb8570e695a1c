//! Handles a fetch request, from opening its session to building its response.

use ottla_replicas::fetch_session::PartitionKey;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{FetchRequest, FetchResponse};

use super::params::{FetchParams, session_request, topic_name};
use super::quota::{throttle, throttled_response};
use super::response::{
    FetchOutput, PartitionResponse, assemble, partition_response, request_error,
};
use super::selection::Selection;
use super::wait::LongPoll;
use crate::broker::Broker;
use crate::request::RequestContext;

/// Handles a fetch, returning when there are enough records or the maximum wait time has elapsed.
pub(crate) async fn fetch(
    broker: &Broker,
    context: &RequestContext,
    request: FetchRequest,
) -> FetchOutput {
    let session_id = request.session_id;
    let Some(params) = FetchParams::from_request(broker, context, &request) else {
        return request_error(&request, context.version, ErrorCode::UnknownServerError);
    };
    let opened = broker.fetch_sessions.open(
        session_request(broker, context, &params, request),
        broker.clock.now_ms(),
        |topic| topic_name(topic, &broker.image()),
    );
    let mut opened = match opened {
        Ok(opened) => opened,
        Err(code) => {
            tracing::debug!(session_id, code = code.name(), "fetch session error");
            let response = FetchResponse { error_code: code.code(), ..FetchResponse::default() };
            return FetchOutput { response, slices: Vec::new() };
        }
    };
    let mut selection = Selection::default();
    selection.add(broker, context, &params, opened.take_partitions_to_read());
    let poll = LongPoll { broker, context, params: &params, session: &opened };
    poll.read_enough(&mut selection).await;
    let Selection { reads, mut rejected } = selection;
    let mut results: Vec<(PartitionKey, PartitionResponse)> =
        Vec::with_capacity(reads.len() + rejected.len());
    results.extend(
        reads.into_iter().map(|partition_read| partition_response(partition_read, &params)),
    );
    results.append(&mut rejected);
    let mut throttle_time_ms = 0;
    if params.replica.is_none() {
        let throttle = throttle(broker, context, &results);
        throttle_time_ms = throttle.time_ms;
        if throttle.withholds_records {
            return throttled_response(opened, throttle_time_ms);
        }
        let partitions = results.iter().filter_map(|(_, result)| {
            Some((result.topic.as_deref()?, result.data.error_code, result.slice.is_some()))
        });
        context.audit_fetch(broker, partitions);
    }
    let random = || broker.random.next_u64();
    let now_ms = broker.clock.now_ms();
    let closed = broker.fetch_sessions.close(opened, &mut results, now_ms, random);
    let mut output = match closed {
        Ok(session_id) => assemble(broker, context, &params, session_id, results),
        Err((code, session_id)) => {
            let error_code = code.code();
            let response = FetchResponse { error_code, session_id, ..FetchResponse::default() };
            FetchOutput { response, slices: Vec::new() }
        }
    };
    output.response.throttle_time_ms = throttle_time_ms;
    output
}
