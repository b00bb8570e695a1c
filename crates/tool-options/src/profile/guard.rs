//! Keeps the credentials of a profile from being sent to another cluster.
//!
//! `OTTLA_PROFILE` is easily forgotten. If only that variable selects a profile, an address on the
//! command line must be one of the profile's, unless no credentials of the profile would be sent.

use std::sync::OnceLock;

use super::{
    BROKERS, CONNECT_URL, CONNECT_USER_INFO, OPTION, Profile, REGISTRY_URL, SQL_URL, SQL_USER_INFO,
    VARIABLE,
};
use crate::options::{EarlyExit, given_setting};

const PROTOCOL: &str = "security.protocol";

/// The address settings of the services other than Kafka, each with its credentials.
const SERVICES: [(&str, &[&str]); 3] = [
    (
        REGISTRY_URL,
        &["basic.auth.user.info", "schema.registry.basic.auth.user.info", "bearer.auth.token"],
    ),
    (SQL_URL, &[SQL_USER_INFO]),
    (CONNECT_URL, &[CONNECT_USER_INFO]),
];

/// The options that take an address, and the setting that each overrides.
const OPTIONS: [(&str, &str); 5] = [
    ("bootstrap-server", BROKERS),
    ("bootstrap-controller", BROKERS),
    ("registry", REGISTRY_URL),
    ("sql", SQL_URL),
    ("connect", CONNECT_URL),
];

/// The address settings of the servers that would receive the selected profile's credentials.
static GUARDED: OnceLock<Vec<&'static str>> = OnceLock::new();

/// Starts guarding a profile that the variable has selected.
///
/// # Errors
/// A property or a file in `arguments` names another server.
pub(super) fn enable(profile: &Profile, arguments: &[String]) -> Result<(), EarlyExit> {
    let given = |key: &str| given_setting(arguments, key);
    for setting in GUARDED.get_or_init(|| guarded(profile, given)) {
        if let Some(addresses) = given(setting) {
            check_address(setting, &addresses)?;
        }
    }
    Ok(())
}

/// Returns the address settings whose credentials the command line does not replace.
fn guarded(profile: &Profile, given: impl Fn(&str) -> Option<String>) -> Vec<&'static str> {
    let uses_sasl = |protocol: &str| protocol.trim().to_ascii_uppercase().starts_with("SASL");
    let logs_in = profile.setting(PROTOCOL).is_some_and(uses_sasl)
        && given(PROTOCOL).is_none_or(|protocol| uses_sasl(&protocol))
        && given("sasl.jaas.config").is_none();
    let is_sent = |key: &&str| profile.setting(key).is_some() && given(key).is_none();
    let services = SERVICES.into_iter().filter(|(_, credentials)| credentials.iter().any(is_sent));
    services.map(|(setting, _)| setting).chain(logs_in.then_some(BROKERS)).collect()
}

/// Checks an option's value if it is an address.
pub(crate) fn check_option(name: &str, value: &str) -> Result<(), EarlyExit> {
    match OPTIONS.into_iter().find(|(option, _)| *option == name) {
        Some((_, setting)) => check_address(setting, value),
        None => Ok(()),
    }
}

/// Checks the comma-separated addresses that replace a setting of the profile, such as [`SQL_URL`].
///
/// # Errors
/// One of the addresses is not the profile's, but would receive its credentials.
pub fn check_address(setting: &str, addresses: &str) -> Result<(), EarlyExit> {
    let is_guarded = GUARDED.get().is_some_and(|guarded| guarded.contains(&setting));
    let Some(profile) = super::selected().filter(|_| is_guarded) else { return Ok(()) };
    let own: Vec<String> = normalize(profile.setting(setting).unwrap_or_default()).collect();
    let Some(other) = normalize(addresses).find(|address| !own.contains(address)) else {
        return Ok(());
    };
    let name = &profile.name;
    Err(EarlyExit::error(format!(
        "error: {VARIABLE} selects the profile {name}, whose credentials would be sent to {other}\n  \
         hint: add {OPTION} {name} to use them there, or {OPTION}= to use no profile"
    )))
}

fn normalize(addresses: &str) -> impl Iterator<Item = String> {
    let addresses = addresses.split(',').map(|address| address.trim().trim_end_matches('/'));
    addresses.filter(|address| !address.is_empty()).map(str::to_ascii_lowercase)
}
