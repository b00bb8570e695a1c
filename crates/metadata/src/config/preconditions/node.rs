//! The preconditions of node settings, apart from the security settings.

use ottla_java::similar::nearest;
use ottla_settings::list_items;

use super::Enforcement::{Reject, Warn};
use super::{Entry, Precondition, Scope, names, needs};
use crate::config::broker::{self, BalancerValues};
use crate::config::{server, tiering, topic};
use crate::topic_rules::INTERNAL_TOPICS;

const PROTECTED: &[&str] = &[broker::OTTLA_TOPIC_PROTECTED.name()];
const OTHER_PATTERNS: &[&str] =
    &[broker::OTTLA_TOPIC_NAME_PATTERN.name(), broker::OTTLA_BALANCER_EXCLUDE_TOPICS.name()];

const PATTERN_HINT: &str = "Remove any quotes, comments and extra backslashes. Only commas \
    separate the expressions of a list, and `|` separates alternatives.";
const BRACKETS_HINT: &str = "Remove the brackets, which only `--add-config` needs.";
const COMPLETE_OR_REMOVE: &str = "Add the missing setting, or remove this setting.";
const REMOVE: &str = "Remove the setting.";

pub(super) static TABLE: &[Precondition] = &[
    // Settings in the wrong place.
    Precondition::new(Reject, &["*"], topic_setting, "Set it on each topic."),
    Precondition::new(Reject, &["ottla.*"], unknown, "Correct the name."),
    Precondition::new(Warn, &["*"], unknown, "Correct the name, or remove the setting."),
    Precondition::new(
        Warn,
        &["*"],
        controller_setting,
        "Set it on every controller, or with `ottla configs --entity-type brokers --entity-default`.",
    ),
    Precondition::new(
        Warn,
        &[broker::OTTLA_REMOTE_STORAGE_ID.name()],
        |scope, _| scope.is_file().then(|| "is set only by the active controller".to_owned()),
        REMOVE,
    ),
    // Topic rules and the balancer. The balancer's limits also apply while its mode is `off`,
    // to decommissions and to `ottla cluster balance`.
    Precondition::new(Reject, PROTECTED, names::topic_patterns, PATTERN_HINT).urgent(),
    Precondition::new(Warn, PROTECTED, names::bracketed_pattern, BRACKETS_HINT).urgent(),
    Precondition::new(Warn, PROTECTED, internal_topic, "Use ACLs to protect internal topics."),
    Precondition::new(Reject, OTHER_PATTERNS, names::topic_patterns, PATTERN_HINT),
    Precondition::new(Warn, OTHER_PATTERNS, names::bracketed_pattern, BRACKETS_HINT),
    Precondition::new(
        Warn,
        &["ottla.topic.*", "ottla.balancer.*", "confluent.balancer.*"],
        |_, entry| {
            entry.key?.validate(entry.value).err().map(|_| "has an invalid value".to_owned())
        },
        "Correct the value, which a controller has stored without validating it.",
    ),
    Precondition::new(
        Reject,
        &[
            "confluent.balancer.exclude.*",
            broker::OTTLA_AUDIT_EXCLUDE_TOPICS.name(),
            "ottla.console.avro.legacy.bytes.topics",
        ],
        names::topic_names,
        "Separate the entries with commas, and use no quotes, comments or wildcards.",
    ),
    Precondition::new(
        Warn,
        &["confluent.balancer.*"],
        overridden_synonym,
        "Use only one of the two names.",
    ),
    Precondition::new(
        Warn,
        &[broker::CONFLUENT_BALANCER_HEAL_UNEVEN_LOAD_TRIGGER.name()],
        balancer_trigger,
        "Set ottla.balancer.mode instead.",
    ),
    // Object storage.
    Precondition::new(
        Warn,
        &["ottla.remote.storage.*", "ottla.iceberg.*"],
        storage_url,
        COMPLETE_OR_REMOVE,
    ),
    Precondition::new(
        Warn,
        &[
            "ottla.remote.storage.sse*",
            broker::OTTLA_REMOTE_STORAGE_REGION.name(),
            broker::OTTLA_REMOTE_STORAGE_ENDPOINT.name(),
        ],
        local_storage,
        REMOVE,
    ),
    Precondition::new(
        Warn,
        &[broker::OTTLA_REMOTE_STORAGE_URL.name()],
        |scope, _| {
            needs(
                scope.stores_logs() || scope.may_write_tables(),
                "remote.log.storage.system.enable=true or a node that writes tables",
            )
        },
        COMPLETE_OR_REMOVE,
    ),
    Precondition::new(
        Warn,
        &[
            broker::OTTLA_DISKLESS_UPLOAD_INTERVAL_MS.name(),
            broker::OTTLA_REMOTE_SNAPSHOT_INTERVAL_MS.name(),
        ],
        |scope, entry| {
            needs(
                scope.stores_logs() || entry.value == "-1",
                "remote.log.storage.system.enable=true",
            )
        },
        COMPLETE_OR_REMOVE,
    ),
    // The registry client of schema validation.
    Precondition::new(
        Warn,
        &["confluent.basic.*", "confluent.bearer.*", "confluent.ssl.*", "ottla.schema.*"],
        registry_client,
        COMPLETE_OR_REMOVE,
    ),
    // The embedded services.
    Precondition::new(
        Warn,
        &["ottla.console.*", "ottla.registry.*", "ottla.sql.*"],
        service_listener,
        COMPLETE_OR_REMOVE,
    ),
    Precondition::new(
        Warn,
        &["ottla.console.openid.*"],
        |scope, _| {
            needs(scope.node_has(broker::OTTLA_CONSOLE_OPENID_URL), "ottla.console.openid.url")
        },
        COMPLETE_OR_REMOVE,
    ),
    Precondition::new(
        Warn,
        &["ottla.console.masks"],
        |_, entry| {
            let is_mistyped = names::has_comment(entry.value) || entry.value.contains(['"', ';']);
            is_mistyped.then(|| "has a quote, semicolon or comment in a field name".to_owned())
        },
        "Write each entry as TOPIC:FIELD, and separate the entries with commas.",
    ),
    // Other features.
    Precondition::new(
        Warn,
        &[broker::OTTLA_BOOTSTRAP_SCRAM.name()],
        |scope, _| needs(scope.layers.flag(broker::OTTLA_AUTO_FORMAT), "ottla.auto.format=true"),
        COMPLETE_OR_REMOVE,
    ),
    Precondition::new(
        Warn,
        &[broker::ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX.name()],
        names::topic_names,
        "Use no quotes, comments or wildcards.",
    ),
];

