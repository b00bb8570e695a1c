//! A connection to Redis. After any error it is dropped, as replies may be left in it.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use ottla_connect_api::ConnectError;
use ottla_tls::ClientTls;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::protocol::{Cause, Commands, Reply, cause, decode};
use super::server::Server;
use crate::outbound::{Socket, connection_failure, within};

/// Room for one read.
const READ_BYTES: usize = 16 * 1024;

/// A connection that is logged in and has chosen its database.
pub struct Connection {
    /// The server, as messages name it.
    name: String,
    socket: Box<dyn Socket>,
    received: BytesMut,
    patience: Duration,
}

impl Connection {
    /// Connects and logs in. `patience` is the longest wait for any step.
    ///
    /// # Errors
    /// The server is away, or refuses the login or the database.
    pub async fn open(
        server: &Server,
        tls: Option<&ClientTls>,
        patience: Duration,
    ) -> Result<Connection, ConnectError> {
        let name = format!("Redis at {}", server.address);
        let socket = within(&name, patience, server.address.connect(tls)).await?;
        let mut connection = Connection { name, socket, received: BytesMut::new(), patience };
        let mut greeting = Commands::default();
        match (server.user.as_bytes(), server.password.reveal().as_bytes()) {
            ([], []) => {}
            ([], password) => greeting.push("AUTH", &[password]),
            (user, password) => greeting.push("AUTH", &[user, password]),
        }
        if server.database != 0 {
            greeting.push("SELECT", &[server.database.to_string().as_bytes()]);
        }
        // Records follow only behind the replies: without its login or database a command would write elsewhere.
        connection.send(&greeting).await?;
        for _ in 0..greeting.count {
            connection.success().await?;
        }
        Ok(connection)
    }

    /// Sends commands without waiting for their replies, which the server keeps meanwhile.
    ///
    /// # Errors
    /// The connection is lost.
    pub async fn send(&mut self, commands: &Commands) -> Result<(), ConnectError> {
        within(&self.name, self.patience, self.socket.write_all(&commands.bytes)).await?;
        within(&self.name, self.patience, self.socket.flush()).await
    }

    /// Waits for the next reply.
    ///
    /// # Errors
    /// The connection is lost, or the server is not Redis.
    pub async fn receive(&mut self) -> Result<Reply, ConnectError> {
        loop {
            if let Some(reply) = decode(&mut self.received).map_err(|_| self.malformed())? {
                return Ok(reply);
            }
            self.received.reserve(READ_BYTES);
            let read = self.socket.read_buf(&mut self.received);
            if within(&self.name, self.patience, read).await? == 0 {
                return Err(connection_failure(&self.name, &io::ErrorKind::UnexpectedEof.into()));
            }
        }
    }

    /// Waits for the reply to a command that is no record's.
    ///
    /// # Errors
    /// As [`receive`](Self::receive), or the reply is an error.
    pub async fn success(&mut self) -> Result<Reply, ConnectError> {
        match self.receive().await? {
            Reply::Error(error) => Err(self.failure(&error)),
            reply => Ok(reply),
        }
    }

    /// An error of the server as that of the task.
    pub fn failure(&self, error: &str) -> ConnectError {
        let message = format!("{} answered: {error}", self.name);
        match cause(error) {
            Cause::Passing => ConnectError::retriable(message),
            Cause::Settings(hint) => ConnectError::connect(format!("{message}; hint: {hint}")),
            Cause::Command => ConnectError::connect(message),
        }
    }

    /// The error for a reply that Redis would not give.
    pub fn malformed(&self) -> ConnectError {
        let hint = "hint: the port may be one with TLS, or that of another program";
        ConnectError::connect(format!("{} sent an invalid reply; {hint}", self.name))
    }
}
