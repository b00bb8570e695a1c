//! Records the outcome of one connection's TLS and SASL authentication in the audit log.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use ottla_audit::{Action, Caller, Credential, Event, Outcome, Service, Status};
use ottla_broker::Connection;
use ottla_broker::audit::Audit;
use ottla_security::Principal;
use ottla_security::sasl::{Claim, Login, LoginCredential};
use ottla_wire::Reader;
use ottla_wire::header::decode_request_header;

/// The protocol name for authentication by certificate.
const MUTUAL_TLS: &str = "mTLS";

/// A longer word in a failure's reason may be a token or a key that the client sent.
const WORD_BYTES_MAX: usize = 64;

/// Memory limit for the tagged fields in a request header.
const HEADER_ELEMENT_BYTES_MAX: usize = 4096;

/// The audit state of a connection that authenticates.
pub(crate) struct LoginAudit {
    audit: Arc<Audit>,
    caller: Caller,
    is_cleartext: bool,
    /// The SASL exchange in progress.
    claim: Option<Claim>,
}

impl LoginAudit {
    pub(crate) fn new(
        audit: &Arc<Audit>,
        connection: &Connection,
        local_address: Option<SocketAddr>,
        is_cleartext: bool,
    ) -> Box<Self> {
        let caller = Caller { local_address, ..connection.caller("") };
        Box::new(Self { audit: Arc::clone(audit), caller, is_cleartext, claim: None })
    }

    /// Records a TLS handshake that identified the client.
    pub(crate) fn certificate_accepted(&self, principal: &Principal, subject: Option<String>) {
        let credential = subject.map(|subject| Credential::new("certificate", subject));
        self.record(MUTUAL_TLS, principal.as_str(), credential, Outcome::new(Status::Success, ""));
    }

    /// Records a failed TLS handshake.
    pub(crate) fn handshake_failed(&self, reason: &str) {
        self.record(MUTUAL_TLS, "", None, failure(reason));
    }

    /// Notes the client ID in a SASL request.
    pub(crate) fn observe_request(&mut self, frame: &Bytes) {
        let mut reader = Reader::bounded(frame, HEADER_ELEMENT_BYTES_MAX);
        if let Ok(start) = decode_request_header(&mut reader) {
            self.caller.client_id = start.header.client_id.unwrap_or_default();
        }
    }

    /// Notes the identity that the client has claimed so far.
    pub(crate) fn observe_claim(&mut self, claim: Option<&Claim>) {
        if let Some(claim) = claim {
            self.claim = Some(claim.clone());
        }
    }

    /// Records a completed SASL exchange.
    pub(crate) fn sasl_succeeded(&mut self, login: &Login) {
        let protocol = protocol(self.claim.take().as_ref());
        let success = Outcome::new(Status::Success, "");
        self.record(&protocol, login.principal.as_str(), credential(login), success);
    }

    /// Records a failed SASL exchange.
    pub(crate) fn sasl_failed(&mut self, reason: &str) {
        let claim = self.claim.take();
        let user = claim.as_ref().and_then(|claim| claim.user.as_deref());
        let principal = user.map(|user| format!("User:{user}")).unwrap_or_default();
        self.record(&protocol(claim.as_ref()), &principal, None, failure(reason));
    }

    fn record(
        &self,
        protocol: &str,
        principal: &str,
        credential: Option<Credential>,
        outcome: Outcome,
    ) {
        let caller = Caller { principal: principal.to_owned(), ..self.caller.clone() };
        let is_cleartext = self.is_cleartext;
        let action =
            Action::Authentication { protocol: protocol.to_owned(), is_cleartext, credential };
        self.audit
            .recorder
            .record(Event::new(Service::Kafka, caller, action).with_outcome(outcome));
    }
}

/// A client can learn that its token is invalid and disconnect without completing the exchange.
impl Drop for LoginAudit {
    fn drop(&mut self) {
        if self.claim.is_some() {
            self.sasl_failed("The connection was closed before the authentication was complete.");
        }
    }
}

/// Describes a credential that the user's name and the protocol do not identify.
fn credential(login: &Login) -> Option<Credential> {
    match &login.credential {
        LoginCredential::Password | LoginCredential::OAuthToken => None,
        LoginCredential::DelegationToken(token) => Some(Credential {
            requester: Some(token.requester.clone()),
            ..Credential::new("delegation_token", token.id.clone())
        }),
        LoginCredential::KerberosTicket(principal) => {
            Some(Credential::new("kerberos_ticket", principal.to_string()))
        }
    }
}

fn protocol(claim: Option<&Claim>) -> String {
    match claim.map(|claim| claim.mechanism.name()) {
        None => "SASL".to_owned(),
        Some(name) if name.starts_with("SCRAM") => "SASL-SCRAM".to_owned(),
        Some(name) => format!("SASL-{name}"),
    }
}

/// Builds a failure whose reason ends before the first word that looks like part of a SASL message.
/// A parser may quote a malformed message, which can contain a password or a token.
fn failure(reason: &str) -> Outcome {
    let is_plain = |word: &&str| {
        word.len() <= WORD_BYTES_MAX
            && !word.contains(|found: char| found == '=' || found.is_control())
    };
    let words: Vec<&str> = reason.split(' ').take_while(is_plain).collect();
    Outcome::new(Status::Failure, &words.join(" "))
}
