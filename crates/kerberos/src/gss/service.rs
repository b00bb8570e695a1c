//! Verifies a client's AP-REQ with the keytab (RFC 4120, section 3.2.3). The KDC is not involved.

use std::cmp::Reverse;

use super::acceptor::Acceptor;
use super::error::{AcceptError, InvalidToken};
use super::replay::ReplayCache;
use super::token::{self, FLAGS_CHECKSUM, FLAGS_OFFSET, MUTUAL_FLAG};
use crate::asn1::{self, Flags, millis};
use crate::config::Config;
use crate::crypto::{EncryptionType, Key, Random, Usage};
use crate::keytab::Keytab;
use crate::messages::{ApRequest, Authenticator, EncryptionKey, Ticket, TicketContents, tag};
use crate::name::PrincipalName;

/// The ticket is postdated, and the KDC has not validated it.
const INVALID: Flags = Flags::bit(7);

/// Maximum number of keys that are tried on one ticket.
const KEYS_TRIED_MAX: usize = 4;

/// A name from a client is truncated to this length in error messages.
const NAME_CHARACTERS_MAX: usize = 256;

/// A server's identity and policy.
#[derive(Clone, Copy, Debug)]
pub struct Service<'a> {
    /// The server's principal, or `None` to accept tickets for every principal in the keytab.
    pub principal: Option<&'a PrincipalName>,
    pub keytab: &'a Keytab,
    pub config: &'a Config,
    pub replays: &'a ReplayCache,
}

