//! `--describe`: shows each group's offsets and lag, members, or state.

use std::io::Write as _;

use ottla_client::admin::{Admin, GroupDescription};
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use super::{list, tables};
use crate::group_tools::error::{GroupCommandError, print_error};

/// Runs the action.
pub(super) async fn describe(
    admin: &Admin,
    options: &Options<'_>,
) -> Result<(), GroupCommandError> {
    let selected = list::selected_groups(admin, options).await?;
    let mut groups = Vec::new();
    for (_, group) in
        admin.describe_share_groups(&selected).await.map_err(GroupCommandError::with_class)?
    {
        groups.push(group.map_err(GroupCommandError::with_class)?);
    }
    groups.sort_by(|left, right| left.group_id.cmp(&right.group_id));
    let is_verbose = options.has("verbose");
    for group in &groups {
        let id = &group.group_id;
        if options.has("members") {
            if report_state(group)? && !group.members.is_empty() {
                output::text(tables::members(id, &group.members, is_verbose))?;
            }
        } else if options.has("state") {
            if report_state(group)? {
                output::text(tables::state(group, is_verbose))?;
            }
        } else {
            let mut offsets = Vec::new();
            let results = admin.list_share_group_offsets(id, None).await;
            for (key, offset) in results.map_err(GroupCommandError::with_class)? {
                offsets.push((key, offset.map_err(GroupCommandError::with_class)?));
            }
            offsets.sort_by(|(left, _), (right, _)| left.cmp(right));
            if group.state != "Dead" && !offsets.is_empty() {
                output::text(tables::offsets(id, &offsets, is_verbose))?;
            }
        }
    }
    Ok(())
}

/// Prints a notice if the group is empty or dead. Returns false if the group does not exist.
fn report_state(group: &GroupDescription) -> Result<bool, GroupCommandError> {
    let id = &group.group_id;
    match group.state.as_str() {
        "Dead" => print_error(&format!("Share group '{id}' does not exist."))?,
        "Empty" => {
            // If standard error is closed, there is nowhere to report it.
            let _ =
                writeln!(std::io::stderr().lock(), "\nShare group '{id}' has no active members.");
        }
        _ => {}
    }
    Ok(group.state != "Dead")
}
