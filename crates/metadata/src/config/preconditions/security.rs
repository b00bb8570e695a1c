//! The preconditions of a node's settings for auditing, authorization and authentication. Each of
//! these settings is static or belongs to Kafka, so none is ever rejected.

use ottla_settings::list_items;

use super::Enforcement::Warn;
use super::{Entry, Precondition, Scope, names, needs};
use crate::config::{ListenerKey, ListenerValues, broker};

/// The embedded HTTP servers, which read TLS settings like listeners with these names.
const HTTP_SERVERS: [&str; 5] = ["console", "http", "iceberg", "registry", "sql"];

const KERBEROS_RULES: &[&str] = &[broker::SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES.name()];

const AUTHORIZER_HINT: &str = "Every client can perform every operation. Set \
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer.";
const LISTENER_HINT: &str =
    "Check listeners and listener.security.protocol.map, or remove the setting.";

pub(super) static TABLE: &[Precondition] = &[
    Precondition::new(
        Warn,
        &["ottla.audit.*"],
        |scope, entry| {
            let is_switch = entry.name == broker::OTTLA_AUDIT_ENABLE.name();
            needs(
                is_switch || scope.layers.flag(broker::OTTLA_AUDIT_ENABLE),
                "ottla.audit.enable=true",
            )
        },
        "Enable the audit log, or remove the setting.",
    )
    .even_for_default(),
    Precondition::new(
        Warn,
        &[broker::OTTLA_AUDIT_EXCLUDE_PRINCIPALS.name(), broker::OTTLA_AUDIT_REPORTERS.name()],
        |_, entry| names::principals(entry.value, ',', &["User"]),
        "Write the list as User:alice,User:bob.",
    ),
    Precondition::new(Warn, &[broker::SUPER_USERS.name()], authorizer, AUTHORIZER_HINT),
    Precondition::new(
        Warn,
        &[broker::ALLOW_EVERYONE_IF_NO_ACL_FOUND.name()],
        |scope, entry| {
            authorizer(scope, entry).filter(|_| entry.value.eq_ignore_ascii_case("false"))
        },
        AUTHORIZER_HINT,
    )
    .even_for_default(),
    Precondition::new(
        Warn,
        &[broker::SUPER_USERS.name()],
        |_, entry| names::principals(entry.value, ';', &["User", "Group"]),
        "Write the list as User:alice;User:bob.",
    ),
    Precondition::new(Warn, &["*"], listener_name, "Write the name of a listener in lowercase."),
    Precondition::new(
        Warn,
        &[broker::SSL_CLIENT_AUTH.name(), "ssl.principal.mapping.rules"],
        tls,
        LISTENER_HINT,
    ),
    Precondition::new(
        Warn,
        &[broker::SASL_ENABLED_MECHANISMS.name()],
        |scope, entry| needs(any_listener(scope, entry, "SASL", |_| true), "a SASL listener"),
        LISTENER_HINT,
    ),
    Precondition::new(
        Warn,
        &[
            "ottla.oauthbearer.*",
            "sasl.oauthbearer.expected.*",
            "sasl.oauthbearer.jwks.endpoint.url",
        ],
        |scope, entry| mechanism(scope, entry, "OAUTHBEARER"),
        LISTENER_HINT,
    ),
    Precondition::new(
        Warn,
        KERBEROS_RULES,
        |scope, entry| mechanism(scope, entry, "GSSAPI"),
        LISTENER_HINT,
    ),
    Precondition::new(
        Warn,
        KERBEROS_RULES,
        |_, entry| {
            let prefix = ListenerKey::parse(entry.name)?.mechanism;
            prefix
                .map(|_| "is ignored with the prefix of a mechanism, as in Apache Kafka".to_owned())
        },
        "Remove `gssapi.` from its name.",
    )
    .even_for_default(),
    Precondition::new(
        Warn,
        KERBEROS_RULES,
        names::kerberos_rules,
        "A rule for a realm looks like RULE:[1:$1@$0](.*@EXAMPLE.COM)s/@.*//.",
    ),
];

fn authorizer(scope: &Scope<'_>, _: Entry<'_>) -> Option<String> {
    needs(scope.node_has(broker::AUTHORIZER_CLASS_NAME), "an authorizer")
}

/// Accepts any name in the protocol map, because nodes with different listeners can share a file.
fn listener_name(scope: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    let name = ListenerKey::parse(entry.name)?.listener;
    let mut known =
        listeners(scope).chain(protocols(scope).map(|(name, _)| name)).chain(HTTP_SERVERS);
    (!known.any(|known| known.to_lowercase() == name))
        .then(|| "has no effect, because its prefix matches no listener".to_owned())
}

fn tls(scope: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    let has_https = HTTP_SERVERS.iter().any(|server| {
        let address = scope.layers.file.get(&format!("ottla.{server}.listener"));
        address.is_some_and(|address| address.contains("https://"))
    });
    needs(has_https || any_listener(scope, entry, "SSL", |_| true), "a TLS listener")
}

fn mechanism(scope: &Scope<'_>, entry: Entry<'_>, mechanism: &str) -> Option<String> {
    let is_enabled = |values: ListenerValues<'_>| {
        let enabled = values.text(broker::SASL_ENABLED_MECHANISMS).unwrap_or_default();
        list_items(&enabled).any(|enabled| enabled.eq_ignore_ascii_case(mechanism))
    };
    needs(
        any_listener(scope, entry, "SASL", is_enabled),
        &format!("a SASL listener with {mechanism}"),
    )
}

/// Returns true if the entry applies to a listener that has `layer` in the name of its security
/// protocol and satisfies `condition`. Always true on a controller-only node, which often has the
/// brokers' settings.
fn any_listener(
    scope: &Scope<'_>,
    entry: Entry<'_>,
    layer: &str,
    condition: impl Fn(ListenerValues<'_>) -> bool,
) -> bool {
    let is_suitable = |name: &str| {
        let mapped = protocols(scope).find(|(mapped, _)| mapped.eq_ignore_ascii_case(name));
        let protocol = mapped.map_or(name, |(_, protocol)| protocol);
        protocol.to_uppercase().contains(layer)
            && condition(ListenerValues::new(name, scope.layers))
    };
    match ListenerKey::parse(entry.name) {
        _ if !scope.has_role("broker") => true,
        Some(key) => is_suitable(key.listener),
        None => listeners(scope).any(is_suitable),
    }
}

/// Returns the names of the listeners that the node opens or connects to.
fn listeners<'a>(scope: &Scope<'a>) -> impl Iterator<Item = &'a str> {
    let endpoints = list_items(scope.node(broker::LISTENERS));
    let own = endpoints.filter_map(|endpoint| Some(endpoint.split_once("://")?.0));
    own.chain(list_items(scope.node(broker::CONTROLLER_LISTENER_NAMES)))
}

fn protocols<'a>(scope: &Scope<'a>) -> impl Iterator<Item = (&'a str, &'a str)> {
    let pairs = list_items(scope.node(broker::LISTENER_SECURITY_PROTOCOL_MAP));
    pairs.filter_map(|pair| pair.split_once(':')).map(|(name, protocol)| (name.trim(), protocol))
}
