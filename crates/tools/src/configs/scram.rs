//! Describes and alters SCRAM user credentials.

use std::collections::BTreeMap;

use ottla_client::ErrorCode;
use ottla_client::admin::{Admin, ScramAlteration, ScramMechanism};
use ottla_java::order::sort_as_hash_map;
use ottla_security::scram::{ITERATIONS_DEFAULT, ITERATIONS_MIN};
use ottla_tool_options::output;

use super::error::ConfigCommandError;

/// Prints each user's SCRAM mechanisms and iteration counts.
pub(super) async fn describe(admin: &Admin, users: &[String]) -> Result<(), ConfigCommandError> {
    let mut results = admin.describe_user_scram_credentials(users).await?;
    sort_as_hash_map(&mut results, |(user, _)| user);
    for (user, result) in results {
        let message = match result {
            // Skip users without SCRAM credentials.
            Err(error) if error.code == ErrorCode::ResourceNotFound => continue,
            Err(error) => {
                let class = error.code.simple_exception_name();
                format!(
                    "Error retrieving SCRAM credential configs for user-principal '{user}': {class}: {error}"
                )
            }
            Ok(infos) => {
                let listed: Vec<String> = infos
                    .iter()
                    .map(|info| format!("{}=iterations={}", info.mechanism.name(), info.iterations))
                    .collect();
                let listed = listed.join(", ");
                format!("SCRAM credential configs for user-principal '{user}' are {listed}")
            }
        };
        output::line(message)?;
    }
    Ok(())
}

/// Sets a user's passwords for the `added` mechanisms and removes the credentials for the `deleted`
/// mechanisms.
pub(super) async fn alter(
    admin: &Admin,
    user: &str,
    added: &BTreeMap<String, String>,
    deleted: &[String],
) -> Result<(), ConfigCommandError> {
    let alteration = |mechanism, iterations, password| ScramAlteration {
        user: user.to_owned(),
        mechanism,
        password,
        iterations,
    };
    let mut alterations: Vec<ScramAlteration> = deleted
        .iter()
        .filter_map(|name| ScramMechanism::from_name(name))
        .map(|mechanism| alteration(mechanism, 0, None))
        .collect();
    for (name, text) in added {
        let Some(mechanism) = ScramMechanism::from_name(name) else { continue };
        let (iterations, password) =
            credential(mechanism, text).map_err(ConfigCommandError::Usage)?;
        alterations.push(alteration(mechanism, iterations, Some(password.to_owned())));
    }
    for (_, result) in admin.alter_user_scram_credentials(&alterations).await? {
        result?;
    }
    Ok(())
}

/// Parses `iterations=8192,password=secret`, where the iteration count is optional.
fn credential(mechanism: ScramMechanism, text: &str) -> Result<(i32, &str), String> {
    let name = mechanism.name();
    let malformed = || {
        let constant = name.replace('-', "_");
        // The Apache tool prints the value, which may contain a password.
        format!("Invalid credential property {constant}=[hidden]")
    };
    let (iterations, rest) = match text.strip_prefix("iterations=") {
        None => (None, text),
        Some(rest) => {
            let (iterations, rest) = rest.split_once(',').ok_or_else(malformed)?;
            (Some(iterations).filter(|count| *count != "-1"), rest)
        }
    };
    let password = rest.strip_prefix("password=").ok_or_else(malformed)?;
    let iterations = match iterations {
        None => ITERATIONS_DEFAULT,
        Some(count) => count.parse().map_err(|_| format!("For input string: \"{count}\""))?,
    };
    if iterations < ITERATIONS_MIN {
        return Err(format!(
            "Iterations {iterations} is less than the minimum {ITERATIONS_MIN} required for {name}"
        ));
    }
    Ok((iterations, password))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_parsed_and_errors_hide_the_password() {
        let read = |text| credential(ScramMechanism::Sha256, text);
        assert_eq!(read("password=a,b=c"), Ok((4096, "a,b=c")));
        assert_eq!(read("iterations=8192,password="), Ok((8192, "")));
        assert_eq!(read("iterations=-1,password=x"), Ok((4096, "x")));
        for invalid in
            ["secret", "iterations=5000", "iterations=5000,secret", "iterations=,password=secret"]
        {
            let error = read(invalid).expect_err(invalid);
            assert!(!error.contains("secret"), "{error}");
        }
        assert!(read("iterations=100,password=x").is_err());
    }
}
