//! `--list`: share groups and their states.

use ottla_client::admin::{Admin, GroupListing, GroupsFilter};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use crate::consumer_groups::error::GroupCommandError;

/// Possible share group states.
const STATES: [&str; 3] = ["Dead", "Empty", "Stable"];

/// Returns the share groups in the same order as the Apache tool.
pub(super) async fn groups(
    admin: &Admin,
    states: Vec<String>,
) -> Result<Vec<GroupListing>, GroupCommandError> {
    let types = vec!["Share".to_owned()];
    let filter = GroupsFilter { states, types, protocol_types: Vec::new() };
    let (mut groups, errors) =
        admin.list_groups(&filter).await.map_err(GroupCommandError::wrapped)?;
    if let Some(error) = errors.into_iter().next() {
        return Err(GroupCommandError::wrapped(error));
    }
    sort_as_hash_map(&mut groups, |group| &group.group_id);
    Ok(groups)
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
    let mut selected: Vec<String> = Vec::new();
    for group in options.values("group") {
        if !selected.contains(group) {
            selected.push(group.clone());
        }
    }
    Ok(selected)
}

/// Runs the action.
pub(super) async fn list(admin: &Admin, options: &Options<'_>) -> Result<(), GroupCommandError> {
    let groups = groups(admin, states(options)?).await?;
    if !options.has("state") {
        for group in groups {
            output::line(group.group_id)?;
        }
        return Ok(());
    }
    let width = groups.iter().map(|group| group.group_id.chars().count()).fold(15, usize::max);
    output::line(format!("{:<width$} STATE", "GROUP"))?;
    for group in groups {
        output::line(format!("{:<width$} {}", group.group_id, group.state))?;
    }
    Ok(())
}

/// Parses the value of `--state` and normalizes the capitalization.
fn states(options: &Options<'_>) -> Result<Vec<String>, GroupCommandError> {
    let specified = options.value("state")?.unwrap_or_default();
    if specified.is_empty() {
        return Ok(Vec::new());
    }
    let known = |name: &str| STATES.iter().find(|known| known.eq_ignore_ascii_case(name.trim()));
    let states: Option<Vec<String>> =
        specified.split(',').map(|name| known(name).map(|name| (*name).to_owned())).collect();
    states.ok_or_else(|| {
        let valid = STATES.join(", ");
        GroupCommandError::Usage(format!(
            "Invalid state list '{specified}'. Valid states are: {valid}"
        ))
    })
}
