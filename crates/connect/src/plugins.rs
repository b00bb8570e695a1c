//! The registry of a worker's connectors and other plugins.

use std::sync::Arc;

use ottla_connect_api::config::ConfigKey;
use ottla_connect_api::convert::{CONVERTERS, ConverterPlugin};
use ottla_connect_api::json::Json;
use ottla_connect_api::transform::{self, PREDICATES};
use ottla_connect_api::{Connector, SinkConnector, SourceConnector, names};

use crate::validation;

/// The version reported for transforms, predicates and converters: the Kafka release whose behavior
/// they match.
pub const VERSION: &str = "4.4.0";

/// A source or sink connector.
#[derive(Clone)]
pub enum ConnectorPlugin {
    Source(Arc<dyn SourceConnector>),
    Sink(Arc<dyn SinkConnector>),
}

impl ConnectorPlugin {
    /// Returns the interface common to sources and sinks.
    pub fn connector(&self) -> &dyn Connector {
        match self {
            ConnectorPlugin::Source(source) => &**source,
            ConnectorPlugin::Sink(sink) => &**sink,
        }
    }

    /// Returns the connector type as it appears in responses.
    pub fn kind(&self) -> &'static str {
        match self {
            ConnectorPlugin::Source(_) => "source",
            ConnectorPlugin::Sink(_) => "sink",
        }
    }
}

/// A worker's connectors, and any converters in addition to Kafka's.
#[derive(Clone, Default)]
pub struct Plugins {
    connectors: Vec<ConnectorPlugin>,
    /// Connectors that are considered only if a name matches nothing in `connectors`.
    fallbacks: Vec<ConnectorPlugin>,
    converters: Vec<&'static ConverterPlugin>,
    /// Whether clients that connectors create may load credentials from any location.
    pub(crate) trusts_credential_sources: bool,
}

impl Plugins {
    /// Adds a source.
    pub fn with_source(mut self, source: impl SourceConnector + 'static) -> Self {
        self.connectors.push(ConnectorPlugin::Source(Arc::new(source)));
        self
    }

    /// Adds a sink.
    pub fn with_sink(mut self, sink: impl SinkConnector + 'static) -> Self {
        self.connectors.push(ConnectorPlugin::Sink(Arc::new(sink)));
        self
    }

    /// Adds the connectors in `others` as fallbacks, which never shadow a regular connector, even
    /// one added later. As in Kafka, an alias that matches several fallbacks is rejected.
    pub fn with_fallbacks(mut self, others: Plugins) -> Self {
        self.fallbacks.extend(others.connectors.into_iter().chain(others.fallbacks));
        self
    }

    /// Adds converters.
    pub fn with_converters(mut self, converters: &'static [ConverterPlugin]) -> Self {
        self.converters.extend(converters);
        self
    }

    /// Allows clients that connectors create to load credentials from any location. Use this only
    /// if all connectors come from the configuration file that the process was started with.
    pub fn with_trusted_credential_sources(self) -> Self {
        Self { trusts_credential_sources: true, ..self }
    }

    /// Looks up a converter by class name or alias.
    pub fn converter(&self, name: &str) -> Option<&'static ConverterPlugin> {
        let all = CONVERTERS.iter().chain(self.converters.iter().copied());
        all.into_iter().find(|plugin| names::matches(plugin.class, name))
    }

    /// Looks up a connector by class name or alias.
    pub fn find(&self, name: &str) -> Option<&ConnectorPlugin> {
        self.find_without_fallbacks(name).or_else(|| {
            let mut found = named(&self.fallbacks, name);
            found.next().filter(|_| found.next().is_none())
        })
    }

    /// Returns the first matching connector, ignoring fallbacks.
    pub(crate) fn find_without_fallbacks(&self, name: &str) -> Option<&ConnectorPlugin> {
        named(&self.connectors, name).next()
    }

    /// Returns the sections of the settings reference: common, source and sink settings, then those
    /// of each connector class.
    pub fn documented_keys(&self) -> Vec<(&'static str, Vec<ConfigKey>)> {
        let mut sections = validation::shared_keys();
        let plugins = self.sorted().into_iter().map(ConnectorPlugin::connector);
        sections.extend(plugins.map(|connector| {
            let class = connector.class();
            let simple = class.rsplit('.').next().unwrap_or(class);
            let is_own = self.find(simple).is_some_and(|found| found.connector().class() == class);
            (if is_own { simple } else { class }, connector.config().keys)
        }));
        sections
    }

    fn sorted(&self) -> Vec<&ConnectorPlugin> {
        let mut sorted: Vec<&ConnectorPlugin> = self.connectors.iter().collect();
        let is_found = |plugin: &&ConnectorPlugin| {
            self.find_without_fallbacks(plugin.connector().class()).is_none()
        };
        sorted.extend(self.fallbacks.iter().filter(is_found));
        sorted.sort_by_key(|plugin| plugin.connector().class());
        sorted
    }

    /// Returns Kafka's error message for an unknown or ambiguous connector name.
    pub fn unknown(&self, name: &str) -> String {
        let describe = |plugin: &&ConnectorPlugin| {
            let class = plugin.connector().class();
            let version = plugin.connector().version();
            let kind = plugin.kind();
            format!(
                "PluginDesc{{klass=class {class}, name='{class}', version='{version}', encodedVersion={version}, \
                 type={kind}, typeName='{kind}', location='classpath'}}"
            )
        };
        let found: Vec<String> =
            named(&self.fallbacks, name.trim()).map(|plugin| describe(&plugin)).collect();
        if found.len() > 1 {
            return format!(
                "More than one connector matches alias {name}. Please use full package and class name instead. Classes \
                 found: {}",
                found.join(", ")
            );
        }
        let available: Vec<String> = self.sorted().iter().map(describe).collect();
        format!(
            "Failed to find any class that implements Connector and which name matches {name}, available connectors \
             are: {}",
            available.join(", ")
        )
    }

    /// Builds the response to `GET /connector-plugins`.
    pub fn list(&self, with_all: bool) -> Json {
        let plugin = |class: &str, kind: &str, version: &str| {
            Json::object([
                ("class", class.into()),
                ("type", kind.into()),
                ("version", version.into()),
            ])
        };
        let mut all: Vec<Json> = self
            .sorted()
            .iter()
            .map(|found| {
                plugin(found.connector().class(), found.kind(), found.connector().version())
            })
            .collect();
        if with_all {
            all.extend(
                transform::all().map(|found| plugin(&found.class(), "transformation", VERSION)),
            );
            all.extend(PREDICATES.iter().map(|found| plugin(found.class, "predicate", VERSION)));
            let converters = CONVERTERS
                .iter()
                .chain(self.converters.iter().copied())
                .filter(|found| found.is_for_records);
            all.extend(converters.map(|found| plugin(found.class, "converter", VERSION)));
            all.extend(
                CONVERTERS.iter().map(|found| plugin(found.class, "header_converter", VERSION)),
            );
        }
        Json::Array(all)
    }
}

/// Iterates over the connectors that match a class name or alias.
fn named<'a>(
    connectors: &'a [ConnectorPlugin],
    name: &str,
) -> impl Iterator<Item = &'a ConnectorPlugin> {
    connectors.iter().filter(move |plugin| names::matches(plugin.connector().class(), name))
}
