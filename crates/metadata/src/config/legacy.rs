//! Settings from older Kafka releases and their replacements.

use super::broker::{self, AUTHORIZER_CLASS_NAME, STANDARD_AUTHORIZER};
use super::resolve::Values;
use super::server::Notice;

/// Settings that Kafka has removed, each with a note on the current behavior.
const REMOVED: &[(&str, &str)] = &[
    ("inter.broker.protocol.version", "it was replaced by the metadata.version feature level"),
    ("log.message.format.version", "records are always stored in format 2"),
    ("log.message.downconversion.enable", "records are never converted to older formats"),
    (
        "log.message.timestamp.difference.max.ms",
        "use log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
    ),
    ("broker.id.generation.enable", "node.id defaults to 1"),
    ("reserved.broker.max.id", "any non-negative node id is allowed"),
    ("control.plane.listener.name", "controllers have their own listeners"),
    ("delegation.token.master.key", "use delegation.token.secret.key"),
    ("offsets.commit.required.acks", "an offset commit always waits for all in-sync replicas"),
];

/// The authorizers that kept their ACLs in ZooKeeper. They evaluate ACLs like the built-in authorizer.
const ZOOKEEPER_AUTHORIZERS: [&str; 2] =
    ["kafka.security.auth.SimpleAclAuthorizer", "kafka.security.authorizer.AclAuthorizer"];

/// Replaces legacy settings with their current equivalents, adding a notice for each.
pub(super) fn translate(originals: &mut Values, notices: &mut Vec<Notice>) {
    let is_current = originals.contains_key(broker::LISTENERS.name())
        || originals.contains_key(broker::PROCESS_ROLES.name());
    endpoint(originals, notices, "host.name", "port", "listeners");
    advertised(originals, notices, is_current);
    authorizer(originals, notices);
    let zookeeper: Vec<String> =
        originals.keys().filter(|name| name.starts_with("zookeeper.")).cloned().collect();
    for name in zookeeper {
        originals.remove(&name);
        notices.push(Notice::Warn(format!(
            "{name} is ignored: there is no ZooKeeper; the node keeps the cluster's metadata in its own quorum"
        )));
    }
    for (name, now) in REMOVED {
        if originals.remove(*name).is_some() {
            notices.push(Notice::Warn(format!("{name} is ignored: {now}")));
        }
    }
    if originals.contains_key(broker::BROKER_ID.name())
        && !originals.contains_key(broker::NODE_ID.name())
    {
        notices.push(Notice::Info("broker.id is the old name of node.id".to_owned()));
        // On old brokers, -1 meant "generate an ID".
        if originals.get(broker::BROKER_ID.name()).is_some_and(|id| id.trim() == "-1") {
            originals.remove("broker.id");
        }
    }
}

fn authorizer(originals: &mut Values, notices: &mut Vec<Notice>) {
    if let Some(class) = originals.get_mut(AUTHORIZER_CLASS_NAME.name())
        && ZOOKEEPER_AUTHORIZERS.contains(&class.trim())
    {
        notices.push(Notice::Warn(format!(
            "{AUTHORIZER_CLASS_NAME}={} is obsolete and was translated to {STANDARD_AUTHORIZER}; \
             ACLs in ZooKeeper are not imported",
            class.trim()
        )));
        STANDARD_AUTHORIZER.clone_into(class);
    }
}

fn endpoint(
    originals: &mut Values,
    notices: &mut Vec<Notice>,
    host_key: &str,
    port_key: &str,
    current_key: &str,
) {
    let host = originals.remove(host_key);
    let port = originals.remove(port_key);
    if host.is_none() && port.is_none() {
        return;
    }
    let old: Vec<&str> = [(host_key, &host), (port_key, &port)]
        .into_iter()
        .filter(|(_, value)| value.is_some())
        .map(|(name, _)| name)
        .collect();
    let old = old.join(" and ");
    if originals.contains_key(current_key) {
        notices.push(Notice::Warn(format!(
            "{old} is ignored: {current_key} is set and takes precedence"
        )));
        return;
    }
    let host = host.unwrap_or_default();
    let port = port.unwrap_or_else(|| "9092".to_owned());
    let value = format!("PLAINTEXT://{}:{}", host.trim(), port.trim());
    notices.push(Notice::Warn(format!(
        "{old} is obsolete and was translated to {current_key}={value}"
    )));
    originals.insert(current_key.to_owned(), value);
}

