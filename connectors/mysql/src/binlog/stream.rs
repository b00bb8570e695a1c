//! Streams a server's binary log as it is written.

use std::fmt;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes};

use super::{Decoder, Event, GtidSet};
use crate::client::cursor::Malformed;
use crate::client::packets::{ERROR, OK, Packets, closed, is_end};
use crate::client::{Connection, Flavor, MySqlError, quoted_text};

/// Command codes.
const DUMP: u8 = 0x12;
const DUMP_BY_GTIDS: u8 = 0x1e;
/// MariaDB flag that requests the statements that produced rows.
const WITH_STATEMENTS: u16 = 2;
/// MySQL flag for a GTID-based request.
const THROUGH_GTIDS: u16 = 4;
/// Position of the first event in a file.
const FIRST_POSITION: u32 = 4;

/// Bounds on the heartbeat interval.
const HEARTBEAT_MIN: Duration = Duration::from_millis(1);
const HEARTBEAT_MAX: Duration = Duration::from_secs(3600);
/// Minimum read timeout.
const READ_TIMEOUT_MIN: Duration = Duration::from_secs(30);

/// A binlog dump request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dump {
    /// This reader's nonzero server ID. The server disconnects any other replica with the same ID.
    pub server_id: u32,
    pub start: Start,
    /// Interval at which an idle server sends heartbeats.
    pub heartbeat: Duration,
    /// Whether MariaDB should send [`Statement`](super::Body::Statement) events. MySQL always sends
    /// the statements it has logged.
    pub wants_statements: bool,
}

/// The point at which the stream starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// An empty file name means the oldest file. Position 4 is the start of a file.
    Position { file: String, position: u64 },
    /// All transactions that are not in the set.
    Gtids(GtidSet),
}

/// An endless stream of binlog events. It is unusable after an error.
pub struct Stream {
    packets: Packets,
    decoder: Decoder,
}

impl Stream {
    /// Requests the binlog. If the server does not have the starting point, the first or a later
    /// call to [`next`](Self::next) fails.
    pub async fn open(mut connection: Connection, dump: &Dump) -> Result<Stream, MySqlError> {
        let flavor = connection.flavor();
        let (command, request) = request(dump, flavor)?;
        let heartbeat = dump.heartbeat.clamp(HEARTBEAT_MIN, HEARTBEAT_MAX);
        let period_ns = heartbeat.as_nanos();
        // Newer MySQL versions use the `source_` prefix. MariaDB's capability 4 declares GTID
        // support.
        let mut variables = format!(
            "SET @master_binlog_checksum = 'CRC32', @source_binlog_checksum = 'CRC32', \
             @master_heartbeat_period = {period_ns}, @source_heartbeat_period = {period_ns}, \
             @mariadb_slave_capability = 4"
        );
        if let (Start::Gtids(set), Flavor::MariaDb) = (&dump.start, flavor) {
            variables.push_str(", @slave_connect_state = ");
            variables.push_str(&quoted_text(&set.to_string()));
        }
        connection.execute(&variables).await?;
        let mut packets = connection.into_packets();
        packets.read_timeout = Some(READ_TIMEOUT_MIN.max(3 * heartbeat));
        packets.command(command, &request);
        packets.flush().await?;
        Ok(Stream { packets, decoder: Decoder::new(flavor) })
    }

    /// Waits for the next event. Cancellation safe. Fails with a transient error if nothing arrives
    /// for three heartbeat intervals or 30 seconds, whichever is longer.
    pub async fn next(&mut self) -> Result<Event, MySqlError> {
        if let Some(event) = self.decoder.unpack()? {
            return Ok(event);
        }
        let packet = self.packets.read().await?;
        self.event(packet)
    }

    /// Returns the next event if it has already been received.
    pub fn buffered(&mut self) -> Result<Option<Event>, MySqlError> {
        if let Some(event) = self.decoder.unpack()? {
            return Ok(Some(event));
        }
        self.packets.buffered()?.map(|packet| self.event(packet)).transpose()
    }

    fn event(&mut self, mut packet: Bytes) -> Result<Event, MySqlError> {
        match packet.first().copied() {
            Some(OK) => {
                packet.advance(1);
                self.decoder.decode(packet)
            }
            Some(ERROR) => Err(MySqlError::from_packet(&packet)),
            // The server is shutting down.
            _ if is_end(&packet) => Err(closed().into()),
            _ => Err(Malformed.into()),
        }
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Stream")
    }
}

/// Builds the command code and body of a dump request.
fn request(dump: &Dump, flavor: Flavor) -> Result<(u8, Vec<u8>), MySqlError> {
    let mut body: Vec<u8> = Vec::new();
    let (file, position) = match &dump.start {
        Start::Position { file, position } => (file.as_str(), *position),
        Start::Gtids(set) => match (flavor, set.kinds()) {
            (Flavor::MariaDb, (false, _)) => ("", u64::from(FIRST_POSITION)),
            (Flavor::MySql, (_, false)) => {
                let set = set.to_bytes();
                body.put_u16_le(THROUGH_GTIDS);
                body.put_u32_le(dump.server_id);
                // Empty file name.
                body.put_u32_le(0);
                body.put_u64_le(FIRST_POSITION.into());
                body.put_u32_le(set.len() as u32);
                body.put_slice(&set);
                return Ok((DUMP_BY_GTIDS, body));
            }
            _ => {
                return Err(MySqlError::protocol(format!(
                    "GTIDs {set} are from another kind of server"
                )));
            }
        },
    };
    let position = u32::try_from(position).map_err(|_| {
        MySqlError::protocol("a position beyond 4 GiB can only be reached using GTIDs")
    })?;
    let wants_statements = dump.wants_statements && flavor == Flavor::MariaDb;
    body.put_u32_le(position);
    body.put_u16_le(if wants_statements { WITH_STATEMENTS } else { 0 });
    body.put_u32_le(dump.server_id);
    body.put_slice(file.as_bytes());
    Ok((DUMP, body))
}
