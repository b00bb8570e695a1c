//! Validates connector configurations, with the same results and messages as Kafka.

mod files;
pub(crate) mod keys;
mod overrides;
mod response;
mod versions;

use ottla_connect_api::config::{
    ConfigDef, ConfigKey, ConfigType, ConfigValue, DefaultValue, Importance, Properties, Validated,
    Width, invalid,
};
use ottla_connect_api::data::java_text::sort_as_hash_map;
use ottla_connect_api::json::Json;
use ottla_connect_api::transform::{self, Found, PREDICATES, PredicatePlugin};
use ottla_connect_api::{SourceConnector, convert, unread};
use ottla_java::regex::anchored_pattern;

use crate::connector_clients;
use crate::plugins::{ConnectorPlugin, Plugins};
use crate::settings::{ExactlyOnce, WorkerConfig};
use crate::validation::keys::CONNECTOR_CLASS;

pub use files::{PATHS, disallowed_file, is_disallowed_for_task, keeps_file};
pub use response::definitions;

/// The validation results for all of a connector's settings.
pub struct Validation {
    /// The connector class, as written in the configuration.
    pub class: String,
    pub groups: Vec<String>,
    /// The results for the connector's settings, and for any converters that it configures.
    keys: Vec<Validated>,
    converter_keys: Vec<Validated>,
    /// Undefined settings that have errors. Kafka lists these first.
    unknown: Vec<ExtraSetting>,
    overrides: Vec<ExtraSetting>,
}

/// The result for a setting that the connector does not define.
pub struct ExtraSetting {
    pub definition: Json,
    pub name: String,
    pub value: Option<String>,
    pub errors: Vec<String>,
}

/// An invalid client override, which aborts validation.
#[derive(Debug)]
pub struct OverrideError {
    /// The full setting name, including its prefix.
    pub name: String,
    pub reason: String,
}

/// Returns Kafka's error message for an invalid value that came from a config provider.
pub fn redacted_error(name: &str) -> String {
    format!(
        "Invalid value for configuration '{name}': the value resolved from the config provider reference failed validation"
    )
}

/// Expands a converter alias to its fully qualified class name.
fn class_of(name: &str) -> String {
    convert::find(name).map_or_else(|| name.to_owned(), |plugin| plugin.class.to_owned())
}

/// Returns a connector's setting definitions, with the connector-specific settings first.
pub fn definition(plugin: &ConnectorPlugin) -> Vec<ConfigKey> {
    let shared = match plugin {
        ConnectorPlugin::Source(_) => keys::source_keys(None),
        ConnectorPlugin::Sink(_) => keys::sink_keys(None),
    };
    keys::merged(plugin.connector().config().keys, shared)
}

/// Returns the common definitions in three sections: all connectors, sources only, and sinks only.
pub fn shared_keys() -> Vec<(&'static str, Vec<ConfigKey>)> {
    let is_in = |keys: &[ConfigKey], key: &ConfigKey| keys.iter().any(|one| one.name == key.name);
    let sources = keys::source_keys(None);
    let sinks = keys::sink_keys(None);
    let own_sinks = sinks.iter().filter(|key| !is_in(&sources, key)).cloned().collect();
    let (shared, own_sources) = sources.into_iter().partition(|key| is_in(&sinks, key));
    vec![("Connectors", shared), ("Sources", own_sources), ("Sinks", own_sinks)]
}

/// Returns Kafka's error message if the connector's version is outside the requested range.
pub fn version_error(plugin: &ConnectorPlugin, requested: &str) -> Option<String> {
    versions::mismatch_error(plugin.connector().class(), plugin.connector().version(), requested)
}

