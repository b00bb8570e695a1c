//! Record data inside a message, either in memory or as a placeholder that is filled at send time.

use bytes::Bytes;

/// The content of a `records` field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Records {
    /// The batches themselves.
    Bytes(Bytes),
    /// A placeholder that the sender fills with batches, for example using `sendfile`.
    Slot {
        /// An index, defined by the sender, that identifies the data.
        index: u32,
        /// The length of the data in bytes.
        len: u32,
    },
}

impl Records {
    /// Returns the length in bytes.
    pub fn len(&self) -> usize {
        match self {
            Records::Bytes(bytes) => bytes.len(),
            Records::Slot { len, .. } => *len as usize,
        }
    }

    /// Returns whether the length is zero.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the batches, or `None` for a slot.
    pub fn bytes(&self) -> Option<&Bytes> {
        match self {
            Records::Bytes(bytes) => Some(bytes),
            Records::Slot { .. } => None,
        }
    }
}

impl From<Bytes> for Records {
    fn from(bytes: Bytes) -> Self {
        Records::Bytes(bytes)
    }
}
