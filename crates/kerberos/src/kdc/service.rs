//! Obtains a service ticket with a ticket-granting ticket (the TGS exchange of RFC 4120, section
//! 3.3).
//!
//! For a service in another realm, the client asks each KDC for a ticket-granting ticket for that
//! realm, and receives one for the next realm on the path. A KDC can also respond to the request for
//! the service itself with a referral to another realm (RFC 6806, section 8).
//!
//! If a KDC knows no path, the client asks it for the realms on the client's own path, starting with
//! the realm nearest to the service.

use super::error::{ErrorCode, KdcError};
use super::exchange::{Exchange, credential};
use crate::asn1::{self, Application, Flags, KerberosString};
use crate::config::{Config, TrustPaths};
use crate::credential::Credential;
use crate::crypto::{EncryptionType, Random, Usage, random_number};
use crate::messages::{
    ApRequest, Authenticator, EncryptedData, KdcReply, KdcRequest, KdcRequestBody, Name,
    Preauthentication, TypedBytes, VERSION, tag,
};
use crate::name::PrincipalName;

const TICKET_GRANTING_REQUEST: i32 = 1;

/// Allows the KDC to respond with a referral.
const CANONICALIZE: Flags = Flags::bit(15);
const RENEW: Flags = Flags::bit(30);

/// Maximum number of realms on the path to a service.
const REALMS_MAX: usize = 10;

/// A request for a service ticket, or for the renewal of a ticket-granting ticket.
#[derive(Debug)]
pub struct ServiceExchange {
    /// The ticket-granting ticket for the next request.
    granting: Credential,
    /// The service. A referral changes its realm.
    service: PrincipalName,
    is_renewal: bool,
    requested_types: Vec<EncryptionType>,
    visited_realms: Vec<String>,
    trust_paths: TrustPaths,
    /// The realms that remain to be requested from a KDC that knows no path. The last is next.
    intermediate_realms: Vec<String>,
    nonce: u32,
}

impl ServiceExchange {
    /// Prepares a request for a ticket for `service`.
    #[must_use]
    pub fn new(granting: &Credential, service: &PrincipalName, config: &Config) -> Self {
        Self {
            granting: granting.clone(),
            service: service.clone(),
            is_renewal: false,
            requested_types: config.service_types.clone(),
            visited_realms: Vec::new(),
            trust_paths: config.trust_paths.clone(),
            intermediate_realms: Vec::new(),
            nonce: 0,
        }
    }

    /// Prepares the renewal of a renewable ticket-granting ticket, as with `kinit -R`.
    #[must_use]
    pub fn renewal(granting: &Credential, config: &Config) -> Self {
        Self { is_renewal: true, ..Self::new(granting, &granting.service, config) }
    }

    fn is_in_service_realm(&self) -> bool {
        self.realm().eq_ignore_ascii_case(self.service.realm())
    }

    fn body(&self) -> KdcRequestBody {
        let (options, service) = if self.is_renewal {
            (RENEW, Name::from(&self.service))
        } else if self.is_in_service_realm() {
            (CANONICALIZE, Name { kind: Name::HOST_SERVICE, ..Name::from(&self.service) })
        } else {
            let realm =
                self.intermediate_realms.last().map_or(self.service.realm(), String::as_str);
            let next = PrincipalName::ticket_granting(realm, self.realm());
            (Flags::NONE, Name::from(&next))
        };
        let renewable_until_ms = self.granting.renewable_until_ms.filter(|_| self.is_renewal);
        KdcRequestBody {
            options,
            client: None,
            realm: KerberosString(self.realm().to_owned()),
            service,
            ends_at: asn1::time(renewable_until_ms.unwrap_or(self.granting.ends_at_ms)),
            nonce: self.nonce,
            encryption_types: self.requested_types.iter().map(|one| one.number()).collect(),
        }
    }

    /// Selects a realm nearer to the client for the next request. Returns false if none is left.
    fn select_nearer_realm(&mut self) -> bool {
        if self.intermediate_realms.pop().is_none() {
            let path = self.trust_paths.between(self.granting.client.realm(), self.service.realm());
            let current = path.iter().rposition(|realm| realm == self.realm());
            let ahead = path.into_iter().skip(current.map_or(0, |index| index + 1));
            self.intermediate_realms =
                ahead.filter(|realm| !self.visited_realms.contains(realm)).collect();
        }
        !self.intermediate_realms.is_empty()
    }

    /// Continues with a ticket-granting ticket for the realm `next`.
    fn follow(&mut self, granting: Credential, next: String) -> Result<(), KdcError> {
        self.visited_realms.push(self.realm().to_owned());
        if self.visited_realms.contains(&next) || self.visited_realms.len() == REALMS_MAX {
            return Err(KdcError::ReferralLoop);
        }
        if self.is_in_service_realm() {
            self.service = PrincipalName::new(self.service.components().to_vec(), next);
        }
        self.granting = granting;
        self.intermediate_realms.clear();
        Ok(())
    }
}

impl Exchange for ServiceExchange {
    fn realm(&self) -> &str {
        self.granting.service.granted_realm().unwrap_or(self.granting.service.realm())
    }

    fn request(&mut self, now_ms: i64, random: Random<'_>) -> Vec<u8> {
        self.nonce = random_number(random);
        let body = self.body();
        let Credential { client, key, ticket, .. } = &self.granting;
        let checksum = TypedBytes {
            kind: key.encryption_type().checksum_number(),
            bytes: asn1::octets(key.checksum(Usage::ServiceRequestChecksum, &asn1::encode(&body))),
        };
        let authenticator = Authenticator::new(client, checksum, now_ms, random);
        let plaintext = asn1::encode(&Application::<{ tag::AUTHENTICATOR }, _>(authenticator));
        let encrypted =
            EncryptedData::new(key, Usage::ServiceRequestAuthenticator, &plaintext, random);
        let proof = Preauthentication {
            kind: TICKET_GRANTING_REQUEST,
            bytes: asn1::octets(ApRequest::encoded(Flags::NONE, ticket, encrypted)),
        };
        let request = KdcRequest {
            version: VERSION,
            message_type: tag::SERVICE_REQUEST,
            preauthentication: Some(vec![proof]),
            body,
        };
        asn1::encode(&Application::<{ tag::SERVICE_REQUEST }, _>(request))
    }

    fn reply(&mut self, bytes: &[u8]) -> Result<Option<Credential>, KdcError> {
        if let Some(code) = ErrorCode::of_reply(bytes) {
            let lacks_path = code == ErrorCode::UNKNOWN_SERVICE && !self.is_in_service_realm();
            if lacks_path && self.select_nearer_realm() {
                return Ok(None);
            }
            return Err(KdcError::Rejected(code));
        }
        let invalid = |reason: &str| KdcError::InvalidReply(reason.to_owned());
        let reply: KdcReply = asn1::decode::<{ tag::SERVICE_REPLY }, _>(bytes)?;
        let plaintext = reply.encrypted.decrypt(&self.granting.key, Usage::ServiceReply);
        let plaintext = plaintext.ok_or_else(|| invalid("it fails the integrity check"))?;
        let granted = credential(reply, &plaintext, self.nonce)?;
        match granted.service.granted_realm().map(str::to_owned) {
            _ if self.is_renewal => Ok(Some(granted)),
            Some(next) => self.follow(granted, next).map(|()| None),
            None if self.is_in_service_realm() => Ok(Some(granted)),
            None => Err(invalid("it has no ticket for the next realm")),
        }
    }
}