/// Translates `advertised.host.name` and `advertised.port`, which Kafka has ignored since 3.0. They
/// are honored only in a legacy file, which has neither `listeners` nor `process.roles`. A missing
/// host or port is taken from the listener.
fn advertised(originals: &mut Values, notices: &mut Vec<Notice>, is_current: bool) {
    let keys = ["advertised.host.name", "advertised.port"];
    let [host, port] = keys.map(|key| originals.remove(key));
    let present = [&host, &port].into_iter().zip(keys).filter(|(value, _)| value.is_some());
    let names = present.map(|(_, key)| key).collect::<Vec<_>>().join(" and ");
    if names.is_empty() {
        return;
    }
    if is_current || originals.contains_key(broker::ADVERTISED_LISTENERS.name()) {
        notices.push(Notice::Warn(format!(
            "{names} has no effect since Kafka 3.0: set advertised.listeners if clients need a \
             different address from the one in listeners"
        )));
        return;
    }
    let listener =
        originals.get(broker::LISTENERS.name()).map_or("PLAINTEXT://:9092", String::as_str);
    let address = listener.rsplit_once("://").map_or(listener, |(_, address)| address);
    let (own_host, own_port) = address.rsplit_once(':').unwrap_or((address, "9092"));
    let or = |value: Option<String>, own: &str| {
        let value = value.map(|value| value.trim().to_owned());
        value.filter(|value| !value.is_empty()).unwrap_or_else(|| own.to_owned())
    };
    // An empty host advertises the machine's hostname.
    let own_host = if own_host == "0.0.0.0" { "" } else { own_host };
    let value = format!("PLAINTEXT://{}:{}", or(host, own_host), or(port, own_port));
    notices.push(Notice::Warn(format!(
        "{names} is obsolete and was translated to advertised.listeners={value}"
    )));
    originals.insert("advertised.listeners".to_owned(), value);
}

#[cfg(test)]
mod tests {
    use super::super::properties::parse;
    use super::super::server::ServerConfig;
    use super::*;

    #[test]
    fn zookeeper_authorizers_become_the_standard_authorizer() {
        for class in ZOOKEEPER_AUTHORIZERS {
            let file = format!("{AUTHORIZER_CLASS_NAME}={class} ");
            let (config, notices) = ServerConfig::new(parse(&file)).expect("valid");
            assert_eq!(config.text(AUTHORIZER_CLASS_NAME), Some(STANDARD_AUTHORIZER));
            assert!(matches!(&notices[..], [Notice::Warn(text)] if text.contains(class)));
        }
    }

    #[test]
    fn legacy_advertised_settings_apply_only_in_legacy_files() {
        for (file, expected) in [
            ("listeners=PLAINTEXT://a:1\nadvertised.host.name=old", None),
            ("process.roles=broker,controller\nadvertised.port=9092", None),
            ("listeners=PLAINTEXT://a:1\nadvertised.host.name=", None),
            ("advertised.host.name=old", Some("PLAINTEXT://old:9092")),
            ("port=9093\nadvertised.host.name=old", Some("PLAINTEXT://old:9093")),
            ("host.name=a\nadvertised.port=19092", Some("PLAINTEXT://a:19092")),
            ("host.name=0.0.0.0\nadvertised.host.name=", Some("PLAINTEXT://:9092")),
        ] {
            let (config, notices) = ServerConfig::new(parse(file)).expect("valid");
            assert_eq!(config.text(broker::ADVERTISED_LISTENERS), expected, "{file}");
            assert!(!notices.is_empty(), "{file}");
        }
    }
}
