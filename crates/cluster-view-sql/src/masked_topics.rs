//! Decides whether a script would expose a topic that has masks. Performs no I/O.
//!
//! SQL can rename, combine and filter on any field, so masking its results would hide nothing. A
//! script therefore may not read such a topic, nor declare a stream or table on it.

use std::collections::{BTreeSet, HashMap};

use ottla_cluster_view::records::Masks;
use ottla_cluster_view::services::sql::Catalog;
use ottla_sql_language::datum::Datum;
use ottla_sql_language::names::are_similar;
use ottla_sql_language::parser::request::{Command, Request};
use ottla_sql_language::parser::syntax::{Properties, Query, Statement};
use ottla_sql_language::parser::{
    Context, Relations, TokenKind, parse_script_in, property, statement_ranges, substitute,
    tokenize,
};
use ottla_sql_language::rules::Language;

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

/// The declared names, with which the parser finds the same spellings as the server.
struct Names<'c>(&'c Catalog);

impl Relations for Names<'_> {
    fn similar(&self, name: &str) -> Vec<String> {
        let sources = self.0.sources.iter().map(|source| &source.name);
        let names = sources.chain(self.0.views.iter().map(|view| &view.name));
        names.filter(|other| are_similar(name, other)).cloned().collect()
    }

    /// The kind of a table affects only the values of an `INSERT`.
    fn is_postgresql_table(&self, _: &str) -> bool {
        false
    }
}

/// Returns the name through which a script reaches a masked topic, if it does.
#[must_use]
pub fn find(script: &str, masks: &Masks, catalog: &Catalog) -> Option<String> {
    let mut variables = Variables::new();
    let mut pending = Vec::new();
    for (start, end) in statement_ranges(script).into_iter().take(STATEMENTS_MAX) {
        pending.extend(references(script[start..end].trim(), catalog, &mut variables));
    }
    let script_references = pending.clone();
    let is_dropped = |name: &str| {
        script_references
            .iter()
            .any(|it| matches!(it, Reference::Dropped(other) if are_similar(name, other)))
    };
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
        // The script can change which spelling a name finds, so follow all of them.
        for source in catalog.sources.iter().filter(|source| are_similar(&source.name, &name)) {
            pending.push(Reference::Topic(source.topic.clone()));
        }
        for view in catalog.views.iter().filter(|view| are_similar(&view.name, &name)) {
            match &view.materialization {
                Some(stored) => pending.push(Reference::Topic(stored.topic.clone())),
                None => pending.extend(references(
                    view.statement.trim(),
                    catalog,
                    &mut Variables::new(),
                )),
            }
        }
        if !Names(catalog).similar(&name).contains(&name) && masks.covers_any_case(&name) {
            return Some(name);
        }
    }
    None
}

/// Returns what a statement reads or declares, and applies it if it changes a variable.
fn references(statement: &str, catalog: &Catalog, variables: &mut Variables) -> Vec<Reference> {
    // A script can select either language, and a name can have another meaning in each.
    let mut found = references_in(Language::Ksqldb, statement, catalog, &mut variables.clone());
    found.extend(references_in(Language::Postgresql, statement, catalog, variables));
    found
}

fn references_in(
    language: Language,
    statement: &str,
    catalog: &Catalog,
    variables: &mut Variables,
) -> Vec<Reference> {
    let context = Context { language, relations: Some(&Names(catalog)), parameters: &[] };
    let parsed = parse_script_in(&terminated(statement), variables, &mut HashMap::new(), context);
    let Ok(commands) = parsed else { return words(statement, variables) };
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
                found.extend(create.earlier.iter().flat_map(|earlier| sources(&earlier.query)));
                found.extend(
                    create.is_materialized.then(|| topic(&create.spelling, &create.properties)),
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
    let names = query.sources().chain(query.pull.iter().flat_map(|pull| pull.sources()));
    names.map(|name| Reference::Source(name.to_owned())).collect()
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
            sources: vec![
                source("S", "payments"),
                source("PAYROLL", "open"),
                source("Cards", "payments"),
            ],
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
            r#"SELECT * FROM "s";"#,
            r#"SELECT * FROM "v";"#,
            "SELECT * FROM cards;",
            "SELECT CAST(card AS custom) FROM cards;",
            "SELECT * FROM public.s;",
            "SELECT * FROM public.s EMIT CHANGES;",
            "SELECT * FROM public.payments EMIT CHANGES;",
            r#"DROP STREAM "payroll"; SELECT * FROM payroll;"#,
            "CREATE TABLE payments (card TEXT);",
            "CREATE MATERIALIZED VIEW payouts AS SELECT * FROM open;",
        ] {
            assert!(is_refused(script), "{script}");
        }
    }

    #[test]
    fn statements_that_read_no_masked_topic_pass() {
        for script in [
            "SELECT payment_id, s AS payments FROM open WHERE kind = 'payments';",
            "SELECT * FROM payroll;",
            r#"SELECT * FROM public."payroll";"#,
            "CREATE TABLE t (card TEXT); INSERT INTO t VALUES ('payments');",
            "DESCRIBE s; EXPLAIN SELECT * FROM s; INSERT INTO s VALUES (1); DROP STREAM s;",
        ] {
            assert!(!is_refused(script), "{script}");
        }
    }
}
