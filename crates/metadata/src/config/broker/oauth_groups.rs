//! The setting for reading a client's groups from its OAuth token.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[*OTTLA_OAUTHBEARER_GROUPS_CLAIM_NAME.entry()];

pub const OTTLA_OAUTHBEARER_GROUPS_CLAIM_NAME: BrokerSetting<String> = key(
    "ottla.oauthbearer.groups.claim.name",
    Kind::String,
    Some("groups"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The claim that contains a token's groups, which match ACLs for Group:NAME, or empty to \
     ignore groups.",
)
.typed();
