//! ACL authorization, compatible with Kafka's `StandardAuthorizer`. In addition, ACLs for
//! `Group:NAME` apply to the members of that group.

pub mod authorizer;
pub mod codes;
pub mod entry;
pub mod filter;
mod host;
mod identity;
mod index;

#[cfg(test)]
mod tests;

pub use authorizer::{Authorizer, Caller, Rule, Verdict};
pub use codes::{Operation, PatternType, Permission, ResourceType};
pub use entry::Acl;
pub use filter::{AclFilter, PatternFilter};
pub use host::is_network;
pub use identity::Identity;

/// The only resource of type [`ResourceType::Cluster`].
pub const CLUSTER_NAME: &str = "kafka-cluster";

/// The wildcard resource name or host.
pub const WILDCARD: &str = "*";

/// The wildcard principal, which also matches unauthenticated clients.
pub const WILDCARD_PRINCIPAL: &str = "User:*";
