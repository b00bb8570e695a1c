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

/// The effect of the quotas on a response.
pub(super) struct Throttle {
    pub time_ms: i32,
    /// True if the response must be empty.
    pub withholds_records: bool,
}

/// Records a consumer's request against its quotas.
///
/// As in Kafka, records that would exceed the quota are withheld until they fit. A batch that is
/// larger than the quota's burst never fits, so it is sent as soon as the client is within its
/// quota, and the client waits afterward.
pub(super) fn throttle(
    broker: &Broker,
    context: &RequestContext,
    results: &[(PartitionKey, PartitionResponse)],
) -> Throttle {
    let mut delay = broker.record_request_time(context);
    let mut withholds_records = delay > 0;
    let quota = &broker.quotas.fetched_bytes;
    if quota.is_set()
        && let Some(burst) = quota.burst(context)
    {
        let slices = results.iter().filter_map(|(_, part)| Some(part.slice.as_ref()?.len()));
        let records = slices.sum::<usize>() as f64;
        let overhead = (PARTITION_OVERHEAD_BYTES * (1 + results.len())) as f64;
        // The overhead is left out of the decision, because it can exceed the burst by itself.
        let must_fit = if records <= burst { records } else { 0.0 };
        let now = broker.monotonic_time();
        let excess_delay = quota.record(context, must_fit, now);
        withholds_records |= excess_delay > 0;
        if withholds_records {
            quota.unrecord(context, must_fit, now);
            delay = delay.max(excess_delay);
        } else {
            delay = quota.record(context, records - must_fit + overhead, now);
        }
    }
    Throttle { time_ms: broker.throttle(context, ApiKey::Fetch, delay), withholds_records }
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