/// Validates a connector's configuration.
///
/// # Errors
/// Fails if a client override has the wrong type.
pub fn validate(
    plugins: &Plugins,
    worker: &WorkerConfig,
    plugin: &ConnectorPlugin,
    config: &Properties,
) -> Result<Validation, OverrideError> {
    let worker_keys = Some(&worker.properties);
    let (shared, groups): (_, &[&str]) = match plugin {
        ConnectorPlugin::Source(_) => (keys::source_keys(worker_keys), &keys::SOURCE_GROUPS),
        ConnectorPlugin::Sink(_) => (keys::sink_keys(worker_keys), &keys::SINK_GROUPS),
    };
    let own = plugin.connector().config();
    let is_own = |key: &ConfigKey| own.keys.iter().any(|one| one.name == key.name);
    let shared = ConfigDef::new(shared.into_iter().filter(|key| !is_own(key)));
    let mut validation = Validation {
        class: config.get(CONNECTOR_CLASS).cloned().unwrap_or_default(),
        groups: groups.iter().map(|group| (*group).to_owned()).collect(),
        keys: shared.validate(config),
        converter_keys: Vec::new(),
        unknown: Vec::new(),
        overrides: Vec::new(),
    };
    check_classes(plugins, &mut validation.keys);
    if matches!(plugin, ConnectorPlugin::Sink(_)) {
        check_topics(&mut validation.keys);
    }
    validation.add_steps(plugins, config, &TRANSFORMS);
    validation.add_steps(plugins, config, &PREDICATE_STEPS);
    let own_keys = own.validate(config);
    let is_each_valid = own_keys.iter().all(|key| key.errors.is_empty());
    validation.keys.extend(own_keys);
    if is_each_valid {
        for (name, error) in plugin.connector().validate(config) {
            validation.add_error(&name, error);
        }
    }
    for side in ["header", "key", "value"] {
        validation.add_converter(plugins, config, side);
    }
    let unread = unread::refused(plugin.connector(), config);
    let logins =
        connector_clients::disallowed_settings(plugins, worker, plugin.connector(), config);
    for (key, message) in unread.into_iter().chain(logins) {
        validation.add_unknown(key, config.get(key).cloned(), message);
    }
    validation.overrides = overrides::overrides(worker, plugin, config)?;
    validation.hide_versions();
    if let Some(cluster) = &worker.cluster {
        match plugin {
            ConnectorPlugin::Source(source) => {
                validation.check_source(cluster.exactly_once, &**source, config)
            }
            ConnectorPlugin::Sink(_) => validation.check_sink(&cluster.group_id, config),
        }
    }
    validation.check_version(plugin, config);
    Ok(validation)
}

impl Validation {
    /// Returns the number of errors.
    pub fn error_count(&self) -> usize {
        self.errors().count()
    }

    /// Iterates over all errors, in Kafka's order.
    fn errors(&self) -> impl Iterator<Item = &String> {
        let unknown = self.unknown.iter().flat_map(|one| &one.errors);
        let keys = self.keys.iter().flat_map(|key| &key.errors);
        let overrides = self.overrides.iter().flat_map(|one| &one.errors);
        let converters = self.converter_keys.iter().flat_map(|key| &key.errors);
        unknown.chain(keys).chain(overrides).chain(converters)
    }

    /// Validates settings with null values. Only connector-specific settings may be null.
    pub fn add_nulls(&mut self, plugin: &ConnectorPlugin, names: &[String]) {
        let error = "Null value can not be supplied as the configuration value.".to_owned();
        let own = plugin.connector().config().keys;
        for name in names {
            match self.keys.iter_mut().find(|key| key.key.name == *name) {
                Some(key) => {
                    let checks = key.key.checks.iter();
                    let errors = checks.filter_map(|check| check(name, &ConfigValue::Null).err());
                    key.errors = errors.collect();
                    key.value = ConfigValue::Null;
                    if !own.iter().any(|own| own.name == *name) {
                        key.errors.push(error.clone());
                    }
                }
                None => self.add_unknown(name, None, error.clone()),
            }
        }
    }

