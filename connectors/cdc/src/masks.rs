//! Column masking and truncation, configured by Debezium's `column.mask.*` and `column.truncate.*`
//! settings. Performs no I/O.

use md5::{Digest as _, Md5};
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Properties, invalid};
use ottla_connect_api::data::{Schema, SchemaType, Value};
use ottla_connectors_common::hex::to_hex;
use sha1::Sha1;
use sha2::{Sha256, Sha384, Sha512};

use crate::filters::NamePatterns;

/// A transformation of a column's values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mask {
    /// Replaces every value with this many asterisks.
    Asterisks(usize),
    Hash(Hash),
    /// Truncates values to this many characters or bytes.
    Truncate(usize),
}

/// A hash of a salt followed by the value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hash {
    algorithm: Algorithm,
    salt: String,
    /// Whether the string is hashed in Java's serialization format, as in version 1 of the setting.
    is_java_object: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Algorithm {
    Md5,
    Sha1,
    Sha256,
    Sha384,
    Sha512,
}

impl Algorithm {
    fn from_name(name: &str) -> Option<Algorithm> {
        Some(match name.to_ascii_uppercase().as_str() {
            "MD5" => Algorithm::Md5,
            "SHA" | "SHA1" | "SHA-1" => Algorithm::Sha1,
            "SHA-256" => Algorithm::Sha256,
            "SHA-384" => Algorithm::Sha384,
            "SHA-512" => Algorithm::Sha512,
            _ => return None,
        })
    }

    fn digest(self, data: &[u8]) -> Vec<u8> {
        match self {
            Algorithm::Md5 => Md5::digest(data).to_vec(),
            Algorithm::Sha1 => Sha1::digest(data).to_vec(),
            Algorithm::Sha256 => Sha256::digest(data).to_vec(),
            Algorithm::Sha384 => Sha384::digest(data).to_vec(),
            Algorithm::Sha512 => Sha512::digest(data).to_vec(),
        }
    }
}

/// Serializes a string as Java's `ObjectOutputStream` does.
fn java_object(text: &str) -> Vec<u8> {
    let mut characters = Vec::with_capacity(text.len());
    for unit in text.encode_utf16() {
        match unit {
            1..=0x7f => characters.push(unit as u8),
            0 | 0x80..=0x7ff => {
                characters.extend([0xc0 | (unit >> 6) as u8, 0x80 | (unit & 0x3f) as u8])
            }
            _ => characters.extend([
                0xe0 | (unit >> 12) as u8,
                0x80 | (unit >> 6 & 0x3f) as u8,
                0x80 | (unit & 0x3f) as u8,
            ]),
        }
    }
    let mut object = vec![0xac, 0xed, 0, 5];
    match u16::try_from(characters.len()) {
        Ok(len) => {
            object.push(0x74);
            object.extend(len.to_be_bytes());
        }
        Err(_) => {
            object.push(0x7c);
            object.extend((characters.len() as u64).to_be_bytes());
        }
    }
    object.extend(characters);
    object
}

impl Hash {
    fn hash(&self, text: &str) -> String {
        let mut data = self.salt.clone().into_bytes();
        if self.is_java_object {
            data.extend(java_object(text))
        } else {
            data.extend(text.as_bytes())
        }
        to_hex(&self.algorithm.digest(&data))
    }
}

/// Truncates a string to `len` UTF-16 code units, which is how Java counts characters.
fn truncate(text: &str, len: usize) -> String {
    let mut units = 0;
    let is_within = |character: &char| {
        units += character.len_utf16();
        units <= len
    };
    text.chars().take_while(is_within).collect()
}

impl Mask {
    /// Returns the masked value. `length` is the column's maximum string length.
    pub fn apply(&self, value: &Value, length: Option<usize>) -> Value {
        match (self, value) {
            (Mask::Asterisks(count), _) => Value::String("*".repeat(*count)),
            (Mask::Hash(hash), Value::String(text)) => {
                Value::String(truncate(&hash.hash(text), length.unwrap_or(usize::MAX)))
            }
            (Mask::Truncate(count), Value::String(text)) => Value::String(truncate(text, *count)),
            (Mask::Truncate(count), Value::Bytes(bytes)) => {
                Value::Bytes(bytes.slice(..bytes.len().min(*count)))
            }
            (_, other) => other.clone(),
        }
    }

