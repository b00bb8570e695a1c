//! `--list`: share groups and their states.

use ottla_client::admin::{Admin, GroupListing, GroupsFilter};
use ottla_tool_options::options::Options;

use crate::group_tools::error::GroupCommandError;
use crate::group_tools::listing;

/// Possible share group states.
const STATES: [&str; 3] = ["Dead", "Empty", "Stable"];

/// Returns the share groups in the same order as the Apache tool.
pub(super) async fn groups(
    admin: &Admin,
    states: Vec<String>,
) -> Result<Vec<GroupListing>, GroupCommandError> {
    let types = vec!["Share".to_owned()];
    listing::groups(admin, &GroupsFilter { states, types, protocol_types: Vec::new() }).await
}

/// Returns the group IDs selected by `--group` or `--all-groups`.
pub(super) async fn selected_groups(
    admin: &Admin,
    options: &Options<'_>,
) -> Result<Vec<String>, GroupCommandError> {
    if options.has("all-groups") {
        let groups = groups(admin, Vec::new()).await?;
        return Ok(groups.into_iter().map(|group| group.group_id).collect());
    }
    Ok(listing::distinct_groups(options))
}

/// Runs the action.
pub(super) async fn list(admin: &Admin, options: &Options<'_>) -> Result<(), GroupCommandError> {
    // Unlike in the other tools, a repeated option is not reported with the usage text.
    options.value("state")?;
    let states = listing::filter(options, "state", &STATES, "state", "states")?;
    listing::print(options, &groups(admin, states).await?, |group| &group.state)
}
