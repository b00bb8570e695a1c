//! Code shared by all group types.
mod delete;
mod describe;
mod disruption;
mod explain;
mod group_type;
mod history;
mod metadata;
mod validation;

#[cfg(test)]
mod explain_tests;
#[cfg(test)]
mod id_tests;
#[cfg(test)]
mod tests;

pub use describe::GroupFilter;
pub use disruption::Disruption;
pub(crate) use disruption::REQUESTED;
pub use group_type::GroupState;
pub(crate) use group_type::{CommitPermit, Group, RetentionStart};
pub use history::GroupCounters;
pub(crate) use history::{CauseKind, RebalanceEvent, RebalanceHistory};
pub(crate) use metadata::GroupSettings;
pub use metadata::{Metadata, TopicChanges};
