//! Code that `consumer-groups`, `share-groups` and `streams-groups` share. Where the Apache tools
//! differ in wording or in the order of their checks, each tool keeps its own code.

pub(crate) mod error;
pub(crate) mod listing;
pub(crate) mod options;
pub(crate) mod partitions;
