//! The `streams-groups` options and their valid combinations.

use ottla_tool_options::options::{EarlyExit, Options, Parser};

use crate::group_tools::options::{
    check_exclusive, check_execution, check_views, declare_relative_resets, declare_resets,
};

const ABOUT: &str =
    "This tool helps to list, describe, delete and manage the offsets of streams groups.";

/// The tool's actions. Exactly one must be given.
const ACTIONS: [&str; 5] = ["list", "describe", "delete", "reset-offsets", "delete-offsets"];

/// Targets for `--reset-offsets`.
const SCENARIOS: [&str; 8] = [
    "to-offset",
    "shift-by",
    "to-datetime",
    "by-duration",
    "to-earliest",
    "to-latest",
    "to-current",
    "from-file",
];

/// Declares all options.
pub(super) fn parser() -> Parser {
    let mut parser = Parser::new();
    parser
        .value("bootstrap-server", "REQUIRED: The server(s) to connect to.")
        .described_as("server to connect to");
    parser.value("group", "The streams group id.").described_as("group id");
    parser
        .value(
            "input-topic",
            "The input topic whose committed offset should be deleted or reset. In --reset-offsets case, partitions can be specified using this format: `topic:0,1,2`, where 0,1,2 are the partitions to be included. Multiple input topics can be specified. Supported operations: delete-offsets, reset-offsets.",
        )
        .described_as("topic");
    parser.flag(
        "all-input-topics",
        "Consider all input topics used in the topology of the group. Supported operations: delete-offsets, reset-offsets.",
    );
    parser.flag("list", "List all streams groups.");
    parser.flag("describe", "Describe streams group and list offset lag related to given group.");
    parser.flag("all-groups", "Apply to all streams groups.");
    parser.flag(
        "delete",
        "Delete topic partition offsets and ownership information for one or more streams groups.",
    );
    parser.flag(
        "delete-offsets",
        "Delete offsets of streams group. Supports one streams group at a time, and multiple topics.",
    );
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
    describe_options(&mut parser);
    reset_options(&mut parser);
    parser
}

fn describe_options(parser: &mut Parser) {
    parser
        .optional_value(
            "state",
            "When specified with --list, it displays the state of all groups. It can also be used to list groups with specific states. Valid values are Empty, NotReady, Stable, Assigning, Reconciling, and Dead.",
        )
        .available_if(&["list", "describe"]);
    parser
        .flag(
            "members",
            "Describe members of the group. This option may be used with the --describe option only.",
        )
        .available_if(&["describe"]);
    parser
        .flag(
            "offsets",
            "Describe the group and list all topic partitions in the group along with their offset information.This is the default sub-action and may be used with the --describe option only.",
        )
        .available_if(&["describe"]);
    parser
        .flag(
            "topology",
            "Describe the topology of the streams group, as recorded by the broker's topology description plugin. This option may be used with the '--describe' option only.",
        )
        .available_if(&["describe"]);
    parser
        .flag(
            "verbose",
            "Use with --describe --state to show group epoch and target assignment epoch.\n\
             Use with --describe --members to show for each member the member epoch, target assignment epoch, current assignment, target assignment, and whether member is still using the classic rebalance protocol.\n\
             Use with --describe --offsets and --describe to show leader epochs for each partition.",
        )
        .available_if(&["describe"]);
}