fn topic_setting(scope: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    (!scope.is_file() && topic::is_only_for_topics(entry.name))
        .then(|| "is a topic setting and has no effect on a broker".to_owned())
}

fn unknown(scope: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    // A broker lists the unknown settings of its file in its node report.
    let is_reported = scope.is_file() && scope.has_role("broker");
    if is_reported || !server::is_ignored(scope.layers.file, entry.name) {
        return None;
    }
    if broker::unsupported::contains(entry.name) {
        return Some("has no effect in this version of Ottla".to_owned());
    }
    Some(match nearest(entry.name, broker::all().map(|known| known.key.name)) {
        Some(similar) => format!("is not a known setting (the closest is {similar})"),
        None => "is not a known setting".to_owned(),
    })
}

fn controller_setting(scope: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    (scope.is_file() && !scope.has_role("controller") && broker::is_controller_setting(entry.name))
        .then(|| "has no effect on a node without the controller role".to_owned())
}

fn internal_topic(_: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    let name = list_items(entry.value).find(|name| INTERNAL_TOPICS.contains(name))?;
    Some(format!("contains {name}, an internal topic to which no topic rule applies"))
}

fn balancer<'a>(scope: &Scope<'a>) -> BalancerValues<'a> {
    BalancerValues { cluster: scope.layers.cluster, file: scope.layers.file }
}

fn overridden_synonym(scope: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    let winner = balancer(scope).overriding_setting(scope.values, entry.name)?;
    Some(format!("has no effect, because {winner} overrides it"))
}

fn balancer_trigger(scope: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    // The mode can come from the controller's file or from the metadata.
    let is_known = scope.has_role("controller") && scope.has_metadata();
    let is_applied = entry.value == "EMPTY_BROKER"
        || balancer(scope).text(broker::OTTLA_BALANCER_MODE) == "continuous";
    needs(!is_known || is_applied, "confluent.balancer.enable=true in place of ottla.balancer.mode")
}

fn storage_url(scope: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    if !scope.is_file() || entry.key.is_none() {
        return None;
    }
    let file = scope.layers.file;
    let has_plugin = file.keys().any(|name| tiering::is_plugin_setting(file, name));
    needs(
        has_plugin || scope.node_has(broker::OTTLA_REMOTE_STORAGE_URL),
        "ottla.remote.storage.url",
    )
}

/// Checks only for a directory, because the settings of one cloud prevent opening another cloud.
fn local_storage(scope: &Scope<'_>, _: Entry<'_>) -> Option<String> {
    scope
        .node(broker::OTTLA_REMOTE_STORAGE_URL)
        .starts_with("file:")
        .then(|| "has no effect on object storage in a directory".to_owned())
}

fn registry_client(scope: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    if entry.key.is_none() || !scope.has_role("broker") {
        return None;
    }
    let urls = match scope.node(broker::CONFLUENT_SCHEMA_REGISTRY_URL) {
        "" => scope.node(broker::OTTLA_REGISTRY_LISTENER),
        urls => urls,
    };
    if entry.name.starts_with("confluent.ssl.") {
        return needs(urls.contains("https://"), "an https URL in confluent.schema.registry.url");
    }
    let is_selected = entry.name != "confluent.basic.auth.user.info"
        || ["", "USER_INFO"].contains(&scope.own("confluent.basic.auth.credentials.source"));
    needs(!urls.is_empty(), "confluent.schema.registry.url or ottla.registry.listener")
        .or_else(|| needs(is_selected, "confluent.basic.auth.credentials.source=USER_INFO"))
}

fn service_listener(scope: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    let listener = format!("ottla.{}.listener", entry.key?.name.split('.').nth(1)?);
    needs(!scope.own(&listener).is_empty(), &listener)
}
