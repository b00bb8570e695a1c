//! `--list`: lists streams groups and their states.

use ottla_client::admin::{Admin, GroupListing, GroupsFilter};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use crate::consumer_groups::failure::Failure;

/// States that a streams group may be in.
const STATES: [&str; 6] = ["Empty", "NotReady", "Stable", "Assigning", "Reconciling", "Dead"];

/// Returns the streams groups in the same order as the Apache tool.
pub(super) async fn groups(
    admin: &Admin,
    states: Vec<String>,
) -> Result<Vec<GroupListing>, Failure> {
    let types = vec!["Streams".to_owned()];
    let filter = GroupsFilter { states, types, protocol_types: Vec::new() };
    let (mut groups, errors) = admin.list_groups(&filter).await.map_err(Failure::wrapped)?;
    if let Some(error) = errors.into_iter().next() {
        return Err(Failure::wrapped(error));
    }
    sort_as_hash_map(&mut groups, |group| &group.group_id);
    Ok(groups)
}

/// Returns the group IDs selected by `--group` or `--all-groups`.
pub(super) async fn chosen(admin: &Admin, options: &Options<'_>) -> Result<Vec<String>, Failure> {
    if options.has("all-groups") {
        let groups = groups(admin, Vec::new()).await?;
        return Ok(groups.into_iter().map(|group| group.group_id).collect());
    }
    Ok(options.texts("group").to_vec())
}

/// Runs the action.
pub(super) async fn list(admin: &Admin, options: &Options<'_>) -> Result<(), Failure> {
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
fn states(options: &Options<'_>) -> Result<Vec<String>, Failure> {
    let given = options.text("state").map_err(|stop| Failure::Usage(stop.err.trim().to_owned()))?;
    let Some(given) = given.filter(|given| !given.is_empty()) else { return Ok(Vec::new()) };
    let names = given.split(',').map(str::trim);
    let known: Option<Vec<String>> = names
        .map(|name| STATES.iter().find(|state| state.eq_ignore_ascii_case(name)))
        .map(|state| state.map(|state| (*state).to_owned()))
        .collect();
    known.ok_or_else(|| {
        let valid = STATES.join(", ");
        Failure::Usage(format!("Invalid state list '{given}'. Valid states are: {valid}"))
    })
}
