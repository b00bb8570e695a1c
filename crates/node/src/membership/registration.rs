//! The endpoints and features that both brokers and controllers register. The two requests use
//! distinct types for the same fields, so a macro builds both.

/// Builds a registration request from `$endpoints` and `$features`.
macro_rules! registration_request {
    ($module:ident::$request:ident, $endpoints:expr, $features:expr) => {{
        use ottla_wire::messages::$module::{Feature, Listener};
        let listeners = $endpoints.iter().map(|endpoint| Listener {
            name: endpoint.name.clone(),
            host: endpoint.host.clone(),
            port: endpoint.port,
            security_protocol: endpoint.protocol.code(),
            ..Listener::default()
        });
        let features = $features.map(|(name, range)| Feature {
            name: (*name).to_owned(),
            min_supported_version: range.min,
            max_supported_version: range.max,
            ..Feature::default()
        });
        ottla_wire::messages::$request {
            listeners: listeners.collect(),
            features: features.collect(),
            ..Default::default()
        }
    }};
}

pub(crate) use registration_request;
