//! The settings that Ottla has removed. Ignoring one would silently change what a program does, so
//! files and new requests that name it are rejected. Stored settings are not checked.

use crate::invalid::Invalid;

/// The name of each removed setting, the release that removed it, and the upgrade step.
const REMOVED: &[(&str, &str, &str)] = &[(
    "ottla.sql.standard",
    "0.5.0",
    "Remove the setting. The request property ottla.sql.language=postgresql selects PostgreSQL's \
     language on ksqlDB's HTTP endpoints.",
)];

/// Checks that `name` is not the name of a removed setting.
///
/// # Errors
/// Returns an error with the setting's upgrade step.
pub fn check_not_removed(name: &str) -> Result<(), Invalid> {
    let Some((_, release, step)) = REMOVED.iter().find(|(removed, ..)| *removed == name) else {
        return Ok(());
    };
    let reason = format!("Configuration {name} was removed in Ottla {release}. {step}");
    Err(Invalid { key: name.to_owned(), value: None, reason })
}
