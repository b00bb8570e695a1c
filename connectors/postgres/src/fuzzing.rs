//! Entry point for fuzzing the replication stream parser.

use crate::source::arrays;
use crate::source::pgoutput::{self, Cell, Message, ReplicationMessage};

/// Parses a PostgreSQL replication stream message, including any arrays in a new row. Returns true
/// if the message is valid.
pub fn pgoutput(bytes: &[u8]) -> bool {
    let message = match pgoutput::replication_message(bytes) {
        Some(ReplicationMessage::Change { message, .. }) => pgoutput::message(message),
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
