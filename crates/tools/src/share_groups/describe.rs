//! `--describe`: offsets and lag, members, or state of groups.

use std::io::Write as _;

use ottla_client::admin::{Admin, GroupDescription};
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use super::{list, tables};
use crate::consumer_groups::failure::{Failure, tell};

/// Runs the action.
pub(super) async fn describe(admin: &Admin, options: &Options<'_>) -> Result<(), Failure> {
    let chosen = list::chosen(admin, options).await?;
    let mut groups = Vec::new();
    for (_, group) in admin.describe_share_groups(&chosen).await.map_err(Failure::named)? {
        groups.push(group.map_err(Failure::named)?);
    }
    groups.sort_by(|left, right| left.group_id.cmp(&right.group_id));
    let is_verbose = options.has("verbose");
    for group in &groups {
        let id = &group.group_id;
        if options.has("members") {
            if tell_state(group)? && !group.members.is_empty() {
                output::text(tables::members(id, &group.members, is_verbose))?;
            }
        } else if options.has("state") {
            if tell_state(group)? {
                output::text(tables::state(group, is_verbose))?;
            }
        } else {
            let mut offsets = Vec::new();
            let answers = admin.list_share_group_offsets(id, None).await;
            for (key, offset) in answers.map_err(Failure::named)? {
                offsets.push((key, offset.map_err(Failure::named)?));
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
fn tell_state(group: &GroupDescription) -> Result<bool, Failure> {
    let id = &group.group_id;
    match group.state.as_str() {
        "Dead" => tell(&format!("Share group '{id}' does not exist."))?,
        "Empty" => {
            // A closed standard error can't be reported anywhere.
            let _ =
                writeln!(std::io::stderr().lock(), "\nShare group '{id}' has no active members.");
        }
        _ => {}
    }
    Ok(group.state != "Dead")
}
