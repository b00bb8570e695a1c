//! Pure. Types for node IDs and epochs, so that passing one in place of another does not compile.
//!
//! Protocol messages and stored formats use plain integers. Server code wraps a value when reading
//! it from a message or from storage, and unwraps it only to write it back out. The types are
//! formatted as plain numbers.
use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

macro_rules! identifier {
    ($(#[$attribute:meta])* $name:ident($integer:ty)) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub $integer);

        impl $name {
            /// The value that Kafka uses for "none" or "unknown". It sorts before every valid value.
            pub const NONE: Self = Self(-1);

            /// Returns false for [`Self::NONE`] and all other negative values.
            #[inline]
            #[must_use]
            pub const fn is_valid(self) -> bool {
                self.0 >= 0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, formatter)
            }
        }

        // Messages print replica lists with `{:?}` and must match Kafka's, such as `[1, 2, 3]`.
        impl fmt::Debug for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, formatter)
            }
        }

        impl FromStr for $name {
            type Err = ParseIntError;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                text.parse().map(Self)
            }
        }
    };
}

macro_rules! epoch {
    ($(#[$attribute:meta])* $name:ident($integer:ty)) => {
        identifier!($(#[$attribute])* $name($integer));

        impl $name {
            /// Returns the next epoch. The caller must ensure that it does not overflow.
            #[inline]
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0 + 1)
            }
        }
    };
}

identifier! {
    /// The `node.id` of a broker or controller.
    NodeId(i32)
}

identifier! {
    /// Identifies a broker registration. It is the offset of the registration record.
    BrokerEpoch(i64)
}

epoch! {
    /// Increases when the leader of a partition or of the metadata quorum changes.
    LeaderEpoch(i32)
}

epoch! {
    /// Increases with every change to a partition's metadata, including its ISR.
    PartitionEpoch(i32)
}

epoch! {
    /// Fences earlier producers that have the same producer ID.
    ProducerEpoch(i16)
}

impl NodeId {
    /// Converts the node IDs in a protocol message.
    #[must_use]
    pub fn from_wire<C: FromIterator<Self>>(ids: &[i32]) -> C {
        ids.iter().copied().map(Self).collect()
    }

    /// Converts node IDs for a protocol message.
    #[must_use]
    pub fn to_wire(ids: &[Self]) -> Vec<i32> {
        ids.iter().map(|id| id.0).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_formatted_as_plain_numbers() {
        assert_eq!(format!("{:?}", [NodeId(1), NodeId::NONE]), "[1, -1]");
        // Object keys and snapshot file names contain padded epochs.
        assert_eq!(format!("{:010}", LeaderEpoch(7)), "0000000007");
        assert_eq!("0000000007".parse(), Ok(LeaderEpoch(7)));
    }
}
