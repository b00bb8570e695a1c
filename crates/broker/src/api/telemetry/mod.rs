//! APIs by which clients push their metrics (KIP-714). They need no permission.
mod get_telemetry_subscriptions;
mod push_telemetry;

pub(crate) use get_telemetry_subscriptions::get_telemetry_subscriptions;
pub(crate) use push_telemetry::push_telemetry;
