//! Decides whether a script only reads. Performs no I/O.
//!
//! A statement passes only if it is known to change nothing, so new and unparsable statements fail.

use std::collections::HashMap;

use ottla_sql_language::parser::request::Command;
use ottla_sql_language::parser::syntax::Statement;
use ottla_sql_language::parser::{parse_script, statement_ranges};

use crate::statements::{STATEMENTS_MAX, terminated};

/// Checks each statement with the variables that [`crate::statements::run`] would send with it.
///
/// # Errors
/// Describes the first statement that may change something.
pub fn check(script: &str) -> Result<(), String> {
    let ranges = statement_ranges(script);
    if ranges.len() > STATEMENTS_MAX {
        return Err(format!("the script has more than {STATEMENTS_MAX} statements"));
    }
    let mut variables = HashMap::new();
    for (number, (start, end)) in (1..).zip(ranges) {
        let text = script[start..end].trim();
        let parse = |text: &str| parse_script(text, &variables, &mut HashMap::new());
        if parse(text).is_ok_and(|commands| commands.is_empty()) {
            continue;
        }
        let commands = parse(&terminated(text))
            .map_err(|error| format!("statement {number} cannot be parsed: {error}"))?;
        // A variable can expand to further statements.
        if !matches!(&commands[..], [command] if only_reads(command)) {
            return Err(format!("statement {number} may change something"));
        }
        if let Some(Command::Statement(parsed)) = commands.into_iter().next() {
            match parsed.statement {
                Statement::Define(name, value) => drop(variables.insert(name, value)),
                Statement::Undefine(name) => drop(variables.remove(&name)),
                _ => {}
            }
        }
    }
    Ok(())
}

fn only_reads(command: &Command) -> bool {
    match command {
        Command::Statement(parsed) => matches!(
            parsed.statement,
            Statement::Select(_)
                | Statement::Explain(_)
                | Statement::ExplainQuery(_)
                | Statement::Set(..)
                | Statement::Unset(_)
                | Statement::Define(..)
                | Statement::Undefine(_)
        ),
        Command::Request(request, _) => request.only_reads(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_and_listings_pass() {
        for script in [
            "SELECT 'DROP STREAM s;' FROM s EMIT CHANGES",
            "WITH t AS (SELECT a FROM s) SELECT COUNT(*) FROM t; -- DROP STREAM s;",
            "SET 'auto.offset.reset' = 'earliest'; DEFINE name = 's'; DESCRIBE ${name};",
            "SHOW STREAMS; LIST CONNECTORS; PRINT t; EXPLAIN SELECT * FROM s;",
        ] {
            assert_eq!(check(script), Ok(()), "{script}");
        }
    }

    #[test]
    fn changes_and_unknown_statements_fail() {
        for script in [
            "SHOW STREAMS; /* SELECT */ drop stream s",
            "CREATE STREAM t AS SELECT * FROM s;",
            "INSERT INTO s VALUES (1);",
            "INSERT INTO t SELECT * FROM s;",
            "CREATE TYPE t AS INT;",
            "TERMINATE ALL;",
            "PAUSE ALL;",
            "ALTER SYSTEM 'a' = 'b';",
            "DROP CONNECTOR c;",
            "DEFINE name = 's; DROP STREAM s'; DESCRIBE ${name};",
            "VACUUM s;",
        ] {
            assert!(check(script).is_err(), "{script}");
        }
    }
}
