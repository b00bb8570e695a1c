//! The `consumer-groups` options and their valid combinations.

use ottla_tool_options::options::{EarlyExit, Options, Parser};

use crate::group_tools::options::{
    check_exclusive, check_execution, check_views, declare_relative_resets, declare_resets,
};

const ABOUT: &str =
    "This tool helps to list, describe, delete and manage the offsets of consumer groups.";

/// The tool's actions. Exactly one must be given.
pub(super) const ACTIONS: [&str; 6] =
    ["list", "describe", "delete", "reset-offsets", "delete-offsets", "validate-regex"];

/// Targets for `--reset-offsets`.
const SCENARIOS: [&str; 8] = [
    "to-offset",
    "to-datetime",
    "by-duration",
    "to-earliest",
    "to-latest",
    "to-current",
    "shift-by",
    "from-file",
];

/// Declares all options.
pub(super) fn parser() -> Parser {
    let mut parser = Parser::new();
    parser
        .value(
            "bootstrap-server",
            "The server(s) to connect to. REQUIRED for all options except for --validate-regex.",
        )
        .described_as("server to connect to");
    parser.value("group", "The consumer group id.").described_as("group id");
    parser
        .value(
            "topic",
            "The topic whose offset information should be deleted or reset. In `reset-offsets` case, partitions can be specified using this format: `topic:0,1,2`, where 0,1,2 are the partitions to be included. Reset-offsets also supports multiple topics.",
        )
        .described_as("topic");
    parser.flag("all-topics", "Apply to all topics.");
    parser.flag("list", "List all consumer groups.");
    parser.flag(
        "describe",
        "Describe consumer group and list offset lag (number of messages not yet processed) related to given group.",
    );
    parser.flag("all-groups", "Apply to all consumer groups.");
    parser.flag(
        "delete",
        "Delete topic partition offsets and ownership information for one or more consumer groups.",
    );
    parser
        .value(
            "timeout",
            "The timeout that can be set for some use cases. For example, it can be used when describing the group to specify the maximum amount of time in milliseconds to wait before the group stabilizes (when the group is just created, or is going through some changes).",
        )
        .described_as("timeout (ms)")
        .value_type("Long")
        .defaults_to(30_000);
    parser
        .value(
            "command-config",
            "Property file containing configs to be passed to Admin Client and Consumer.",
        )
        .described_as("command config property file");
    reset_options(&mut parser);
    describe_options(&mut parser);
    parser
        .value(
            "validate-regex",
            "Validate the syntax of the regular expression according to the RE2 format.",
        )
        .described_as("regex");
    parser
}

fn reset_options(parser: &mut Parser) {
    parser.flag(
        "reset-offsets",
        "Reset offsets of consumer group. Supports one consumer group at a time, and instances should be inactive\n\
         Has 2 execution options: --dry-run (the default) to plan which offsets to reset, and --execute to update the offsets. \n\
         Additionally, the --export option can be used to generate the offsets in CSV format for export to a file.\n\
         You must choose one of the following reset specifications: --to-datetime, --by-duration, --to-earliest, --to-latest, --shift-by, --from-file, --to-current, --to-offset.\n\
         To define the scope, use --all-topics or --topic. The scope must be specified unless you use --from-file.",
    );
    parser.flag(
        "delete-offsets",
        "Delete offsets of consumer group. Supports one consumer group at a time, and multiple topics.",
    );
    parser.flag(
        "dry-run",
        "Output offset reset information without executing the operation. Supported operation: reset-offsets.",
    );
    declare_resets(parser);
    declare_relative_resets(parser);
}

