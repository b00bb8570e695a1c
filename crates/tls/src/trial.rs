//! An in-memory handshake that checks in advance whether a client and server would accept each
//! other.

use std::io;

use rustls::pki_types::ServerName;
use rustls::{ClientConnection, ConnectionCommon, Error, ServerConnection};

use crate::client::ClientTls;
use crate::failure::TlsFailure;
use crate::server::ServerTls;

impl ServerTls {
    /// Performs a trial handshake with `client`. Host name verification, if enabled, uses
    /// `localhost`.
    ///
    /// # Errors
    /// Fails if either side rejects the other.
    pub fn try_with(&self, client: &ClientTls) -> Result<(), TlsFailure> {
        handshake(self, client).map_err(TlsFailure::new)
    }
}

fn handshake(server: &ServerTls, client: &ClientTls) -> Result<(), Error> {
    let host = ServerName::try_from("localhost").expect("a host name");
    let mut client = ClientConnection::new(client.config(), host)?;
    let mut server = ServerConnection::new(server.config())?;
    while client.is_handshaking() || server.is_handshaking() {
        let sent = transfer(&mut client, &mut server)? + transfer(&mut server, &mut client)?;
        if sent == 0 {
            return Err(Error::HandshakeNotComplete);
        }
    }
    Ok(())
}

/// Transfers one side's pending output to the other side, and returns the byte count.
fn transfer<From, To>(
    from: &mut ConnectionCommon<From>,
    to: &mut ConnectionCommon<To>,
) -> Result<usize, Error> {
    let failed = |error: io::Error| Error::General(error.to_string());
    let mut bytes = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut bytes).map_err(failed)?;
    }
    let mut unread = bytes.as_slice();
    while !unread.is_empty() {
        to.read_tls(&mut unread).map_err(failed)?;
        to.process_new_packets()?;
    }
    Ok(bytes.len())
}
