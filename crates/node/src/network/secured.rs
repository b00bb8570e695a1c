//! Performs the TLS and SASL handshakes, with limits on their duration and concurrency. The
//! connection is then served like any other.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ottla_broker::Connection;
use ottla_tls::TlsFailure;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::connection::{ConnectionLimits, Disconnect, End, end_after};
use super::inbox::Inbox;
use super::listener::Service;
use super::login::Login;
use super::login_slots::{LoginSlot, LoginSlots};
use super::tls_stream::TlsStream;
use crate::authentication::{ListenerAuthentication, LoginOutcome};

/// Combined timeout for the TLS handshake and SASL authentication.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// The stream of a connection, with or without TLS.
pub(super) enum Channel {
    Tcp(TcpStream),
    Tls(Box<TlsStream>),
}

/// An authenticated connection.
pub(super) struct Opened {
    pub(super) channel: Channel,
    /// Bytes that have arrived already.
    pub(super) inbox: Inbox,
    pub(super) connection: Arc<Connection>,
    pub(super) login: Option<Box<Login>>,
}

/// Authenticates a connection and serves it until it closes.
pub(super) async fn serve<S: Service>(
    service: S,
    stream: TcpStream,
    connection: Arc<Connection>,
    security: Arc<ListenerAuthentication>,
    slots: Arc<LoginSlots>,
    limits: ConnectionLimits,
) -> End {
    let mut stopping = limits.stopping.clone();
    let opening = async {
        let slot = slots.enter(connection.peer).await;
        let connection = Arc::clone(&connection);
        let opening = open(&service, stream, connection, &security, &limits, &slot);
        tokio::select! {
            biased;
            opened = timeout(LOGIN_TIMEOUT, opening) => opened.unwrap_or_else(|_| {
                Err(unauthenticated(format!("authentication did not complete within {} s", LOGIN_TIMEOUT.as_secs())))
            }),
            () = slot.lost() => {
                let reason = "the client was silent while other clients were waiting to authenticate";
                Err(unauthenticated(reason.to_owned()))
            }
        }
    };
    let opened = tokio::select! {
        biased;
        opened = opening => opened,
        _ = stopping.wait_for(|stopping| *stopping) => return End::Closed,
    };
    match opened {
        Ok(opened) => {
            security.counts.add(LoginOutcome::Successful);
            service.serve_secured(opened, limits).await
        }
        Err(Disconnect::End(end)) => end,
        Err(Disconnect::Failed(error)) => end_after(&error),
    }
}

async fn open(
    service: &impl Service,
    mut stream: TcpStream,
    mut connection: Arc<Connection>,
    security: &ListenerAuthentication,
    limits: &ConnectionLimits,
    slot: &LoginSlot<'_>,
) -> Result<Opened, Disconnect> {
    let mut channel = match &security.tls {
        None => Channel::Tcp(stream),
        Some(tls) => {
            let (session, arrived) = tls.open(&mut stream).await.map_err(handshake_failed)?;
            slot.heard();
            if security.logins.is_none() {
                let principal = tls
                    .principal_of(&session)
                    .map_err(|error| unauthenticated(error.to_string()))?;
                connection = Arc::new(Connection { principal, ..Connection::clone(&connection) });
            }
            Channel::Tls(Box::new(TlsStream::new(stream, session, arrived)))
        }
    };
    let mut inbox = Inbox::new(limits.idle, limits.stopping.clone());
    let mut login = None;
    if let Some(logins) = &security.logins {
        let mut begun = Box::new(Login::new(Arc::clone(logins), connection));
        match &mut channel {
            Channel::Tcp(stream) => {
                let (mut reading, writing) = stream.split();
                begun
                    .complete(&mut reading, &writing, &mut inbox, service, LOGIN_TIMEOUT, slot)
                    .await?;
            }
            Channel::Tls(stream) => {
                let (mut reading, writing) = stream.split();
                begun
                    .complete(&mut reading, &writing, &mut inbox, service, LOGIN_TIMEOUT, slot)
                    .await?;
            }
        }
        connection = Arc::clone(begun.connection());
        login = Some(begun);
    }
    Ok(Opened { channel, inbox, connection, login })
}

/// Classifies a handshake error. A port probe does not count as an authentication failure.
fn handshake_failed(error: io::Error) -> Disconnect {
    match TlsFailure::of(&error) {
        Some(failure) => unauthenticated(format!("SSL handshake failed: {failure}")),
        None => Disconnect::Failed(error),
    }
}

fn unauthenticated(reason: String) -> Disconnect {
    Disconnect::End(End::Unauthenticated { is_renewal: false, reason, claim: None })
}
