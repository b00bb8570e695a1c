//! Entry point for the AP-REQ fuzz target.
//!
//! A mutation of an encrypted part only fails the integrity check. An input can therefore also be the
//! plaintext of the ticket or of the authenticator, which is then encrypted with the server's key.

use der::Decode as _;
use der::asn1::Any;

use super::token::{self, FLAGS_CHECKSUM, FLAGS_OFFSET, MUTUAL_FLAG};
use super::{ReplayCache, Service};
use crate::asn1::{self, Application, Flags, KerberosString};
use crate::crypto::{EncryptionType, Key, Usage};
use crate::messages::{
    ApRequest, Authenticator, EncryptedData, Ticket, TicketContents, TypedBytes, VERSION, tag,
};
use crate::{Config, Keytab, PrincipalName};

const NOW_MS: i64 = 1_800_000_000_000;
const REALM: &str = "R";

/// The values of an input's first byte. Any other value stands for a whole message.
const TICKET: u8 = 1;
const AUTHENTICATOR: u8 = 2;

/// Passes a client's first message to a server. The input's first byte selects what the rest is,
/// and its second byte selects the encryption type. Returns true if the server accepts the message.
pub fn ap_request(input: &[u8]) -> bool {
    let [part, type_index, bytes @ ..] = input else { return false };
    let key = key(*type_index);
    let message = match *part {
        TICKET => request(&key, bytes, &authenticator(&key)),
        AUTHENTICATOR => request(&key, &ticket(&key), bytes),
        _ => bytes.to_vec(),
    };
    let service = Service {
        principal: None,
        keytab: &Keytab::with_key(name("kafka"), key),
        config: &Config::default(),
        replays: &ReplayCache::default(),
    };
    let Ok((mut acceptor, _)) = service.accept(&message, NOW_MS, &fill) else { return false };
    // The bytes also serve as a wrap token.
    drop((acceptor.evaluate(&[]), acceptor.evaluate(bytes)));
    true
}

/// Returns valid inputs for [`ap_request`].
#[must_use]
pub fn ap_request_samples() -> Vec<Vec<u8>> {
    let mut samples = Vec::new();
    for type_index in 0..EncryptionType::ALL.len() as u8 {
        let key = key(type_index);
        let ticket = ticket(&key);
        let authenticator = authenticator(&key);
        let message = request(&key, &ticket, &authenticator);
        for (part, bytes) in [(0, message), (TICKET, ticket), (AUTHENTICATOR, authenticator)] {
            samples.push([&[part, type_index][..], &bytes].concat());
        }
    }
    samples
}

fn fill(bytes: &mut [u8]) {
    bytes.fill(7);
}

/// Returns the key that serves as both the server's key and the session key.
fn key(type_index: u8) -> Key {
    Key::generate(EncryptionType::ALL[usize::from(type_index) % EncryptionType::ALL.len()], &fill)
}

fn name(service: &str) -> PrincipalName {
    PrincipalName::service(service, "host", REALM)
}

fn ticket(key: &Key) -> Vec<u8> {
    asn1::encode(&Application::<{ tag::TICKET_CONTENTS }, _>(TicketContents {
        flags: Flags::NONE,
        key: key.into(),
        client_realm: KerberosString(REALM.to_owned()),
        client: (&name("client")).into(),
        transited: TypedBytes { kind: 1, bytes: asn1::octets(Vec::new()) },
        authenticated_at: asn1::time(NOW_MS),
        starts_at: Some(asn1::time(NOW_MS)),
        ends_at: asn1::time(NOW_MS),
        renewable_until: None,
        addresses: None,
        authorization_data: None,
    }))
}

fn authenticator(key: &Key) -> Vec<u8> {
    let mut flags = vec![0; FLAGS_OFFSET + 4];
    flags[FLAGS_OFFSET] = MUTUAL_FLAG;
    let checksum = TypedBytes { kind: FLAGS_CHECKSUM, bytes: asn1::octets(flags) };
    asn1::encode(&Application::<{ tag::AUTHENTICATOR }, _>(Authenticator {
        subkey: Some(key.into()),
        sequence_number: Some(1),
        ..Authenticator::new(&name("client"), checksum, NOW_MS, &fill)
    }))
}

fn request(key: &Key, ticket: &[u8], authenticator: &[u8]) -> Vec<u8> {
    let ticket = asn1::encode(&Application::<{ tag::TICKET }, _>(Ticket {
        version: VERSION,
        realm: KerberosString(REALM.to_owned()),
        service: (&name("kafka")).into(),
        encrypted: EncryptedData::new(key, Usage::Ticket, ticket, &fill),
    }));
    let ticket = Any::from_der(&ticket).expect("the ticket was just encoded");
    let authenticator = EncryptedData::new(key, Usage::Authenticator, authenticator, &fill);
    token::frame(token::AP_REQUEST, &ApRequest::encoded(Flags::NONE, &ticket, authenticator))
}
