//! `ottla groups`: lists groups of all types, like `kafka-groups.sh`.

use std::process::ExitCode;

use ottla_client::admin::{GroupListing, GroupsFilter};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::connect;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::{EarlyExit, Options, Parser, finish};
use ottla_tool_options::output;

const ABOUT: &str = "This tool helps to list groups of all types.";
/// Group types, as printed.
const TYPES: [&str; 4] = ["Classic", "Consumer", "Share", "Streams"];
/// Columns are at least this wide.
const WIDTH_MIN: usize = 20;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(groups(arguments))
}

fn groups(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = parser();
    let options = parser.parse(arguments).map_err(|exit| parser.usage(exit.err.trim_end()))?;
    options.help_or_version(ABOUT)?;
    if !options.has("list") {
        return Err(options.usage("Command must include exactly one action: --list."));
    }
    let only_type = match options.value("group-type")? {
        None => None,
        Some(name) => Some(
            TYPES
                .into_iter()
                .find(|known| known.eq_ignore_ascii_case(name))
                .ok_or_else(|| EarlyExit::error("--group-type must be a valid group type."))?,
        ),
    };
    let filters = ["consumer", "group-type", "protocol", "share", "streams"];
    for exclusive in ["consumer", "share", "streams"] {
        let others: Vec<&str> = filters.into_iter().filter(|other| *other != exclusive).collect();
        options.forbid_with(exclusive, &others)?;
    }
    let properties = connect::command_config(options.value("command-config")?)?;
    connect::block_on(async {
        let admin = connect::admin(options.value("bootstrap-server")?, properties)?;
        let listed =
            admin.list_groups(&GroupsFilter::default()).await.map_err(ToolError::from).and_then(
                |(groups, errors)| match errors.into_iter().next() {
                    None => Ok(groups),
                    Some(error) => Err(ToolError::from(error)),
                },
            );
        match listed {
            Ok(groups) => print(groups, &options, only_type),
            Err(failure) => {
                failure.report_command_failure("groups", "org.apache.kafka.tools.GroupsCommand")
            }
        }
    })
}

fn parser() -> Parser {
    let mut parser = Parser::new();
    parser
        .value("bootstrap-server", "REQUIRED: The Kafka server to connect to.")
        .described_as("server to connect to")
        .required();
    parser
        .value("command-config", "Property file containing configs to be passed to Admin Client.")
        .described_as("command config property file");
    parser.flag("list", "List the groups.");
    parser
        .value(
            "group-type",
            "Filter the groups based on group type. Valid types are: 'classic', 'consumer', 'share' and 'streams'.",
        )
        .described_as("type");
    parser.value("protocol", "Filter the groups based on protocol type.").described_as("protocol");
    parser.flag(
        "consumer",
        "Filter the groups to show all kinds of consumer groups, including classic and simple consumer groups. This matches group type 'consumer', and group type 'classic' where the protocol type is 'consumer' or empty.",
    );
    parser.flag("share", "Filter the groups to show share groups.");
    parser.flag("streams", "Filter the groups to show streams groups.");
    parser
}

fn print(
    mut groups: Vec<GroupListing>,
    options: &Options<'_>,
    only_type: Option<&str>,
) -> Result<(), EarlyExit> {
    sort_as_hash_map(&mut groups, |group| &group.group_id);
    let protocol = options.value("protocol")?;
    let has_type = |group: &GroupListing, name: &str| group.group_type.eq_ignore_ascii_case(name);
    let is_selected = |group: &GroupListing| match only_type {
        Some(name) => {
            has_type(group, name)
                && protocol.is_none_or(|requested| group.protocol_type == requested)
        }
        None if protocol.is_some() => protocol == Some(&group.protocol_type),
        None if options.has("consumer") => {
            matches!(group.protocol_type.as_str(), "consumer" | "") || has_type(group, "Consumer")
        }
        None if options.has("share") => has_type(group, "Share"),
        None if options.has("streams") => has_type(group, "Streams"),
        None => true,
    };
    let type_name = |group: &GroupListing| {
        let known = TYPES.into_iter().find(|name| has_type(group, name));
        known.map_or_else(|| group.group_type.clone(), str::to_owned)
    };
    let rows: Vec<[String; 3]> = groups
        .into_iter()
        .filter(is_selected)
        .map(|group| [group.group_id.clone(), type_name(&group), group.protocol_type])
        .collect();
    let lengths = rows.iter().flatten().map(|text| text.chars().count());
    let width = lengths.fold(WIDTH_MIN, usize::max);
    output::line(format!("{:<width$} {:<width$} {:<width$}", "GROUP", "TYPE", "PROTOCOL"))?;
    for [group, group_type, protocol] in rows {
        output::line(format!("{group:<width$} {group_type:<width$} {protocol:<width$} "))?;
    }
    Ok(())
}
