//! The binary encoding of BSON documents.

use super::{Bson, DEPTH_MAX, Decimal128, Document};

/// The legacy binary subtype, which stores its length twice.
const OLD_BINARY: u8 = 2;

impl Document {
    /// Decodes exactly one document. Returns `None` if it is malformed or has trailing bytes.
    pub fn decode(bytes: &[u8]) -> Option<Document> {
        let mut input = Input(bytes);
        input.document(0).filter(|_| input.0.is_empty())
    }

    /// Encodes the document. Returns `None` if a name or regular expression contains a NUL byte,
    /// which would terminate it early.
    pub fn encode(&self) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        write_document(&mut out, self).map(|()| out)
    }
}

/// The remaining input bytes.
struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn fixed<const BYTES: usize>(&mut self) -> Option<[u8; BYTES]> {
        self.0.split_off(..BYTES)?.try_into().ok()
    }

    fn length(&mut self) -> Option<usize> {
        i32::from_le_bytes(self.fixed()?).try_into().ok()
    }

    /// Reads `length` bytes and strips the NUL terminator.
    fn terminated(&mut self, length: usize) -> Option<&'a [u8]> {
        self.0.split_off(..length)?.strip_suffix(&[0])
    }

    fn name(&mut self) -> Option<String> {
        let length = memchr::memchr(0, self.0)? + 1;
        Some(String::from_utf8_lossy(self.terminated(length)?).into_owned())
    }

    fn string(&mut self) -> Option<String> {
        let length = self.length()?;
        Some(String::from_utf8_lossy(self.terminated(length)?).into_owned())
    }

    fn document(&mut self, depth: usize) -> Option<Document> {
        let length = self.length()?.checked_sub(4).filter(|_| depth < DEPTH_MAX)?;
        let mut content = Input(self.terminated(length)?);
        let mut fields = Vec::new();
        while let Some([kind]) = content.fixed() {
            fields.push((content.name()?, content.value(kind, depth + 1)?));
        }
        Some(Document(fields))
    }

    fn value(&mut self, kind: u8, depth: usize) -> Option<Bson> {
        match kind {
            0x03 => self.document(depth).map(Bson::Document),
            0x04 => {
                let items = self.document(depth)?.0.into_iter().map(|(_, item)| item);
                Some(Bson::Array(items.collect()))
            }
            0x0f => {
                self.length()?;
                Some(Bson::CodeWithScope(self.string()?, self.document(depth)?))
            }
            _ => self.scalar(kind),
        }
    }

    fn scalar(&mut self, kind: u8) -> Option<Bson> {
        Some(match kind {
            0x01 => Bson::Double(f64::from_le_bytes(self.fixed()?)),
            0x02 => Bson::String(self.string()?),
            0x05 => {
                let length = self.length()?;
                let [subtype] = self.fixed()?;
                let skipped = if subtype == OLD_BINARY { 4 } else { 0 };
                Bson::Binary(subtype, self.0.split_off(..length)?.get(skipped..)?.to_vec())
            }
            0x06 => Bson::Undefined,
            0x07 => Bson::ObjectId(self.fixed()?),
            0x08 => Bson::Boolean(self.fixed()? != [0]),
            0x09 => Bson::Date(i64::from_le_bytes(self.fixed()?)),
            0x0a => Bson::Null,
            0x0b => Bson::Regex(self.name()?, self.name()?),
            0x0c => Bson::Pointer(self.string()?, self.fixed()?),
            0x0d => Bson::Code(self.string()?),
            0x0e => Bson::Symbol(self.string()?),
            0x10 => Bson::Int32(i32::from_le_bytes(self.fixed()?)),
            0x11 => {
                let increment = u32::from_le_bytes(self.fixed()?);
                Bson::Timestamp(u32::from_le_bytes(self.fixed()?), increment)
            }
            0x12 => Bson::Int64(i64::from_le_bytes(self.fixed()?)),
            0x13 => Bson::Decimal(Decimal128(u128::from_le_bytes(self.fixed()?))),
            0x7f => Bson::MaxKey,
            0xff => Bson::MinKey,
            _ => return None,
        })
    }
}

