//! `--list`: lists consumer groups with their types and states.

use ottla_client::admin::{Admin, GroupListing, GroupsFilter};
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use crate::group_tools::error::GroupCommandError;
use crate::group_tools::listing::{self, canonical_name, filter};

/// Possible consumer group states.
const STATES: [&str; 7] = [
    "Empty",
    "PreparingRebalance",
    "CompletingRebalance",
    "Assigning",
    "Reconciling",
    "Stable",
    "Dead",
];
/// The group types that this tool handles.
const TYPES: [&str; 2] = ["Consumer", "Classic"];

/// Returns the consumer groups in the same order as the Apache tool.
pub(super) async fn groups(
    admin: &Admin,
    states: Vec<String>,
    types: Vec<String>,
) -> Result<Vec<GroupListing>, GroupCommandError> {
    let types = if types.is_empty() { TYPES.map(str::to_owned).to_vec() } else { types };
    let protocol_types = vec![String::new(), "consumer".to_owned()];
    listing::groups(admin, &GroupsFilter { states, types, protocol_types }).await
}

/// Returns the group IDs selected by `--group` or `--all-groups`.
pub(super) async fn selected_groups(
    admin: &Admin,
    options: &Options<'_>,
) -> Result<Vec<String>, GroupCommandError> {
    if options.has("all-groups") {
        let groups = groups(admin, Vec::new(), Vec::new()).await?;
        return Ok(groups.into_iter().map(|group| group.group_id).collect());
    }
    Ok(listing::distinct_groups(options))
}

/// Runs the action.
pub(super) async fn list(admin: &Admin, options: &Options<'_>) -> Result<(), GroupCommandError> {
    let shows_type = options.has("type");
    let shows_state = options.has("state");
    let states = filter(options, "state", &STATES, "state", "states")?;
    let types = filter(options, "type", &TYPES, "types", "types")?;
    let groups = groups(admin, states, types).await?;
    if !shows_type && !shows_state {
        for group in groups {
            output::line(group.group_id)?;
        }
        return Ok(());
    }
    let longest = groups.iter().map(|group| group.group_id.chars().count()).max().unwrap_or(0);
    let width = longest.max(15) + 10;
    let row = |group: &str, group_type: &str, state: &str| {
        let mut row = format!("{group:<width$}");
        for (is_shown, text) in [(shows_type, group_type), (shows_state, state)] {
            if is_shown {
                row.push_str(&format!(" {text:<20}"));
            }
        }
        row
    };
    output::line(row("GROUP", "TYPE", "STATE"))?;
    for group in groups {
        let group_type = canonical_name(&TYPES, &group.group_type);
        output::line(row(&group.group_id, group_type, canonical_name(&STATES, &group.state)))?;
    }
    Ok(())
}
