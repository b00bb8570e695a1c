//! The initial checks shared by ShareFetch and ShareAcknowledge.

use ottla_metadata::version::SHARE_VERSION;
use ottla_security::acl::Operation;
use ottla_wire::ErrorCode;

use crate::broker::Broker;
use crate::request::RequestContext;
use crate::shares::Member;

/// Maximum member ID length, in UTF-16 code units.
const MEMBER_ID_MAX: usize = 36;

/// Identifies the requesting member, after checking that share groups are enabled and the client
/// may read the group.
pub(super) fn member(
    broker: &Broker,
    context: &RequestContext,
    group_id: Option<&str>,
    member_id: Option<&str>,
) -> Result<Member, ErrorCode> {
    if broker.image().feature_level(SHARE_VERSION) < 1 {
        return Err(ErrorCode::UnsupportedVersion);
    }
    let group_id = group_id.ok_or(ErrorCode::InvalidRequest)?;
    if !context.is_allowed_on_group(broker, Operation::Read, group_id) {
        return Err(ErrorCode::GroupAuthorizationFailed);
    }
    let is_valid = |id: &&str| !id.is_empty() && id.encode_utf16().count() <= MEMBER_ID_MAX;
    let member_id = member_id.filter(is_valid).ok_or(ErrorCode::InvalidRequest)?;
    Ok(Member { group_id: group_id.into(), member_id: member_id.into() })
}
