//! Checks `docs/sql-reference.md`: its examples parse and cover every statement, and its format and
//! function tables match the code. `cargo xtask docs` regenerates the tables.

use std::collections::{BTreeSet, HashMap};

use ottla_sql::engine::property_names;
use ottla_sql::formats::{FormatKind, support};
use ottla_sql::functions::{FunctionContext, FunctionRegistry, description};
use ottla_sql::parser::{RESERVED, STATEMENTS, parse_script_verbatim};
use ottla_sql::types::{Column, SqlType};

use super::pages::{blocks, read, section};

#[path = "../../../crates/settings/tests/page/mod.rs"]
mod page;

const PAGE: &str = "sql-reference.md";

/// Everything after this line is generated.
const MARK: &str = "<!-- from here on: written by cargo xtask docs -->\n";

/// Maximum number of signatures listed per function.
const FORMS_MAX: usize = 8;

fn formats() -> String {
    let mut text = "\n## Formats\n\n\
        | Format | Schema in the registry | Multiple columns | `DECIMAL`, `BOOLEAN`, time types | `ARRAY`, `MAP`, `STRUCT` | Single column |\n\
        |---|---|---|---|---|---|\n"
        .to_owned();
    let response = |is: bool| if is { "yes" } else { "no" };
    for kind in FormatKind::all() {
        let takes = |types: &[SqlType]| {
            types.iter().all(|one| {
                support::check(&kind.into(), &[&Column::value("A", one.clone())], false).is_ok()
            })
        };
        let first = Column::value("A", SqlType::String);
        let second = Column::value("B", SqlType::String);
        let simple = [SqlType::Decimal(4, 2), SqlType::Boolean, SqlType::Date, SqlType::Timestamp];
        let nested =
            [SqlType::array(SqlType::String), SqlType::map(SqlType::String, SqlType::String)];
        let single =
            match (takes(&[SqlType::String]), kind.can_unwrap(), kind.is_always_unwrapped()) {
                (false, ..) => "no columns",
                (_, true, _) => "wrapped or unwrapped",
                (_, _, true) => "unwrapped",
                _ => "wrapped",
            };
        text += &format!(
            "| `{kind}` | {} | {} | {} | {} | {single} |\n",
            response(kind.uses_registry()),
            response(support::check(&kind.into(), &[&first, &second], false).is_ok()),
            response(takes(&simple)),
            response(takes(&nested)),
        );
    }
    text
}

/// Renders the table for one kind of function.
fn functions(all: &FunctionRegistry, title: &str, is_listed: impl Fn(&str) -> bool) -> String {
    let mut text =
        format!("\n## {title}\n\n| Function | Description | Signatures |\n|---|---|---|\n");
    let names: BTreeSet<&str> = all.names().filter(|name| is_listed(name)).collect();
    for name in names {
        let mut forms: Vec<String> = all
            .signatures(name)
            .into_iter()
            .map(|(signature, result)| match result {
                Some(result) => format!("`({signature})` → `{result}`"),
                None => format!("`({signature})`"),
            })
            .collect();
        forms.dedup();
        if forms.is_empty() {
            forms.push("[a lambda](#expressions)".to_owned());
        } else if forms.len() > FORMS_MAX {
            forms.truncate(FORMS_MAX);
            forms.push(format!("for more, run `DESCRIBE FUNCTION {name};`"));
        }
        let gives = description(name).replace('|', "\\|");
        text += &format!("| `{name}` | {gives} | {} |\n", forms.join("<br>"));
    }
    text
}

#[test]
fn the_reference_of_sql_is_current() {
    let found = read(&format!("docs/{PAGE}"));
    let (written, _) = found.split_once(MARK).expect("the marker line should be present");
    let all = FunctionRegistry::new(&FunctionContext::default());
    let is_scalar = |name: &str| !all.is_aggregate(name) && !all.is_table_function(name);
    let parts = [
        formats(),
        functions(&all, "Scalar functions", is_scalar),
        functions(&all, "Aggregate functions", |name| all.is_aggregate(name)),
        functions(&all, "Table functions", |name| all.is_table_function(name)),
        format!(
            "\n## Reserved words\n\nTo use one of these words as a name, enclose it in backticks: {}.\n",
            RESERVED.join(", ")
        ),
    ];
    page::check(PAGE, &format!("{written}{MARK}{}", parts.concat()));
}

#[test]
fn the_reference_of_sql_has_an_example_of_each_statement_and_names_each_property() {
    let page = read(&format!("docs/{PAGE}"));
    let examples = parse_script_verbatim(&blocks(&page, "sql"), &mut HashMap::new())
        .unwrap_or_else(|error| panic!("{error}"));
    let shown: BTreeSet<&str> =
        examples.iter().filter_map(|example| example.text().split_whitespace().next()).collect();
    assert_eq!(shown, STATEMENTS.iter().copied().collect::<BTreeSet<&str>>());
    let properties = section(&page, "Properties");
    let missing: Vec<&str> =
        property_names().filter(|name| !properties.contains(&format!("`{name}`"))).collect();
    assert!(missing.is_empty(), "{missing:?}");
}