fn kind(value: &Bson) -> u8 {
    match value {
        Bson::Double(_) => 0x01,
        Bson::String(_) => 0x02,
        Bson::Document(_) => 0x03,
        Bson::Array(_) => 0x04,
        Bson::Binary(..) => 0x05,
        Bson::Undefined => 0x06,
        Bson::ObjectId(_) => 0x07,
        Bson::Boolean(_) => 0x08,
        Bson::Date(_) => 0x09,
        Bson::Null => 0x0a,
        Bson::Regex(..) => 0x0b,
        Bson::Pointer(..) => 0x0c,
        Bson::Code(_) => 0x0d,
        Bson::Symbol(_) => 0x0e,
        Bson::CodeWithScope(..) => 0x0f,
        Bson::Int32(_) => 0x10,
        Bson::Timestamp(..) => 0x11,
        Bson::Int64(_) => 0x12,
        Bson::Decimal(_) => 0x13,
        Bson::MaxKey => 0x7f,
        Bson::MinKey => 0xff,
    }
}

fn write_document(out: &mut Vec<u8>, document: &Document) -> Option<()> {
    with_length(out, |out| {
        document.0.iter().try_for_each(|(name, value)| write_field(out, name, value))?;
        out.push(0);
        Some(())
    })
}

fn write_field(out: &mut Vec<u8>, name: &str, value: &Bson) -> Option<()> {
    out.push(kind(value));
    write_name(out, name)?;
    match value {
        Bson::Double(number) => out.extend(number.to_le_bytes()),
        Bson::String(text) | Bson::Code(text) | Bson::Symbol(text) => write_string(out, text),
        Bson::Document(document) => write_document(out, document)?,
        Bson::Array(items) => with_length(out, |out| {
            for (index, item) in items.iter().enumerate() {
                write_field(out, &index.to_string(), item)?;
            }
            out.push(0);
            Some(())
        })?,
        Bson::Binary(subtype, bytes) => {
            let inner = if *subtype == OLD_BINARY { &length(bytes.len())[..] } else { &[] };
            out.extend(length(inner.len() + bytes.len()));
            out.push(*subtype);
            out.extend(inner);
            out.extend(bytes);
        }
        Bson::ObjectId(id) => out.extend(id),
        Bson::Boolean(flag) => out.push(u8::from(*flag)),
        Bson::Date(number) | Bson::Int64(number) => out.extend(number.to_le_bytes()),
        Bson::Regex(pattern, options) => write_name(out, pattern).and(write_name(out, options))?,
        Bson::Pointer(namespace, id) => {
            write_string(out, namespace);
            out.extend(id);
        }
        Bson::CodeWithScope(code, scope) => with_length(out, |out| {
            write_string(out, code);
            write_document(out, scope)
        })?,
        Bson::Int32(number) => out.extend(number.to_le_bytes()),
        Bson::Timestamp(seconds, increment) => {
            out.extend(increment.to_le_bytes());
            out.extend(seconds.to_le_bytes());
        }
        Bson::Decimal(decimal) => out.extend(decimal.0.to_le_bytes()),
        Bson::Undefined | Bson::Null | Bson::MinKey | Bson::MaxKey => {}
    }
    Some(())
}

/// Writes content with a length prefix that includes the prefix itself.
fn with_length(out: &mut Vec<u8>, write: impl Fn(&mut Vec<u8>) -> Option<()>) -> Option<()> {
    let start = out.len();
    out.extend([0; 4]);
    write(out)?;
    let written = length(out.len() - start);
    out[start..start + 4].copy_from_slice(&written);
    Some(())
}

fn write_name(out: &mut Vec<u8>, name: &str) -> Option<()> {
    out.extend(name.as_bytes());
    out.push(0);
    (!name.contains('\0')).then_some(())
}

fn write_string(out: &mut Vec<u8>, text: &str) {
    out.extend(length(text.len() + 1));
    out.extend(text.as_bytes());
    out.push(0);
}

fn length(bytes: usize) -> [u8; 4] {
    (bytes as u32).to_le_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_and_endlessly_nested_bytes_are_rejected() {
        let document = Document::parse("{a: ['x', /y/i, {b: 1.5}], c: NumberLong(1)}");
        let bytes = document.expect("valid").encode().expect("the document has no NUL bytes");
        for index in 0..bytes.len() {
            assert_eq!(Document::decode(&bytes[..index]), None, "{index}");
            for byte in [0, 2, 5, 0x7f, 0xff] {
                let mut damaged = bytes.clone();
                damaged[index] = byte;
                let is_same = Document::decode(&damaged) == Document::decode(&bytes);
                assert!(index > 3 || is_same == (damaged == bytes), "{index} {byte}");
            }
        }
        let deep =
            (0..DEPTH_MAX).fold(Document::default(), |inner, _| Document::from_field("a", inner));
        assert_eq!(Document::decode(&deep.encode().expect("the document has no NUL bytes")), None);
        assert_eq!(Document::from_field("a\0", 1).encode(), None);
    }
}
