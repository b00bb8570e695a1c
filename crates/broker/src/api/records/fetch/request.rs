//! Handles a fetch request, from opening its session to building its response.

use ottla_replicas::fetch_session::PartitionKey;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{FetchRequest, FetchResponse};

use super::params::{FetchParams, name_of, session_request};
use super::quota::{over_quota, throttle};
use super::response::{FetchOutput, PartitionResponse, assemble, failed, part, reported_state};
use super::selection::{Unreadable, sort_out};
use super::wait::read_enough;
use crate::broker::Broker;
use crate::request::RequestContext;

/// Handles a fetch, returning when there are enough records or the maximum wait time has elapsed.
pub(crate) async fn fetch(
    broker: &Broker,
    context: &RequestContext,
    request: FetchRequest,
) -> FetchOutput {
    let session_id = request.session_id;
    let Some(params) = FetchParams::of(broker, context, &request) else {
        return failed(&request, context.version, ErrorCode::UnknownServerError);
    };
    let opened = broker.fetch_sessions.open(
        session_request(request, context.version),
        broker.clock.now_ms(),
        |topic| name_of(topic, &broker.image()),
    );
    let mut opened = match opened {
        Ok(opened) => opened,
        Err(code) => {
            tracing::debug!(session_id, code = code.name(), "fetch session error");
            let response = FetchResponse { error_code: code.code(), ..FetchResponse::default() };
            return FetchOutput { response, slices: Vec::new() };
        }
    };
    let (readings, mut parts) = {
        let asked = opened.take_partitions_to_read();
        let unreadable = Unreadable::of(broker, context, params.replica.is_some(), &asked);
        sort_out(broker, asked, &unreadable)
    };
    let listener = context.connection.listener.as_str();
    let readings = read_enough(broker, listener, &params, readings).await;
    let mut answers: Vec<(PartitionKey, PartitionResponse)> =
        Vec::with_capacity(readings.len() + parts.len());
    answers.extend(readings.into_iter().map(|reading| part(reading, &params)));
    answers.append(&mut parts);
    if params.replica.is_none() {
        let throttle_time_ms = throttle(broker, context, &answers);
        if throttle_time_ms > 0 {
            return over_quota(opened, throttle_time_ms);
        }
    }
    let random = || broker.random.next_u64();
    let now_ms = broker.clock.now_ms();
    match broker.fetch_sessions.close(opened, &mut answers, reported_state, now_ms, random) {
        Ok(session_id) => assemble(broker, context, &params, session_id, answers),
        Err((code, session_id)) => {
            let error_code = code.code();
            let response = FetchResponse { error_code, session_id, ..FetchResponse::default() };
            FetchOutput { response, slices: Vec::new() }
        }
    }
}
