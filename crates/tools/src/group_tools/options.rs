//! Options and checks that are the same in the group tools.

use ottla_tool_options::options::{EarlyExit, Options, Parser};

/// Declares the options of `--reset-offsets` that every tool has.
pub(crate) fn declare_resets(parser: &mut Parser) {
    parser
        .flag("execute", "Execute the offset reset operation. Supported operation: reset-offsets.");
    parser.flag(
        "export",
        "Generate offset reset information in CSV format for export to a file. Supported operation: reset-offsets.",
    );
    parser
        .value("to-offset", "Reset offsets to a specific offset.")
        .described_as("offset")
        .value_type("Long");
    parser
        .value("from-file", "Reset offsets to values defined in CSV file.")
        .described_as("path to CSV file");
    parser
        .value(
            "to-datetime",
            "Reset offsets to offset from datetime. Format: 'YYYY-MM-DDThh:mm:ss.sss'",
        )
        .described_as("datetime");
    parser.flag("to-earliest", "Reset offsets to earliest offset.");
    parser.flag("to-latest", "Reset offsets to latest offset.");
    parser.flag("to-current", "Reset offsets to current offset.");
}

/// Declares the reset scenarios that are relative to the current time or offset.
pub(crate) fn declare_relative_resets(parser: &mut Parser) {
    parser
        .value(
            "by-duration",
            "Reset offsets by duration from current timestamp. Format: 'PnDTnHnMnS'",
        )
        .described_as("duration");
    parser
        .value(
            "shift-by",
            "Reset offsets shifting current offset by 'n', where 'n' can be positive or negative.",
        )
        .described_as("number-of-offsets")
        .value_type("Long");
}

/// Rejects more than one of these options.
pub(crate) fn check_exclusive(options: &Options<'_>, names: &[&str]) -> Result<(), EarlyExit> {
    for name in names {
        let others: Vec<&str> = names.iter().filter(|other| *other != name).copied().collect();
        options.forbid_with(name, &others)?;
    }
    Ok(())
}

/// Rejects more than one view for `--describe`.
pub(crate) fn check_views(options: &Options<'_>, views: &[&str]) -> Result<(), EarlyExit> {
    if views.iter().filter(|name| options.has(name)).count() <= 1 {
        return Ok(());
    }
    let views = views.join("], [");
    Err(options.usage(&format!("Option [describe] takes at most one of these options: [{views}]")))
}

/// Requires exactly one of `--execute` and `--dry-run`.
pub(crate) fn check_execution(options: &Options<'_>) -> Result<(), EarlyExit> {
    match (options.has("dry-run"), options.has("execute")) {
        (true, true) => {
            Err(options.usage("Option [reset-offsets] only accepts one of [execute] and [dry-run]"))
        }
        (false, false) => {
            Err(options.usage("Option [reset-offsets] takes the option: [execute] or [dry-run]"))
        }
        _ => Ok(()),
    }
}
