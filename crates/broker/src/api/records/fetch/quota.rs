//! Throttles consumers that exceed their quota (KIP-219).

use ottla_replicas::fetch_session::{FetchContext, PartitionKey};
use ottla_wire::messages::FetchResponse;
use ottla_wire::{ApiKey, ErrorCode};

use super::response::{FetchOutput, PartitionResponse};
use crate::broker::Broker;
use crate::request::RequestContext;

/// Estimated response overhead per partition, excluding records. Also used for the top-level
/// fields.
const PARTITION_OVERHEAD_BYTES: usize = 64;

/// Records a consumer's request against its quotas and returns the throttle time in milliseconds.
pub(super) fn throttle(
    broker: &Broker,
    context: &RequestContext,
    results: &[(PartitionKey, PartitionResponse)],
) -> i32 {
    let time_delay = broker.record_request_time(context);
    let quota = &broker.quotas.fetched_bytes;
    let mut delay = time_delay;
    if quota.is_set() {
        let records = results.iter().filter_map(|(_, part)| Some(part.slice.as_ref()?.len()));
        let bytes = PARTITION_OVERHEAD_BYTES * (1 + results.len()) + records.sum::<usize>();
        let now = broker.monotonic_time();
        delay = delay.max(quota.record(context, bytes as f64, now));
        if delay > 0 {
            // A throttled response is empty, so these bytes are never sent.
            quota.unrecord(context, bytes as f64, now);
        }
    }
    broker.throttle(context, ApiKey::Fetch, delay)
}

/// Builds the response to a throttled consumer, with a throttle time and no records.
pub(super) fn throttled_response(opened: FetchContext, throttle_time_ms: i32) -> FetchOutput {
    let (error, session_id) = match opened.finish_throttled() {
        Ok(session_id) => (ErrorCode::None, session_id),
        Err(rejected) => rejected,
    };
    let response = FetchResponse {
        error_code: error.code(),
        session_id,
        throttle_time_ms,
        ..FetchResponse::default()
    };
    FetchOutput { response, slices: Vec::new() }
}
