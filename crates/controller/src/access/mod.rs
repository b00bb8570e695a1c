//! Access control: ACLs, SCRAM credentials, client quotas and delegation tokens.

mod acl_index;
mod acls;
mod client_quotas;
mod delegation_tokens;
mod scram;

#[cfg(test)]
mod tests;

pub(crate) use acl_index::AclIndex;
pub(crate) use acls::validate_creation;
pub(crate) use delegation_tokens::without_requester_before_v3;
use ottla_metadata::MetadataVersion;

/// The `metadata.version` that introduced SCRAM credentials (KIP-900).
const SCRAM_MIN_VERSION: MetadataVersion = MetadataVersion(11);
/// The `metadata.version` that introduced delegation tokens.
const DELEGATION_TOKENS_MIN_VERSION: MetadataVersion = MetadataVersion(14);
/// The `metadata.version` that introduced CIDR host patterns in ACLs.
const CIDR_MIN_VERSION: MetadataVersion = MetadataVersion(32);
