//! A PostgreSQL connection that supports text-format queries, batched statements, and replication
//! streams.

use std::fmt;
use std::io;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use fallible_iterator::FallibleIterator as _;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::backend::{ErrorFields, Field, Header, Message};
use postgres_protocol::message::frontend;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

use crate::encryption::Attempt;
use crate::error::{PgError, UNDEFINED_OBJECT};
use crate::settings::Server;

/// Timeout for connecting and authenticating.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of statements sent before their responses are read. Too many unread responses
/// would block the server.
const PIPELINED_MAX: usize = 200;

/// Idle time before a TCP keepalive probe is sent.
const KEEPALIVE: Duration = Duration::from_secs(30);
/// Maximum time that sent data may remain unacknowledged before the connection is dropped.
#[cfg(target_os = "linux")]
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(60);

/// Tag of `CopyBothResponse`, which starts a bidirectional stream. The protocol library does not
/// support it.
const COPY_BOTH: u8 = b'W';

/// The server's response when it accepts TLS.
const TLS_ACCEPTED: u8 = b'S';

/// Server parameters that select the text formats that the connectors parse.
pub const FORMATS: [(&str, &str); 4] = [
    ("IntervalStyle", "postgres"),
    ("extra_float_digits", "3"),
    ("bytea_output", "hex"),
    // This makes `money` values use a decimal point.
    ("lc_monetary", "C"),
];

/// A row's values as strings; `None` represents null.
pub type Row = Vec<Option<String>>;

/// A result set column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowColumn {
    pub name: String,
    pub type_id: u32,
    pub modifier: i32,
    /// Table OID and column number, or zeros if this is not a table column.
    pub origin: (u32, i16),
}

trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// An open connection. It is unusable after a network error.
pub struct Connection {
    stream: Box<dyn Stream>,
    input: BytesMut,
    output: BytesMut,
}

impl fmt::Debug for Connection {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Connection")
    }
}

/// The purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Queries,
    /// Queries that involve the user's SQL and may pass through a connection pooler. The session
    /// keeps the server's defaults, so each transaction must set the [`FORMATS`].
    UserQueries,
    /// Queries and replication commands.
    Replication,
}

impl Connection {
    /// Connects and logs in. The session uses ISO dates and times, in UTC, except for
    /// [`Purpose::UserQueries`].
    pub async fn open(server: &Server, purpose: Purpose) -> Result<Connection, PgError> {
        let attempts = if server.host.starts_with('/') {
            // A Unix socket needs no encryption.
            &[Attempt::Plain][..]
        } else {
            server.encryption.mode().attempts()
        };
        let mut last_error = PgError::protocol("no connection attempt was possible");
        for attempt in attempts {
            let error = match Self::open_with(server, purpose, *attempt).await {
                Ok(connection) => return Ok(connection),
                Err(error) => error,
            };
            // The server may require or forbid encryption.
            let is_final = !error.is_encryption_mismatch();
            // An error from the server is more informative than a report that it does not support
            // TLS.
            let is_server_error = |error: &PgError| matches!(error, PgError::Server { .. });
            if !is_server_error(&last_error) || is_server_error(&error) {
                last_error = error;
            }
            if is_final {
                break;
            }
        }
        Err(last_error)
    }

    async fn open_with(
        server: &Server,
        purpose: Purpose,
        attempt: Attempt,
    ) -> Result<Connection, PgError> {
        let connecting = async {
            let stream = dial(server, attempt).await?;
            let mut connection =
                Connection { stream, input: BytesMut::new(), output: BytesMut::new() };
            connection.log_in(server, purpose).await?;
            Ok(connection)
        };
        timeout(CONNECT_TIMEOUT, connecting).await.unwrap_or_else(|_| {
            Err(PgError::Io(io::Error::new(io::ErrorKind::TimedOut, "no response within 10 s")))
        })
    }

