//! Translates Bitnami's user variables into login modules and initial SCRAM credentials.
//!
//! As in Bitnami's image, the broker's listeners accept the client users, the inter-broker listener
//! also accepts the inter-broker user, and a controller listener has its own user and mechanism.
//! That image's default password is public, so a missing password is an error here.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail, ensure};
use ottla_cluster_view::logins::quoted;
use ottla_metadata::config::broker::{
    INTER_BROKER_LISTENER_NAME, OTTLA_AUTO_FORMAT, OTTLA_BOOTSTRAP_SCRAM,
    SASL_MECHANISM_CONTROLLER_PROTOCOL, SASL_MECHANISM_INTER_BROKER_PROTOCOL,
    SECURITY_INTER_BROKER_PROTOCOL,
};
use ottla_metadata::config::{ServerConfig, list_items, listener};
use ottla_security::jaas::system_property;
use ottla_security::sasl::Mechanism;
use ottla_tool_options::java_options::JAAS_FILE_PROPERTY;

use super::{Inputs, Listener};
use crate::container::origin::is_only_broker;
use crate::container::settings::Settings;
use crate::container::variables::JAVA_OPTIONS;

const MECHANISMS: &str = "sasl.enabled.mechanisms";
const DEFAULT_MECHANISMS: &str = "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512";
const DEFAULT_USER: &str = "user";

struct User {
    name: String,
    password: String,
}

/// The user that nodes present to each other on a listener, and the mechanism that they use.
struct Peer {
    user: User,
    mechanism: String,
}

/// Adds login modules to the SASL listeners that have no JAAS configuration.
pub(super) fn add(
    settings: &mut Settings,
    inputs: &mut Inputs<'_>,
    listeners: &[Listener],
    config: &ServerConfig,
) -> Result<()> {
    let (configured, listeners): (Vec<&Listener>, Vec<&Listener>) = listeners
        .iter()
        .filter(|listener| listener.protocol.has_sasl())
        .partition(|listener| has_jaas(listener, inputs, config));
    if listeners.is_empty() {
        return Ok(());
    }
    if let Some(path) = inputs.mounted("kafka_jaas.conf") {
        let path = path.display();
        bail!(
            "the mounted file {path} is not read automatically\n  hint: set \
             {JAVA_OPTIONS}=-D{JAAS_FILE_PROPERTY}={path} and KAFKA_CFG_SASL_ENABLED_MECHANISMS"
        );
    }
    let enabled = inputs.value("KAFKA_CFG_SASL_ENABLED_MECHANISMS")?;
    if settings.values.get(MECHANISMS).is_none_or(|names| names.trim().is_empty()) {
        let names = enabled.unwrap_or_else(|| DEFAULT_MECHANISMS.to_owned());
        // A listener with its own JAAS settings serves only the mechanisms that they configure.
        for listener in configured {
            let own: Vec<&str> = list_items(&names)
                .filter(|name| config.values().contains_key(&jaas_setting(listener, name)))
                .collect();
            settings.set_default(&listener.setting(MECHANISMS), &own.join(","));
        }
        settings.values.insert(MECHANISMS.to_owned(), names);
    }
    let clients = clients(inputs)?;
    let mut scram = ScramUsers::default();
    scram.add(&settings.values[MECHANISMS], &clients)?;
    for listener in listeners {
        let peer = peer(listener, inputs, config)?;
        ensure!(peer.is_some() || !clients.is_empty(), missing("KAFKA_CLIENT_PASSWORDS"));
        let own_mechanisms = listener.setting(MECHANISMS);
        if let Some(peer) = &peer {
            scram.add(&peer.mechanism, std::slice::from_ref(&peer.user))?;
            if listener.is_controller {
                settings.set_default(&own_mechanisms, &peer.mechanism);
            } else {
                let User { name, password } = &peer.user;
                ensure!(
                    clients.iter().all(|user| user.name != *name || user.password == *password),
                    "the user {name} has two different passwords\n  hint: set \
                     KAFKA_INTER_BROKER_USER to a name that no client has"
                );
            }
        }
        let clients = if listener.is_controller { &[] } else { clients.as_slice() };
        let names =
            settings.values.get(&own_mechanisms).unwrap_or(&settings.values[MECHANISMS]).clone();
        scram.add(&names, clients)?;
        for name in list_items(&names) {
            let setting = jaas_setting(listener, name);
            // An OAUTHBEARER module without options would accept unsigned tokens.
            let Ok(mechanism @ (Mechanism::Plain | Mechanism::Scram(_))) =
                Mechanism::from_name(name)
            else {
                bail!(
                    "Bitnami's variables cannot configure {name} on listener {}\n  hint: use PLAIN \
                     or SCRAM, or set {setting}",
                    listener.name
                );
            };
            let own = peer.as_ref().map(|peer| &peer.user);
            settings.set_default(&setting, &login_module(mechanism, own, clients));
        }
    }
    scram.store(settings);
    Ok(())
}

fn jaas_setting(listener: &Listener, mechanism: &str) -> String {
    listener.setting(&format!("{}.sasl.jaas.config", mechanism.to_lowercase()))
}

fn has_jaas(listener: &Listener, inputs: &Inputs<'_>, config: &ServerConfig) -> bool {
    let options = inputs.variables.get(JAVA_OPTIONS).unwrap_or_default();
    let prefix = listener.setting("");
    let mut names = config.values().keys().filter(|name| name.ends_with(".sasl.jaas.config"));
    system_property(JAAS_FILE_PROPERTY, options).is_some()
        || names.any(|name| name.starts_with(&prefix) || listener::has_mechanism_prefix(name))
}

