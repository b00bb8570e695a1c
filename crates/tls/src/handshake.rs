//! The server handshake for connections whose records are handled by [`Session`].

use std::io;

use rustls::Error;
use rustls::server::{ServerConnectionData, UnbufferedServerConnection};
use rustls::unbuffered::{ConnectionState, EncodeTlsData, UnbufferedStatus};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::failure::TlsFailure;
use crate::server::{ServerTls, close_after_alert};
use crate::session::{RECORD_MAX, Session, record_end};

/// Maximum bytes buffered during a handshake. This is twice the largest message that rustls
/// accepts.
const INCOMING_BYTES_MAX: usize = 128 << 10;

/// The next handshake step.
enum Step {
    Continue,
    Send,
    Read,
    Reject(Error),
}

impl ServerTls {
    /// Performs the handshake like [`accept`](Self::accept), for a caller that does its own record
    /// I/O. Returns the session and any bytes received after the handshake.
    ///
    /// # Errors
    /// Fails if the connection is lost or the handshake is rejected (see [`TlsFailure::of`]). A
    /// rejected client is sent an alert with the reason.
    pub async fn open<S>(&self, stream: &mut S) -> io::Result<(Session, Vec<u8>)>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send,
    {
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, TlsFailure::new(error));
        let mut connection = UnbufferedServerConnection::new(self.config()).map_err(invalid)?;
        let mut incoming = Vec::new();
        let mut outgoing = Vec::new();
        // Pass rustls one record at a time, so that it never consumes records that follow the
        // handshake.
        let mut shown = 0;
        loop {
            let UnbufferedStatus { discard, state } =
                connection.process_tls_records(&mut incoming[..shown]);
            let step = match state {
                Ok(ConnectionState::EncodeTlsData(mut record)) => {
                    append(&mut record, &mut outgoing)?;
                    Step::Continue
                }
                Ok(ConnectionState::TransmitTlsData(sent)) => {
                    sent.done();
                    Step::Send
                }
                Ok(_) => Step::Read,
                Err(error) => Step::Reject(error),
            };
            incoming.drain(..discard);
            shown -= discard;
            match step {
                Step::Continue => {}
                Step::Send => {
                    stream.write_all(&outgoing).await?;
                    stream.flush().await?;
                    outgoing.clear();
                }
                Step::Read if !connection.is_handshaking() => {
                    return Ok((Session::new(connection).map_err(invalid)?, incoming));
                }
                Step::Read => shown = next_record(stream, &mut incoming, shown).await?,
                Step::Reject(error) => {
                    // Encode the alert. rustls must not be called again afterward.
                    if let Ok(ConnectionState::EncodeTlsData(mut record)) =
                        connection.process_tls_records(&mut incoming[..shown]).state
                    {
                        append(&mut record, &mut outgoing)?;
                    }
                    // The client may have disconnected without waiting for the alert.
                    if stream.write_all(&outgoing).await.is_ok() {
                        close_after_alert(stream).await;
                    }
                    return Err(invalid(error));
                }
            }
        }
    }
}

fn append(
    record: &mut EncodeTlsData<'_, ServerConnectionData>,
    outgoing: &mut Vec<u8>,
) -> io::Result<()> {
    let begin = outgoing.len();
    outgoing.resize(begin + RECORD_MAX, 0);
    let length = record.encode(&mut outgoing[begin..]).map_err(io::Error::other)?;
    outgoing.truncate(begin + length);
    Ok(())
}

/// Reads the record that follows the first `shown` bytes, and returns its end position.
async fn next_record(
    stream: &mut (impl AsyncRead + Unpin),
    incoming: &mut Vec<u8>,
    shown: usize,
) -> io::Result<usize> {
    loop {
        if let Some(length) = record_end(&incoming[shown..]) {
            return Ok(shown + length);
        }
        if incoming.len() >= INCOMING_BYTES_MAX {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the handshake is too large"));
        }
        if stream.read_buf(incoming).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}
