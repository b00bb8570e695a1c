//! Parses the first SCRAM credentials of a new cluster, for `--add-scram` and
//! `ottla.bootstrap.scram`.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ottla_security::scram::{
    ITERATIONS_DEFAULT, ITERATIONS_MAX, ITERATIONS_MIN, ScramCredential, ScramMechanism,
};
use ottla_wire::messages::UserScramCredentialRecord;
use ottla_world::Random;

const SALT_BYTES: usize = 24;

/// Why a SCRAM credential is invalid. The messages are Kafka's, and may quote a password.
#[derive(Debug, thiserror::Error)]
pub enum ScramError {
    #[error("Failed to find equals sign in SCRAM argument '{0}'")]
    NoMechanism(String),
    #[error("The add-scram mechanism {0} is not supported.")]
    UnsupportedMechanism(String),
    #[error("No equals sign found in SCRAM component: {0}")]
    MalformedComponent(String),
    #[error("Failed to decode given salt: {0}")]
    InvalidSalt(String),
    #[error("Failed to parse iterations count: {0}")]
    InvalidIterations(String),
    #[error("Expected configuration string to start with [")]
    NoOpeningBracket,
    #[error("Expected configuration string to end with ]")]
    NoClosingBracket,
    #[error("You must supply 'name' to add-scram")]
    NoName,
    #[error("You must supply one of 'password' or 'saltedpassword' to add-scram")]
    NoPassword,
    #[error("You must supply 'salt' with 'saltedpassword' to add-scram")]
    NoSalt,
    #[error("Failed to decode given saltedPassword")]
    InvalidSaltedPassword,
    #[error("Unknown SCRAM configurations: {}", .0.join(", "))]
    UnknownComponents(Vec<String>),
    #[error("The 'iterations' value must be {bound} {limit} for add-scram using {mechanism}")]
    IterationsOutOfRange { bound: &'static str, limit: i32, mechanism: String },
}

/// Splits a list of credentials that are separated by commas, semicolons or spaces.
pub(crate) fn split(list: &str) -> Vec<&str> {
    let is_separator = |next: char| next.is_whitespace() || [',', ';'].contains(&next);
    let mut entries = Vec::new();
    let mut start = 0;
    for (at, _) in list.match_indices(']') {
        if list[at + 1..].trim_start_matches(is_separator).starts_with("SCRAM-") {
            entries.push(list[start..=at].trim_matches(is_separator));
            start = at + 1;
        }
    }
    entries.push(list[start..].trim_matches(is_separator));
    entries.retain(|entry| !entry.is_empty());
    entries
}

/// Parses one credential, such as `SCRAM-SHA-256=[name=alice,password=alice-secret]`.
///
/// # Errors
/// Returns Kafka's error message, which may quote the input.
pub fn parse(argument: &str, random: &dyn Random) -> Result<UserScramCredentialRecord, ScramError> {
    let argument = argument.trim();
    let (name, rest) =
        argument.split_once('=').ok_or_else(|| ScramError::NoMechanism(argument.to_owned()))?;
    let mechanism = ScramMechanism::from_name(name)
        .ok_or_else(|| ScramError::UnsupportedMechanism(name.to_owned()))?;
    let rest = rest.strip_prefix('[').ok_or(ScramError::NoOpeningBracket)?;
    let rest = rest.strip_suffix(']').ok_or(ScramError::NoClosingBracket)?;
    let mut parts = BTreeMap::new();
    for part in rest.split(',') {
        let (key, value) =
            part.split_once('=').ok_or_else(|| ScramError::MalformedComponent(part.to_owned()))?;
        let quoted = value.strip_prefix('"').and_then(|value| value.strip_suffix('"'));
        parts.insert(key, quoted.unwrap_or(value));
    }
    record(mechanism, parts, random)
}

fn record(
    mechanism: ScramMechanism,
    mut parts: BTreeMap<&str, &str>,
    random: &dyn Random,
) -> Result<UserScramCredentialRecord, ScramError> {
    let user = parts.remove("name").ok_or(ScramError::NoName)?;
    let salt = parts
        .remove("salt")
        .map(|text| BASE64.decode(text).map_err(|_| ScramError::InvalidSalt(text.to_owned())))
        .transpose()?;
    let iterations = parts
        .remove("iterations")
        .map(|text| text.parse::<i32>().map_err(|_| ScramError::InvalidIterations(text.to_owned())))
        .transpose()?
        .unwrap_or(ITERATIONS_DEFAULT);
    let password = parts.remove("password");
    let salted = parts.remove("saltedpassword");
    let salted = match (password, salted) {
        (Some(_), _) => None,
        (None, None) => {
            return Err(ScramError::NoPassword);
        }
        (None, Some(_)) if salt.is_none() => {
            return Err(ScramError::NoSalt);
        }
        // The value may be enough to authenticate, so it is omitted from the message.
        (None, Some(text)) => {
            let decoded = BASE64.decode(text);
            Some(decoded.map_err(|_| ScramError::InvalidSaltedPassword)?)
        }
    };
    if !parts.is_empty() {
        return Err(ScramError::UnknownComponents(parts.into_keys().map(str::to_owned).collect()));
    }
    let out_of_range = |bound, limit| {
        Err(ScramError::IterationsOutOfRange {
            bound,
            limit,
            mechanism: mechanism.name().replace('-', "_"),
        })
    };
    if iterations < ITERATIONS_MIN {
        return out_of_range(">=", ITERATIONS_MIN);
    }
    if iterations > ITERATIONS_MAX {
        return out_of_range("<=", ITERATIONS_MAX);
    }
    let salt = salt.unwrap_or_else(|| {
        let mut salt = vec![0; SALT_BYTES];
        random.fill(&mut salt);
        salt
    });
    let credential = match salted {
        Some(salted) => {
            ScramCredential::from_salted_password(mechanism, &salted, &salt, iterations)
        }
        None => {
            let password = password.unwrap_or_default();
            ScramCredential::from_password(mechanism, password, &salt, iterations)
        }
    };
    Ok(credential.to_record(mechanism, user))
}

#[cfg(test)]
mod tests {
    use ottla_world::memory::SeededRandom;