    /// Adds an error if the configuration names a disallowed file. `resolved` is `written` with its
    /// variables resolved.
    pub fn check_file_access(
        &mut self,
        worker: &WorkerConfig,
        plugin: &ConnectorPlugin,
        written: &Properties,
        resolved: &Properties,
    ) {
        let Some(file) = disallowed_file(worker, plugin, written, resolved) else { return };
        if let Some(key) = self.keys.iter_mut().find(|key| key.key.name == file.key) {
            key.errors.push(file.reason);
        }
    }

    /// Adds a problem that a preflight check has found. If the connector does not define the
    /// setting, the problem is listed under `connector.class`.
    pub fn add_problem(&mut self, setting: &str, problem: String) {
        let is_defined = self.keys.iter().any(|key| key.key.name == setting);
        self.add_error(if is_defined { setting } else { CONNECTOR_CLASS }, problem);
    }

    /// Hides values that came from config providers, so that responses show only what the user
    /// wrote.
    pub fn hide_resolved(&mut self, submitted: &Properties, resolved: &Properties) {
        let hide = |name: &str, errors: &mut Vec<String>| {
            let written =
                submitted.get(name).filter(|written| resolved.get(name) != Some(*written))?;
            if !errors.is_empty() {
                *errors = vec![redacted_error(name)];
            }
            Some(written.clone())
        };
        for key in self.keys.iter_mut().chain(&mut self.converter_keys) {
            if let Some(written) = hide(&key.key.name, &mut key.errors) {
                key.value = ConfigValue::Text(written);
                key.key.recommended.clear();
            }
        }
        for listed in self.unknown.iter_mut().chain(&mut self.overrides) {
            if let Some(written) = hide(&listed.name, &mut listed.errors) {
                listed.value = Some(written);
            }
        }
    }

    /// Converts the validation to a `Result`.
    ///
    /// # Errors
    /// Returns Kafka's summary message if there are any errors.
    pub fn into_result(self) -> Result<(), String> {
        let count = self.error_count();
        if count == 0 {
            return Ok(());
        }
        let errors: Vec<&str> = self.errors().map(String::as_str).collect();
        Err(format!(
            "Connector configuration is invalid and contains the following {count} error(s):\n{}\nYou can also find the \
             above list of errors at the endpoint `/connector-plugins/{{connectorType}}/config/validate`",
            errors.join("\n")
        ))
    }

    /// Validates the settings of each transform or predicate.
    fn add_steps(&mut self, plugins: &Plugins, config: &Properties, kind: &StepKind) {
        let aliases = self.keys.iter().find(|key| key.key.name == kind.list).map(|key| &key.value);
        let Some(ConfigValue::List(aliases)) = aliases else { return };
        let mut seen: Vec<String> = Vec::new();
        for alias in aliases.clone() {
            if seen.contains(&alias) {
                continue;
            }
            seen.push(alias.clone());
            let group = format!("{}: {alias}", kind.title);
            let prefix = format!("{}.{alias}.", kind.list);
            self.groups.push(group.clone());
            let mut type_key =
                ConfigKey::new("type", ConfigType::Class, "Class.").importance(Importance::High);
            type_key.display_name = format!("{} type for {alias}", kind.noun).into();
            type_key.recommended = (kind.classes)();
            let mut version = keys::version("plugin.version", true);
            version.importance = Importance::High;
            version.display_name = format!("{} version for {alias}", kind.noun).into();
            let class = config.get(&format!("{prefix}type"));
            let found = class.map(|class| (kind.find)(class));
            let own = found
                .as_ref()
                .and_then(|found| found.as_ref().ok())
                .map(|config| config())
                .unwrap_or_default();
            let mut own = own.keys;
            if kind.list == "transforms" && found.as_ref().is_some_and(Result::is_ok) {
                own.extend(condition_keys());
            }
            own.sort_by_key(|key| {
                (key.default != DefaultValue::Required, key.importance as u8, key.name.clone())
            });
            let all = [type_key, version]
                .into_iter()
                .map(|key| ConfigKey { width: Width::Long, ..key })
                .chain(own);
            let named = all.enumerate().map(|(order, key)| ConfigKey {
                name: format!("{prefix}{}", key.name).into(),
                group: Some(group.clone().into()),
                order: order as i32,
                ..key
            });
            let mut validated = ConfigDef::new(named).validate(config);
            check_classes(plugins, &mut validated);
            match found {
                Some(Err(Some(error))) => validated[0].errors = vec![error],
                Some(Ok(_)) => validated[0].errors.extend(negation_error(config, &prefix)),
                _ => {}
            }
            self.keys.extend(validated);
        }
    }