    async fn log_in(&mut self, server: &Server, purpose: Purpose) -> Result<(), PgError> {
        let mut parameters = vec![
            ("user", server.user.as_str()),
            ("database", server.database.as_str()),
            ("application_name", "ottla"),
            ("client_encoding", "UTF8"),
        ];
        if purpose != Purpose::UserQueries {
            parameters.extend(FORMATS);
            parameters.extend([("DateStyle", "ISO, MDY"), ("TimeZone", "UTC")]);
        }
        parameters
            .retain(|(name, _)| !server.session.iter().any(|(configured, _)| configured == name));
        parameters.extend(server.session.iter().map(|(name, value)| (*name, value.as_str())));
        if purpose == Purpose::Replication {
            parameters.extend([("replication", "database"), ("client_min_messages", "warning")]);
        }
        frontend::startup_message(parameters, &mut self.output)?;
        self.flush().await?;
        let password = server.password.reveal().as_bytes();
        let mut scram = None;
        loop {
            match self.message().await? {
                // Only the final SCRAM message proves that the server knows the password.
                Message::AuthenticationOk if scram.is_some() => {
                    return Err(PgError::protocol(
                        "the server ended SCRAM authentication without sending its signature",
                    ));
                }
                Message::AuthenticationOk => break,
                Message::AuthenticationCleartextPassword => {
                    frontend::password_message(password, &mut self.output)?;
                }
                Message::AuthenticationMd5Password(body) => {
                    let hash = md5_hash(server.user.as_bytes(), password, body.salt());
                    frontend::password_message(hash.as_bytes(), &mut self.output)?;
                }
                Message::AuthenticationSasl(body) => {
                    if !body.mechanisms().any(|mechanism| Ok(mechanism == SCRAM_SHA_256))? {
                        return Err(PgError::protocol(
                            "the server requested an unsupported SASL mechanism",
                        ));
                    }
                    let client = ScramSha256::new(password, ChannelBinding::unsupported());
                    frontend::sasl_initial_response(
                        SCRAM_SHA_256,
                        client.message(),
                        &mut self.output,
                    )?;
                    scram = Some(client);
                }
                Message::AuthenticationSaslContinue(body) => {
                    let client = scram
                        .as_mut()
                        .ok_or_else(|| PgError::protocol("unexpected SASL message"))?;
                    client.update(body.data())?;
                    frontend::sasl_response(client.message(), &mut self.output)?;
                }
                Message::AuthenticationSaslFinal(body) => {
                    let client = scram
                        .as_mut()
                        .ok_or_else(|| PgError::protocol("unexpected SASL message"))?;
                    client.finish(body.data())?;
                    scram = None;
                }
                Message::ErrorResponse(body) => return Err(server_error(body.fields())),
                _ => {
                    return Err(PgError::protocol(
                        "the server requested an unsupported authentication method: use \
                         password authentication",
                    ));
                }
            }
            self.flush().await?;
        }
        self.ready().await
    }

    /// Runs one or more semicolon-separated statements and returns all their rows.
    pub async fn query(&mut self, sql: &str) -> Result<Vec<Row>, PgError> {
        frontend::query(sql, &mut self.output)?;
        self.flush().await?;
        let mut rows = Vec::new();
        let mut error = None;
        loop {
            match self.message().await? {
                Message::DataRow(body) => {
                    let buffer = body.buffer();
                    let text = |range: Option<std::ops::Range<usize>>| {
                        range.map(|range| String::from_utf8_lossy(&buffer[range]).into_owned())
                    };
                    rows.push(body.ranges().map(|range| Ok(text(range))).collect()?);
                }
                Message::ErrorResponse(body) => error = Some(server_error(body.fields())),
                Message::ReadyForQuery(_) => break,
                _ => {}
            }
        }
        error.map_or(Ok(rows), Err)
    }

