//! A connection to an MQTT server. It must be dropped after any error.

use std::io;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connectors_common::outbound::{Address, Socket, connection_failure};
use ottla_tls::ClientTls;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout_at};

use super::config::ClientConfig;
use super::packet::{self, Decoder, Packet};

/// The buffer space reserved for each read.
const READ_BYTES: usize = 16 * 1024;

/// A connection that the server has accepted.
pub struct Connection {
    /// The server's name in error messages.
    pub name: String,
    /// True if the server has kept a session from an earlier connection.
    pub has_session: bool,
    /// Whether the server closed the connection, which is its only way to reject a message.
    pub is_closed: bool,
    socket: Box<dyn Socket>,
    decoder: Decoder,
    /// The read timeout, and the current read deadline.
    io_timeout: Duration,
    deadline: Instant,
}

impl Connection {
    /// Connects to the first reachable server and authenticates.
    ///
    /// # Errors
    /// Fails if all servers are unavailable or a server rejects the client.
    pub async fn open(config: &ClientConfig) -> Result<Connection, ConnectError> {
        let mut failures = Vec::new();
        for (address, tls) in &config.servers {
            match Connection::open_at(config, address, tls.as_ref()).await {
                Err(error) if error.is_retriable() => failures.push(error.message),
                outcome => return outcome,
            }
        }
        Err(ConnectError::retriable(failures.join("; ")))
    }

    async fn open_at(
        config: &ClientConfig,
        address: &Address,
        tls: Option<&ClientTls>,
    ) -> Result<Connection, ConnectError> {
        let name = format!("MQTT server {address}");
        let io_timeout = config.timeout;
        let deadline = Instant::now() + io_timeout;
        let socket = with_deadline(deadline, address.connect(tls))
            .await
            .map_err(|error| connection_failure(&name, &error))?;
        let has_session = false;
        let is_closed = false;
        let decoder = Decoder::default();
        let mut connection =
            Connection { name, has_session, is_closed, socket, decoder, io_timeout, deadline };
        let mut out = Vec::new();
        packet::connect(
            &mut out,
            &config.client_id,
            &config.user,
            config.password.reveal(),
            config.is_clean,
            config.keep_alive_seconds,
        );
        connection.send_request(&out).await?;
        let Packet::Connected { has_session, code } = connection.receive().await? else {
            return Err(connection.malformed());
        };
        let refused =
            |reason: &str| format!("{} refused the connection: {reason}", connection.name);
        match code {
            // An idle server sends nothing but ping responses.
            0 => Ok(Connection {
                has_session,
                io_timeout: io_timeout + config.ping_interval(),
                deadline: Instant::now() + io_timeout,
                ..connection
            }),
            1 => Err(ConnectError::connect(refused("it does not speak MQTT 3.1.1"))),
            2 => Err(ConnectError::connect(refused(
                "it does not accept the client ID; hint: set mqtt.client.id",
            ))),
            4 | 5 => Err(ConnectError::connect(refused(
                "not authorized; hint: check mqtt.username and mqtt.password",
            ))),
            _ => Err(ConnectError::retriable(refused("it is unavailable"))),
        }
    }

    /// Sends packets.
    ///
    /// # Errors
    /// The connection is lost.
    pub async fn send(&mut self, packets: &[u8]) -> Result<(), ConnectError> {
        let socket = &mut self.socket;
        let deadline = Instant::now() + self.io_timeout;
        let sending = async {
            socket.write_all(packets).await?;
            socket.flush().await
        };
        let sent = with_deadline(deadline, sending).await;
        sent.map_err(|error| self.failed(&error))
    }

    /// Sends packets and resets the read deadline.
    ///
    /// # Errors
    /// Fails if the connection is lost.
    pub async fn send_request(&mut self, packets: &[u8]) -> Result<(), ConnectError> {
        self.send(packets).await?;
        self.deadline = Instant::now() + self.io_timeout;
        Ok(())
    }

    /// Waits for the next packet. Cancel-safe.
    ///
    /// # Errors
    /// Fails if the connection is lost or times out, or the server does not speak MQTT.
    pub async fn receive(&mut self) -> Result<Packet, ConnectError> {
        loop {
            if let Some(packet) = self.decoder.decode().map_err(|_| self.malformed())? {
                return Ok(packet);
            }
            self.decoder.buffer.reserve(READ_BYTES);
            let read =
                with_deadline(self.deadline, self.socket.read_buf(&mut self.decoder.buffer)).await;
            match read {
                Ok(0) => return Err(self.failed(&io::ErrorKind::UnexpectedEof.into())),
                Ok(_) => self.deadline = Instant::now() + self.io_timeout,
                Err(error) => return Err(self.failed(&error)),
            }
        }
    }

    /// Builds the error for an invalid or unexpected packet.
    pub fn malformed(&self) -> ConnectError {
        let hint = "hint: the port may require TLS or belong to another program";
        ConnectError::connect(format!("{} sent an invalid packet; {hint}", self.name))
    }

    fn failed(&mut self, error: &io::Error) -> ConnectError {
        let failure = connection_failure(&self.name, error);
        self.is_closed = failure.is_retriable() && error.kind() != io::ErrorKind::TimedOut;
        failure
    }
}

async fn with_deadline<T>(
    deadline: Instant,
    step: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    timeout_at(deadline, step).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}