/// Reads the client users. The older variable names take precedence, as in Bitnami's image.
fn clients(inputs: &mut Inputs<'_>) -> Result<Vec<User>> {
    let names = inputs.value("KAFKA_BROKER_USER")?.or(inputs.value("KAFKA_CLIENT_USERS")?);
    let passwords =
        inputs.value("KAFKA_BROKER_PASSWORD")?.or(inputs.value("KAFKA_CLIENT_PASSWORDS")?);
    let Some(passwords) = passwords else {
        ensure!(names.is_none(), missing("KAFKA_CLIENT_PASSWORDS"));
        return Ok(Vec::new());
    };
    let split = |list: &str| -> Vec<String> {
        list.replace([',', ';'], " ").split_ascii_whitespace().map(str::to_owned).collect()
    };
    let names = split(names.as_deref().unwrap_or(DEFAULT_USER));
    let passwords = split(&passwords);
    ensure!(
        names.len() == passwords.len(),
        "KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS have different numbers of entries\n  hint: \
         specify one password per user; commas, semicolons and spaces separate the entries"
    );
    Ok(names.into_iter().zip(passwords).map(|(name, password)| User { name, password }).collect())
}

/// Returns the nodes' credentials for a listener, or `None` if only clients use it.
fn peer(
    listener: &Listener,
    inputs: &mut Inputs<'_>,
    config: &ServerConfig,
) -> Result<Option<Peer>> {
    let inter_broker =
        config.text(INTER_BROKER_LISTENER_NAME).or(config.text(SECURITY_INTER_BROKER_PROTOCOL));
    let (role, default_name, setting) = if listener.is_controller {
        ("CONTROLLER", "controller_user", SASL_MECHANISM_CONTROLLER_PROTOCOL.name())
    } else if inter_broker.is_some_and(|name| name.eq_ignore_ascii_case(&listener.name)) {
        ("INTER_BROKER", DEFAULT_USER, SASL_MECHANISM_INTER_BROKER_PROTOCOL.name())
    } else {
        return Ok(None);
    };
    let mechanism = config.values().get(setting).with_context(|| {
        format!(
            "nodes have no SASL mechanism for listener {}\n  hint: set \
             KAFKA_CFG_SASL_MECHANISM_{role}_PROTOCOL, for example to PLAIN",
            listener.name
        )
    })?;
    let name =
        inputs.value(&format!("KAFKA_{role}_USER"))?.unwrap_or_else(|| default_name.to_owned());
    let variable = format!("KAFKA_{role}_PASSWORD");
    let password = inputs.value(&variable)?.with_context(|| missing(&variable))?;
    Ok(Some(Peer { user: User { name, password }, mechanism: mechanism.trim().to_owned() }))
}

fn missing(variable: &str) -> String {
    format!(
        "a listener uses SASL, but {variable} is not set\n  hint: set it; unlike Bitnami's image, \
         this image has no default password"
    )
}

fn login_module(mechanism: Mechanism, own: Option<&User>, clients: &[User]) -> String {
    let mut words = vec![format!("{} required", mechanism.login_module())];
    if let Some(User { name, password }) = own {
        words.push(format!("username={} password={}", quoted(name), quoted(password)));
    }
    if mechanism == Mechanism::Plain {
        for User { name, password } in clients.iter().chain(own) {
            words.push(format!("{}={}", quoted(&format!("user_{name}")), quoted(password)));
        }
    }
    format!("{};", words.join(" "))
}

/// The initial SCRAM passwords by mechanism and user.
#[derive(Default)]
struct ScramUsers(BTreeMap<(Mechanism, String), String>);

impl ScramUsers {
    /// Adds the users for each SCRAM mechanism in a list of mechanisms.
    fn add(&mut self, mechanisms: &str, users: &[User]) -> Result<()> {
        for mechanism in list_items(mechanisms).map(Mechanism::from_name) {
            let Ok(mechanism @ Mechanism::Scram(_)) = mechanism else { continue };
            for User { name, password } in users {
                ensure!(
                    !name.contains(',') && !password.contains(','),
                    "cannot create the SCRAM user {name}\n  hint: choose a name and a password \
                     without commas"
                );
                let earlier = self.0.insert((mechanism, name.clone()), password.clone());
                ensure!(
                    earlier.is_none_or(|earlier| earlier == *password),
                    "the SCRAM user {name} has two different passwords\n  hint: give the client, \
                     inter-broker and controller users different names"
                );
            }
        }
        Ok(())
    }

    /// Passes the credentials to the step that formats the storage.
    fn store(self, settings: &mut Settings) {
        if self.0.is_empty() {
            return;
        }
        let entries = self.0.into_iter().map(|((mechanism, name), password)| {
            format!(r#"{mechanism}=[name="{name}",password="{password}"]"#)
        });
        let values = &mut settings.values;
        let auto_format = values.get(OTTLA_AUTO_FORMAT.name());
        if is_only_broker(values) {
            settings.warnings.push(
                "a node without the controller role does not create SCRAM users; hint: create \
                 them with kafka-configs.sh, unless the controllers have created them"
                    .to_owned(),
            );
        } else if auto_format.is_some_and(|value| value.trim().eq_ignore_ascii_case("true")) {
            let all: Vec<String> =
                entries.chain(values.remove(OTTLA_BOOTSTRAP_SCRAM.name())).collect();
            values.insert(OTTLA_BOOTSTRAP_SCRAM.name().to_owned(), all.join(","));
        } else {
            settings.scram_credentials = entries.collect();
        }
        settings.warnings.push(
            "the variables define SCRAM users only for new storage, so old passwords and removed \
             users stay valid; hint: change them with kafka-configs.sh"
                .to_owned(),
        );
    }
}
