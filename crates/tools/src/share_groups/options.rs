//! The `share-groups` options and their valid combinations.

use ottla_tool_options::options::{EarlyExit, Options, Parser};

use crate::group_tools::options::{check_exclusive, check_execution, check_views, declare_resets};

const ABOUT: &str =
    "This tool helps to list, describe, delete and manage the offsets of share groups.";

/// The tool's actions. Exactly one must be given.
const ACTIONS: [&str; 5] = ["list", "describe", "delete", "reset-offsets", "delete-offsets"];
/// The options that select partitions for `--reset-offsets`, in the order in which the Apache tool
/// checks them.
const SCOPES: [&str; 3] = ["topic", "all-topics", "from-file"];
/// The reset scenarios, also in the Apache tool's order.
const SCENARIOS: [&str; 6] =
    ["to-offset", "to-datetime", "to-earliest", "to-latest", "to-current", "from-file"];

/// Declares all options.
pub(super) fn parser() -> Parser {
    let mut parser = Parser::new();
    parser
        .value("bootstrap-server", "REQUIRED: The server(s) to connect to.")
        .described_as("server to connect to");
    parser.value("group", "The share group id.").described_as("group id");
    parser
        .value(
            "topic",
            "The topic whose offset information should be deleted or reset. When resetting offsets, partitions can be specified using this format: `topic:0,1,2`, where 0,1,2 are the partitions to be included.",
        )
        .described_as("topic");
    parser.flag("all-topics", "Apply to all topics. Supported operation: reset-offsets.");
    parser.flag("list", "List all share groups.");
    parser.flag("describe", "Describe share group, members and offset information.");
    parser.flag("all-groups", "Apply to all share groups.");
    parser.flag("delete", "Delete share group.");
    parser
        .value(
            "timeout",
            "The timeout that can be set for some use cases. For example, it can be used when describing the group to specify the maximum amount of time in milliseconds to wait before the group stabilizes.",
        )
        .described_as("timeout (ms)")
        .value_type("Long")
        .defaults_to(30_000);
    parser
        .value("command-config", "Property file containing configs to be passed to Admin Client.")
        .described_as("command config property file");
    reset_options(&mut parser);
    describe_options(&mut parser);
    parser.flag(
        "redrive",
        "Send each of the group's dead-letter records back to its original partition, once. \
         With --dry-run, only count the records. Use --topic if the dead-letter topic is not \
         the group's current one.",
    );
    parser
}

fn reset_options(parser: &mut Parser) {
    parser.flag(
        "reset-offsets",
        "Reset offsets of share group. Supports one share group at a time, and instances must be inactive.\n\
         Has 2 execution options: --dry-run to plan which offsets to reset, and --execute to reset the offsets. \n\
         Additionally, the --export option can be used to generate the offsets in CSV format for export to a file.\n\
         You must choose one of the following reset specifications: --to-datetime, --to-earliest, --to-latest, --from-file, --to-current, --to-offset.\n\
         To define the scope, use --all-topics or --topic. The scope must be specified unless you use --from-file.\n\
         Fails if neither --dry-run nor --execute is specified.",
    );
    parser.flag(
        "delete-offsets",
        "Delete offsets of share group. Supports one share group at a time, and multiple topics.",
    );
    parser.flag(
        "dry-run",
        "Output offset reset information without executing the operation. Supported operation: reset-offsets.",
    );
    declare_resets(parser);
}

fn describe_options(parser: &mut Parser) {
    parser
        .flag(
            "members",
            "Describe members of the group. This option may be used with the --describe option only.",
        )
        .available_if(&["describe"]);
    parser
        .flag(
            "offsets",
            "Describe the group and list all topic partitions in the group along with their offset information. This is the default sub-action and may be used with the --describe option only.",
        )
        .available_if(&["describe"]);
    parser
        .optional_value(
            "state",
            "When specified with --describe, it displays the state of the group.\n\
             When specified with --list, it displays the state of all groups. It can also be used to list groups with specific states. Valid values are Empty, Stable and Dead.",
        )
        .available_if(&["describe", "list"]);
    parser
        .flag(
            "verbose",
            "Provide additional information, if any, when describing the group. This option may be used with the --describe option only.",
        )
        .available_if(&["describe"]);
}

/// Rejects invalid combinations of options.
pub(super) fn check(options: &Options<'_>) -> Result<(), EarlyExit> {
    options.help_or_version(ABOUT)?;
    options.require(&["bootstrap-server"])?;
    if options.has("redrive") {
        options.require(&["group"])?;
        options.forbid_with("dry-run", &["execute"])?;
        let others = [&ACTIONS[..], &SCENARIOS, &["all-groups", "all-topics", "export"]].concat();
        return options.forbid_with("redrive", &others);
    }
    let has_group = options.has("group") || options.has("all-groups");
    if options.has("describe") {
        check_describe(options, has_group)?;
    }
    if options.has("delete") {
        let message = if !has_group {
            Some("Option [delete] takes the options [group] or [all-groups].")
        } else if options.has("group") && options.has("all-groups") {
            Some("Option [delete] takes either [group] or [all-groups], not both.")
        } else if options.has("topic") || options.has("all-topics") {
            Some("Option [delete] does not take the options [topic] or [all-topics].")
        } else {
            None
        };
        if let Some(message) = message {
            return Err(options.usage(message));
        }
    }
    if options.has("delete-offsets") && !(options.has("group") && options.has("topic")) {
        let message = "Option [delete-offsets] takes the following options: [group], [topic]";
        return Err(options.usage(message));
    }
    if options.has("reset-offsets") {
        check_reset(options)?;
    }
    options.forbid_with("group", &["all-groups", "list"])?;
    options.forbid_with("topic", &["list", "describe"])?;
    if ACTIONS.iter().filter(|action| options.has(action)).count() != 1 {
        let actions = ACTIONS.map(|action| format!("--{action}")).join(", ");
        return Err(options.usage(&format!("Command must include exactly one action: {actions}.")));
    }
    Ok(())
}

fn check_describe(options: &Options<'_>, has_group: bool) -> Result<(), EarlyExit> {
    if !has_group {
        let message = "Option [describe] takes one of these options: [all-groups], [group]";
        return Err(options.usage(message));
    }
    check_views(options, &["members", "offsets", "state"])?;
    if options.has_value("state") {
        return Err(options.usage("Option [describe] does not take a value for [state]"));
    }
    Ok(())
}

fn check_reset(options: &Options<'_>) -> Result<(), EarlyExit> {
    let reject = |message: &str| Err(options.usage(&format!("Option [reset-offsets] {message}")));
    check_execution(options)?;
    if !options.has("group") {
        return reject("takes the option: [group]");
    }
    for names in [&SCOPES[..], &SCENARIOS[..]] {
        if !names.iter().any(|name| options.has(name)) {
            let mut names: Vec<String> = names.iter().map(|name| format!("[{name}]")).collect();
            names.sort();
            return reject(&format!("takes one of these options: {}", names.join(", ")));
        }
        check_exclusive(options, names)?;
    }
    Ok(())
}
