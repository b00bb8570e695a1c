//! An authenticated connection to a server or sentinel. It never reconnects, so `WAIT` covers
//! everything written through it.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connectors_common::outbound::{Address, with_timeout};
use ottla_tls::ClientTls;
use parking_lot::Mutex;
use redis::aio::MultiplexedConnection;
use redis::{
    AsyncConnectionConfig, Cmd, ErrorKind, Pipeline, RedisConnectionInfo, RedisError, Value, cmd,
};
use tokio::task::JoinSet;

use crate::errors::{Cause, cause, error_of};
use crate::server::Credentials;
use crate::stream::{LimitedStream, StreamState};

/// The maximum size of the replies to a pipeline, plus [`BYTES_PER_REPLY`] for each command. The
/// largest reply is a cluster's slot map.
const REPLY_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Replies to the sink's writes are numbers, IDs and error messages.
const BYTES_PER_REPLY: usize = 1024;

/// The settings shared by all of a task's connections.
#[derive(Clone)]
pub struct Transport {
    pub tls: Option<ClientTls>,
    /// The timeout for connecting and for the replies to a pipeline.
    pub timeout: Duration,
}

/// An authenticated connection with its database selected.
pub struct Connection {
    pub address: Address,
    inner: MultiplexedConnection,
    stream: Arc<Mutex<StreamState>>,
    /// Reads and writes the socket until the connection is dropped.
    _driver: JoinSet<()>,
}

impl Connection {
    /// Connects, authenticates and selects the database.
    ///
    /// # Errors
    /// The server is unreachable, or rejects the credentials or the database.
    pub async fn open(
        transport: &Transport,
        address: &Address,
        credentials: &Credentials,
        database: u32,
    ) -> Result<Connection, ConnectError> {
        let name = format!("Redis at {address}");
        let socket =
            with_timeout(&name, transport.timeout, address.connect(transport.tls.as_ref())).await?;
        let state = Arc::new(Mutex::new(StreamState {
            allowance: REPLY_BYTES_MAX,
            ..StreamState::default()
        }));
        let stream = LimitedStream { socket, state: Arc::clone(&state) };
        let info = RedisConnectionInfo::default().set_skip_set_lib_name();
        let config = AsyncConnectionConfig::new().set_response_timeout(Some(transport.timeout));
        let (inner, driver) =
            MultiplexedConnection::new_with_config(&info, stream, config).await.map_err(
                |error| ConnectError::retriable(format!("connection to {name} failed: {error}")),
            )?;
        let mut drivers = JoinSet::new();
        drivers.spawn(driver);
        let connection =
            Connection { address: address.clone(), inner, stream: state, _driver: drivers };
        // The crate's own AUTH and SELECT discard the error code, which is needed to distinguish
        // transient failures from permanent ones.
        let Credentials { user, password } = credentials;
        if !user.is_empty() {
            connection.run(cmd("AUTH").arg(user).arg(password.reveal())).await?;
        } else if !password.reveal().is_empty() {
            connection.run(cmd("AUTH").arg(password.reveal())).await?;
        } else {
            // Unlike a pipeline, a single command surfaces an invalid reply, or the error that a
            // server sends just before disconnecting.
            let error = error_of(&connection.request(&cmd("PING")).await?).unwrap_or_default();
            if error.starts_with("DENIED") || cause(&error) == Cause::Transient {
                return Err(connection.server_error(&error));
            }
        }
        if database != 0 {
            connection.run(cmd("SELECT").arg(database)).await?;
        }
        Ok(connection)
    }

    /// Sends the commands together and returns one reply for each, including error replies.
    ///
    /// # Errors
    /// The connection is lost, or the server is not Redis.
    pub async fn send(&self, pipeline: &Pipeline) -> Result<Vec<Value>, ConnectError> {
        let count = pipeline.len();
        if count == 0 {
            return Ok(Vec::new());
        }
        self.stream.lock().allowance = REPLY_BYTES_MAX + count * BYTES_PER_REPLY;
        let mut inner = self.inner.clone();
        let replies = inner
            .send_packed_commands(pipeline, 0, count)
            .await
            .map_err(|error| self.connection_error(&error))?;
        if replies.len() == count { Ok(replies) } else { Err(self.malformed()) }
    }

    /// Sends a command and returns its reply, even an error reply.
    ///
    /// # Errors
    /// See [`send`](Self::send).
    pub async fn request(&self, command: &Cmd) -> Result<Value, ConnectError> {
        self.stream.lock().allowance = REPLY_BYTES_MAX;
        let mut inner = self.inner.clone();
        inner.send_packed_command(command).await.map_err(|error| self.connection_error(&error))
    }

