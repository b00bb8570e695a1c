//! Encodes and decodes the MQTT 3.1.1 packets that a client sends and receives. Performs no I/O.

use bytes::{Buf as _, Bytes, BytesMut};

/// The maximum size of a buffered packet. The payload of a larger packet is skipped.
pub const PACKET_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The maximum length of a topic, filter, client ID, username or password.
pub const TEXT_BYTES_MAX: usize = u16::MAX as usize;
/// The largest payload that fits in a packet regardless of the topic.
pub const PAYLOAD_BYTES_MAX: usize = (1 << 28) - 1 - BEFORE_PAYLOAD_BYTES_MAX;
/// The maximum size of the length-prefixed topic plus the packet ID.
const BEFORE_PAYLOAD_BYTES_MAX: usize = 2 + TEXT_BYTES_MAX + 2;

pub const PINGREQ: [u8; 2] = [0xc0, 0];
const CONNECT: u8 = 0x10;
const CONNACK: u8 = 0x20;
const PUBLISH: u8 = 0x30;
const SUBSCRIBE: u8 = 0x82;
const SUBACK: u8 = 0x90;
const UNSUBSCRIBE: u8 = 0xa2;
const UNSUBACK: u8 = 0xb0;
const PINGRESP: u8 = 0xd0;

/// An acknowledgment packet, identified by its first byte. QoS 1 uses PUBACK, and QoS 2 uses the
/// other three.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckKind {
    /// PUBACK
    Acknowledged = 0x40,
    /// PUBREC
    Received = 0x50,
    /// PUBREL
    Released = 0x62,
    /// PUBCOMP
    Completed = 0x70,
}

/// PUBLISH packet contents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    pub topic: String,
    pub payload: Bytes,
    pub qos: u8,
    /// The packet ID; 0 for QoS 0.
    pub id: u16,
    pub is_retained: bool,
    pub is_duplicate: bool,
}

/// A packet received from the server.
#[derive(Debug, PartialEq, Eq)]
pub enum Packet {
    /// CONNACK; code 0 accepts the connection.
    Connected {
        has_session: bool,
        code: u8,
    },
    Publish(Message),
    /// A PUBLISH larger than [`PACKET_BYTES_MAX`], without its payload.
    Oversized(Message),
    /// An acknowledgment, with the message's packet ID.
    Ack(AckKind, u16),
    /// SUBACK: the granted QoS for each filter, or 0x80 for a failure.
    Subscribed(Vec<u8>),
    Unsubscribed,
    Pong,
}

/// The received bytes are not a valid server packet.
#[derive(Debug, PartialEq, Eq)]
pub struct Malformed;

/// Appends a CONNECT. If the user is empty, no credentials are sent.
pub fn connect(
    out: &mut Vec<u8>,
    client_id: &str,
    user: &str,
    password: &str,
    is_clean: bool,
    keep_alive_seconds: u16,
) {
    let has_user = !user.is_empty();
    let has_password = has_user && !password.is_empty();
    let flags =
        (u8::from(has_user) << 7) | (u8::from(has_password) << 6) | (u8::from(is_clean) << 1);
    let mut body = b"\0\x04MQTT\x04".to_vec();
    body.push(flags);
    body.extend(keep_alive_seconds.to_be_bytes());
    for (value, is_sent) in [(client_id, true), (user, has_user), (password, has_password)] {
        if is_sent {
            text(&mut body, value);
        }
    }
    packet(out, CONNECT, &body, &[]);
}

/// Appends a SUBSCRIBE with packet ID 1.
pub fn subscribe(out: &mut Vec<u8>, filters: &[String], qos: u8) {
    let mut body = vec![0, 1];
    for filter in filters {
        text(&mut body, filter);
        body.push(qos);
    }
    packet(out, SUBSCRIBE, &body, &[]);
}

/// Appends an UNSUBSCRIBE with packet ID 2.
pub fn unsubscribe(out: &mut Vec<u8>, filters: &[String]) {
    let mut body = vec![0, 2];
    filters.iter().for_each(|filter| text(&mut body, filter));
    packet(out, UNSUBSCRIBE, &body, &[]);
}

/// Appends a PUBLISH.
pub fn publish(out: &mut Vec<u8>, message: &Message) {
    let flags =
        (u8::from(message.is_duplicate) << 3) | (message.qos << 1) | u8::from(message.is_retained);
    let mut body = Vec::new();
    text(&mut body, &message.topic);
    if message.qos > 0 {
        body.extend(message.id.to_be_bytes());
    }
    packet(out, PUBLISH | flags, &body, &message.payload);
}

/// Appends an acknowledgment for the given packet ID.
pub fn ack(out: &mut Vec<u8>, step: AckKind, id: u16) {
    packet(out, step as u8, &id.to_be_bytes(), &[]);
}

fn text(out: &mut Vec<u8>, text: &str) {
    let size =
        u16::try_from(text.len()).expect("settings and topics are checked against TEXT_BYTES_MAX");
    out.extend(size.to_be_bytes());
    out.extend_from_slice(text.as_bytes());
}

fn packet(out: &mut Vec<u8>, first: u8, body: &[u8], payload: &[u8]) {
    out.push(first);
    let mut size = body.len() + payload.len();
    while size >= 0x80 {
        out.push((size as u8) | 0x80);
        size >>= 7;
    }
    out.push(size as u8);
    out.extend_from_slice(body);
    out.extend_from_slice(payload);
}

/// Received bytes that have not been decoded yet.
#[derive(Debug, Default)]
pub struct Decoder {
    pub buffer: BytesMut,
    /// Remaining bytes of an oversized packet.
    bytes_to_skip: usize,
}