    use super::*;

    #[test]
    fn lists_are_split_only_between_credentials() {
        let first = "SCRAM-SHA-256=[name=a,password=x]y]";
        let second = "SCRAM-SHA-512=[name=b,password=SCRAM-z]";
        for separator in [",", " ", ";", ", "] {
            assert_eq!(split(&format!("{first}{separator}{second}")), [first, second]);
        }
        assert_eq!(split(" "), [""; 0]);
        assert_eq!(split("malformed"), ["malformed"]);
    }

    #[test]
    fn keys_match_kafkas_tool() {
        // The expected values come from `kafka-storage.sh format` in Apache Kafka 4.4.0.
        let by_salted_password = "SCRAM-SHA-256=[name=alice,salt=\"MWx2NHBkbnc0ZndxN25vdGN4bTB5eTFrN3E=\",\
             saltedpassword=\"mT0yyUUxnlJaC99HXgRTSYlbuqa4FSGtJCJfTMvjYCE=\",iterations=8192]";
        let by_password = "SCRAM-SHA-512=[name=bob,salt=MWx2,password=secret]";
        for (argument, name, iterations, stored, server) in [
            (by_salted_password, "alice", 8192, [93, 50, 42, 160], [101, 174, 119, 71]),
            (by_password, "bob", 4096, [91, 212, 113, 124], [8, 195, 92, 162]),
        ] {
            let record = parse(argument, &SeededRandom::new(1)).expect("valid");
            assert_eq!((record.name.as_str(), record.iterations), (name, iterations));
            assert_eq!(
                (&record.stored_key[..4], &record.server_key[..4]),
                (&stored[..], &server[..])
            );
        }
    }

    #[test]
    fn salts_are_random() {
        let random = SeededRandom::new(1);
        let salt = || parse("SCRAM-SHA-256=[name=a,password=b]", &random).expect("valid").salt;
        assert_ne!(salt(), salt());
    }
}
