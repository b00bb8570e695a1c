//! SASL authentication: a SaslHandshake request, followed by SaslAuthenticate requests until the
//! exchange is complete.

use std::sync::Arc;
use std::time::Duration;

use ottla_clock::OsRandom;
use ottla_clock::Random;
use ottla_security::sasl::{ClientLogin, SaslClient};
use ottla_wire::ErrorCode;
use ottla_wire::api::Request;
use ottla_wire::messages::{SaslAuthenticateRequest, SaslHandshakeRequest, SaslHandshakeResponse};

use super::Security;
use super::error::{AuthenticationError, retriable};
use super::kerberos::KerberosClient;
use crate::connection::Connection;
use crate::error::Error;

/// Version 0 is excluded because it is followed by raw SASL tokens without request headers.
const HANDSHAKE_VERSIONS: std::ops::RangeInclusive<i16> = 1..=i16::MAX;

/// Authenticates and returns the session lifetime, or `None` if it is unlimited. `timeout` applies
/// to each request.
pub(crate) async fn authenticate(
    connection: &Connection,
    security: &Security,
    login: &ClientLogin,
    timeout: Duration,
) -> Result<Option<Duration>, Error> {
    let has_tls = security.tls.is_some();
    let token = security.tokens.oauth.token(login, connection.address(), has_tls).await?;
    let mechanism = login.mechanism().name();
    let handshake = SaslHandshakeRequest { mechanism: mechanism.to_owned() };
    let response = call(connection, &handshake, &HANDSHAKE_VERSIONS, timeout).await?;
    check_handshake(mechanism, &response)?;
    match (login.start(token.as_deref(), &nonce()), security.tokens.kerberos()) {
        (Some(client), _) => exchange(connection, client, timeout).await,
        (None, Some(kerberos)) => exchange_with_ticket(connection, kerberos, timeout).await,
        (None, None) => Err(AuthenticationError::login("no Kerberos client is configured").into()),
    }
}

/// Authenticates with a Kerberos ticket for the peer's host.
async fn exchange_with_ticket(
    connection: &Connection,
    kerberos: &Arc<KerberosClient>,
    timeout: Duration,
) -> Result<Option<Duration>, Error> {
    let address = connection.address();
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let ticket = match kerberos.ticket(host).await {
        Ok(ticket) => ticket,
        Err(error) if kerberos.is_retriable(&error) => return Err(retriable(address, &error)),
        Err(error) => return Err(AuthenticationError::login(error.to_string()).into()),
    };
    match exchange(connection, ticket.start(), timeout).await {
        Err(error) if error.authentication().is_some() => {
            kerberos.reject(&ticket);
            // The server's key may have changed since the ticket was issued.
            Err(if ticket.is_reused { retriable(address, &error) } else { error })
        }
        outcome => outcome,
    }
}

/// Sends SaslAuthenticate requests until the exchange is complete.
async fn exchange(
    connection: &Connection,
    mut client: SaslClient,
    timeout: Duration,
) -> Result<Option<Duration>, Error> {
    let mut message = client.first().to_vec();
    loop {
        let request = SaslAuthenticateRequest {
            auth_bytes: message.into(),
            ..SaslAuthenticateRequest::default()
        };
        let response = call(connection, &request, &(0..=i16::MAX), timeout).await?;
        let code = ErrorCode::from_code(response.error_code);
        if code != ErrorCode::None {
            let message = response.error_message.unwrap_or_else(|| code.message().to_owned());
            return Err(AuthenticationError::Sasl { code, message }.into());
        }
        let next = client.evaluate(&response.auth_bytes);
        match next.map_err(|error| AuthenticationError::login(error.to_string()))? {
            Some(next) => message = next,
            None => {
                let lifetime_ms = u64::try_from(response.session_lifetime_ms).unwrap_or(0);
                return Ok((lifetime_ms > 0).then(|| Duration::from_millis(lifetime_ms)));
            }
        }
    }
}

async fn call<R: Request>(
    connection: &Connection,
    request: &R,
    versions: &std::ops::RangeInclusive<i16>,
    timeout: Duration,
) -> Result<R::Response, Error> {
    let version = connection.newest_version::<R>(versions)?;
    connection.call(request, version, timeout).await.map_err(|error| match error {
        Error::Disconnected { address, detail } => {
            Error::Disconnected { address, detail: format!("{detail} during authentication") }
        }
        error => error,
    })
}

fn check_handshake(mechanism: &str, response: &SaslHandshakeResponse) -> Result<(), Error> {
    let enabled = format!("enabled mechanisms are [{}]", response.mechanisms.join(", "));
    let code = ErrorCode::from_code(response.error_code);
    let message = match code {
        ErrorCode::None => return Ok(()),
        ErrorCode::UnsupportedSaslMechanism => {
            format!("Client SASL mechanism '{mechanism}' not enabled in the server, {enabled}")
        }
        ErrorCode::IllegalSaslState => {
            format!("Unexpected handshake request with client mechanism {mechanism}, {enabled}")
        }
        code => format!("Unknown error code {code:?}, client mechanism is {mechanism}, {enabled}"),
    };
    Err(AuthenticationError::Sasl { code, message }.into())
}

/// Generates an unpredictable 192-bit nonce.
fn nonce() -> String {
    (0..3).map(|_| format!("{:016x}", OsRandom.next_u64())).collect()
}
