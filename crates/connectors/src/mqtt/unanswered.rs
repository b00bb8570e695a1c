//! Pure. Messages whose records the brokers do not have yet. The server hears of none of them, so it keeps them.

use std::collections::VecDeque;

use super::packet::{self, Message, Step};

/// Bytes of held messages from which on no more are read.
const HELD_BYTES_MAX: usize = 16 * 1024 * 1024;

struct Held {
    /// Records that must be written before the answer: the message's own, and all before it.
    records: i64,
    bytes: usize,
    /// `None` for QoS 0, and once the connection that brought the message has ended.
    answer: Option<(Step, u16)>,
}

/// Messages in the order of their arrival, which MQTT demands of their answers too.
pub struct Unanswered {
    messages: VecDeque<Held>,
    messages_max: usize,
    bytes: usize,
    /// Records since the task's start.
    records: i64,
}

impl Unanswered {
    pub fn new(messages_max: usize) -> Unanswered {
        Unanswered { messages: VecDeque::new(), messages_max, bytes: 0, records: 0 }
    }

    /// True while another message may be read.
    pub fn has_room(&self) -> bool {
        self.messages.len() < self.messages_max && self.bytes < HELD_BYTES_MAX
    }

    /// True for a message that the server repeats while its answer is held back. A second answer could be taken for that
    /// to a later message with the same packet id.
    pub fn is_repeated(&self, message: &Message) -> bool {
        let has_id = |held: &Held| held.answer.is_some_and(|(_, id)| id == message.id);
        message.is_duplicate && self.messages.iter().any(has_id)
    }

    /// Holds a message, with or without a record of its own. Returns the number of the last record, counted from 1.
    pub fn hold(&mut self, message: &Message, has_record: bool) -> i64 {
        let answer = match message.qos {
            0 => None,
            1 => Some((Step::Acknowledged, message.id)),
            _ => Some((Step::Received, message.id)),
        };
        let bytes = message.topic.len() + message.payload.len();
        self.bytes += bytes;
        self.records += i64::from(has_record);
        self.messages.push_back(Held { records: self.records, bytes, answer });
        self.records
    }

    /// Appends the answers that are due once the brokers have the first `written` records.
    pub fn answer(&mut self, written: i64, out: &mut Vec<u8>) {
        while let Some(held) = self.messages.pop_front_if(|held| held.records <= written) {
            self.bytes -= held.bytes;
            if let Some((step, id)) = held.answer {
                packet::step(out, step, id);
            }
        }
    }

    /// Drops all answers. The server sends these messages again, or has lost them and gives their packet ids to others.
    pub fn disconnected(&mut self) {
        self.messages.iter_mut().for_each(|held| held.answer = None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_answered_behind_their_records_and_on_their_own_connection() {
        let message = |qos, id| Message { qos, id, is_duplicate: true, ..Message::default() };
        let answers = |unanswered: &mut Unanswered, written| {
            let mut out = Vec::new();
            unanswered.answer(written, &mut out);
            out
        };
        let mut unanswered = Unanswered::new(4);
        for (qos, id, has_record) in [(1, 7, true), (0, 0, true), (2, 8, false), (1, 9, true)] {
            assert!(unanswered.has_room() && !unanswered.is_repeated(&message(qos, id)));
            unanswered.hold(&message(qos, id), has_record);
        }
        assert!(!unanswered.has_room() && unanswered.is_repeated(&message(1, 9)));
        assert!(answers(&mut unanswered, 0).is_empty());
        assert_eq!(answers(&mut unanswered, 1), [0x40, 2, 0, 7]);
        assert_eq!(answers(&mut unanswered, 2), [0x50, 2, 0, 8]);
        unanswered.disconnected();
        assert!(!unanswered.is_repeated(&message(1, 9)));
        let large = Message { payload: vec![0; HELD_BYTES_MAX].into(), ..message(1, 9) };
        assert_eq!(unanswered.hold(&large, true), 4);
        assert!(answers(&mut unanswered, 3).is_empty() && !unanswered.has_room());
        assert_eq!(answers(&mut unanswered, 4), [0x40, 2, 0, 9]);
        assert!(unanswered.has_room());
    }
}
