//! The OAUTHBEARER client message: a token and extensions, separated by 0x01 bytes.

use std::collections::BTreeMap;

const SEPARATOR: char = '\u{1}';

/// The client's message.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct ClientMessage {
    pub(crate) token: String,
    pub(crate) authorization_id: String,
    pub(crate) extensions: BTreeMap<String, String>,
}

impl ClientMessage {
    /// Parses a message. The error is meant for the log.
    pub(crate) fn parse(message: &[u8]) -> Result<Self, &'static str> {
        const MALFORMED: &str = "Invalid OAUTHBEARER client first message";
        let text = std::str::from_utf8(message).map_err(|_| MALFORMED)?;
        let (header, pairs) = text.split_once(SEPARATOR).ok_or(MALFORMED)?;
        let authorization_id = header.strip_prefix("n,").and_then(|rest| rest.strip_suffix(','));
        let authorization_id = match authorization_id.ok_or(MALFORMED)? {
            "" => String::new(),
            field => {
                field.strip_prefix("a=").ok_or(MALFORMED)?.replace("=2C", ",").replace("=3D", "=")
            }
        };
        let mut extensions = BTreeMap::new();
        let pairs = pairs.strip_suffix(SEPARATOR).ok_or(MALFORMED)?;
        for pair in pairs.split_terminator(SEPARATOR) {
            let (name, value) = pair.split_once('=').ok_or(MALFORMED)?;
            if !is_name(name) || !is_value(value) {
                return Err(MALFORMED);
            }
            extensions.insert(name.to_owned(), value.to_owned());
        }
        let authorization = extensions
            .remove("auth")
            .ok_or("Invalid OAUTHBEARER client first message: 'auth' not specified")?;
        let (scheme, token) = authorization
            .split_once(' ')
            .ok_or("Invalid OAUTHBEARER client first message: invalid 'auth' format")?;
        if !scheme.eq_ignore_ascii_case("bearer") {
            return Err("Invalid scheme in OAUTHBEARER client first message");
        }
        Ok(Self { token: token.trim_start().to_owned(), authorization_id, extensions })
    }

    /// Encodes the message. The extensions must already be validated.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let extensions: String = self
            .extensions
            .iter()
            .map(|(name, value)| format!("{name}={value}{SEPARATOR}"))
            .collect();
        let token = &self.token;
        format!("n,,{SEPARATOR}auth=Bearer {token}{SEPARATOR}{extensions}{SEPARATOR}").into_bytes()
    }
}

/// Rejects an extension that cannot be encoded in a message.
pub(crate) fn validate_extension(name: &str, value: &str) -> Result<(), String> {
    if !is_name(name) || name == "auth" {
        return Err(format!("Extension name {name} is invalid"));
    }
    if !is_value(value) {
        return Err(format!("Extension value ({value}) for extension {name} is invalid"));
    }
    Ok(())
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphabetic())
}

fn is_value(text: &str) -> bool {
    let is_valid = |byte: u8| matches!(byte, 0x21..=0x7e | b' ' | b'\t' | b'\r' | b'\n');
    !text.is_empty() && text.bytes().all(is_valid)
}
