//! Entry point for fuzzing the MQTT decoder.

use crate::mqtt::packet::Decoder;

/// Decodes MQTT packets that arrive in chunks of this size. Returns the packets as text, or `None`
/// if any is malformed.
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