fn describe_options(parser: &mut Parser) {
    parser
        .flag(
            "members",
            "Describe members of the group. This option may be used with the --describe option only.\n\
             Example: --bootstrap-server localhost:9092 --describe --group group1 --members",
        )
        .available_if(&["describe"]);
    parser
        .flag(
            "verbose",
            "Provide additional information, if any, when describing the group. This option may be used with the --describe option only.",
        )
        .available_if(&["describe"]);
    parser
        .flag(
            "offsets",
            "Describe the group and list all topic partitions in the group along with their offset lag. This is the default sub-action of and may be used with the --describe option only.\n\
             Example: --bootstrap-server localhost:9092 --describe --group group1 --offsets",
        )
        .available_if(&["describe"]);
    parser
        .flag(
            "rebalances",
            "Describe the group's recent rebalances: when each began, how long it took, which \
             member triggered it, and why. Requires Ottla brokers. The history is lost when \
             the group's coordinator moves or restarts.\n\
             Example: --bootstrap-server localhost:9092 --describe --group group1 --rebalances",
        )
        .available_if(&["describe"]);
    parser
        .flag(
            "expiry",
            "Also show when each offset will expire unless it is used again. Requires Ottla \
             brokers.\n\
             Example: --bootstrap-server localhost:9092 --describe --group group1 --offsets \
             --expiry",
        )
        .available_if(&["describe"]);
    parser
        .flag(
            "rates",
            "Also show the records consumed per second over the last minute. With --state, \
             show the group's total rate and lag. Requires Ottla brokers.\n\
             Example: --bootstrap-server localhost:9092 --describe --group group1 --state \
             --rates",
        )
        .available_if(&["describe"]);
    parser
        .optional_value(
            "state",
            "When specified with --describe, it displays the state of the group.\n\
             Example: --bootstrap-server localhost:9092 --describe --group group1 --state\n\
             When specified with --list, it displays the states of the groups. It can also be used to list groups with specific states.\n\
             Example: --bootstrap-server localhost:9092 --list --state stable,empty\n\
             This option may be used with --describe and --list options only.",
        )
        .available_if(&["describe", "list"]);
    parser
        .optional_value(
            "type",
            "When specified with --list, it displays the types of the groups. It can also be used to list groups with specific types.\n\
             Example: --bootstrap-server localhost:9092 --list --type classic,consumer\n\
             This option may be used with the --list option only.",
        )
        .available_if(&["list"]);
}

/// Rejects invalid combinations of options.
pub(super) fn check(options: &Options<'_>) -> Result<(), EarlyExit> {
    options.help_or_version(ABOUT)?;
    if !options.has("validate-regex") {
        options.require(&["bootstrap-server"])?;
    }
    let lacks_group = !options.has("group") && !options.has("all-groups");
    let needs_group = |action: &str| {
        options
            .usage(&format!("Option [{action}] takes one of these options: [group], [all-groups]"))
    };
    if options.has("describe") {
        if lacks_group {
            return Err(needs_group("describe"));
        }
        check_views(options, &["members", "offsets", "state"])?;
        for (option, excluded) in [
            ("rebalances", &["members", "offsets", "state", "expiry", "rates"][..]),
            ("expiry", &["members", "state"]),
            ("rates", &["members"]),
        ] {
            options.forbid_with(option, excluded)?;
        }
        if options.has_value("state") {
            return Err(options.usage("Option [describe] does not take a value for [state]"));
        }
    }
    if options.has("delete") {
        if lacks_group {
            return Err(needs_group("delete"));
        }
        if options.has("topic") {
            return Err(options.usage(
                "The consumer does not support topic-specific offset deletion from a consumer group.",
            ));
        }
    }
    if options.has("delete-offsets") && !(options.has("group") && options.has("topic")) {
        let message = "Option [delete-offsets] takes the following options: [group], [topic]";
        return Err(options.usage(message));
    }
    if options.has("reset-offsets") {
        check_reset(options)?;
        if lacks_group {
            return Err(needs_group("reset-offsets"));
        }
        check_exclusive(options, &SCENARIOS)?;
    }
    options.forbid_with("group", &["all-groups"])?;
    options.forbid_with("group", &["list"])?;
    options.forbid_with("topic", &["list", "describe"])?;
    if ACTIONS.iter().filter(|action| options.has(action)).count() != 1 {
        let actions = ACTIONS.map(|action| format!("--{action}")).join(", ");
        return Err(options.usage(&format!("Command must include exactly one action: {actions}")));
    }
    Ok(())
}

fn check_reset(options: &Options<'_>) -> Result<(), EarlyExit> {
    if options.has("dry-run") || options.has("execute") {
        return check_execution(options);
    }
    ottla_tool_options::output::warn(
        "No action will be performed as the --execute option is missing. In version 5.0, this command will require either --dry-run or --execute to be specified. You should add the --dry-run option explicitly if you are scripting this command and want to keep the current default behavior without prompting.",
    );
    Ok(())
}

/// Returns the error for `--reset-offsets` without a reset scenario.
pub(super) fn missing_scenario_error(options: &Options<'_>) -> EarlyExit {
    let scenarios = SCENARIOS.map(|name| format!("[{name}]")).join(", ");
    options.usage(&format!(
        "Option '[reset-offsets]' requires one of the following scenarios: [{scenarios}]"
    ))
}
