//! A blocking connection that sends one request and reads its response.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use ottla_wire::api::Request;
use ottla_wire::frame::write_request;
use ottla_wire::header::decode_response_header;
use ottla_wire::{Message, Reader, Writer};
use std::io::{Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

/// The load generator's client ID.
pub const CLIENT_ID: &str = "ottla-load";

/// Timeout after which an unresponsive server is considered stuck.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

/// A connection to the server.
#[derive(Debug)]
pub struct Peer {
    stream: TcpStream,
    next_id: i32,
}

impl Peer {
    /// Connects with the default read timeout.
    pub fn connect(bootstrap: &str) -> Result<Peer> {
        let stream = TcpStream::connect(bootstrap).with_context(|| bootstrap.to_owned())?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        Ok(Peer { stream, next_id: 0 })
    }

    /// Connects with a custom timeout, for a node that may be down or unresponsive.
    pub fn connect_within(address: &str, io_timeout: Duration) -> Result<Peer> {
        let resolved = address.to_socket_addrs()?.next().with_context(|| address.to_owned())?;
        let stream = TcpStream::connect_timeout(&resolved, io_timeout)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(io_timeout))?;
        Ok(Peer { stream, next_id: 0 })
    }

    /// Sends a request and waits for the response.
    pub fn call<R: Request>(&mut self, request: &R, version: i16) -> Result<R::Response> {
        let id = self.next_id;
        self.next_id = id.wrapping_add(1);
        self.stream.write_all(&encoded(request, version, id)?)?;
        let mut length = [0; 4];
        self.stream.read_exact(&mut length)?;
        let mut frame = vec![0; usize::try_from(u32::from_be_bytes(length))?];
        self.stream.read_exact(&mut frame)?;
        let frame = Bytes::from(frame);
        let mut reader = Reader::new(&frame);
        let header = decode_response_header(&mut reader, R::API_KEY, version)?;
        ensure!(header.correlation_id == id, "the response has an unexpected correlation ID");
        Ok(R::Response::decode(&mut reader, version)?)
    }
}

/// Encodes a request frame, including its length prefix.
pub fn encoded<R: Request>(request: &R, version: i16, correlation_id: i32) -> Result<Vec<u8>> {
    let mut writer = Writer::contiguous(1024);
    write_request(&mut writer, request, version, correlation_id, Some(CLIENT_ID))?;
    Ok(writer.into_bytes().to_vec())
}
