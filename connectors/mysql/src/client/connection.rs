//! A connection that runs one statement at a time using the text protocol.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::cursor::{Cursor, Malformed, text};
use super::login::{Greeting, log_in};
use super::packets::{ERROR, OK, Packets, closed, is_end, timed_out};
use super::{Column, Flavor, MySqlError, RawRow, Row, Server};

/// Command codes.
const QUIT: u8 = 1;
const QUERY: u8 = 3;
/// First byte of a server's request for a local file.
const LOCAL_INFILE: u8 = 0xfb;
/// Status flag indicating that another result follows.
const MORE_RESULTS: u16 = 8;

/// Idle time before a TCP keepalive probe is sent.
const KEEPALIVE: Duration = Duration::from_secs(30);
/// Maximum time that sent data may remain unacknowledged before the connection is dropped.
#[cfg(target_os = "linux")]
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(60);

/// Settings for every session. The server waits an hour for a stalled reader instead of the default
/// minute.
const SESSION: &str = "SET NAMES utf8mb4, autocommit = 1, net_write_timeout = 3600";

/// An open connection. It is unusable after a network error.
///
/// Any future may be dropped, although its statement may still run. The next statement first drains
/// the rest of the previous response and discards its outcome.
pub struct Connection {
    packets: Packets,
    greeting: Greeting,
    statement_bytes_max: usize,
    expected: Expected,
    column_count: usize,
    /// The packet that the current row borrows from.
    row: Bytes,
}

/// The kind of packet expected next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    Nothing,
    Result,
    Column,
    Row,
    /// The server violated the protocol.
    Unknown,
}

/// A part of a response.
enum Part {
    Column(Bytes),
    Row(Bytes),
    /// Completion of a statement without a result set, with the number of matched rows.
    Count(u64),
    /// The start or end of the column definitions or rows.
    Delimiter,
}

impl Connection {
    /// Connects and authenticates. The session uses UTF-8, UTC and autocommit.
    pub async fn open(server: &Server) -> Result<Connection, MySqlError> {
        let opening = async {
            let mut connection = Connection::connect(server).await?;
            connection.execute("SET time_zone = '+00:00'").await?;
            Ok(connection)
        };
        let limit = server.connect_timeout;
        timeout(limit, opening).await.map_err(|_| timed_out(limit))?
    }

    /// Like [`open`](Self::open), but keeps the time zone set by the server or by the user's
    /// session variables.
    pub async fn open_in_default_zone(server: &Server) -> Result<Connection, MySqlError> {
        let limit = server.connect_timeout;
        timeout(limit, Connection::connect(server)).await.map_err(|_| timed_out(limit))?
    }