    /// Validates the settings of a converter that the connector configures, or reports that the
    /// class is not a converter.
    fn add_converter(&mut self, plugins: &Plugins, config: &Properties, side: &str) {
        let name = format!("{side}.converter");
        let Some(class) = config.get(&name) else { return };
        let is_for_headers = class.ends_with("SimpleHeaderConverter") && side != "header";
        let Some(plugin) = plugins.converter(class).filter(|_| !is_for_headers) else {
            let key = self.keys.iter_mut().find(|key| key.key.name == name);
            if let Some(key) = key.filter(|key| key.errors.is_empty()) {
                let kind = if side == "header" { "HeaderConverter" } else { "Converter" };
                key.errors
                    .push(format!("Class class {class} does not implement the {kind} interface"));
            }
            return;
        };
        let mut own = crate::settings::with_prefix(config, &format!("{name}."));
        own.insert("converter.type".to_owned(), side.to_owned());
        let mut validated = (plugin.config)().validate(&own);
        sort_as_hash_map(&mut validated, |one| &one.key.name);
        for mut validated in validated {
            if let Some(group) = validated
                .key
                .group
                .as_deref()
                .filter(|group| !self.groups.iter().any(|known| known == group))
            {
                self.groups.push(group.to_owned());
            }
            validated.key.name = format!("{name}.{}", validated.key.name).into();
            self.converter_keys.push(validated);
        }
    }

    /// Hides the version of a converter that does not exist, as Kafka does.
    fn hide_versions(&mut self) {
        for name in ["key.converter", "value.converter", "header.converter"] {
            let is_unknown =
                |key: &Validated| key.key.name == name && key.value == ConfigValue::Null;
            if !self.keys.iter().any(is_unknown) {
                continue;
            }
            let version = format!("{name}.plugin.version");
            if let Some(key) = self.keys.iter_mut().find(|key| key.key.name == version) {
                key.key.default = DefaultValue::Null;
                key.key.recommended.clear();
                key.value = ConfigValue::Null;
            }
        }
    }

    fn add_error(&mut self, name: &str, error: impl Into<String>) {
        if let Some(key) = self.keys.iter_mut().find(|key| key.key.name == name) {
            key.errors.push(error.into());
        }
    }

    /// Checks the connector version. A mismatch replaces all other errors.
    fn check_version(&mut self, plugin: &ConnectorPlugin, config: &Properties) {
        const VERSION: &str = "connector.plugin.version";
        let requested = config.get(VERSION).map(String::as_str).unwrap_or_default();
        let Some(error) = version_error(plugin, requested) else { return };
        self.unknown.clear();
        self.overrides.clear();
        self.converter_keys.clear();
        self.keys.iter_mut().for_each(|key| key.errors.clear());
        self.add_error(CONNECTOR_CLASS, error.clone());
        self.add_error(VERSION, error);
    }

    fn add_unknown(&mut self, name: &str, value: Option<String>, error: String) {
        let name = name.to_owned();
        let errors = vec![error];
        self.unknown.push(ExtraSetting { definition: Json::Null, name, value, errors });
    }

    fn is_valid(&self, name: &str) -> bool {
        self.keys.iter().any(|key| key.key.name == name && key.errors.is_empty())
    }

