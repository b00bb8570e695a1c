//! Wraps an open stream in TLS.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use ottla_tls::{ClientTls, TlsFailure};
use tokio::io::{AsyncRead, AsyncWrite, BufReader, ReadBuf};

use super::error::AuthenticationError;
use crate::dial::Stream;
use crate::error::Error;
use crate::options::ConnectionOptions;

/// Size of the read buffer for encrypted data. Without it, the TLS library reads only a quarter of
/// a TLS record per system call.
const READ_BYTES: usize = 128 << 10;

/// Both directions as one stream.
struct JoinedStream {
    incoming: BufReader<Box<dyn AsyncRead + Send + Unpin>>,
    outgoing: Box<dyn AsyncWrite + Send + Unpin>,
}

/// Performs the TLS handshake with the peer at `address` (`host:port`).
pub(crate) async fn encrypt(
    tls: &ClientTls,
    address: &str,
    stream: Stream,
    options: &ConnectionOptions,
) -> Result<Stream, Error> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let incoming = BufReader::with_capacity(READ_BYTES, stream.incoming);
    let whole = JoinedStream { incoming, outgoing: stream.outgoing };
    match tokio::time::timeout(options.connect_timeout, tls.connect(host, whole)).await {
        Ok(Ok(stream)) => {
            let (incoming, outgoing) = tokio::io::split(stream);
            Ok(Stream { incoming: Box::new(incoming), outgoing: Box::new(outgoing) })
        }
        Ok(Err(error)) => Err(failure(address, &error)),
        Err(_) => Err(Error::ConnectTimeout {
            address: address.to_owned(),
            timeout_ms: u64::try_from(options.connect_timeout.as_millis()).unwrap_or(u64::MAX),
        }),
    }
}

fn failure(address: &str, error: &io::Error) -> Error {
    let address = address.to_owned();
    match TlsFailure::of(error) {
        Some(failure) => AuthenticationError::Tls { address, detail: failure.to_string() }.into(),
        None => {
            let detail = format!("{error}; hint: does it expect TLS? See security.protocol");
            Error::Disconnected { address, detail }
        }
    }
}

impl AsyncRead for JoinedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.incoming).poll_read(context, buffer)
    }
}

impl AsyncWrite for JoinedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.outgoing).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.outgoing).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.outgoing.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.outgoing).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.outgoing).poll_shutdown(context)
    }
}
