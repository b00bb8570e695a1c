//! Addresses and features of this node, which brokers and controllers register alike. The messages have types of their
//! own for them, so a macro fills in both.

/// A registration request with listeners for `$endpoints`, and with these features.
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
