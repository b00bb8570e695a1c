//! The start of a connection: encryption, authentication and the session's settings.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use ottla_http_server::{AccessError, HttpConfig, Https, Login, Peer};
use ottla_security::Principal;
use pgwire::messages::PgWireFrontendMessage;
use pgwire::messages::startup::{
    Authentication, GssEncRequest, NegotiateProtocolVersion, SslRequest, Startup,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::client::{Client, Incoming, Stream};
use crate::error::{Error, Result, SqlState};
use crate::settings::{Scope, Settings};

const PROTOCOL: &str = "PostgreSQL";
/// Protocol version 3.0.
const VERSION: i32 = 3 << 16;
/// The size of a request for encryption, and the minimum size of any other first message.
const REQUEST_BYTES: usize = 8;

/// Answers the client's requests for encryption. Nothing is read beyond a request, so that no
/// plaintext can enter a TLS session.
pub(crate) async fn negotiate(
    mut socket: TcpStream,
    address: SocketAddr,
    tls: Option<&Https>,
) -> Result<(Box<dyn Stream>, Peer)> {
    let mut request = [0; REQUEST_BYTES];
    loop {
        socket.read_exact(&mut request).await?;
        let wants_tls = SslRequest::is_ssl_request_packet(&request);
        if let Some(tls) = tls.filter(|_| wants_tls) {
            socket.write_all(b"S").await?;
            let failure = || Error::fatal(SqlState::ConnectionFailure, "The TLS handshake failed.");
            let (stream, principal) = tls.clone().accept(socket).await.ok_or_else(failure)?;
            return Ok((Box::new(stream), Peer { address, principal, is_secure: true }));
        }
        if !wants_tls && !GssEncRequest::is_gss_enc_request_packet(&request) {
            let (reader, writer) = socket.into_split();
            let stream = tokio::io::join(std::io::Cursor::new(request).chain(reader), writer);
            let peer = Peer { address, principal: Principal::anonymous(), is_secure: false };
            return Ok((Box::new(stream), peer));
        }
        socket.write_all(b"N").await?;
    }
}

/// Authenticates a client, and returns its login and its settings.
pub(crate) async fn log_in(
    client: &mut Client,
    peer: &Peer,
    http: &HttpConfig,
    startup: Startup,
) -> Result<(Login, Settings)> {
    let (extensions, mut parameters): (BTreeMap<_, _>, BTreeMap<_, _>) =
        startup.parameters.into_iter().partition(|(name, _)| name.starts_with("_pq_."));
    if startup.protocol_number_minor > 0 || !extensions.is_empty() {
        client.send(&NegotiateProtocolVersion::new(VERSION, extensions.into_keys().collect()))?;
    }
    check_encryption(peer, http)?;
    let user = parameters.remove("user").unwrap_or_default();
    let password = if http.login.is_some() { read_password(client).await? } else { String::new() };
    let login = http.log_in(PROTOCOL, peer, &user, &password).map_err(|error| match error {
        AccessError::Unauthorized => Error::fatal(
            SqlState::InvalidPassword,
            format!("password authentication failed for user \"{user}\""),
        ),
        AccessError::Forbidden => Error::fatal(
            SqlState::InvalidAuthorizationSpecification,
            format!("The user \"{user}\" has no role in authentication.roles."),
        ),
    })?;
    client.set_authenticated();
    client.send(&Authentication::Ok)?;
    let database = parameters.remove("database").unwrap_or_else(|| user.clone());
    let mut settings = Settings::new(user, database);
    let options = parameters.remove("options").unwrap_or_default();
    for (name, value) in option_settings(&options)?.into_iter().chain(parameters) {
        settings.set(&name, Some(&value), Scope::Session)?;
    }
    settings.finish_startup();
    Ok((login, settings))
}

/// Rejects a plaintext connection that would expose a password, or have more access than over HTTP.
fn check_encryption(peer: &Peer, http: &HttpConfig) -> Result<()> {
    let is_remote = !peer.address.ip().is_loopback();
    let message = match &http.https {
        _ if peer.is_secure => return Ok(()),
        Some(tls) if is_remote || tls.requires_certificate() => {
            "This server requires TLS. Connect with sslmode=verify-full."
        }
        None if is_remote && http.login.is_some() => {
            "A password needs TLS, except on loopback. Give the SQL server an https:// listener."
        }
        _ => return Ok(()),
    };
    Err(Error::fatal(SqlState::InvalidAuthorizationSpecification, message))
}

async fn read_password(client: &mut Client) -> Result<String> {
    client.send(&Authentication::CleartextPassword)?;
    match client.read().await? {
        Incoming::Message(PgWireFrontendMessage::PasswordMessageFamily(message)) => {
            Ok(message.into_password()?.password)
        }
        _ => Err(Error::fatal(SqlState::ProtocolViolation, "A password was expected.")),
    }
}

/// Reads the settings in the parameter `options`, such as `-c statement_timeout=5s`.
fn option_settings(options: &str) -> Result<Vec<(String, String)>> {
    // A backslash keeps a space in a value.
    let options = options.replace("\\ ", "\0");
    let setting = |word: &str| {
        let assignment = word.trim_start_matches("--").trim_start_matches("-c").split_once('=');
        let invalid = || Error::fatal(SqlState::SyntaxError, format!("Unknown option {word}."));
        let (name, value) = assignment.ok_or_else(invalid)?;
        Ok((name.replace('-', "_"), value.replace('\0', " ")))
    };
    options.split_whitespace().filter(|word| *word != "-c").map(setting).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_settings() {
        let settings = option_settings(r"-c a=1 -cb=x\ y --c-d=3").unwrap();
        let expected = [("a", "1"), ("b", "x y"), ("c_d", "3")];
        assert_eq!(settings, expected.map(|(name, value)| (name.to_owned(), value.to_owned())));
        assert!(option_settings("-e").is_err());
    }
}