    /// Records in a column's schema that its values are masked or truncated.
    pub fn describe(&self, schema: &mut Schema) {
        let (name, value) = match self {
            Mask::Truncate(count) => ("truncateLength", count.to_string()),
            Mask::Asterisks(_) | Mask::Hash(_) => ("masked", "true".to_owned()),
        };
        schema.parameters.push((name.to_owned(), value));
    }
}

/// All configured masks and the columns they apply to.
#[derive(Default)]
pub struct Masks(Vec<(Mask, NamePatterns)>);

/// Returns true if `name` is a masking or truncation setting.
pub fn is_key(name: &str) -> bool {
    // A malformed name also belongs to this module.
    !matches!(mask(name, name), Ok(None))
}

/// Parses the mask from a setting name. Returns `None` for unrelated settings.
fn mask(key: &str, columns: &str) -> Result<Option<Mask>, ConnectError> {
    let to_error = |reason: &str| ConnectError::config(invalid(key, columns, reason));
    let count = |prefix: &str| {
        let count = key.strip_prefix(prefix)?.strip_suffix(".chars")?;
        Some(
            count
                .parse::<usize>()
                .map_err(|_| to_error("the length in the setting name must be a number")),
        )
    };
    if let Some(count) = count("column.mask.with.") {
        return count.map(|count| Some(Mask::Asterisks(count)));
    }
    if let Some(count) = count("column.truncate.to.") {
        return match count? {
            0 => Err(to_error("Maximum length must be positive")),
            count => Ok(Some(Mask::Truncate(count))),
        };
    }
    let Some(rest) = key.strip_prefix("column.mask.hash.") else { return Ok(None) };
    let (rest, is_java_object) = match rest.strip_prefix("v2.") {
        Some(rest) => (rest, false),
        None => (rest, true),
    };
    let (name, salt) = rest.split_once(".with.salt.").ok_or_else(|| {
        to_error("the setting name must have the form column.mask.hash.v2.ALGORITHM.with.salt.SALT")
    })?;
    let algorithm = Algorithm::from_name(name)
        .ok_or_else(|| to_error("the algorithm must be MD5, SHA-1, SHA-256, SHA-384 or SHA-512"))?;
    Ok(Some(Mask::Hash(Hash { algorithm, salt: salt.to_owned(), is_java_object })))
}

impl Masks {
    /// Reads all masking and truncation settings.
    ///
    /// # Errors
    /// Fails if a setting is invalid.
    pub fn new(properties: &Properties) -> Result<Masks, ConnectError> {
        let mut masks = Vec::new();
        for (key, columns) in properties {
            if let Some(mask) = mask(key, columns)? {
                masks.push((mask, NamePatterns::new(key, columns)?));
            }
        }
        Ok(Masks(masks))
    }

    /// Returns the patterns of the masks that hide whole values.
    pub(crate) fn hiding_patterns(&self) -> impl Iterator<Item = &NamePatterns> {
        let hiding = self.0.iter().filter(|(mask, _)| !matches!(mask, Mask::Truncate(_)));
        hiding.map(|(_, patterns)| patterns)
    }

    /// Returns true if a mask applies to a column that has these names.
    pub fn has_column(&self, names: &[String]) -> bool {
        self.0.iter().any(|(_, patterns)| names.iter().any(|name| patterns.matches(name)))
    }

