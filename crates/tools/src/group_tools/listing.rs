//! Lists and selects groups.

use ottla_client::admin::{Admin, GroupListing, GroupsFilter};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use super::error::GroupCommandError;

/// Returns the matching groups in the same order as the Apache tools.
pub(crate) async fn groups(
    admin: &Admin,
    filter: &GroupsFilter,
) -> Result<Vec<GroupListing>, GroupCommandError> {
    let (mut groups, errors) =
        admin.list_groups(filter).await.map_err(GroupCommandError::wrapped)?;
    if let Some(error) = errors.into_iter().next() {
        return Err(GroupCommandError::wrapped(error));
    }
    sort_as_hash_map(&mut groups, |group| &group.group_id);
    Ok(groups)
}

/// Returns the values of `--group` without duplicates.
pub(crate) fn distinct_groups(options: &Options<'_>) -> Vec<String> {
    let mut selected: Vec<String> = Vec::new();
    for group in options.values("group") {
        if !selected.contains(group) {
            selected.push(group.clone());
        }
    }
    selected
}

/// Prints the groups, with their states if `--state` is given.
pub(crate) fn print(
    options: &Options<'_>,
    groups: &[GroupListing],
    state: impl Fn(&GroupListing) -> &str,
) -> Result<(), GroupCommandError> {
    if !options.has("state") {
        for group in groups {
            output::line(&group.group_id)?;
        }
        return Ok(());
    }
    let width = groups.iter().map(|group| group.group_id.chars().count()).fold(15, usize::max);
    output::line(format!("{:<width$} STATE", "GROUP"))?;
    for group in groups {
        output::line(format!("{:<width$} {}", group.group_id, state(group)))?;
    }
    Ok(())
}

/// Returns the name with Kafka's capitalization; brokers send some names in lowercase.
pub(crate) fn canonical_name<'a>(names: &[&'a str], name: &str) -> &'a str {
    names.iter().find(|known| known.eq_ignore_ascii_case(name)).copied().unwrap_or("Unknown")
}

/// Parses an option's comma-separated names and normalizes their capitalization.
pub(crate) fn filter(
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
