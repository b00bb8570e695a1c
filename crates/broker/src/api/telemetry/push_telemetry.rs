//! PushTelemetry.
//!
//! Any broker accepts a push, even if the client got its subscription from a different broker. The
//! response never waits for a collector.

use ottla_wire::ErrorCode;
use ottla_wire::messages::{PushTelemetryRequest, PushTelemetryResponse};

use crate::broker::Broker;
use crate::metrics::clients::Client;
use crate::request::RequestContext;

pub(crate) fn push_telemetry(
    broker: &Broker,
    context: &RequestContext,
    request: &PushTelemetryRequest,
) -> PushTelemetryResponse {
    let client = Client::new(request.client_instance_id, context);
    let pushed = broker.client_metrics.push(client, request, broker.monotonic_time());
    let error_code = pushed.err().unwrap_or(ErrorCode::None).code();
    PushTelemetryResponse { error_code, ..PushTelemetryResponse::default() }
}
