//! The identity of a telemetry client, as used by subscriptions and exporters.

use std::net::IpAddr;

use ottla_wire::Uuid;

use crate::request::{ClientSoftware, RequestContext, truncate_name};

/// Kafka's placeholder for a client that did not report its software.
const UNKNOWN: &str = "unknown";

/// A client instance on a particular connection.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    pub(super) instance_id: Uuid,
    pub(super) connection: u64,
    /// `client.id`.
    pub(super) id: Option<String>,
    software: ClientSoftware,
    address: IpAddr,
    port: u16,
    principal: String,
}

impl Client {
    pub(crate) fn new(instance_id: Uuid, context: &RequestContext) -> Self {
        let connection = &context.connection;
        let software = connection.software.get().cloned();
        Self {
            instance_id,
            connection: connection.id,
            id: context.client_id.as_deref().map(truncate_name),
            software: software.unwrap_or_else(|| ClientSoftware::new(UNKNOWN, UNKNOWN)),
            address: connection.peer,
            port: connection.peer_port,
            principal: truncate_name(connection.principal.as_str()),
        }
    }

    /// Returns the value that a selector's pattern is matched against.
    pub(super) fn selector_value(&self, selector: &str) -> Option<String> {
        match selector {
            "client_instance_id" => Some(self.instance_id.to_string()),
            "client_id" => self.id.clone(),
            "client_software_name" => Some(self.software.name.clone()),
            "client_software_version" => Some(self.software.version.clone()),
            "client_source_address" => Some(host_address(self.address)),
            "client_source_port" => Some(self.port.to_string()),
            _ => None,
        }
    }

    /// Returns the labels that the broker adds to a client's metrics, named as in KIP-714.
    pub(super) fn attributes(&self) -> Vec<(&'static str, String)> {
        let selectors = [
            "client_id",
            "client_instance_id",
            "client_software_name",
            "client_software_version",
            "client_source_address",
        ];
        let selected = selectors.map(|name| (name, self.selector_value(name).unwrap_or_default()));
        selected.into_iter().chain([("principal", self.principal.clone())]).collect()
    }
}

/// Formats an address as Java does, without compressing IPv6 groups.
fn host_address(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => address.segments().map(|group| format!("{group:x}")).join(":"),
    }
}
