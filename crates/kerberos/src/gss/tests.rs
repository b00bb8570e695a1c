//! Tests of both sides of the exchange, with tickets that the tests issue themselves. The system
//! tests check the same code against MIT Kerberos.

use std::cell::Cell;

use der::Decode as _;
use der::asn1::Any;

use super::*;
use crate::asn1::{self, Application, Flags, KerberosString};
use crate::crypto::{Key, Usage};
use crate::messages::{EncryptedData, Ticket, TicketContents, TypedBytes, VERSION, tag};
use crate::{Config, Credential, EncryptionType, Keytab, PrincipalName, keytab};

const NOW_MS: i64 = 1_800_000_000_000;
const MINUTE_MS: i64 = 60_000;
const SERVICE: &str = "kafka/host@R";

thread_local!(static COUNTER: Cell<u64> = const { Cell::new(1) });

/// Fills `bytes` from a fixed sequence.
fn random(bytes: &mut [u8]) {
    for byte in bytes {
        COUNTER.set(COUNTER.get().wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
        *byte = (COUNTER.get() >> 56) as u8;
    }
}

fn name(text: &str) -> PrincipalName {
    PrincipalName::parse(text, None).expect("valid")
}

struct Server {
    key: Key,
    keytab: Keytab,
    config: Config,
    replays: ReplayCache,
}

impl Server {
    fn new(encryption_type: EncryptionType) -> Self {
        let key = Key::generate(encryption_type, &random);
        let number = encryption_type.number() as i16;
        let entries = [SERVICE, "HTTP/host@R"].map(|principal| (principal, 2, number, key.bytes()));
        let keytab = Keytab::parse(&keytab::tests::file(&entries)).expect("valid");
        Self { key, keytab, config: Config::default(), replays: ReplayCache::default() }
    }

    /// Issues a ticket to Alice that is valid for an hour, after applying `change` to it.
    fn issue(&self, service: &str, change: impl FnOnce(&mut TicketContents)) -> Credential {
        let key = Key::generate(self.key.encryption_type(), &random);
        let client = name("älice@R");
        let service = name(service);
        let mut contents = TicketContents {
            flags: Flags::NONE,
            key: (&key).into(),
            client_realm: KerberosString("R".to_owned()),
            client: (&client).into(),
            transited: TypedBytes { kind: 1, bytes: asn1::octets(Vec::new()) },
            authenticated_at: asn1::time(NOW_MS),
            starts_at: None,
            ends_at: asn1::time(NOW_MS + 60 * MINUTE_MS),
            renewable_until: None,
            addresses: None,
            authorization_data: None,
        };
        change(&mut contents);
        let plaintext = asn1::encode(&Application::<{ tag::TICKET_CONTENTS }, _>(contents));
        let encrypted = EncryptedData::new(&self.key, Usage::Ticket, &plaintext, &random);
        let ticket = Application::<{ tag::TICKET }, _>(Ticket {
            version: VERSION,
            realm: KerberosString("R".to_owned()),
            service: (&service).into(),
            encrypted: EncryptedData { key_version: Some(3), ..encrypted },
        });
        let ticket = Any::from_der(&asn1::encode(&ticket)).expect("valid");
        let renewable_until_ms = None;
        Credential {
            client,
            service,
            starts_at_ms: 0,
            ends_at_ms: 0,
            renewable_until_ms,
            key,
            ticket,
        }
    }

    fn accept(&self, message: &[u8], now_ms: i64) -> Result<(Acceptor, Vec<u8>), AcceptError> {
        let Self { keytab, config, replays, .. } = self;
        let principal = name(SERVICE);
        Service { principal: Some(&principal), keytab, config, replays }
            .accept(message, now_ms, &random)
    }

    /// Runs a complete exchange and returns the client's messages.
    fn authenticate(
        &self,
        ticket: &Credential,
        client_ms: i64,
        server_ms: i64,
    ) -> Result<Vec<Vec<u8>>, AcceptError> {
        let (mut initiator, first) = Initiator::start(ticket, client_ms, &random);
        let (mut acceptor, mut response) = self.accept(&first, server_ms)?;
        let mut messages = vec![first];
        while let Some(message) = initiator.evaluate(&response)? {
            response = acceptor.evaluate(&message)?.unwrap_or_default();
            messages.push(message);
        }
        assert_eq!(acceptor.client(), &ticket.client);
        Ok(messages)
    }

    fn error(&self, ticket: &Credential, client_ms: i64, server_ms: i64) -> String {
        self.authenticate(ticket, client_ms, server_ms).expect_err("rejected").to_string()
    }
}

#[test]
fn exchange_succeeds_once_with_every_encryption_type() {
    for encryption_type in EncryptionType::ALL {
        let server = Server::new(encryption_type);
        let ticket = server.issue(SERVICE, |_| {});
        let messages = server.authenticate(&ticket, NOW_MS, NOW_MS).expect("accepted");
        assert_eq!(messages.len(), 3);
        for now_ms in [NOW_MS, NOW_MS + 5 * MINUTE_MS] {
            let replayed = server.accept(&messages[0], now_ms).expect_err("a replay");
            assert_eq!(replayed, AcceptError::Replay { client: "älice@R".to_owned() });
        }
        server.authenticate(&ticket, NOW_MS, NOW_MS).expect("a ticket can be used again");
    }
}

#[test]
fn recorded_exchange_fails_after_a_restart() {
    let mut server = Server::new(EncryptionType::Aes256Sha1);
    let ticket = server.issue(SERVICE, |_| {});
    let messages = server.authenticate(&ticket, NOW_MS, NOW_MS).expect("accepted");
    server.replays = ReplayCache::default();
    let (mut acceptor, _) = server.accept(&messages[0], NOW_MS).expect("the cache is empty");
    acceptor.evaluate(&messages[1]).expect("the message is empty");
    assert_eq!(acceptor.evaluate(&messages[2]), Err(wrap::INVALID));
}

#[test]
fn times_may_differ_by_five_minutes() {
    let server = Server::new(EncryptionType::Aes128Sha1);
    let ticket = server.issue(SERVICE, |_| {});
    let at = |minutes: i64| NOW_MS + minutes * MINUTE_MS;
    for (client, own) in [(5, 0), (-5, 0), (-5, -5), (65, 65)] {
        server.authenticate(&ticket, at(client), at(own)).expect("within the limit");
    }
    for (client, own, expected) in [
        (6, 0, "differs from the server's by 360 seconds"),
        (-6, 0, "differs from the server's by 360 seconds"),
        (-6, -6, "is not valid yet"),
        (66, 66, "has expired"),
    ] {
        let error = server.error(&ticket, at(client), at(own));
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn unacceptable_tickets_are_rejected_with_the_reason() {
    let mut server = Server::new(EncryptionType::Rc4Hmac);
    let other_server = Server::new(EncryptionType::Rc4Hmac);
    for (ticket, expected) in [
        (
            other_server.issue("HTTP/host@R", |_| {}),
            "for HTTP/host@R, but the server's principal is kafka/",
        ),
        (other_server.issue(SERVICE, |_| {}), "for kafka/host@R (key version 3, arcfour-hmac)"),
        (server.issue(SERVICE, |ticket| ticket.flags = Flags::bit(7)), "postdated"),
        (
            Credential { client: name("admin@R"), ..server.issue(SERVICE, |_| {}) },
            "different clients",
        ),
    ] {
        let error = server.error(&ticket, NOW_MS, NOW_MS);
        assert!(error.contains(expected), "{error}");
    }
    server.config.permitted_types = vec![EncryptionType::Aes256Sha1];
    let error = server.error(&server.issue(SERVICE, |_| {}), NOW_MS, NOW_MS);
    assert!(
        error.contains("arcfour-hmac is not supported or not in permitted_enctypes"),
        "{error}"
    );
}

#[test]
fn ticket_for_an_alias_with_the_servers_key_is_accepted() {
    let server = Server::new(EncryptionType::Aes256Sha1);
    let ticket = server.issue("kafka/load-balancer@R", |_| {});
    server.authenticate(&ticket, NOW_MS, NOW_MS).expect("accepted");
}

#[test]
fn ticket_from_a_sibling_realm_needs_no_flag_from_the_kdc() {
    let server = Server::new(EncryptionType::Aes256Sha1);
    let ticket =
        server.issue(SERVICE, |ticket| ticket.transited.bytes = asn1::octets(b"PARENT".into()));
    server.authenticate(&ticket, NOW_MS, NOW_MS).expect("accepted");
}

#[test]
fn active_directory_ticket_with_many_groups_is_accepted() {
    let server = Server::new(EncryptionType::Aes256Sha1);
    let groups = Any::encode_from(&vec![asn1::octets(vec![7; 70_000])]).expect("valid");
    let ticket = server.issue("KAFKA/Host@R", |ticket| ticket.authorization_data = Some(groups));
    let messages = server.authenticate(&ticket, NOW_MS, NOW_MS).expect("accepted");
    assert!(messages[0].len() > 70_000);
}

#[test]
fn damaged_request_never_authenticates_twice() {
    let server = Server::new(EncryptionType::Aes128Sha256);
    let ticket = server.issue(SERVICE, |_| {});
    let request = &server.authenticate(&ticket, NOW_MS, NOW_MS).expect("accepted")[0];
    for index in 0..request.len() {
        let mut damaged = request.clone();
        damaged[index] ^= 0x21;
        assert!(server.accept(&damaged, NOW_MS).is_err(), "byte {index}");
        assert!(server.accept(&request[..index], NOW_MS).is_err(), "{index} bytes");
    }
}

#[test]
fn client_rejects_a_reply_to_another_request() {
    let server = Server::new(EncryptionType::Aes256Sha384);
    let ticket = server.issue(SERVICE, |_| {});
    let (_, earlier) = Initiator::start(&ticket, NOW_MS - 1, &random);
    let (_, recorded) = server.accept(&earlier, NOW_MS).expect("accepted");
    for reply in [recorded, Vec::new()] {
        let (mut initiator, _) = Initiator::start(&ticket, NOW_MS, &random);
        assert!(initiator.evaluate(&reply).is_err());
    }
}

#[test]
fn wrap_token_is_valid_only_unchanged_and_in_its_direction() {
    use wrap::Side::{Acceptor, Initiator};
    for encryption_type in EncryptionType::ALL {
        let key = Key::generate(encryption_type, &random);
        let key = wrap::ContextKey { key, is_acceptor_subkey: false };
        let token = key.wrap(Acceptor, 7, b"offer", &random);
        assert_eq!(key.unwrap(Acceptor, &token), Ok(b"offer".to_vec()));
        assert!(key.unwrap(Initiator, &token).is_err());
        for len in 0..token.len() {
            assert!(key.unwrap(Acceptor, &token[..len]).is_err(), "{encryption_type}: {len}");
        }
        let mut changed = token.clone();
        changed[token.windows(5).position(|bytes| bytes == b"offer").expect("not sealed")] ^= 1;
        assert!(key.unwrap(Acceptor, &changed).is_err());
    }
}

#[test]
fn wrap_token_may_be_rotated_as_on_windows() {
    let key = Key::generate(EncryptionType::Aes256Sha1, &random);
    let key = wrap::ContextKey { key, is_acceptor_subkey: true };
    let mut token = key.wrap(wrap::Side::Initiator, 7, b"choice", &random);
    token[7] = 12;
    token[16..].rotate_right(12);
    assert_eq!(key.unwrap(wrap::Side::Initiator, &token), Ok(b"choice".to_vec()));
}