    /// Runs a command that is not associated with a record.
    ///
    /// # Errors
    /// Fails if [`send`](Self::send) would, or if the reply is an error.
    pub async fn run(&self, command: &Cmd) -> Result<Value, ConnectError> {
        let reply = self.request(command).await?;
        match error_of(&reply) {
            Some(error) => Err(self.server_error(&error)),
            None => Ok(reply),
        }
    }

    /// Converts a server error to a task error.
    pub fn server_error(&self, error: &str) -> ConnectError {
        let message = format!("Redis at {} answered: {error}", self.address);
        match cause(error) {
            Cause::Transient => ConnectError::retriable(message),
            Cause::Settings(hint) => ConnectError::connect(format!("{message}; hint: {hint}")),
            Cause::Command => ConnectError::connect(message),
        }
    }

    /// Builds the error for a reply that violates the Redis protocol.
    pub fn malformed(&self) -> ConnectError {
        let hint = "hint: the port may require TLS or belong to another program";
        ConnectError::connect(format!("Redis at {} sent an invalid reply; {hint}", self.address))
    }

    fn connection_error(&self, error: &RedisError) -> ConnectError {
        let address = &self.address;
        let stream = self.stream.lock();
        if let Some(failure) = &stream.tls_failure {
            ConnectError::connect(format!("TLS with Redis at {address} failed: {failure}"))
        } else if stream.has_protocol_error {
            self.server_error("ERR Protocol error")
        } else if stream.is_exceeded || error.kind() == ErrorKind::Parse {
            self.malformed()
        } else {
            ConnectError::retriable(format!("connection to Redis at {address} failed: {error}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    const PING: &[u8] = b"*1\r\n$4\r\nPING\r\n";

    /// Returns the error from a two-command pipeline. The server responds to the first `PING` with
    /// `greeting` and to the pipeline with `reply`, then closes the connection.
    async fn error_after(greeting: Vec<u8>, reply: &'static str) -> ConnectError {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address =
            Address { host: "127.0.0.1".to_owned(), port: listener.local_addr().unwrap().port() };
        let mut server = JoinSet::new();
        server.spawn(async move {
            let (mut socket, _) = listener.accept().await?;
            socket.read_exact(&mut [0; PING.len()]).await?;
            socket.write_all(&greeting).await?;
            socket.read_exact(&mut [0; 2 * PING.len()]).await?;
            socket.write_all(reply.as_bytes()).await
        });
        let transport = Transport { tls: None, timeout: Duration::from_secs(60) };
        let mut pipeline = Pipeline::new();
        pipeline.add_command(cmd("PING")).add_command(cmd("PING"));
        match Connection::open(&transport, &address, &Credentials::default(), 0).await {
            Ok(connection) => connection.send(&pipeline).await.unwrap_err(),
            Err(error) => error,
        }
    }

    #[tokio::test]
    async fn malformed_and_oversized_replies_fail_the_task() {
        let endless = ["+", "$9223372036854775807\r\n", "*9223372036854775807\r\n+"];
        let endless =
            endless.map(|start| [start.as_bytes(), &vec![b'a'; REPLY_BYTES_MAX]].concat());
        let foreign = ["HTTP/1.1 400\r\n", ":x\r\n"].map(Vec::from);
        for greeting in foreign.into_iter().chain(endless) {
            let error = error_after(greeting, "").await;
            assert!(error.message.contains("invalid reply") && !error.is_retriable(), "{error}");
        }
    }

    #[tokio::test]
    async fn a_connection_that_is_closed_within_a_reply_is_retried() {
        for reply in ["", "+PO", "+PONG\r\n+PO", "+PONG\r\n$4\r\nPO"] {
            let error = error_after("+PONG\r\n".into(), reply).await;
            assert!(error.is_retriable(), "{reply}: {error}");
        }
    }

    #[tokio::test]
    async fn errors_with_which_a_server_closes_the_connection_fail_the_task() {
        for (greeting, reply, hint) in [
            ("-DENIED Redis is running in protected mode\r\n", "", "redis.password"),
            ("+PONG\r\n", "-ERR Protocol error: invalid bulk length\r\n", "proto-max-bulk-len"),
        ] {
            let error = error_after(greeting.into(), reply).await;
            assert!(error.message.contains(hint) && !error.is_retriable(), "{error}");
        }
    }
}
