//! Maps a topic to its index or data stream. Performs no I/O.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Settings, invalid};

use crate::keys::Vendor;

/// The maximum lengths of an index name and of the namespace in a Confluent data stream name.
const NAME_CHARACTERS_MAX: usize = 255;
const NAMESPACE_CHARACTERS_MAX: usize = 100;

/// The naming rule for all topics.
#[derive(Clone, Debug)]
pub struct Targets {
    naming: Naming,
    /// True for data streams, false for indices.
    pub is_stream: bool,
}

#[derive(Clone, Debug)]
enum Naming {
    /// An optional prefix followed by the topic name.
    Topic(Vendor, String),
    /// `TYPE-DATASET-` and a namespace that may hold `${topic}`.
    Namespace(String, String),
    /// Existing targets, by topic.
    Existing(BTreeMap<String, String>),
}

impl Targets {
    /// Reads a vendor's settings.
    ///
    /// # Errors
    /// Fails if the settings do not produce valid names.
    pub fn new(vendor: Vendor, settings: &Settings) -> Result<Targets, ConnectError> {
        let lower = |name: &str| settings.string(name).to_ascii_lowercase();
        let (kind, names) = match vendor {
            Vendor::Confluent => ("external.resource.usage", "topic.to.external.resource.mapping"),
            Vendor::Aiven => ("existing.resource.type", "topic.to.existing.resource.mapping"),
        };
        let kind = lower(kind);
        if kind != "disabled" && kind != "none" {
            let naming = Naming::Existing(existing(names, settings.list(names))?);
            return Ok(Targets { naming, is_stream: kind.contains("stream") });
        }
        let kind = lower("data.stream.type");
        let dataset = settings.string("data.stream.dataset");
        let (naming, is_stream) = if kind != "none" && !dataset.is_empty() {
            let namespace = settings.string("data.stream.namespace");
            (Naming::Namespace(format!("{kind}-{dataset}-"), namespace), true)
        } else {
            let is_stream = settings.flag("data.stream.enabled");
            let prefix = settings.text("data.stream.prefix").filter(|_| is_stream);
            let prefix = prefix.map(|prefix| format!("{prefix}-")).unwrap_or_default();
            (Naming::Topic(vendor, prefix), is_stream)
        };
        let targets = Targets { naming, is_stream };
        targets.for_topic("topic").map_err(|error| ConnectError::config(error.message))?;
        Ok(targets)
    }

    /// Returns whether the sink creates missing targets.
    pub fn are_created(&self) -> bool {
        !matches!(self.naming, Naming::Existing(_))
    }

    /// Returns the name of a topic's target.
    ///
    /// # Errors
    /// Fails if the topic is unmapped or produces an invalid name. A transform can set an arbitrary
    /// topic name.
    pub fn for_topic(&self, topic: &str) -> Result<String, ConnectError> {
        let name = match &self.naming {
            Naming::Topic(vendor, prefix) => format!("{prefix}{}", index_name(*vendor, topic)),
            Naming::Namespace(prefix, namespace) => {
                let namespace = namespace.replace("${topic}", &topic.to_lowercase());
                prefix.chars().chain(namespace.chars().take(NAMESPACE_CHARACTERS_MAX)).collect()
            }
            Naming::Existing(names) => names.get(topic).cloned().ok_or_else(|| {
                ConnectError::data(format!("Topic '{topic}' is not mapped to any resource."))
            })?,
        };
        if is_valid(&name) {
            Ok(name)
        } else {
            Err(ConnectError::data(format!(
                "'{name}' is not a valid name for an index or a data stream"
            )))
        }
    }
}

fn existing(key: &str, pairs: &[String]) -> Result<BTreeMap<String, String>, ConnectError> {
    let reason = "it must be TOPIC:NAME,… with one valid name for each topic";
    let error = || ConnectError::config(invalid(key, &pairs.join(","), reason));
    let mut names = BTreeMap::new();
    for pair in pairs {
        let (topic, name) = pair.split_once(':').ok_or_else(error)?;
        let earlier = names.insert(topic.trim().to_owned(), name.trim().to_owned());
        if earlier.is_some() || !is_valid(name.trim()) {
            return Err(error());
        }
    }
    if names.is_empty() { Err(error()) } else { Ok(names) }
}

fn index_name(vendor: Vendor, topic: &str) -> String {
    let name: String = topic.to_lowercase().chars().take(NAME_CHARACTERS_MAX).collect();
    let (name, dropped) = match vendor {
        Vendor::Confluent => (name, &['-', '_'][..]),
        Vendor::Aiven => (name.replace(':', "_"), &['-', '_', '+'][..]),
    };
    match name.strip_prefix(dropped).unwrap_or(&name) {
        dots @ ("." | "..") => dots.replace('.', "dot"),
        name => name.to_owned(),
    }
}

/// Applies the server's naming rules. In a URL path, a name such as `*` or `a,b` would address
/// several indices.
fn is_valid(name: &str) -> bool {
    let is_forbidden =
        |item: char| item.is_uppercase() || item.is_control() || r#"\/*?"<>| ,#:"#.contains(item);
    (1..=NAME_CHARACTERS_MAX).contains(&name.len())
        && !name.starts_with(['-', '_', '+'])
        && !name.contains(is_forbidden)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::config;

    #[test]
    fn index_names_match_the_java_connectors() {
        let name = |vendor, pairs: &[(&str, &str)], topic| {
            config(vendor, pairs).expect("valid").targets.for_topic(topic).unwrap_or_default()
        };
        let plain = ["Shop.Orders", "_a", "..", "a:b", "*", "a,b", "__all", ""];
        let expected = ["shop.orders", "a", "dotdot", "", "", "", "", ""];
        assert_eq!(plain.map(|topic| name(Vendor::Confluent, &[], topic)), expected);
        assert_eq!(name(Vendor::Aiven, &[], "+A:b"), "a_b");
        let parts = [("data.stream.type", "LOGS"), ("data.stream.dataset", "web")];
        assert_eq!(name(Vendor::Confluent, &parts, "Hits"), "logs-web-hits");
        assert_eq!(name(Vendor::Confluent, &parts[..1], "Hits"), "hits");
        let prefix = [("data.stream.prefix", "p"), ("data.stream.enabled", "true")];
        assert_eq!(name(Vendor::Aiven, &prefix, "Hits"), "p-hits");
        assert_eq!(name(Vendor::Aiven, &prefix[..1], "Hits"), "hits");
        let mapped = [
            ("existing.resource.type", "index_alias"),
            ("topic.to.existing.resource.mapping", "a:x, b : y"),
        ];
        assert_eq!(["b", "c"].map(|topic| name(Vendor::Aiven, &mapped, topic)), ["y", ""]);
        assert!(config(Vendor::Aiven, &mapped[..1]).is_err());
    }
}
