//! The versions of the planning rules.
//!
//! A stored query keeps the plan version that it was created with.

/// The rules used to plan a statement. A stored statement keeps its version, because its columns
/// and its query's state depend on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PlanVersion {
    /// The rules used by releases before 0.2.0.
    V1 = 1,
    /// Every join and aggregation checks the partitioning of its inputs. A Protobuf `oneof` is one column,
    /// `PARTITION BY NULL` has the key format `NONE`, and `*` includes only the last join's synthetic key.
    V2 = 2,
    /// A query's application ID is stored in its plan, and top-level Avro `bytes` have no length prefix.
    /// Avro and Protobuf convert between strings and bytes with UTF-8.
    #[default]
    V3 = 3,
}

impl PlanVersion {
    /// The version used for new statements.
    pub const LATEST: Self = Self::V3;
}