    /// Checks a source's exactly-once settings. As in Kafka, this applies only in distributed mode.
    fn check_source(
        &mut self,
        exactly_once: ExactlyOnce,
        source: &dyn SourceConnector,
        config: &Properties,
    ) {
        const SUPPORT: &str = "exactly.once.support";
        const BOUNDARY: &str = "transaction.boundary";
        let is = |key: &str, value: &str| {
            config.get(key).is_some_and(|submitted| submitted.trim().eq_ignore_ascii_case(value))
        };
        if is(SUPPORT, "required") && self.is_valid(SUPPORT) {
            if exactly_once != ExactlyOnce::Enabled {
                let error = "This worker does not have exactly-once source support enabled.";
                self.add_error(SUPPORT, error);
            }
            match source.exactly_once(config) {
                Some(true) => {}
                Some(false) => self.add_error(
                    SUPPORT,
                    "The connector does not support exactly-once semantics with the provided configuration.",
                ),
                None => self.add_error(
                    SUPPORT,
                    "The connector does not implement the API required for preflight validation of exactly-once source \
                     support. Please consult the documentation for the connector to determine whether it supports \
                     exactly-once semantics, and then consider reconfiguring the connector to use the value \"requested\" \
                     for this property (which will disable this preflight check and allow the connector to be created).",
                ),
            }
        }
        if is(BOUNDARY, "connector")
            && self.is_valid(BOUNDARY)
            && !source.chooses_transactions(config)
        {
            self.add_error(
                BOUNDARY,
                "The connector does not support connector-defined transaction boundaries with the given configuration. \
                 Please reconfigure it to use a different transaction boundary definition.",
            );
        }
    }

    /// A sink's consumers and the workers can't share a group.
    fn check_sink(&mut self, workers: &str, config: &Properties) {
        const OVERRIDE: &str = "consumer.override.group.id";
        if let Some(group) = config.get(OVERRIDE) {
            if group == workers {
                let error =
                    format!("Consumer group {group} conflicts with Connect worker group {workers}");
                self.add_unknown(OVERRIDE, Some(group.clone()), error);
            }
            return;
        }
        let name = config.get("name").map(String::as_str).unwrap_or_default();
        if workers.strip_prefix("connect-").is_some_and(|connector| connector == name) {
            self.add_error(
                "name",
                format!(
                    "Consumer group for sink connector named {name} conflicts with Connect worker group {workers}"
                ),
            );
        }
    }
}

type FoundConfig = Result<fn() -> ConfigDef, Option<String>>;

/// Transforms or predicates.
struct StepKind {
    list: &'static str,
    title: &'static str,
    noun: &'static str,
    classes: fn() -> Vec<String>,
    /// Looks up a class's definition. The error holds a message if there is more to say than "could
    /// not be found".
    find: fn(&str) -> FoundConfig,
}

const TRANSFORMS: StepKind = StepKind {
    list: "transforms",
    title: "Transforms",
    noun: "Transformation",
    classes: || transform::all().map(|plugin| plugin.class()).collect(),
    find: |name| match transform::find(name) {
        Found::Transform(plugin) => Ok(plugin.config),
        Found::Abstract(class) => Err(Some(format!(
            "This class is abstract and cannot be created. Did you mean {class}$Key, {class}$Value?"
        ))),
        Found::Nothing => Err(other_kind(name, "Transformation")),
    },
};

const PREDICATE_STEPS: StepKind = StepKind {
    list: "predicates",
    title: "Predicates",
    noun: "Predicate",
    classes: || PREDICATES.iter().map(|plugin| plugin.class.to_owned()).collect(),
    find: |name| match PredicatePlugin::find(name) {
        Some(plugin) => Ok(plugin.config),
        None => Err(other_kind(name, "Predicate")),
    },
};

/// Returns an error message if `name` is a plugin of a different type.
fn other_kind(name: &str, kind: &str) -> Option<String> {
    is_plugin(name).then(|| format!("Class class {name} does not implement the {kind} interface"))
}

