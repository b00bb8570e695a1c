//! Limits the memory used to decode a single key or value.
//!
//! A small input can expand enormously: one byte of Avro can select a long enum symbol, and `{}`
//! can represent a record with thousands of null fields. Decoders therefore count the bytes that
//! they produce, not the bytes that they read.
//!
//! For Avro, the [`Reader`](crate::schema::avro::binary::Reader) enforces the limit.

mod mismatch;
mod protobuf;

pub use self::mismatch::{Checked, Mismatch};
pub use self::protobuf::decode_message;

/// The decoded size allowed for any record.
const BASE_BYTES: usize = 64 << 20;

/// The additional decoded bytes allowed per input byte.
const BYTES_PER_INPUT_BYTE: usize = 4;

/// The upper bound on the decoded size, regardless of the input size.
const BYTES_MAX: usize = 256 << 20;

/// The bytes charged per value, including nulls and containers, in addition to any string or binary
/// content.
pub const VALUE_BYTES: usize = 32;

/// Data that decodes to more than its [`Budget`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the data decodes to more than {limit_mib} MiB; split it into smaller records")]
pub struct TooLarge {
    limit_mib: usize,
}

impl From<TooLarge> for String {
    fn from(error: TooLarge) -> Self {
        error.to_string()
    }
}

/// The bytes that a decoder may still produce.
#[derive(Clone, Debug)]
pub struct Budget {
    left: usize,
    limit: usize,
}

impl Budget {
    /// Returns the budget for encoded data of this length.
    #[must_use]
    #[inline]
    pub fn for_input(length: usize) -> Self {
        let limit =
            length.saturating_mul(BYTES_PER_INPUT_BYTE).saturating_add(BASE_BYTES).min(BYTES_MAX);
        Self { left: limit, limit }
    }

    /// Checks that a JSON document can be parsed within the limit, and returns the budget for
    /// converting the parsed value.
    ///
    /// # Errors
    /// Fails if the document has too many values.
    pub fn for_json(text: &[u8]) -> Result<Self, TooLarge> {
        let budget = Self::for_input(text.len());
        // A value and its separator take at least two bytes, so a short document cannot exceed the
        // limit.
        if text.len().saturating_mul(VALUE_BYTES / 2 + 1) > budget.limit {
            let mut parsing = budget.clone();
            parsing.spend(text.len())?;
            parsing.spend_values(count_json_values(text))?;
        }
        Ok(budget)
    }

    /// Returns an unlimited budget, for data that has already been checked.
    #[must_use]
    pub fn unlimited() -> Self {
        Self { left: usize::MAX, limit: usize::MAX }
    }

    /// Charges for string or binary content before it is copied.
    ///
    /// # Errors
    /// The budget is exceeded.
    #[inline]
    pub fn spend(&mut self, bytes: usize) -> Result<(), TooLarge> {
        let left = self.left.checked_sub(bytes);
        self.left = left.ok_or(TooLarge { limit_mib: self.limit >> 20 })?;
        Ok(())
    }

    /// Charges for values before they are created.
    ///
    /// # Errors
    /// The budget is exceeded.
    pub fn spend_values(&mut self, count: usize) -> Result<(), TooLarge> {
        self.spend(count.saturating_mul(VALUE_BYTES))
    }
}

/// Counts the values and member names in a JSON document.
fn count_json_values(text: &[u8]) -> usize {
    let mut count = 1;
    let mut is_in_string = false;
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' if is_in_string => {
                bytes.next();
            }
            b',' | b':' | b'[' | b'{' if !is_in_string => count += 1,
            _ => {}
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_limited_by_its_values_and_not_by_its_strings() {
        let values = "0,".repeat(3_000_000);
        assert!(Budget::for_json(format!(r#"["\"{values}"]"#).as_bytes()).is_ok());
        let error = Budget::for_json(format!("[{values}0]").as_bytes()).unwrap_err();
        let expected = "the data decodes to more than 86 MiB; split it into smaller records";
        assert_eq!(error.to_string(), expected);
    }
}
