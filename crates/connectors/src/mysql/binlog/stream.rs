//! A server's binary log as it is written.

use std::fmt;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes};

use super::{Decoder, Event, GtidSet};
use crate::mysql::client::cursor::Malformed;
use crate::mysql::client::packets::{ERROR, OK, Packets, closed, is_end};
use crate::mysql::client::{Connection, Flavor, MySqlError, quoted_text};

/// Commands.
const DUMP: u8 = 0x12;
const DUMP_BY_GTIDS: u8 = 0x1e;
/// MariaDB's flag that asks for the statements of rows.
const WITH_STATEMENTS: u16 = 2;
/// MySQL's flag of a request with GTIDs.
const THROUGH_GTIDS: u16 = 4;
/// Position of the first event of a file.
const FIRST_POSITION: u32 = 4;

/// Range of the time between heartbeats.
const HEARTBEAT_MIN: Duration = Duration::from_millis(1);
const HEARTBEAT_MAX: Duration = Duration::from_secs(3600);
/// Shortest silence after which a server is given up.
const SILENCE_MIN: Duration = Duration::from_secs(30);

/// A request for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dump {
    /// Number of this reader, not zero. The server ends the stream of another with the same.
    pub server_id: u32,
    pub start: Start,
    /// Time after which a server with nothing to send says so.
    pub heartbeat: Duration,
    /// True if MariaDB is to send [`Statement`](super::Body::Statement). MySQL sends all that it has logged.
    pub wants_statements: bool,
}

/// First event that is wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// An empty name stands for the oldest file, and 4 is the beginning of each.
    Position { file: String, position: u64 },
    /// All transactions that are not in the set.
    Gtids(GtidSet),
}

/// Events of a server, without end. After an error it is of no more use.
pub struct Stream {
    packets: Packets,
    decoder: Decoder,
}

impl Stream {
    /// Asks for the log. A start that the server lacks is the error of the first or a later [`next`](Self::next).
    pub async fn open(mut connection: Connection, dump: &Dump) -> Result<Stream, MySqlError> {
        let flavor = connection.flavor();
        let (command, request) = request(dump, flavor)?;
        let heartbeat = dump.heartbeat.clamp(HEARTBEAT_MIN, HEARTBEAT_MAX);
        let period_ns = heartbeat.as_nanos();
        // Newer versions of MySQL say source. MariaDB's capability 4 is that of a reader that knows GTIDs.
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
        packets.silence_max = Some(SILENCE_MIN.max(3 * heartbeat));
        packets.command(command, &request);
        packets.flush().await?;
        Ok(Stream { packets, decoder: Decoder::new(flavor) })
    }

    /// Waits for the next event. A future that is dropped loses none. Silence for three heartbeats, and at least 30 s, is
    /// an error that passes.
    pub async fn next(&mut self) -> Result<Event, MySqlError> {
        if let Some(event) = self.decoder.unpack()? {
            return Ok(event);
        }
        let packet = self.packets.read().await?;
        self.event(packet)
    }

    /// The next event if it has been received.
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
            Some(ERROR) => Err(MySqlError::of_packet(&packet)),
            // The server stops.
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

/// Command and body that ask for the log.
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
                // The name of the file is empty.
                body.put_u32_le(0);
                body.put_u64_le(FIRST_POSITION.into());
                body.put_u32_le(set.len() as u32);
                body.put_slice(&set);
                return Ok((DUMP_BY_GTIDS, body));
            }
            _ => {
                return Err(MySqlError::protocol(format!(
                    "GTIDs {set} are of another kind of server"
                )));
            }
        },
    };
    let position = u32::try_from(position).map_err(|_| {
        MySqlError::protocol("a position beyond 4 GiB can be reached by GTIDs alone")
    })?;
    let wants_statements = dump.wants_statements && flavor == Flavor::MariaDb;
    body.put_u32_le(position);
    body.put_u16_le(if wants_statements { WITH_STATEMENTS } else { 0 });
    body.put_u32_le(dump.server_id);
    body.put_slice(file.as_bytes());
    Ok((DUMP, body))
}