    /// Returns the result columns of a statement without running it.
    pub async fn describe(&mut self, sql: &str) -> Result<Vec<RowColumn>, PgError> {
        frontend::parse("", sql, [], &mut self.output)?;
        frontend::describe(b'S', "", &mut self.output)?;
        frontend::sync(&mut self.output);
        self.flush().await?;
        let mut columns = Vec::new();
        let mut error = None;
        loop {
            match self.message().await? {
                Message::RowDescription(body) => {
                    let column = |field: Field<'_>| {
                        Ok(RowColumn {
                            name: field.name().to_owned(),
                            type_id: field.type_oid(),
                            modifier: field.type_modifier(),
                            origin: (field.table_oid(), field.column_id()),
                        })
                    };
                    columns = body.fields().map(column).collect()?;
                }
                Message::ErrorResponse(body) => error = Some(server_error(body.fields())),
                Message::ReadyForQuery(_) => return error.map_or(Ok(columns), Err),
                _ => {}
            }
        }
    }

    /// Runs a statement once per parameter list. `None` represents null, and the server infers each
    /// parameter's type from its column.
    ///
    /// Returns the total number of affected rows.
    pub async fn execute(
        &mut self,
        sql: &str,
        parameters: &[Vec<Option<String>>],
    ) -> Result<u64, PgError> {
        let mut affected = 0;
        for (index, part) in parameters.chunks(PIPELINED_MAX).enumerate() {
            if index == 0 {
                frontend::parse("", sql, [], &mut self.output)?;
            }
            for row in part {
                let bound = frontend::bind(
                    "",
                    "",
                    [],
                    row,
                    |value: &Option<String>, out: &mut BytesMut| {
                        Ok(match value {
                            Some(text) => {
                                out.extend_from_slice(text.as_bytes());
                                postgres_protocol::IsNull::No
                            }
                            None => postgres_protocol::IsNull::Yes,
                        })
                    },
                    [],
                    &mut self.output,
                );
                bound.map_err(|_| PgError::protocol("a value is too large"))?;
                frontend::execute("", 0, &mut self.output)?;
            }
            frontend::sync(&mut self.output);
            self.flush().await?;
            affected += self.outcome().await?;
        }
        Ok(affected)
    }

    /// Reads responses up to the next sync and counts the affected rows.
    async fn outcome(&mut self) -> Result<u64, PgError> {
        let mut affected = 0;
        let mut error = None;
        loop {
            match self.message().await? {
                Message::CommandComplete(body) => {
                    let count = body.tag()?.rsplit(' ').next().and_then(|word| word.parse().ok());
                    affected += count.unwrap_or(0);
                }
                Message::ErrorResponse(body) => error = Some(server_error(body.fields())),
                Message::ReadyForQuery(_) => return error.map_or(Ok(affected), Err),
                _ => {}
            }
        }
    }

    /// Runs a command that starts a bidirectional stream.
    pub(crate) async fn stream(&mut self, command: &str) -> Result<(), PgError> {
        frontend::query(command, &mut self.output)?;
        self.flush().await?;
        loop {
            let header = loop {
                match Header::parse(&self.input)? {
                    Some(header) if self.input.len() > header.len() as usize => break header,
                    _ => self.fill().await?,
                }
            };
            if header.tag() == COPY_BOTH {
                self.input.advance(header.len() as usize + 1);
                return Ok(());
            }
            match self.message().await? {
                Message::ErrorResponse(body) => {
                    let error = server_error(body.fields());
                    self.ready().await?;
                    return Err(error);
                }
                Message::ReadyForQuery(_) => {
                    return Err(PgError::protocol("the server did not begin a stream"));
                }
                _ => {}
            }
        }
    }

    /// Returns the next `CopyData` message, or `None` at the end of the stream. Cancellation safe.
    pub async fn next(&mut self) -> Result<Option<Bytes>, PgError> {
        loop {
            match self.message().await? {
                Message::CopyData(body) => return Ok(Some(body.into_bytes())),
                Message::CopyDone => return Ok(None),
                Message::NoticeResponse(body) => {
                    let mut warning = server_error(body.fields());
                    // PostgreSQL 18 only warns when it skips the changes that predate a publication,
                    // where earlier versions fail. The routine's name does not depend on the locale.
                    let mut fields = body.fields();
                    if fields.any(|field| {
                        Ok(field.type_() == b'R' && field.value_bytes() == b"LoadPublications")
                    })? {
                        warning.set(b'C', UNDEFINED_OBJECT);
                        return Err(warning);
                    }
                    let subject = format!("server warning {}", warning.code());
                    ottla_connect_warnings::warn(&subject, format!("the server warns: {warning}"));
                }
                Message::ErrorResponse(body) => return Err(server_error(body.fields())),
                _ => {}
            }
        }
    }

    /// Sends a `CopyData` message.
    pub async fn send(&mut self, payload: &[u8]) -> Result<(), PgError> {
        frontend::CopyData::new(payload)?.write(&mut self.output);
        self.flush().await
    }

    /// Closes the connection gracefully.
    pub async fn close(mut self) {
        frontend::terminate(&mut self.output);
        // The connection may already be closed.
        let _ = self.flush().await;
    }

    async fn ready(&mut self) -> Result<(), PgError> {
        loop {
            match self.message().await? {
                Message::ReadyForQuery(_) => return Ok(()),
                Message::ErrorResponse(body) => return Err(server_error(body.fields())),
                _ => {}
            }
        }
    }

    async fn message(&mut self) -> Result<Message, PgError> {
        loop {
            if let Some(message) = Message::parse(&mut self.input)? {
                return Ok(message);
            }
            self.fill().await?;
        }
    }

    async fn fill(&mut self) -> Result<(), PgError> {
        self.input.reserve(16 * 1024);
        if self.stream.read_buf(&mut self.input).await? == 0 {
            return Err(PgError::Io(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "the server has closed the connection",
            )));
        }
        Ok(())
    }

    /// Sends the buffered output. If the future is dropped, the next call sends the rest.
    async fn flush(&mut self) -> Result<(), PgError> {
        while !self.output.is_empty() {
            self.stream.write_buf(&mut self.output).await?;
        }
        Ok(self.stream.flush().await?)
    }
}

