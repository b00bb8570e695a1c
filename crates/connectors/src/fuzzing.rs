//! Entry points for the fuzz targets of parsers that are private to this crate.

use crate::mqtt::packet::Decoder;
use crate::mysql::source::catalog::Catalog;
use crate::mysql::source::ddl::{Dialect, Statement};
use crate::postgres::source::arrays;
use crate::postgres::source::pgoutput::{self, Cell, Message, Piece};

/// Applies MySQL statements to an empty catalog. Returns true if one of them changes a schema.
pub fn mysql_ddl<'a>(statements: impl Iterator<Item = &'a str>, is_mariadb: bool) -> bool {
    let dialect = Dialect { is_mariadb, ..Dialect::default() };
    let mut catalog = Catalog::default();
    let changes =
        statements.map(|sql| catalog.apply(Statement::parse(sql, "d", dialect), sql).len());
    changes.sum::<usize>() > 0
}

/// Reads a message of PostgreSQL's replication stream, and the arrays in a new row. Returns true if it is valid.
pub fn pgoutput(bytes: &[u8]) -> bool {
    let message = match pgoutput::piece(bytes) {
        Some(Piece::Change { message, .. }) => pgoutput::message(message),
        other => return other.is_some(),
    };
    if let Some(Message::Insert { new, .. } | Message::Update { new, .. }) = &message {
        for cell in new {
            if let Cell::Text(text) = cell {
                arrays::parse(text, ',');
            }
        }
    }
    message.is_some()
}

/// Decodes MQTT packets that arrive in pieces of this size. Returns the packets as text; `None` if one is malformed.
pub fn mqtt(bytes: &[u8], piece_bytes: usize) -> Option<Vec<String>> {
    let mut decoder = Decoder::default();
    let mut packets = Vec::new();
    for piece in bytes.chunks(piece_bytes) {
        decoder.buffer.extend_from_slice(piece);
        while let Some(packet) = decoder.decode().ok()? {
            packets.push(format!("{packet:?}"));
        }
    }
    Some(packets)
}
