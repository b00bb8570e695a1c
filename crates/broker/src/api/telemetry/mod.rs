//! The client telemetry APIs (KIP-714). They require no authorization.
mod get_telemetry_subscriptions;
mod push_telemetry;

pub(crate) use get_telemetry_subscriptions::get_telemetry_subscriptions;
pub(crate) use push_telemetry::push_telemetry;
