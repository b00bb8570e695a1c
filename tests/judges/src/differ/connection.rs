//! Sends and receives frames on a connection to one server.

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use ottla_wire::Writer;
use ottla_wire::api::Request;
use ottla_wire::frame::write_request;
use ottla_wire::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

const RESPONSE_TIMEOUT_SECONDS: u64 = 15;
const FRAME_BYTES_MAX: usize = 64 << 20;

/// The result of reading from a socket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Received {
    /// A frame without its length prefix.
    Frame(Bytes),
    /// The other end has closed the connection.
    Closed,
    /// The read timed out.
    Nothing,
}

/// A connection that reconnects after the server closes it.
#[derive(Debug)]
pub struct Connection {
    address: String,
    /// The user to authenticate as. The password is the user name.
    user: Option<String>,
    stream: Option<TcpStream>,
}

impl Connection {
    pub fn new(address: &str, user: Option<&str>) -> Connection {
        Connection { address: address.to_owned(), user: user.map(str::to_owned), stream: None }
    }

    /// Sends a frame, connecting first if necessary.
    pub fn send(&mut self, frame: &[u8]) -> Result<()> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            none => {
                let mut stream = TcpStream::connect(&self.address)
                    .with_context(|| format!("cannot connect to {}", self.address))?;
                stream.set_nodelay(true)?;
                stream.set_read_timeout(Some(Duration::from_secs(RESPONSE_TIMEOUT_SECONDS)))?;
                if let Some(user) = &self.user {
                    log_in(&mut stream, user).with_context(|| format!("{user} cannot log in"))?;
                }
                none.insert(stream)
            }
        };
        let mut bytes = Vec::with_capacity(frame.len() + 4);
        bytes.extend_from_slice(&u32::try_from(frame.len())?.to_be_bytes());
        bytes.extend_from_slice(frame);
        // If the connection closes during the write, reading the response will detect it.
        match stream.write_all(&bytes) {
            Err(error) if !is_end(error.kind()) => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Reads the next frame.
    pub fn receive(&mut self) -> Result<Received> {
        let Some(stream) = &mut self.stream else { bail!("nothing was sent") };
        let mut length = [0; 4];
        let read = stream.read_exact(&mut length).and_then(|()| {
            let length = u32::from_be_bytes(length) as usize;
            let mut frame = vec![0; length.min(FRAME_BYTES_MAX)];
            stream.read_exact(&mut frame).map(|()| Bytes::from(frame))
        });
        match read {
            Ok(frame) => Ok(Received::Frame(frame)),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                self.stream = None;
                Ok(Received::Nothing)
            }
            Err(error) if is_end(error.kind()) => {
                self.stream = None;
                Ok(Received::Closed)
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Authenticates with SASL/PLAIN.
fn log_in(stream: &mut TcpStream, user: &str) -> Result<()> {
    let mechanism = "PLAIN".to_owned();
    exchange(stream, &SaslHandshakeRequest { mechanism }, 1)?;
    let auth_bytes = Bytes::from(format!("\0{user}\0{user}"));
    exchange(stream, &SaslAuthenticateRequest { auth_bytes, ..Default::default() }, 0)
}

/// Sends a request whose response starts with the correlation ID and an error code.
fn exchange<R: Request>(stream: &mut TcpStream, request: &R, version: i16) -> Result<()> {
    let mut writer = Writer::contiguous(64);
    write_request(&mut writer, request, version, 0, Some("differ"))?;
    stream.write_all(&writer.into_bytes())?;
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut response = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut response)?;
    ensure!(response.get(4..6) == Some(&[0, 0]), "it is refused: {response:?}");
    Ok(())
}

fn is_end(kind: ErrorKind) -> bool {
    matches!(
        kind,
        ErrorKind::UnexpectedEof
            | ErrorKind::ConnectionReset
            | ErrorKind::ConnectionAborted
            | ErrorKind::BrokenPipe
    )
}
