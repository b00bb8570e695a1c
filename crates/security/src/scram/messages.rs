//! The four SCRAM messages, parsed and formatted as in Kafka.
//!
//! Channel binding is not supported (`n`), so the `c` attribute is parsed but not verified, as in
//! Kafka.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::mechanism::ScramMechanism;

/// `n,a=AUTHZID,n=NAME,r=NONCE,EXTENSION=VALUE…`
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ClientFirst {
    pub(super) authorization_id: String,
    pub(super) user: String,
    pub(super) nonce: String,
    /// Whether `tokenauth=true` is set, which makes the username a delegation token ID.
    pub(super) is_token: bool,
    /// The message without its first two fields, which is the part that both sides sign.
    pub(super) bare: String,
}

/// `r=NONCE,s=SALT,i=ITERATIONS`
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ServerFirst {
    pub(super) nonce: String,
    pub(super) salt: Vec<u8>,
    pub(super) iterations: i32,
}

/// `c=CHANNEL,r=NONCE,p=PROOF`
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ClientFinal {
    pub(super) nonce: String,
    pub(super) proof: Vec<u8>,
    /// The message up to `,p=`, which is the part that both sides sign.
    pub(super) without_proof: String,
}

impl ClientFirst {
    pub(super) fn parse(message: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(message).ok()?;
        let (authorization_id, bare) = text.strip_prefix("n,")?.split_once(',')?;
        let authorization_id = match authorization_id {
            "" => String::new(),
            field => user_name(field.strip_prefix("a=")?)?,
        };
        let mut fields = bare.split(',').peekable();
        fields.next_if(|field| field.strip_prefix("m=").is_some_and(is_value));
        let user = user_name(fields.next()?.strip_prefix("n=")?)?;
        let nonce = fields.next()?.strip_prefix("r=").filter(|nonce| is_printable(nonce))?;
        let mut is_token = false;
        for field in fields {
            let (name, value) = extension(field)?;
            is_token |= name == "tokenauth" && value.eq_ignore_ascii_case("true");
        }
        Some(Self {
            authorization_id,
            user,
            nonce: nonce.to_owned(),
            is_token,
            bare: bare.to_owned(),
        })
    }
}

impl ServerFirst {
    pub(super) fn parse(message: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(message).ok()?;
        let mut fields = text.split(',').peekable();
        fields.next_if(|field| field.strip_prefix("m=").is_some_and(is_value));
        let nonce = fields.next()?.strip_prefix("r=").filter(|nonce| is_printable(nonce))?;
        let salt = BASE64.decode(fields.next()?.strip_prefix("s=")?).ok()?;
        let iterations =
            fields.next()?.strip_prefix("i=")?.parse().ok().filter(|count| *count > 0)?;
        fields.all(|field| extension(field).is_some()).then(|| Self {
            nonce: nonce.to_owned(),
            salt,
            iterations,
        })
    }

    pub(super) fn text(&self) -> String {
        format!("r={},s={},i={}", self.nonce, BASE64.encode(&self.salt), self.iterations)
    }
}

impl ClientFinal {
    pub(super) fn parse(message: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(message).ok()?;
        let (without_proof, proof) = text.rsplit_once(",p=")?;
        let mut fields = without_proof.split(',');
        BASE64.decode(fields.next()?.strip_prefix("c=")?).ok()?;
        let nonce = fields.next()?.strip_prefix("r=").filter(|nonce| is_printable(nonce))?;
        let proof = BASE64.decode(proof).ok()?;
        fields.all(|field| extension(field).is_some()).then(|| Self {
            nonce: nonce.to_owned(),
            proof,
            without_proof: without_proof.to_owned(),
        })
    }
}

/// Builds the AuthMessage that both sides sign.
pub(super) fn auth_message(
    client_first_bare: &str,
    server_first: &str,
    client_final: &str,
) -> String {
    format!("{client_first_bare},{server_first},{client_final}")
}

/// XORs two byte strings. This computes the client proof, and recovers the client key from a proof.
pub(super) fn xor(first: &[u8], second: &[u8]) -> Vec<u8> {
    first.iter().zip(second).map(|(first, second)| first ^ second).collect()
}

/// Builds the server-final message with the server's signature.
pub(super) fn server_final(
    mechanism: ScramMechanism,
    server_key: &[u8],
    auth_message: &str,
) -> String {
    format!("v={}", BASE64.encode(mechanism.hmac(server_key, auth_message.as_bytes())))
}

/// Escapes `,` and `=` in a username.
pub(super) fn escaped(user: &str) -> String {
    user.replace('=', "=3D").replace(',', "=2C")
}

/// Unescapes a username. Kafka accepts only ASCII.
fn user_name(escaped: &str) -> Option<String> {
    let is_ascii = escaped.bytes().all(|byte| (0x01..=0x7f).contains(&byte));
    let bare = escaped.replace("=2C", "").replace("=3D", "");
    let is_valid = is_ascii && !escaped.is_empty() && !bare.contains('=');
    is_valid.then(|| escaped.replace("=2C", ",").replace("=3D", "="))
}

fn extension(field: &str) -> Option<(&str, &str)> {
    let (name, value) = field.split_once('=')?;
    let is_name = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphabetic());
    (is_name && is_value(value)).then_some((name, value))
}

fn is_value(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| (0x01..=0x7f).contains(&byte))
}

fn is_printable(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| (0x21..=0x7e).contains(&byte))
}