impl Service<'_> {
    /// Verifies the client's first message. Returns the rest of the exchange and the response.
    ///
    /// # Errors
    /// Fails if the message does not prove the client's identity.
    pub fn accept(
        &self,
        message: &[u8],
        now_ms: i64,
        random: Random<'_>,
    ) -> Result<(Acceptor, Vec<u8>), AcceptError> {
        let body = token::unframe(token::AP_REQUEST, message)?;
        let request: ApRequest = asn1::decode::<{ tag::AP_REQUEST }, _>(body)?;
        let ticket = asn1::decode::<{ tag::TICKET }, _>(&asn1::encode(&request.ticket))?;
        let ticket = self.decrypt_ticket(ticket)?;
        let client = ticket.client.clone().with_realm(ticket.client_realm.clone());
        self.check_ticket(&ticket, &client, now_ms)?;

        let session_key = self.permitted_key(&ticket.key)?;
        let plaintext = request.authenticator.decrypt(&session_key, Usage::Authenticator);
        let plaintext =
            plaintext.ok_or(InvalidToken("the authenticator fails the integrity check"))?;
        let authenticator: Authenticator = asn1::decode::<{ tag::AUTHENTICATOR }, _>(&plaintext)?;
        let timestamp_us = self.check_authenticator(&authenticator, &client, now_ms)?;
        let is_mutual = requests_mutual_authentication(&authenticator)?;
        let subkey =
            authenticator.subkey.as_ref().map(|key| self.permitted_key(key)).transpose()?;

        let ciphertext = request.authenticator.ciphertext.as_bytes();
        let window_start_us = (now_ms - self.config.clock_skew_ms).saturating_mul(1000);
        self.replays.insert(&client, timestamp_us, ciphertext, window_start_us)?;

        let client_key = subkey.unwrap_or_else(|| session_key.clone());
        Ok(if is_mutual {
            Acceptor::mutual(client, &authenticator, &session_key, client_key, random)
        } else {
            Acceptor::one_way(client, &authenticator, client_key, random)
        })
    }

    fn decrypt_ticket(&self, ticket: Ticket) -> Result<TicketContents, AcceptError> {
        let Ticket { realm, service, encrypted, .. } = ticket;
        let requested = service.with_realm(realm);
        let encryption_type = self.permitted_type(encrypted.encryption_type)?;
        // Read-only domain controllers send versions that look negative.
        let version = encrypted.key_version.unwrap_or(0) as u32;
        // Keytabs for Active Directory often have the right key under the wrong version, so other
        // versions are tried after the ticket's own version, as in Java.
        let keys = self.keytab.keys(self.principal.unwrap_or(&requested));
        let mut keys: Vec<_> =
            keys.filter(|(_, key)| key.encryption_type() == encryption_type).collect();
        keys.sort_by_key(|(own_version, _)| Reverse(*own_version == version));
        let mut keys = keys.into_iter().take(KEYS_TRIED_MAX);
        let plaintext = keys.find_map(|(_, key)| encrypted.decrypt(key, Usage::Ticket));
        // As in Java, the key decides and not the name, which is outside of the encrypted part. The
        // aliases of an Active Directory account, such as a load balancer's name, share its key.
        let Some(plaintext) = plaintext else {
            let other = self.principal.filter(|own| !own.eq_ignore_case(&requested));
            let requested = abbreviate(&requested);
            return Err(match other {
                Some(own) => AcceptError::OtherService { requested, own: own.to_string() },
                None => AcceptError::NoKey { requested, version, encryption_type },
            });
        };
        Ok(asn1::decode::<{ tag::TICKET_CONTENTS }, _>(&plaintext)?)
    }

    fn check_ticket(
        &self,
        ticket: &TicketContents,
        client: &PrincipalName,
        now_ms: i64,
    ) -> Result<(), AcceptError> {
        let skew_ms = self.config.clock_skew_ms;
        let starts_at_ms = millis(ticket.starts_at.unwrap_or(ticket.authenticated_at));
        if ticket.flags.contains(INVALID) {
            return Err(InvalidToken("the ticket is postdated and has not been validated").into());
        }
        if now_ms < starts_at_ms - skew_ms {
            return Err(AcceptError::NotYetValid { client: abbreviate(client) });
        }
        if now_ms > millis(ticket.ends_at) + skew_ms {
            return Err(AcceptError::Expired { client: abbreviate(client) });
        }
        // As in Java, the realms that the ticket passed through are left to the KDCs. Active
        // Directory never sets TRANSITED-POLICY-CHECKED, and servers must ignore that flag (MS-KILE,
        // section 3.1.5.4).
        Ok(())
    }

    /// Returns the authenticator's timestamp in microseconds since the Unix epoch.
    fn check_authenticator(
        &self,
        authenticator: &Authenticator,
        client: &PrincipalName,
        now_ms: i64,
    ) -> Result<i64, AcceptError> {
        let named = authenticator.client.clone().with_realm(authenticator.client_realm.clone());
        if !named.eq_ignore_case(client) {
            return Err(
                InvalidToken("the ticket and the authenticator name different clients").into()
            );
        }
        let timestamp_us =
            millis(authenticator.time) * 1000 + i64::from(authenticator.microseconds);
        let difference_ms = (timestamp_us / 1000 - now_ms).abs();
        if difference_ms > self.config.clock_skew_ms {
            return Err(AcceptError::ClockSkew {
                client: abbreviate(client),
                difference_s: difference_ms / 1000,
                limit_s: self.config.clock_skew_ms / 1000,
            });
        }
        Ok(timestamp_us)
    }

    fn permitted_type(&self, number: i32) -> Result<EncryptionType, AcceptError> {
        match EncryptionType::from_number(number) {
            Some(known) if self.config.permitted_types.contains(&known) => Ok(known),
            Some(known) => Err(AcceptError::EncryptionType(known.to_string())),
            None => Err(AcceptError::EncryptionType(number.to_string())),
        }
    }

    fn permitted_key(&self, key: &EncryptionKey) -> Result<Key, AcceptError> {
        self.permitted_type(key.encryption_type)?;
        Ok(key.to_key().ok_or(InvalidToken("a session key has the wrong length"))?)
    }
}

fn requests_mutual_authentication(authenticator: &Authenticator) -> Result<bool, InvalidToken> {
    let checksum = authenticator.checksum.as_ref().filter(|one| one.kind == FLAGS_CHECKSUM);
    let flags = checksum.and_then(|checksum| checksum.bytes.as_bytes().get(FLAGS_OFFSET));
    let flags = flags.ok_or(InvalidToken("the authenticator has no GSSAPI flags"))?;
    Ok(flags & MUTUAL_FLAG != 0)
}

fn abbreviate(name: &PrincipalName) -> String {
    name.to_string().chars().take(NAME_CHARACTERS_MAX).collect()
}
