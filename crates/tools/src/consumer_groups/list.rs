//! `--list`: lists consumer groups with their types and states.

use ottla_client::admin::{Admin, GroupListing, GroupsFilter};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use super::error::GroupCommandError;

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
    let filter = GroupsFilter { states, types, protocol_types };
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
        let groups = groups(admin, Vec::new(), Vec::new()).await?;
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

/// Returns the name with Kafka's capitalization; brokers send some names in lowercase.
fn canonical_name<'a>(names: &[&'a str], name: &str) -> &'a str {
    names.iter().find(|known| known.eq_ignore_ascii_case(name)).copied().unwrap_or("Unknown")
}

/// Parses an option's comma-separated names and normalizes their capitalization.
fn filter(
    options: &Options<'_>,
    option: &str,
    valid: &[&str],
    singular: &str,
    plural: &str,
) -> Result<Vec<String>, GroupCommandError> {
    let specified = options
        .value(option)
        .map_err(|exit| GroupCommandError::Usage(exit.err.trim().to_owned()))?;
    let Some(specified) = specified.filter(|specified| !specified.is_empty()) else {
        return Ok(Vec::new());
    };
    let names = specified.split(',').map(str::trim);
    let known: Option<Vec<String>> = names
        .map(|name| valid.iter().find(|known| known.eq_ignore_ascii_case(name)))
        .map(|name| name.map(|name| (*name).to_owned()))
        .collect();
    known.ok_or_else(|| {
        GroupCommandError::Usage(format!(
            "Invalid {singular} list '{specified}'. Valid {plural} are: {}",
            valid.join(", ")
        ))
    })
}
