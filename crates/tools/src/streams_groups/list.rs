//! `--list`: lists streams groups and their states.

use ottla_client::admin::{Admin, GroupListing, GroupsFilter};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use crate::consumer_groups::error::GroupCommandError;

/// Possible streams group states.
const STATES: [&str; 6] = ["Empty", "NotReady", "Stable", "Assigning", "Reconciling", "Dead"];

/// Returns the streams groups in the same order as the Apache tool.
pub(super) async fn groups(
    admin: &Admin,
    states: Vec<String>,
) -> Result<Vec<GroupListing>, GroupCommandError> {
    let types = vec!["Streams".to_owned()];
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
    Ok(options.values("group").to_vec())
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
    let longest = groups.iter().map(|group| group.group_id.chars().count());
    let width = longest.fold(15, usize::max);
    output::line(format!("{:<width$} STATE", "GROUP"))?;
    for group in groups {
        let state = STATES.iter().find(|state| state.eq_ignore_ascii_case(&group.state));
        output::line(format!("{:<width$} {}", group.group_id, state.unwrap_or(&"Unknown")))?;
    }
    Ok(())
}

/// Parses the value of `--state`.
fn states(options: &Options<'_>) -> Result<Vec<String>, GroupCommandError> {
    let specified = options
        .value("state")
        .map_err(|exit| GroupCommandError::Usage(exit.err.trim().to_owned()))?;
    let Some(specified) = specified.filter(|specified| !specified.is_empty()) else {
        return Ok(Vec::new());
    };
    let names = specified.split(',').map(str::trim);
    let known: Option<Vec<String>> = names
        .map(|name| STATES.iter().find(|state| state.eq_ignore_ascii_case(name)))
        .map(|state| state.map(|state| (*state).to_owned()))
        .collect();
    known.ok_or_else(|| {
        let valid = STATES.join(", ");
        GroupCommandError::Usage(format!(
            "Invalid state list '{specified}'. Valid states are: {valid}"
        ))
    })
}