fn reset_options(parser: &mut Parser) {
    parser.flag(
        "reset-offsets",
        "Reset offsets of streams group. The instances should be inactive.\n\
         Has 2 execution options: --dry-run to plan which offsets to reset, and --execute to update the offsets.\n\
         If you use --execute, all internal topics linked to the group will also be deleted.\n\
         Additionally, the --export option can be used to generate the offsets in CSV format for export to a file.\n\
         You must choose one of the following reset specifications: --to-datetime, --by-duration, --to-earliest, --to-latest, --shift-by, --from-file, --to-current, --to-offset.\n\
         To define the scope, use --all-input-topics or --input-topic. The scope must be specified unless you use --from-file.\n\
         Fails if neither --dry-run nor --execute is specified.",
    );
    parser.value(
        "delete-internal-topic",
        "Delete specified internal topic of the streams group. Supported operation: reset-offsets.This option is applicable only when --execute is used.",
    );
    parser.flag(
        "delete-all-internal-topics",
        "Delete all internal topics linked to the streams group. Supported operations: reset-offsets, delete.With reset-offsets, this option is applicable only when --execute is used.",
    );
    parser.flag(
        "dry-run",
        "Only show results without executing changes on streams group. Supported operation: reset-offsets.",
    );
    declare_resets(parser);
    declare_relative_resets(parser);
}

/// Rejects invalid combinations of options, checking in the same order as the Apache tool.
pub(super) fn check(options: &Options<'_>) -> Result<(), EarlyExit> {
    options.help_or_version(ABOUT)?;
    options.require(&["bootstrap-server"])?;
    let lacks_group = !options.has("group") && !options.has("all-groups");
    let needs_group = |action: &str| {
        options
            .usage(&format!("Option [{action}] takes one of these options: [all-groups], [group]"))
    };
    if options.has("describe") {
        if lacks_group {
            return Err(needs_group("describe"));
        }
        check_views(options, &["members", "offsets", "state", "topology"])?;
        if options.has_value("state") {
            return Err(options.usage("Option [describe] does not take a value for [state]"));
        }
    }
    if options.has("delete") {
        if lacks_group {
            return Err(needs_group("delete"));
        }
        if options.has("input-topic") || options.has("all-input-topics") {
            return Err(options.usage(
                "Kafka Streams does not support topic-specific offset deletion from a streams group.",
            ));
        }
    }
    if options.has("delete-offsets") {
        check_delete_offsets(options)?;
    }
    if options.has("reset-offsets") {
        check_execution(options)?;
        if lacks_group {
            return Err(needs_group("reset-offsets"));
        }
        check_exclusive(options, &SCENARIOS)?;
    }
    check_internal_topics(options)?;
    if (options.has("dry-run") || options.has("execute")) && !options.has("reset-offsets") {
        return Err(options.usage("Only Option [reset-offsets] accepts [execute] or [dry-run]"));
    }
    options.forbid_with("list", &["members", "offsets", "topology"])?;
    options.forbid_with("group", &["all-groups"])?;
    options.forbid_with("group", &["list"])?;
    options.forbid_with("input-topic", &["list", "describe", "delete"])?;
    if ACTIONS.iter().filter(|action| options.has(action)).count() != 1 {
        return Err(options.usage(
            "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, or --delete-offsets.",
        ));
    }
    Ok(())
}

fn check_delete_offsets(options: &Options<'_>) -> Result<(), EarlyExit> {
    let names_topics = options.has("input-topic") || options.has("all-input-topics");
    if !names_topics || !options.has("group") {
        return Err(options.usage(
            "Option [delete-offsets] takes the [group] and one of these options: [all-input-topics], [input-topic]",
        ));
    }
    let groups = options.values("group");
    if groups.len() > 1 {
        return Err(options.usage(&format!(
            "Option [delete-offsets] supports only one [group] at a time, but found: [{}]",
            groups.join(", ")
        )));
    }
    Ok(())
}

fn check_internal_topics(options: &Options<'_>) -> Result<(), EarlyExit> {
    let resets = options.has("reset-offsets");
    let executes = options.has("execute");
    if options.has("delete-all-internal-topics") {
        if !resets && !options.has("delete") {
            return Err(options.usage(
                "Option [delete-all-internal-topics] takes one of these options: [delete], [reset-offsets]",
            ));
        }
        if resets && !executes {
            return Err(options.usage(
                "Option [delete-all-internal-topics] takes [execute] when [reset-offsets] is used.",
            ));
        }
    } else if options.has("delete-internal-topic") && !(resets && executes) {
        return Err(options.usage(
            "Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.",
        ));
    }
    Ok(())
}