async fn dial(server: &Server, attempt: Attempt) -> Result<Box<dyn Stream>, PgError> {
    if server.host.starts_with('/') {
        let path = format!("{}/.s.PGSQL.{}", server.host.trim_end_matches('/'), server.port);
        return Ok(Box::new(UnixStream::connect(path).await?));
    }
    let mut stream = TcpStream::connect((server.host.as_str(), server.port)).await?;
    stream.set_nodelay(true)?;
    // A firewall may drop an idle connection, and a server may disappear without closing it.
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE);
    let socket = SockRef::from(&stream);
    socket.set_tcp_keepalive(&keepalive)?;
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(TCP_USER_TIMEOUT))?;
    if attempt == Attempt::Plain {
        return Ok(Box::new(stream));
    }
    let mut request = BytesMut::new();
    frontend::ssl_request(&mut request);
    stream.write_all(&request).await?;
    // Read exactly one byte, because everything after it belongs to TLS.
    match stream.read_u8().await? {
        TLS_ACCEPTED => {
            let tls = server.encryption.tls().map_err(|error| PgError::Protocol(error.message))?;
            Ok(Box::new(tls.connect(&server.host, stream).await?))
        }
        _ if attempt == Attempt::Offered => Ok(Box::new(stream)),
        _ => Err(PgError::protocol("The server does not support SSL.")),
    }
}

fn server_error(mut fields: ErrorFields<'_>) -> PgError {
    let mut error = PgError::server("", "");
    while let Ok(Some(field)) = fields.next() {
        error.set(field.type_(), &String::from_utf8_lossy(field.value_bytes()));
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    const AUTHENTICATION_SASL: &[u8] = b"R\0\0\0\x17\0\0\0\x0aSCRAM-SHA-256\0\0";
    const AUTHENTICATION_OK: &[u8] = b"R\0\0\0\x08\0\0\0\0";
    const READY_FOR_QUERY: &[u8] = b"Z\0\0\0\x05I";

    /// Logs in to an in-memory server that sends `messages`.
    async fn log_in(messages: &[&[u8]]) -> Result<(), PgError> {
        let (stream, mut peer) = tokio::io::duplex(4096);
        peer.write_all(&messages.concat()).await.expect("written");
        let server =
            Server::from_url("jdbc:postgresql://h/d", Some("u"), Some("p")).expect("valid");
        let mut connection = Connection {
            stream: Box::new(stream),
            input: BytesMut::new(),
            output: BytesMut::new(),
        };
        connection.log_in(&server, Purpose::Queries).await
    }

    #[tokio::test]
    async fn scram_requires_the_server_signature() {
        log_in(&[AUTHENTICATION_OK, READY_FOR_QUERY]).await.expect("trust authentication");
        let result = log_in(&[AUTHENTICATION_SASL, AUTHENTICATION_OK, READY_FOR_QUERY]).await;
        let error = result.expect_err("the server sent no signature");
        assert!(error.to_string().contains("SCRAM"), "{error}");
    }
}