    /// Returns the mask for a column that has these names and whose values have this schema.
    /// Masking takes precedence over truncation, and then an earlier name over a later name.
    ///
    /// # Errors
    /// Fails if a mask is configured for the column but its values are not strings.
    pub fn for_column(
        &self,
        names: &[String],
        schema: &Schema,
    ) -> Result<Option<&Mask>, ConnectError> {
        let matching = self.0.iter().filter_map(|(mask, patterns)| {
            Some((mask, names.iter().position(|name| patterns.matches(name))?))
        });
        let first =
            matching.min_by_key(|(mask, index)| (matches!(mask, Mask::Truncate(_)), *index));
        let Some((mask, _)) = first else { return Ok(None) };
        let column = &names[0];
        match mask {
            _ if schema.kind == SchemaType::String => Ok(Some(mask)),
            // A named bytes schema holds decimals or bit strings, which must not be truncated.
            Mask::Truncate(_) if schema.kind == SchemaType::Bytes && schema.name.is_none() => {
                Ok(Some(mask))
            }
            Mask::Truncate(_) => Ok(None),
            _ => Err(ConnectError::config(format!(
                "column {column} cannot be masked because its values are not strings: add it \
                 to column.exclude.list"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn masks(pairs: &[(&str, &str)]) -> Result<Masks, ConnectError> {
        Masks::new(
            &pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
        )
    }

    #[test]
    fn strings_are_masked_hashed_and_truncated() {
        let masks = masks(&[
            ("column.mask.with.5.chars", "public.users.email"),
            ("column.mask.hash.v2.SHA-256.with.salt.CzQMA0cB5K", "public.users.name"),
            ("column.mask.hash.MD5.with.salt.s", "public.users.old"),
            ("column.truncate.to.3.chars", r"public\.users\..*"),
        ])
        .expect("valid");
        let text = Schema::new(SchemaType::String);
        let masked = |column: &str, value: &str| {
            let mask = masks
                .for_column(&[format!("public.users.{column}")], &text)
                .expect("a text column");
            match mask.expect("a mask").apply(&Value::String(value.to_owned()), Some(20)) {
                Value::String(text) => text,
                other => panic!("{other}"),
            }
        };
        assert_eq!(masked("email", "ann@example.com"), "*****");
        assert_eq!(masked("note", "héllo"), "hél");
        assert_eq!(masked("note", "a💡b"), "a💡");
        assert_eq!(masked("name", "ann").len(), 20);
        assert_eq!(masked("old", "ann").len(), 20);
        assert_ne!(masked("name", "ann"), masked("name", "bob"));
        let bytes_mask =
            masks.for_column(&["public.users.photo".to_owned()], &Schema::new(SchemaType::Bytes));
        let photo = Value::Bytes(b"abcde"[..].into());
        let truncated = bytes_mask.expect("bytes").expect("a mask").apply(&photo, None);
        assert_eq!(truncated, Value::Bytes(b"abc"[..].into()));
        let number = Schema::new(SchemaType::Int32);
        assert!(masks.for_column(&["public.users.email".to_owned()], &number).is_err());
        assert_eq!(masks.for_column(&["public.users.id".to_owned()], &number), Ok(None));
    }

    #[test]
    fn hashes_match_java() {
        let hash = |is_java_object| Hash {
            algorithm: Algorithm::Sha256,
            salt: String::new(),
            is_java_object,
        };
        // The output of `printf abc | sha256sum`, and the same with Java's serialization header
        // prepended.
        let plain = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(hash(false).hash("abc"), plain);
        assert_eq!(java_object("aé"), [0xac, 0xed, 0, 5, 0x74, 0, 3, b'a', 0xc3, 0xa9]);
        assert_ne!(hash(true).hash("abc"), plain);
    }

    #[test]
    fn incomplete_mask_settings_are_rejected() {
        for key in [
            "column.mask.with.x.chars",
            "column.truncate.to.0.chars",
            "column.mask.hash.SHA-256",
            "column.mask.hash.v2.CRC.with.salt.s",
        ] {
            assert!(masks(&[(key, "a")]).is_err(), "{key}");
        }
        assert!(masks(&[("column.mask.with.5.chars", "a(")]).is_err());
        assert!(masks(&[("column.include.list", "a")]).expect("valid").0.is_empty());
        assert!(is_key("column.mask.with.5.chars") && !is_key("column.include.list"));
    }
}
