//! Creates and deletes topics, and adds partitions to them.
mod create;
mod delete;
mod initial_state;
mod partitions;
mod placement;

#[cfg(test)]
mod rule_tests;
#[cfg(test)]
mod tests;

pub(crate) use ottla_metadata::topic_name::check as validate_name;
pub(crate) use placement::validate_manual;