fn is_plugin(name: &str) -> bool {
    convert::find(name).is_some()
        || PredicatePlugin::find(name).is_some()
        || !matches!(transform::find(name), Found::Nothing)
}

/// Returns an error message if a transform sets `negate` without a predicate.
fn negation_error(config: &Properties, prefix: &str) -> Option<String> {
    let negate = format!("{prefix}negate");
    let predicate = format!("{prefix}predicate");
    (config.contains_key(&negate) && !config.contains_key(&predicate)).then(|| {
        format!(
            "Config '{negate}' was provided but there is no config '{predicate}' defining a predicate to be negated."
        )
    })
}

/// Returns the settings that attach a predicate to a transform.
fn condition_keys() -> [ConfigKey; 2] {
    [
        ConfigKey::new(
            "predicate",
            ConfigType::String,
            "Alias of the predicate that selects the records to transform.",
        )
        .or_null(),
        ConfigKey::new("negate", ConfigType::Boolean, "Whether to negate the predicate.")
            .or("false"),
    ]
}

/// Adds an error for each class setting that does not name any plugin.
fn check_classes(plugins: &Plugins, keys: &mut [Validated]) {
    for validated in keys.iter_mut().filter(|validated| validated.key.kind == ConfigType::Class) {
        let ConfigValue::Text(name) = &validated.value else { continue };
        if !is_plugin(name) && plugins.find(name).is_none() && plugins.converter(name).is_none() {
            let reason = format!("Class {name} could not be found.");
            validated.errors.push(invalid(&validated.key.name, name, &reason));
            validated.value = ConfigValue::Null;
        }
    }
}

/// Checks that a sink sets exactly one of `topics` and `topics.regex`, and does not consume its own
/// dead-letter queue.
fn check_topics(keys: &mut [Validated]) {
    let text = |name: &str| {
        let value = keys.iter().find(|key| key.key.name == name).map(|key| &key.value);
        value.and_then(ConfigValue::to_property).unwrap_or_default()
    };
    let topics = text("topics");
    let regex = text("topics.regex");
    let dead_letters = text("errors.deadletterqueue.topic.name");
    let mut add = |name: &str, error: String| {
        if let Some(key) = keys.iter_mut().find(|key| key.key.name == name) {
            key.errors.push(error);
        }
    };
    let both = match (topics.is_empty(), regex.is_empty()) {
        (true, true) => "Must configure one of topics or topics.regex",
        (false, false) => {
            "topics and topics.regex are mutually exclusive options, but both are set."
        }
        _ => "",
    };
    if !both.is_empty() {
        add("topics", both.to_owned());
        add("topics.regex", both.to_owned());
    }
    if dead_letters.is_empty() {
        return;
    }
    if topics.split(',').any(|topic| topic == dead_letters) {
        let list = topics.replace(',', ", ");
        add(
            "topics",
            format!(
                "The DLQ topic '{dead_letters}' may not be included in the list of topics ('topics=[{list}]') consumed by the connector"
            ),
        );
    }
    let matches = fancy_regex::Regex::new(&anchored_pattern(&regex));
    if !regex.is_empty()
        && matches.is_ok_and(|regex| regex.is_match(&dead_letters).unwrap_or(false))
    {
        add(
            "topics.regex",
            format!(
                "The DLQ topic '{dead_letters}' may not be matched by the regex for the topics ('topics.regex={regex}') consumed by the connector"
            ),
        );
    }
}

/// Returns the setting definitions for a transform, predicate or converter.
pub fn definition_of_step(plugins: &Plugins, name: &str) -> Option<Vec<ConfigKey>> {
    let config = match transform::find(name) {
        Found::Transform(plugin) => Some(plugin.config),
        _ => PredicatePlugin::find(name).map(|plugin| plugin.config),
    };
    let config = config.or_else(|| plugins.converter(name).map(|plugin| plugin.config));
    config.map(|config| config().keys)
}
