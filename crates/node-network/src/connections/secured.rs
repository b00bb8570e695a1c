//! Performs the TLS and SASL handshakes, with limits on their duration and concurrency. The
//! connection is then served like any other.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ottla_broker::Connection;
use ottla_security::Principal;
use ottla_tls::TlsFailure;
use tokio::time::timeout;

use super::connection::{CloseReason, ConnectionLimits, Disconnect, close_reason};
use super::handshake_slots::{HandshakeSlot, HandshakeSlots};
use super::listener::Service;
use super::login_audit::LoginAudit;
use super::read_buffer::ReadBuffer;
use super::sasl::SaslAuthenticator;
use super::socket::Socket;
use super::tls_stream::TlsStream;
use crate::authentication::{AuthOutcome, ListenerAuthentication};

/// Combined timeout for the TLS handshake and SASL authentication.
const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(30);

/// A connection's stream, with or without TLS.
pub(super) enum Channel {
    Plain(Socket),
    Tls(Box<TlsStream>),
}

/// An authenticated connection.
pub(super) struct AuthenticatedConnection {
    pub(super) channel: Channel,
    /// Bytes already received.
    pub(super) read_buffer: ReadBuffer,
    pub(super) connection: Arc<Connection>,
    pub(super) sasl: Option<Box<SaslAuthenticator>>,
}

/// Authenticates a connection and serves it until it closes.
pub(super) async fn serve<S: Service>(
    service: S,
    stream: Socket,
    connection: Arc<Connection>,
    security: Arc<ListenerAuthentication>,
    slots: Arc<HandshakeSlots>,
    limits: Arc<ConnectionLimits>,
) -> CloseReason {
    let mut stopping = limits.stopping.clone();
    let opening = async {
        let slot = slots.acquire(connection.peer).await;
        let connection = Arc::clone(&connection);
        let opening = open(&service, stream, connection, &security, &limits, &slot);
        tokio::select! {
            biased;
            opened = timeout(AUTHENTICATION_TIMEOUT, opening) => opened.unwrap_or_else(|_| {
                Err(unauthenticated(format!("authentication did not complete within {} s", AUTHENTICATION_TIMEOUT.as_secs())))
            }),
            () = slot.evicted() => {
                let reason = "the client was silent while other clients were waiting to authenticate";
                Err(unauthenticated(reason.to_owned()))
            }
        }
    };
    let opened = tokio::select! {
        biased;
        opened = opening => opened,
        _ = stopping.wait_for(|stopping| *stopping) => return CloseReason::Closed,
    };
    match opened {
        Ok(opened) => {
            security.counts.add(AuthOutcome::Successful);
            service.serve_secured(opened, limits).await
        }
        Err(Disconnect::Close(end)) => end,
        Err(Disconnect::Failed(error)) => close_reason(&error),
    }
}

async fn open(
    service: &impl Service,
    stream: Socket,
    mut connection: Arc<Connection>,
    security: &ListenerAuthentication,
    limits: &ConnectionLimits,
    slot: &HandshakeSlot<'_>,
) -> Result<AuthenticatedConnection, Disconnect> {
    let audit = service.audit().map(|audit| {
        LoginAudit::new(audit, &connection, stream.local_addr().ok(), security.tls.is_none())
    });
    let record_failure = |end: &Disconnect| {
        if let (Some(audit), Disconnect::Close(CloseReason::Unauthenticated { reason, .. })) =
            (&audit, end)
        {
            audit.handshake_failed(reason);
        }
    };
    let mut channel = match &security.tls {
        None => Channel::Plain(stream),
        Some(tls) => {
            let Socket::Tcp(socket) = stream else {
                return Err(io::Error::other("a simulated network does not support TLS").into());
            };
            let mut stream = socket.into_stream();
            let (session, arrived) = tls
                .open(&mut stream)
                .await
                .map_err(handshake_failed)
                .inspect_err(record_failure)?;
            slot.record_activity();
            if security.sasl.is_none() {
                let principal = tls
                    .principal_of(&session)
                    .map_err(|error| unauthenticated(error.to_string()))
                    .inspect_err(record_failure)?;
                if let Some(audit) = audit.as_ref().filter(|_| principal != Principal::anonymous())
                {
                    audit.certificate_accepted(&principal, session.certificate_subject());
                }
                connection = Arc::new(Connection { principal, ..Connection::clone(&connection) });
            }
            Channel::Tls(Box::new(TlsStream::new(stream, session, arrived)))
        }
    };
    let mut read_buffer = ReadBuffer::new(limits.idle_timeout, limits.stopping.clone());
    let mut sasl = None;
    if let Some(listener) = &security.sasl {
        let mut authenticator =
            Box::new(SaslAuthenticator::new(Arc::clone(listener), connection, audit));
        match &mut channel {
            Channel::Plain(stream) => {
                let (mut reader, writer) = stream.split();
                authenticator
                    .authenticate(
                        &mut reader,
                        &writer,
                        &mut read_buffer,
                        service,
                        AUTHENTICATION_TIMEOUT,
                        slot,
                    )
                    .await?;
            }
            Channel::Tls(stream) => {
                let (mut reader, writer) = stream.split();
                authenticator
                    .authenticate(
                        &mut reader,
                        &writer,
                        &mut read_buffer,
                        service,
                        AUTHENTICATION_TIMEOUT,
                        slot,
                    )
                    .await?;
            }
        }
        connection = Arc::clone(authenticator.connection());
        sasl = Some(authenticator);
    }
    Ok(AuthenticatedConnection { channel, read_buffer, connection, sasl })
}

/// Classifies a handshake error. A port probe does not count as an authentication failure.
fn handshake_failed(error: io::Error) -> Disconnect {
    match TlsFailure::of(&error) {
        Some(failure) => unauthenticated(format!("SSL handshake failed: {failure}")),
        None => Disconnect::Failed(error),
    }
}

fn unauthenticated(reason: String) -> Disconnect {
    Disconnect::Close(CloseReason::Unauthenticated {
        is_reauthentication: false,
        reason,
        claim: None,
    })
}
