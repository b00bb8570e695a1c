//! `--add-scram`: the initial SCRAM credentials for a new cluster.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ottla_metadata::MetadataVersion;
use ottla_security::scram::{
    ITERATIONS_DEFAULT, ITERATIONS_MAX, ITERATIONS_MIN, ScramCredential, ScramMechanism,
};
use ottla_tool_options::options::EarlyExit;
use ottla_wire::messages::UserScramCredentialRecord;
use ottla_world::{OsRandom, Random as _};

/// The first metadata version whose log can hold credentials: 3.5-IV2.
const FIRST_VERSION: MetadataVersion = MetadataVersion(11);
const SALT_BYTES: usize = 24;

/// Parses arguments such as `SCRAM-SHA-256=[name=alice,password=alice-secret]`.
pub(super) fn credentials(
    arguments: &[String],
    version: MetadataVersion,
) -> Result<Vec<UserScramCredentialRecord>, EarlyExit> {
    let records: Vec<_> = arguments
        .iter()
        .map(|argument| credential(argument).map_err(EarlyExit::error))
        .collect::<Result<_, EarlyExit>>()?;
    if !records.is_empty() && version < FIRST_VERSION {
        let message = "SCRAM is only supported in metadata.version 3.5-IV2 or later.";
        return Err(EarlyExit::error(message));
    }
    Ok(records)
}

fn credential(argument: &str) -> Result<UserScramCredentialRecord, String> {
    let argument = argument.trim();
    let (name, rest) = argument
        .split_once('=')
        .ok_or_else(|| format!("Failed to find equals sign in SCRAM argument '{argument}'"))?;
    let mechanism = ScramMechanism::from_name(name)
        .ok_or_else(|| format!("The add-scram mechanism {name} is not supported."))?;
    let rest = rest.strip_prefix('[').ok_or("Expected configuration string to start with [")?;
    let rest = rest.strip_suffix(']').ok_or("Expected configuration string to end with ]")?;
    let mut parts = BTreeMap::new();
    for part in rest.split(',') {
        let (key, value) = part
            .split_once('=')
            .ok_or_else(|| format!("No equals sign found in SCRAM component: {part}"))?;
        let quoted = value.strip_prefix('"').and_then(|value| value.strip_suffix('"'));
        parts.insert(key, quoted.unwrap_or(value));
    }
    record(mechanism, parts)
}

fn record(
    mechanism: ScramMechanism,
    mut parts: BTreeMap<&str, &str>,
) -> Result<UserScramCredentialRecord, String> {
    let user = parts.remove("name").ok_or("You must supply 'name' to add-scram")?;
    let salt = parts
        .remove("salt")
        .map(|text| BASE64.decode(text).map_err(|_| format!("Failed to decode given salt: {text}")))
        .transpose()?;
    let iterations = parts
        .remove("iterations")
        .map(|text| {
            text.parse::<i32>().map_err(|_| format!("Failed to parse iterations count: {text}"))
        })
        .transpose()?
        .unwrap_or(ITERATIONS_DEFAULT);
    let password = parts.remove("password");
    let salted = parts.remove("saltedpassword");
    let salted = match (password, salted) {
        (Some(_), _) => None,
        (None, None) => {
            return Err(
                "You must supply one of 'password' or 'saltedpassword' to add-scram".to_owned()
            );
        }
        (None, Some(_)) if salt.is_none() => {
            return Err("You must supply 'salt' with 'saltedpassword' to add-scram".to_owned());
        }
        // The value may be enough to authenticate, so it is omitted from the message.
        (None, Some(text)) => {
            let decoded = BASE64.decode(text);
            Some(decoded.map_err(|_| "Failed to decode given saltedPassword".to_owned())?)
        }
    };
    if !parts.is_empty() {
        let unknown: Vec<&str> = parts.into_keys().collect();
        return Err(format!("Unknown SCRAM configurations: {}", unknown.join(", ")));
    }
    let constant = mechanism.name().replace('-', "_");
    let out_of_range = |bound: &str, limit: i32| {
        Err(format!(
            "The 'iterations' value must be {bound} {limit} for add-scram using {constant}"
        ))
    };
    if iterations < ITERATIONS_MIN {
        return out_of_range(">=", ITERATIONS_MIN);
    }
    if iterations > ITERATIONS_MAX {
        return out_of_range("<=", ITERATIONS_MAX);
    }
    let salt = salt.unwrap_or_else(|| {
        let mut salt = vec![0; SALT_BYTES];
        OsRandom.fill(&mut salt);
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

/// Formats the record as Java prints it, with the secrets hidden.
pub(super) fn describe(record: &UserScramCredentialRecord) -> String {
    let UserScramCredentialRecord { name, mechanism, iterations, .. } = record;
    format!(
        "UserScramCredentialRecord(name='{name}', mechanism={mechanism}, salt=[hidden], storedKey=[hidden], \
         serverKey=[hidden], iterations={iterations})"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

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
            let record = credential(argument).expect("valid");
            assert_eq!((record.name.as_str(), record.iterations), (name, iterations));
            assert_eq!(
                (&record.stored_key[..4], &record.server_key[..4]),
                (&stored[..], &server[..])
            );
        }
    }

    #[test]
    fn salts_are_random() {
        let salt = || credential("SCRAM-SHA-256=[name=a,password=b]").expect("valid").salt;
        assert_ne!(salt(), salt());
    }
}
