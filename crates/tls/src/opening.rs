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
const ARRIVED_MAX: usize = 128 << 10;

/// The next step of a handshake.
enum Step {
    Go,
    Send,
    Read,
    Refuse(Error),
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
        let refused = |error| io::Error::new(io::ErrorKind::InvalidData, TlsFailure::new(error));
        let mut connection = UnbufferedServerConnection::new(self.config()).map_err(refused)?;
        let mut arrived = Vec::new();
        let mut leaving = Vec::new();
        // Pass rustls one record at a time, so that it never consumes records that follow the
        // handshake.
        let mut shown = 0;
        loop {
            let UnbufferedStatus { discard, state } =
                connection.process_tls_records(&mut arrived[..shown]);
            let step = match state {
                Ok(ConnectionState::EncodeTlsData(mut record)) => {
                    append(&mut record, &mut leaving)?;
                    Step::Go
                }
                Ok(ConnectionState::TransmitTlsData(sent)) => {
                    sent.done();
                    Step::Send
                }
                Ok(_) => Step::Read,
                Err(error) => Step::Refuse(error),
            };
            arrived.drain(..discard);
            shown -= discard;
            match step {
                Step::Go => {}
                Step::Send => {
                    stream.write_all(&leaving).await?;
                    stream.flush().await?;
                    leaving.clear();
                }
                Step::Read if !connection.is_handshaking() => {
                    return Ok((Session::new(connection).map_err(refused)?, arrived));
                }
                Step::Read => shown = next_record(stream, &mut arrived, shown).await?,
                Step::Refuse(error) => {
                    // Encode the alert. rustls must not be called again afterward.
                    if let Ok(ConnectionState::EncodeTlsData(mut record)) =
                        connection.process_tls_records(&mut arrived[..shown]).state
                    {
                        append(&mut record, &mut leaving)?;
                    }
                    // The client may have disconnected without waiting for the alert.
                    if stream.write_all(&leaving).await.is_ok() {
                        close_after_alert(stream).await;
                    }
                    return Err(refused(error));
                }
            }
        }
    }
}

fn append(
    record: &mut EncodeTlsData<'_, ServerConnectionData>,
    leaving: &mut Vec<u8>,
) -> io::Result<()> {
    let begin = leaving.len();
    leaving.resize(begin + RECORD_MAX, 0);
    let length = record.encode(&mut leaving[begin..]).map_err(io::Error::other)?;
    leaving.truncate(begin + length);
    Ok(())
}

/// Reads the record that follows the first `shown` bytes, and returns its end position.
async fn next_record(
    stream: &mut (impl AsyncRead + Unpin),
    arrived: &mut Vec<u8>,
    shown: usize,
) -> io::Result<usize> {
    loop {
        if let Some(length) = record_end(&arrived[shown..]) {
            return Ok(shown + length);
        }
        if arrived.len() >= ARRIVED_MAX {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the handshake is too large"));
        }
        if stream.read_buf(arrived).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}
