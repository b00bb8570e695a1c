//! Tracks messages whose records Kafka has not acknowledged yet. Their MQTT acknowledgments are
//! held back, so the server retains them. Performs no I/O.

use std::collections::VecDeque;

use super::packet::{self, AckKind, Message};

/// The total size of held messages at which reading pauses.
const HELD_BYTES_MAX: usize = 16 * 1024 * 1024;

struct PendingMessage {
    /// The number of records that must be written before the acknowledgment: this message's record
    /// and all earlier records.
    records: i64,
    bytes: usize,
    /// The pending acknowledgment; `None` for QoS 0, or once the message's connection has closed.
    ack: Option<(AckKind, u16)>,
}

/// The held messages in arrival order, which is the order in which MQTT requires them to be
/// acknowledged.
pub struct PendingAcks {
    messages: VecDeque<PendingMessage>,
    messages_max: usize,
    bytes: usize,
    /// The number of records since the task started.
    records: i64,
}

impl PendingAcks {
    pub fn new(messages_max: usize) -> PendingAcks {
        PendingAcks { messages: VecDeque::new(), messages_max, bytes: 0, records: 0 }
    }

    /// True while another message may be read.
    pub fn has_capacity(&self) -> bool {
        self.messages.len() < self.messages_max && self.bytes < HELD_BYTES_MAX
    }

    /// Returns whether the server resent a message whose acknowledgment is being held. A second
    /// acknowledgment could be mistaken for that of a later message with the same packet ID.
    pub fn is_redelivery(&self, message: &Message) -> bool {
        let has_id = |held: &PendingMessage| held.ack.is_some_and(|(_, id)| id == message.id);
        message.is_duplicate && self.messages.iter().any(has_id)
    }

    /// Holds a message, which may or may not have a record. Returns the sequence number of the
    /// latest record, starting at 1.
    pub fn hold(&mut self, message: &Message, has_record: bool) -> i64 {
        let ack = match message.qos {
            0 => None,
            1 => Some((AckKind::Acknowledged, message.id)),
            _ => Some((AckKind::Received, message.id)),
        };
        let bytes = message.topic.len() + message.payload.len();
        self.bytes += bytes;
        self.records += i64::from(has_record);
        self.messages.push_back(PendingMessage { records: self.records, bytes, ack });
        self.records
    }

    /// Appends the acknowledgments that are due once the first `written` records are in Kafka.
    pub fn ack(&mut self, written: i64, out: &mut Vec<u8>) {
        while let Some(held) = self.messages.pop_front_if(|held| held.records <= written) {
            self.bytes -= held.bytes;
            if let Some((step, id)) = held.ack {
                packet::ack(out, step, id);
            }
        }
    }

    /// Drops all pending acknowledgments. The server will either resend these messages, or has lost
    /// them and will reuse their packet IDs.
    pub fn disconnected(&mut self) {
        self.messages.iter_mut().for_each(|held| held.ack = None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_acknowledged_after_their_records_on_the_same_connection() {
        let message = |qos, id| Message { qos, id, is_duplicate: true, ..Message::default() };
        let acks = |pending_acks: &mut PendingAcks, written| {
            let mut out = Vec::new();
            pending_acks.ack(written, &mut out);
            out
        };
        let mut pending_acks = PendingAcks::new(4);
        for (qos, id, has_record) in [(1, 7, true), (0, 0, true), (2, 8, false), (1, 9, true)] {
            assert!(pending_acks.has_capacity() && !pending_acks.is_redelivery(&message(qos, id)));
            pending_acks.hold(&message(qos, id), has_record);
        }
        assert!(!pending_acks.has_capacity() && pending_acks.is_redelivery(&message(1, 9)));
        assert!(acks(&mut pending_acks, 0).is_empty());
        assert_eq!(acks(&mut pending_acks, 1), [0x40, 2, 0, 7]);
        assert_eq!(acks(&mut pending_acks, 2), [0x50, 2, 0, 8]);
        pending_acks.disconnected();
        assert!(!pending_acks.is_redelivery(&message(1, 9)));
        let large = Message { payload: vec![0; HELD_BYTES_MAX].into(), ..message(1, 9) };
        assert_eq!(pending_acks.hold(&large, true), 4);
        assert!(acks(&mut pending_acks, 3).is_empty() && !pending_acks.has_capacity());
        assert_eq!(acks(&mut pending_acks, 4), [0x40, 2, 0, 9]);
        assert!(pending_acks.has_capacity());
    }
}
