//! The PLAIN mechanism (RFC 4616): a single message with the username and password.

use subtle::ConstantTimeEq;

use super::error::LoginError;

/// Builds the client's message.
pub(super) fn message(user: &str, password: &str) -> Vec<u8> {
    format!("\0{user}\0{password}").into_bytes()
}

/// Returns the username only if the message is well formed. In a malformed message, that field
/// might hold the password.
pub(super) fn claimed_user(message: &[u8]) -> Option<String> {
    let parts: Vec<&[u8]> = message.splitn(4, |byte| *byte == 0).collect();
    let [_, user, [_, ..]] = parts[..] else { return None };
    Some(String::from_utf8_lossy(user).into_owned())
}

/// Checks a message and returns the user. `password_of` looks up a user's password.
pub(super) fn verify(
    message: &[u8],
    password_of: impl FnOnce(&str) -> Option<String>,
) -> Result<String, LoginError> {
    let text = String::from_utf8_lossy(message);
    // Four parts are enough to detect that there are too many.
    let parts: Vec<&str> = text.splitn(4, '\0').collect();
    let [authorization_id, user, password] = parts[..] else {
        return Err(LoginError::rejected(format!(
            "Invalid SASL/PLAIN response: expected 3 tokens, got {}",
            parts.len()
        )));
    };
    if user.is_empty() {
        return Err(LoginError::rejected("Authentication failed: username not specified"));
    }
    if password.is_empty() {
        return Err(LoginError::rejected("Authentication failed: password not specified"));
    }
    let expected = password_of(user);
    // Compare even for unknown users, so that the failure is indistinguishable from a wrong
    // password.
    let is_equal = password.as_bytes().ct_eq(expected.as_deref().unwrap_or_default().as_bytes());
    if !bool::from(is_equal) || expected.is_none() {
        return Err(LoginError::rejected("Authentication failed: Invalid username or password"));
    }
    if !authorization_id.is_empty() && authorization_id != user {
        return Err(LoginError::OTHER_AUTHORIZATION_ID);
    }
    Ok(user.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_match_kafka() {
        let password_of = |user: &str| match user {
            "alice" => Some("secret".to_owned()),
            "empty" => Some(String::new()),
            _ => None,
        };
        let wrong = "Authentication failed: Invalid username or password";
        let cases = [
            ("\0alice\0secret", Ok("alice")),
            ("alice\0alice\0secret", Ok("alice")),
            ("bob\0alice\0secret", Err("different from username")),
            ("bob\0alice\0wrong", Err(wrong)),
            ("\0alice\0secret2", Err(wrong)),
            ("\0bob\0secret", Err(wrong)),
            ("\0empty\0", Err("password not specified")),
            ("\0\0secret", Err("username not specified")),
            ("alice\0secret", Err("expected 3 tokens, got 2")),
            ("\0alice\0secret\0", Err("expected 3 tokens, got 4")),
            ("", Err("expected 3 tokens, got 1")),
        ];
        for (message, expected) in cases {
            let found = verify(message.as_bytes(), password_of).map_err(|error| error.to_string());
            match (&found, expected) {
                (Ok(user), Ok(name)) => assert_eq!(user, name),
                (Err(error), Err(reason)) => {
                    assert!(error.ends_with(reason), "{message:?}: {error}")
                }
                _ => panic!("{message:?}: {found:?}"),
            }
        }
        assert_eq!(message("alice", "secret"), b"\0alice\0secret");
    }
}
