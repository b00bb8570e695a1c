//! A connection that runs one `OP_MSG` command at a time. It must be dropped after any error other
//! than an error reply from the server.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connectors_common::outbound::{Address, Socket, with_timeout};
use ottla_tls::ClientTls;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::MongoError;
use crate::bson::Document;

const OP_MSG: u32 = 2013;
/// The size of the header: length, request ID, response-to ID and opcode.
const HEADER_BYTES: usize = 16;
/// The flag bits, all zero, followed by the kind byte of the body section.
const BEFORE_BODY: [u8; 5] = [0; 5];
/// The kind byte of a document sequence section.
const SEQUENCE: u8 = 1;
/// The server's `maxMessageSizeBytes`.
const MESSAGE_BYTES_MAX: usize = 48_000_000;

/// A connection to a server.
pub struct Connection {
    /// The server's name in error messages.
    pub name: String,
    /// The reply timeout.
    pub io_timeout: Duration,
    /// Fields added to every command.
    common: Document,
    socket: Box<dyn Socket>,
}

impl Connection {
    /// Connects to the `resolved` IP addresses, or lets the system resolve the host if there are none.
    pub(super) async fn open(
        address: &Address,
        resolved: &[IpAddr],
        tls: Option<&ClientTls>,
        io_timeout: Duration,
        common: Document,
    ) -> Result<Connection, ConnectError> {
        let name = format!("MongoDB at {address}");
        let socket = with_timeout(&name, io_timeout, address.connect_to(resolved, tls)).await?;
        Ok(Connection { name, io_timeout, common, socket })
    }

    /// Runs a command.
    ///
    /// # Errors
    /// The connection is lost, or the server rejects the command.
    pub async fn run(&mut self, database: &str, command: Document) -> Result<Document, MongoError> {
        self.run_with(database, command, "", &[]).await
    }

    /// Runs a command whose array `field` consists of these encoded documents.
    ///
    /// # Errors
    /// See [`run`](Self::run).
    pub async fn run_with(
        &mut self,
        database: &str,
        mut command: Document,
        field: &str,
        documents: &[&[u8]],
    ) -> Result<Document, MongoError> {
        command.set("$db", database);
        command.0.extend(self.common.0.iter().cloned());
        let body = command
            .encode()
            .ok_or_else(|| ConnectError::config("a name in a command has a zero byte"))?;
        let request = message(&body, field, documents);
        let reply = with_timeout(&self.name, self.io_timeout, exchange(&mut self.socket, &request))
            .await?
            .ok_or_else(|| self.malformed())?;
        match reply.number("ok") {
            Some(1) => Ok(reply),
            _ => Err(MongoError::from_reply(&self.name, &reply)),
        }
    }

    /// Builds the error for a reply that violates the MongoDB protocol.
    pub fn malformed(&self) -> ConnectError {
        let hint = "hint: the port may belong to another program";
        ConnectError::connect(format!("{} sent an invalid reply; {hint}", self.name))
    }
}

fn message(body: &[u8], field: &str, documents: &[&[u8]]) -> Vec<u8> {
    let mut message = [0, 1, 0, OP_MSG].map(u32::to_le_bytes).concat();
    message.extend(BEFORE_BODY);
    message.extend(body);
    if !documents.is_empty() {
        let bytes: usize = documents.iter().map(|document| document.len()).sum();
        message.push(SEQUENCE);
        message.extend(((4 + field.len() + 1 + bytes) as u32).to_le_bytes());
        message.extend(field.bytes().chain([0]));
        documents.iter().for_each(|document| message.extend_from_slice(document));
    }
    let length = message.len() as u32;
    message[..4].copy_from_slice(&length.to_le_bytes());
    message
}

/// Sends a request and reads the reply. Returns `None` if the reply is malformed.
async fn exchange(socket: &mut Box<dyn Socket>, request: &[u8]) -> io::Result<Option<Document>> {
    socket.write_all(request).await?;
    socket.flush().await?;
    let mut header = [0; HEADER_BYTES];
    socket.read_exact(&mut header).await?;
    let length = u32::from_le_bytes([header[0], header[1], header[2], header[3]]) as usize;
    if !header.ends_with(&OP_MSG.to_le_bytes())
        || !(HEADER_BYTES..=MESSAGE_BYTES_MAX).contains(&length)
    {
        return Ok(None);
    }
    let mut rest = vec![0; length - HEADER_BYTES];
    socket.read_exact(&mut rest).await?;
    Ok(rest.strip_prefix(&BEFORE_BODY).and_then(Document::decode))
}
