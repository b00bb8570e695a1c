//! Formats distinguished names according to RFC 2253, as Java does.

use ottla_java::hex::to_hex;

use super::der::{Element, Elements, OBJECT_ID, SEQUENCE, dotted, within};

const UTF8_STRING: u8 = 0x0c;
const PRINTABLE_STRING: u8 = 0x13;
const TELETEX_STRING: u8 = 0x14;
const IA5_STRING: u8 = 0x16;
const UNIVERSAL_STRING: u8 = 0x1c;
const BMP_STRING: u8 = 0x1e;

/// Formats a DER-encoded name as comma-separated components in reverse order.
pub(super) fn text(name: &[u8]) -> String {
    let mut parts: Vec<String> = within(name, SEQUENCE).into_iter().flatten().map(part).collect();
    parts.reverse();
    parts.join(",")
}

/// Returns the last common name.
pub(super) fn common_name(name: &[u8]) -> Option<String> {
    const COMMON_NAME: [u8; 3] = [0x55, 4, 3];
    let attributes = within(name, SEQUENCE)?.flat_map(|part| Elements(part.content));
    let values = attributes.filter_map(|attribute| {
        let mut fields = Elements(attribute.content);
        fields.expect(OBJECT_ID).filter(|id| *id == COMMON_NAME)?;
        string(fields.next()?)
    });
    values.last()
}

/// Formats a relative distinguished name, which usually has a single attribute.
fn part(part: Element<'_>) -> String {
    let attributes = Elements(part.content).filter_map(|attribute| {
        let mut fields = Elements(attribute.content);
        let object_id = dotted(fields.expect(OBJECT_ID)?);
        let value = fields.next()?;
        Some(match (keyword(&object_id), string(value)) {
            (Some(keyword), Some(text)) => format!("{keyword}={}", escaped(&text)),
            (keyword, _) => format!("{}=#{}", keyword.unwrap_or(&object_id), to_hex(value.whole)),
        })
    });
    attributes.collect::<Vec<_>>().join("+")
}

/// Returns an attribute's RFC 2253 keyword, if it has one.
fn keyword(object_id: &str) -> Option<&'static str> {
    Some(match object_id {
        "2.5.4.3" => "CN",
        "2.5.4.6" => "C",
        "2.5.4.7" => "L",
        "2.5.4.8" => "ST",
        "2.5.4.9" => "STREET",
        "2.5.4.10" => "O",
        "2.5.4.11" => "OU",
        "0.9.2342.19200300.100.1.1" => "UID",
        "0.9.2342.19200300.100.1.25" => "DC",
        _ => return None,
    })
}

fn string(value: Element<'_>) -> Option<String> {
    let bytes = value.content;
    let wide = |size: usize| -> Vec<u32> {
        let units = bytes.chunks(size);
        units.map(|unit| unit.iter().fold(0, |code, byte| code << 8 | u32::from(*byte))).collect()
    };
    match value.tag {
        UTF8_STRING | PRINTABLE_STRING | IA5_STRING => {
            Some(String::from_utf8_lossy(bytes).into_owned())
        }
        TELETEX_STRING => Some(bytes.iter().map(|byte| char::from(*byte)).collect()),
        BMP_STRING => {
            let units: Vec<u16> =
                wide(2).into_iter().filter_map(|unit| unit.try_into().ok()).collect();
            Some(String::from_utf16_lossy(&units))
        }
        UNIVERSAL_STRING => wide(4).into_iter().map(char::from_u32).collect(),
        _ => None,
    }
}

fn escaped(text: &str) -> String {
    let spaces_before = text.len() - text.trim_start_matches([' ', '\r']).len();
    let spaces_after = text.trim_end_matches([' ', '\r']).len();
    let mut escaped = String::new();
    for (position, letter) in text.char_indices() {
        if letter == '\0' {
            escaped.push_str("\\00");
            continue;
        }
        let is_outer = position < spaces_before || position >= spaces_after;
        if is_outer || ",=+<>#;\"\\".contains(letter) {
            escaped.push('\\');
        }
        escaped.push(letter);
    }
    escaped
}