    async fn connect(server: &Server) -> Result<Connection, MySqlError> {
        let stream = TcpStream::connect((server.host.as_str(), server.port)).await?;
        stream.set_nodelay(true)?;
        if server.keeps_alive {
            // A firewall may drop an idle connection, and a server may disappear without closing
            // it.
            let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE);
            SockRef::from(&stream).set_tcp_keepalive(&keepalive)?;
            #[cfg(target_os = "linux")]
            SockRef::from(&stream).set_tcp_user_timeout(Some(UNACKNOWLEDGED_MAX))?;
        }
        let (mut packets, greeting) = log_in(Packets::new(Box::new(stream)), server).await?;
        packets.read_timeout = server.socket_timeout;
        let mut connection = Connection {
            packets,
            greeting,
            statement_bytes_max: usize::MAX,
            expected: Expected::Nothing,
            column_count: 0,
            row: Bytes::new(),
        };
        if !server.session_variables.is_empty() {
            connection.execute(&format!("SET {}", server.session_variables)).await?;
        }
        connection.execute(SESSION).await?;
        let rows = connection.query("SELECT @@max_allowed_packet").await?;
        let size = rows.into_iter().flatten().flatten().find_map(|size| size.parse::<usize>().ok());
        connection.statement_bytes_max = size.ok_or(Malformed)?.saturating_sub(2);
        Ok(connection)
    }

    pub fn flavor(&self) -> Flavor {
        self.greeting.flavor
    }

    /// Returns the server's major, minor and patch version.
    pub fn version(&self) -> (u32, u32, u32) {
        self.greeting.version
    }

    /// Returns the server-side connection ID.
    pub fn id(&self) -> u32 {
        self.greeting.connection_id
    }

    /// Returns the size of the largest statement that the server accepts.
    pub fn statement_bytes_max(&self) -> usize {
        self.statement_bytes_max
    }

    /// Runs a statement and returns the number of matched rows.
    pub async fn execute(&mut self, statement: &str) -> Result<u64, MySqlError> {
        self.send(statement).await?;
        self.finish().await
    }

    /// Runs a statement and returns all its rows.
    pub async fn query(&mut self, statement: &str) -> Result<Vec<Row>, MySqlError> {
        self.select(statement).await?;
        let mut rows = Vec::new();
        while let Some(row) = self.next_row().await? {
            rows.push(row.map(|value| value.map(text)).collect());
        }
        self.finish().await?;
        Ok(rows)
    }

    /// Runs a statement and returns its columns. Read the rows with [`next_row`](Self::next_row).
    pub async fn select(&mut self, statement: &str) -> Result<Vec<Column>, MySqlError> {
        self.send(statement).await?;
        self.part().await?;
        let mut columns = Vec::new();
        while self.expected == Expected::Column {
            if let Part::Column(packet) = self.part().await? {
                if columns.len() == self.column_count {
                    return Err(Malformed.into());
                }
                columns.push(Column::read(&packet)?);
            }
        }
        Ok(columns)
    }

    /// Returns the next row of the current result, or `None` after the last row. Cancellation safe.
    pub async fn next_row(&mut self) -> Result<Option<RawRow<'_>>, MySqlError> {
        if self.expected != Expected::Row {
            return Ok(None);
        }
        let Part::Row(packet) = self.part().await? else { return Ok(None) };
        self.row = packet;
        Ok(Some(RawRow::read(&self.row, self.column_count)?))
    }

    /// Closes the connection gracefully. The server rolls back any open transaction.
    pub async fn close(mut self) {
        if self.expected == Expected::Nothing {
            self.packets.command(QUIT, &[]);
            // The connection may already be closed.
            let _ = self.packets.flush().await;
        }
    }

    /// Releases the underlying stream, for a command whose response never ends.
    pub(crate) fn into_packets(self) -> Packets {
        self.packets
    }

    async fn send(&mut self, statement: &str) -> Result<(), MySqlError> {
        match self.finish().await {
            Ok(_) | Err(MySqlError::Server { .. }) => {}
            Err(error) => return Err(error),
        }
        if statement.len() > self.statement_bytes_max {
            // The server would close the connection, which would look like a transient failure.
            let size = statement.len();
            let message =
                format!("A statement of {size} bytes is bigger than 'max_allowed_packet'");
            return Err(MySqlError::Server { code: 1153, state: "08S01".to_owned(), message });
        }
        self.row = Bytes::new();
        self.packets.command(QUERY, statement.as_bytes());
        self.expected = Expected::Result;
        Ok(())
    }

    /// Reads the rest of the current response.
    async fn finish(&mut self) -> Result<u64, MySqlError> {
        let mut found = 0;
        while self.expected != Expected::Nothing {
            if let Part::Count(count) = self.part().await? {
                found = count;
            }
        }
        Ok(found)
    }

    async fn part(&mut self) -> Result<Part, MySqlError> {
        if self.expected == Expected::Unknown {
            return Err(closed().into());
        }
        let packet = self.packets.read().await?;
        let expected = std::mem::replace(&mut self.expected, Expected::Unknown);
        let mut cursor = Cursor(&packet);
        let expected_after = |status: u16| match status & MORE_RESULTS {
            0 => Expected::Nothing,
            _ => Expected::Result,
        };
        let (part, next) = match (expected, cursor.u8()?) {
            (_, ERROR) => {
                self.expected = Expected::Nothing;
                return Err(MySqlError::from_packet(&packet));
            }
            (Expected::Row, _) if is_end(&packet) => {
                let _warnings = cursor.u16()?;
                let status = cursor.u16()?;
                (Part::Delimiter, expected_after(status))
            }
            (Expected::Row, _) => (Part::Row(packet), Expected::Row),
            (Expected::Column, _) if is_end(&packet) => (Part::Delimiter, Expected::Row),
            (Expected::Column, _) => (Part::Column(packet), Expected::Column),
            (_, OK) => {
                let count = cursor.packed()?;
                let _last_id = cursor.packed()?;
                let status = cursor.u16()?;
                (Part::Count(count), expected_after(status))
            }
            (_, LOCAL_INFILE) => {
                return Err(MySqlError::protocol("LOAD DATA LOCAL is not supported"));
            }
            _ => {
                self.column_count = usize::from(Cursor(&packet).packed_as::<u16>()?);
                (Part::Delimiter, Expected::Column)
            }
        };
        self.expected = next;
        Ok(part)
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Connection({})", self.id())
    }
}
