//! Handles active members of the application's group, which prevent an offset reset.

use ottla_client::ErrorCode;
use ottla_client::admin::{Admin, GroupMember, MemberPartitions};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use super::error::ResetError;

/// Removes all members if `--force` is given, and otherwise fails if the group has members.
pub(super) async fn remove(
    admin: &Admin,
    group: &str,
    options: &Options<'_>,
) -> Result<(), ResetError> {
    let described =
        admin.describe_groups(&[group.to_owned()]).await.map_err(ResetError::wrapped)?;
    let mut members = Vec::new();
    for (_, description) in described {
        match description {
            Ok(description) => members.extend(description.members),
            // An application that never ran can be reset as well.
            Err(error) if error.code == ErrorCode::GroupIdNotFound => {}
            Err(error) => return Err(ResetError::wrapped(error)),
        }
    }
    if members.is_empty() {
        return Ok(());
    }
    if !options.has("force") {
        let members: Vec<String> = members.iter().map(format_member).collect();
        let message = format!(
            "Consumer group '{group}' is still active and has following members: [{}]. Make sure to stop all running \
             application instances before running the reset tool. You can use option '--force' to remove active \
             members from the group.",
            members.join(", ")
        );
        return Err(ResetError::new("java.lang.IllegalStateException", message));
    }
    output::line(format!("Force deleting all active members in the group: {group}"))?;
    if options.has("dry-run") {
        return Ok(());
    }
    let removed =
        admin.remove_group_members(group, &[], None).await.map_err(ResetError::wrapped)?;
    for (_, result) in removed {
        result.map_err(ResetError::wrapped)?;
    }
    Ok(())
}

/// Formats a member as Java's `toString()` does.
fn format_member(member: &GroupMember) -> String {
    let or_null = |text: Option<String>| text.unwrap_or_else(|| "null".to_owned());
    let assigned = |partitions: &MemberPartitions| {
        let mut keys = partitions.partitions.clone();
        sort_as_hash_map(&mut keys, |key| key);
        let keys: Vec<String> = keys.iter().map(ToString::to_string).collect();
        format!("(topicPartitions={})", keys.join(","))
    };
    let target = member.target_assignment.as_ref();
    let target = target.map(|target| format!("Optional[{}]", assigned(target)));
    format!(
        "(memberId={}, groupInstanceId={}, rackId={}, clientId={}, host={}, assignment={}, targetAssignment={}, \
         memberEpoch={}, upgraded={})",
        member.member_id,
        or_null(member.instance_id.clone()),
        or_null(member.rack_id.clone()),
        member.client_id,
        member.host,
        assigned(&member.assignment),
        target.unwrap_or_else(|| "Optional.empty".to_owned()),
        or_null(member.member_epoch.map(|epoch| epoch.to_string())),
        or_null(member.is_classic.map(|is_classic| (!is_classic).to_string())),
    )
}
