//! Lets a broker validate records against the registry that is embedded in its node.

use ottla_metadata::config::broker::CONFLUENT_SCHEMA_REGISTRY_URL;
use ottla_node::Node;
use ottla_registry_server::RegistryServer;
use ottla_schema_validation::configured_client_settings;

use super::embedded::HostNode;
use super::registry;

/// Passes the embedded registry's address to the broker, unless the broker uses another registry.
pub(super) fn connect(node: &Node, host: HostNode<'_>, embedded: Option<&RegistryServer>) {
    let Some(source) = node.embedded_registry_source() else { return };
    if embedded.is_none() {
        // The configured address may belong to another process, which must not be asked.
        source.fail(format!(
            "the embedded registry did not start; see the node's log, or set \
             {CONFLUENT_SCHEMA_REGISTRY_URL}"
        ));
        return;
    }
    let mut settings = registry::for_clients(host, embedded, "schema.registry.");
    let configured = configured_client_settings(host.config.values());
    // The type and the password of the node's trust store do not apply to another trust store.
    let is_trust_store = |name: &str| name.starts_with("schema.registry.ssl.truststore.");
    if configured.keys().any(|name| is_trust_store(name)) {
        settings.retain(|name, _| !is_trust_store(name));
    }
    settings.extend(configured);
    if let Err(error) = source.connect(settings) {
        tracing::warn!("schema validation cannot use the embedded registry: {error}");
    }
}
