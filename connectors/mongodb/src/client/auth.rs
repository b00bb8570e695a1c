//! MongoDB's variant of SCRAM (RFC 5802). Passwords are not normalized with SASLprep.

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use ottla_connect_api::ConnectError;
use ring::{digest, hmac, pbkdf2};

use super::{Connection, MongoError, Uri};
use crate::bson::{Bson, Document};

/// The accepted iteration counts. Fewer would make the password easy to crack, and more would block
/// the worker.
const ITERATIONS: std::ops::RangeInclusive<u32> = 4096..=1_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    Sha1,
    Sha256,
}

impl Mechanism {
    pub fn from_name(name: &str) -> Option<Mechanism> {
        [Mechanism::Sha1, Mechanism::Sha256].into_iter().find(|known| known.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            Mechanism::Sha1 => "SCRAM-SHA-1",
            Mechanism::Sha256 => "SCRAM-SHA-256",
        }
    }
}

/// Authenticates a connection. `hello` is the server's reply, which lists the user's mechanisms.
pub async fn authenticate(
    connection: &mut Connection,
    uri: &Uri,
    hello: &Document,
) -> Result<(), MongoError> {
    let offered = hello.items("saslSupportedMechs");
    let has_only_old = !offered.is_empty() && !offered.contains(&Mechanism::Sha256.name().into());
    let best = if has_only_old { Mechanism::Sha1 } else { Mechanism::Sha256 };
    let mechanism = uri.mechanism.unwrap_or(best);
    let mut random = [0; 24];
    getrandom::fill(&mut random).map_err(|error| ConnectError::connect(error.to_string()))?;
    let nonce = STANDARD.encode(random);
    let first = format!("n={},r={nonce}", uri.user.replace('=', "=3D").replace(',', "=2C"));
    let start = Document::from_field("saslStart", 1)
        .with("mechanism", mechanism.name())
        .with("payload", Bson::Binary(0, format!("n,,{first}").into_bytes()))
        .with("options", Document::from_field("skipEmptyExchange", true));
    let challenge = connection.run(&uri.auth_source, start).await?;
    let response = client_final_message(mechanism, uri, &first, &nonce, payload(&challenge));
    let (last, signature) = response.ok_or_else(|| connection.malformed())?;
    let proof = Document::from_field("saslContinue", 1)
        .with("conversationId", challenge.get("conversationId").cloned().unwrap_or(Bson::Null))
        .with("payload", Bson::Binary(0, last.into_bytes()));
    let outcome = connection.run(&uri.auth_source, proof).await?;
    if attribute(payload(&outcome), "v=") != Some(&signature) || !outcome.flag("done") {
        let message = format!("{} has not proven that it knows the password", connection.name);
        return Err(ConnectError::connect(message).into());
    }
    Ok(())
}

/// Computes the client-final message and the expected server signature.
fn client_final_message(
    mechanism: Mechanism,
    uri: &Uri,
    first: &str,
    nonce: &str,
    challenge: &str,
) -> Option<(String, String)> {
    let both_nonces = attribute(challenge, "r=").filter(|both| both.starts_with(nonce))?;
    let salt = STANDARD.decode(attribute(challenge, "s=")?).ok()?;
    let iterations: NonZeroU32 = attribute(challenge, "i=")?.parse().ok()?;
    if !ITERATIONS.contains(&iterations.get()) {
        return None;
    }
    let password = uri.password.reveal();
    let (derivation, signing, password) = match mechanism {
        Mechanism::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, hmac::HMAC_SHA256, password.to_owned()),
        Mechanism::Sha1 => {
            let hash = Md5::digest(format!("{}:mongo:{password}", uri.user));
            let hash = format!("{:032x}", u128::from_be_bytes(hash.into()));
            (pbkdf2::PBKDF2_HMAC_SHA1, hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, hash)
        }
    };
    let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(signing, key), text.as_bytes());
    let mut salted = vec![0; signing.digest_algorithm().output_len()];
    pbkdf2::derive(derivation, iterations, &salt, password.as_bytes(), &mut salted);
    let last = format!("c=biws,r={both_nonces}");
    let conversation = format!("{first},{challenge},{last}");
    let key = sign(&salted, "Client Key");
    let mask =
        sign(digest::digest(signing.digest_algorithm(), key.as_ref()).as_ref(), &conversation);
    let proof: Vec<u8> =
        key.as_ref().iter().zip(mask.as_ref()).map(|(key, mask)| key ^ mask).collect();
    let signature = sign(sign(&salted, "Server Key").as_ref(), &conversation);
    Some((format!("{last},p={}", STANDARD.encode(proof)), STANDARD.encode(signature)))
}

fn payload(reply: &Document) -> &str {
    match reply.get("payload") {
        Some(Bson::Binary(_, bytes)) => str::from_utf8(bytes).unwrap_or_default(),
        _ => "",
    }
}

fn attribute<'a>(message: &'a str, prefix: &str) -> Option<&'a str> {
    message.split(',').find_map(|part| part.strip_prefix(prefix))
}
