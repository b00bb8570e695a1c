//! Decides whether a script would expose a topic that has masks. Performs no I/O.
//!
//! SQL can rename, combine and filter on any field, so masking its results would hide nothing. A
//! script therefore may not read such a topic, nor declare a stream or table on it.

use std::collections::{BTreeSet, HashMap};

use ottla_cluster_view::records::Masks;
use ottla_cluster_view::services::sql::Catalog;
use ottla_sql_language::datum::Datum;
use ottla_sql_language::parser::request::{Command, Request};
use ottla_sql_language::parser::syntax::{Properties, Query, Statement};
use ottla_sql_language::parser::{
    TokenKind, parse_script, property, statement_ranges, substitute, tokenize,
};

use crate::statements::{STATEMENTS_MAX, terminated};

type Variables = HashMap<String, String>;

/// Something that a statement refers to.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Reference {
    Topic(String),
    /// A stream, a table, a view or an undeclared topic.
    Source(String),
    /// A name that is dropped, and can then refer to the topic that it has hidden.
    Dropped(String),
}

/// Returns the name through which a script reaches a masked topic, if it does.
#[must_use]
pub fn find(script: &str, masks: &Masks, catalog: &Catalog) -> Option<String> {
    let mut variables = Variables::new();
    let mut pending = Vec::new();
    for (start, end) in statement_ranges(script).into_iter().take(STATEMENTS_MAX) {
        pending.extend(references(script[start..end].trim(), &mut variables));
    }
    let script_references = pending.clone();
    let is_dropped = |name: &str| script_references.contains(&Reference::Dropped(name.to_owned()));
    let mut seen = BTreeSet::new();
    while let Some(reference) = pending.pop() {
        if !seen.insert(reference.clone()) {
            continue;
        }
        let name = match reference {
            Reference::Topic(topic) if masks.for_topic(&topic).is_empty() => continue,
            Reference::Topic(topic) => return Some(topic),
            Reference::Source(name) if is_dropped(&name) && masks.covers_any_case(&name) => {
                return Some(name);
            }
            Reference::Source(name) => name,
            Reference::Dropped(_) => continue,
        };
        if let Some(source) = catalog.sources.iter().find(|source| source.name == name) {
            pending.push(Reference::Topic(source.topic.clone()));
        } else if let Some(view) = catalog.views.iter().find(|view| view.name == name) {
            match &view.materialization {
                Some(stored) => pending.push(Reference::Topic(stored.topic.clone())),
                None => pending.extend(references(view.statement.trim(), &mut Variables::new())),
            }
        } else if masks.covers_any_case(&name) {
            return Some(name);
        }
    }
    None
}

/// Returns what a statement reads or declares, and applies it if it changes a variable.
fn references(statement: &str, variables: &mut Variables) -> Vec<Reference> {
    let Ok(commands) = parse_script(&terminated(statement), variables, &mut HashMap::new()) else {
        return words(statement, variables);
    };
    let mut found = Vec::new();
    for command in commands {
        let statement = match command {
            Command::Statement(parsed) => parsed.statement,
            Command::Request(Request::Print(print), _) => {
                found.push(Reference::Topic(print.topic));
                continue;
            }
            _ => continue,
        };
        match statement {
            Statement::Select(query) | Statement::InsertSelect { query, .. } => {
                found.extend(sources(&query));
            }
            Statement::Create(create) => found.push(topic(&create.name, &create.properties)),
            Statement::CreateAs(create) => {
                found.extend(sources(&create.query));
                found.push(topic(&create.name, &create.properties));
            }
            Statement::CreateView(create) => {
                found.extend(sources(&create.query));
                found.extend(
                    create.is_materialized.then(|| topic(&create.name, &create.properties)),
                );
            }
            Statement::Drop { name, .. } | Statement::DropView { name, .. } => {
                found.push(Reference::Dropped(name));
            }
            Statement::Define(name, value) => drop(variables.insert(name, value)),
            Statement::Undefine(name) => drop(variables.remove(&name)),
            _ => {}
        }
    }
    found
}

fn sources(query: &Query) -> Vec<Reference> {
    query.sources().map(|name| Reference::Source(name.to_owned())).collect()
}

/// Returns the topic of a new stream, table or materialized view.
fn topic(name: &str, properties: &Properties) -> Reference {
    match property(properties, "KAFKA_TOPIC") {
        Some(Datum::String(topic)) => Reference::Topic(topic.to_string()),
        _ => Reference::Topic(name.to_owned()),
    }
}

/// Returns everything that could be a name in a statement that only the server can parse, such as one
/// with a custom type.
fn words(statement: &str, variables: &Variables) -> Vec<Reference> {
    let text = substitute(statement, variables).unwrap_or_else(|_| statement.to_owned());
    let tokens = tokenize(&text).unwrap_or_default().into_iter();
    let names = tokens.filter_map(|token| match token.kind {
        TokenKind::Word(name) | TokenKind::Quoted(name) => Some(Reference::Source(name)),
        TokenKind::Text(text) => Some(Reference::Topic(text)),
        _ => None,
    });
    names.collect()
}

#[cfg(test)]
mod tests {
    use ottla_cluster_view::services::sql::{Source, View};

    use super::*;

    fn is_refused(script: &str) -> bool {
        let source = |name: &str, topic: &str| Source {
            name: name.to_owned(),
            topic: topic.to_owned(),
            ..Source::default()
        };
        let view = View {
            name: "V".to_owned(),
            statement: "CREATE VIEW v AS SELECT * FROM s;".to_owned(),
            materialization: None,
        };
        let catalog = Catalog {
            sources: vec![source("S", "payments"), source("PAYROLL", "open")],
            views: vec![view],
            ..Catalog::default()
        };
        find(script, &Masks::parse("pay*:card").expect("a valid mask"), &catalog).is_some()
    }

    #[test]
    fn every_way_to_a_masked_topic_is_found() {
        for script in [
            "SELECT * FROM payments",
            "SHOW STREAMS; SELECT 1 FROM open WHERE id IN (SELECT card FROM s);",
            "SUBSCRIBE SELECT * FROM v;",
            "PRINT 'payments' FROM BEGINNING;",
            "DEFINE name = 's'; SELECT * FROM ${name};",
            "CREATE STREAM t (card STRING) WITH (kafka_topic='payments', value_format='JSON');",
            "CREATE MATERIALIZED VIEW m AS SELECT * FROM s;",
            "INSERT INTO t SELECT * FROM s;",
            "DROP STREAM payroll; SELECT * FROM payroll;",
            "SELECT CAST(card AS custom) FROM s;",
        ] {
            assert!(is_refused(script), "{script}");
        }
    }

    #[test]
    fn statements_that_read_no_masked_topic_pass() {
        for script in [
            "SELECT payment_id, s AS payments FROM open WHERE kind = 'payments';",
            "SELECT * FROM payroll;",
            "DESCRIBE s; EXPLAIN SELECT * FROM s; INSERT INTO s VALUES (1); DROP STREAM s;",
        ] {
            assert!(!is_refused(script), "{script}");
        }
    }
}