impl Decoder {
    /// Removes and decodes the first packet in the buffer. Returns `None` if it is incomplete.
    ///
    /// # Errors
    /// Fails if the bytes are not a valid server packet.
    pub fn decode(&mut self) -> Result<Option<Packet>, Malformed> {
        let skipped = self.bytes_to_skip.min(self.buffer.len());
        self.buffer.advance(skipped);
        self.bytes_to_skip -= skipped;
        let Some((head, size)) = sizes(&self.buffer)? else { return Ok(None) };
        let kept = if size > PACKET_BYTES_MAX { BEFORE_PAYLOAD_BYTES_MAX } else { size };
        if self.buffer.len() < head + kept {
            return Ok(None);
        }
        let first = self.buffer[0];
        let body = self.buffer.split_to(head + kept).freeze().slice(head..);
        self.bytes_to_skip = size - kept;
        let steps =
            [AckKind::Acknowledged, AckKind::Received, AckKind::Released, AckKind::Completed];
        Ok(Some(match (first, &body[..]) {
            _ if first & 0xf0 == PUBLISH => {
                let message = message(first, &body).ok_or(Malformed)?;
                if kept < size {
                    Packet::Oversized(Message { payload: Bytes::new(), ..message })
                } else {
                    Packet::Publish(message)
                }
            }
            (CONNACK, &[flags, code]) => Packet::Connected { has_session: flags & 1 == 1, code },
            (SUBACK, [_, _, granted @ ..]) => Packet::Subscribed(granted.to_vec()),
            (UNSUBACK, [_, _]) => Packet::Unsubscribed,
            (PINGRESP, []) => Packet::Pong,
            (_, &[high, low]) => {
                let step = steps.into_iter().find(|step| *step as u8 == first).ok_or(Malformed)?;
                Packet::Ack(step, u16::from_be_bytes([high, low]))
            }
            _ => return Err(Malformed),
        }))
    }
}

/// Returns the first packet's fixed header size and remaining length.
fn sizes(bytes: &[u8]) -> Result<Option<(usize, usize)>, Malformed> {
    let mut size = 0;
    for index in 0..4 {
        let Some(byte) = bytes.get(1 + index) else { return Ok(None) };
        size |= usize::from(byte & 0x7f) << (7 * index);
        if byte & 0x80 == 0 {
            return Ok(Some((2 + index, size)));
        }
    }
    Err(Malformed)
}

fn message(first: u8, body: &Bytes) -> Option<Message> {
    let qos = Some((first >> 1) & 3).filter(|qos| *qos < 3)?;
    let (size, rest) = body.split_first_chunk::<2>()?;
    let (topic, rest) = rest.split_at_checked(usize::from(u16::from_be_bytes(*size)))?;
    let (id, payload) = if qos > 0 { rest.split_first_chunk::<2>()? } else { (&[0, 0], rest) };
    Some(Message {
        topic: String::from_utf8_lossy(topic).into_owned(),
        payload: body.slice(body.len() - payload.len()..),
        qos,
        id: u16::from_be_bytes(*id),
        is_retained: first & 1 != 0,
        is_duplicate: first & 8 != 0,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(bytes: &[u8], piece_bytes: usize) -> Result<Vec<Packet>, Malformed> {
        let mut decoder = Decoder::default();
        let mut packets = Vec::new();
        for piece in bytes.chunks(piece_bytes) {
            decoder.buffer.extend_from_slice(piece);
            while let Some(packet) = decoder.decode()? {
                packets.push(packet);
            }
            assert!(decoder.buffer.len() <= piece_bytes + BEFORE_PAYLOAD_BYTES_MAX);
        }
        Ok(packets)
    }

    fn sample(payload_bytes: usize) -> Message {
        let topic = "a/b".to_owned();
        let payload = vec![7; payload_bytes].into();
        Message { topic, payload, qos: 2, id: 258, is_retained: true, is_duplicate: true }
    }

    #[test]
    fn packets_are_decoded_across_any_split() {
        let mut bytes = vec![CONNACK, 2, 1, 0];
        publish(&mut bytes, &sample(200));
        assert_eq!(bytes[4..14], [0x3d, 0xcf, 1, 0, 3, b'a', b'/', b'b', 1, 2]);
        ack(&mut bytes, AckKind::Released, 258);
        let connected = Packet::Connected { has_session: true, code: 0 };
        let expected =
            vec![connected, Packet::Publish(sample(200)), Packet::Ack(AckKind::Released, 258)];
        assert_eq!(decode(&bytes, 1), Ok(expected));
    }

    #[test]
    fn oversized_payloads_are_skipped_without_being_kept() {
        let mut bytes = Vec::new();
        publish(&mut bytes, &sample(PACKET_BYTES_MAX));
        bytes.extend([PINGRESP, 0]);
        assert_eq!(decode(&bytes, 50_000), Ok(vec![Packet::Oversized(sample(0)), Packet::Pong]));
    }

    #[test]
    fn other_protocols_are_malformed() {
        let cases: [&[u8]; 5] = [
            &[0x30, 0xff, 0xff, 0xff, 0xff],
            &[0x30, 2, 0, 9],
            &[0x36, 5, 0, 1, b'a', 0, 1],
            &[0x32, 3, 0, 1, b'a'],
            &[0x15, 2, 0, 0],
        ];
        for bytes in cases {
            assert_eq!(decode(bytes, 1), Err(Malformed), "{bytes:?}");
        }
    }
}
