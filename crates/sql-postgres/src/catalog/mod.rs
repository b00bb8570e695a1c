//! `pg_catalog` and `information_schema`, as relations that the SQL server's planner queries.
//!
//! The relations are plain views in `relations.sql`. A query gets their definitions, and the rows
//! that they derive from, in its `WITH` clause.

mod functions;
mod listing;

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use ottla_sql::catalog::{Catalog, PlainView};
use ottla_sql::datum::Datum;
use ottla_sql::functions::FunctionRegistry;
use ottla_sql::parser::syntax::{NamedQuery, Query, Statement};
use ottla_sql::parser::{CustomTypes, Parameter, Relations, Token, TokenKind, parse, tokenize};
use ottla_sql_server::connection::Connection;

use crate::error::Result;
use crate::settings::Settings;
use listing::Listing;

static VIEWS: LazyLock<Catalog> = LazyLock::new(|| {
    let mut catalog = Catalog::default();
    let statements = parse(include_str!("relations.sql"), &mut CustomTypes::default());
    for parsed in statements.expect("the definitions are valid") {
        let Statement::CreateView(view) = parsed.statement else { continue };
        let definition = NamedQuery {
            name: view.name.clone(),
            columns: view.columns,
            location: view.query.location,
            query: view.query,
            is_view: true,
        };
        let statement = parsed.text;
        catalog.plain_views.insert(
            view.name,
            Arc::new(PlainView { definition, earlier: None, zone: "UTC".to_owned(), statement }),
        );
    }
    catalog
});

/// The declared relations, and those of the catalog.
pub(crate) struct WithSystemRelations<'c>(pub &'c Catalog);

impl Relations for WithSystemRelations<'_> {
    fn similar(&self, name: &str) -> Vec<String> {
        if has_relation(name) { vec![name.to_ascii_uppercase()] } else { self.0.similar(name) }
    }

    fn is_postgresql_table(&self, name: &str) -> bool {
        self.0.is_postgresql_table(name)
    }
}

/// Returns true if this is the name of a relation in the catalog, in any case.
pub(crate) fn has_relation(name: &str) -> bool {
    let name = name.to_ascii_uppercase();
    (name.starts_with("PG_") || name.starts_with("INFORMATION_SCHEMA."))
        && VIEWS.plain_views.contains_key(&name)
}

fn names(tokens: &[Token]) -> impl Iterator<Item = &str> {
    tokens.iter().filter_map(|token| match &token.kind {
        TokenKind::Word(name) | TokenKind::Quoted(name) => Some(&name[..]),
        _ => None,
    })
}

/// Returns true if a statement names one of the catalog's relations.
fn is_mentioned(tokens: &[Token]) -> bool {
    names(tokens).any(|name| name.eq_ignore_ascii_case("information_schema") || has_relation(name))
}

/// Returns true if a statement may use one of the catalog's relations or functions.
pub(crate) fn is_used(tokens: &[Token]) -> bool {
    let mut called = tokens.windows(2).filter_map(|pair| match (&pair[0].kind, &pair[1].kind) {
        (TokenKind::Word(name), TokenKind::Symbol("(")) => Some(&name[..]),
        (_, TokenKind::Word(name))
            if name.starts_with("REG")
                || name.starts_with("CURRENT_")
                || name == "SESSION_USER" =>
        {
            Some(&name[..])
        }
        // With a `FROM` clause, this word is usually a column.
        (_, TokenKind::Word(name))
            if name == "USER" && !names(tokens).any(|word| word == "FROM") =>
        {
            Some("CURRENT_USER")
        }
        _ => None,
    });
    is_mentioned(tokens) || called.any(functions::is_defined)
}

/// Adds the catalog's relations to a query, and returns the functions to run it with.
pub(crate) async fn attach(
    connection: &Connection,
    settings: &Settings,
    query: &mut Query,
    text: &str,
    parameters: &[Parameter],
) -> Result<Arc<FunctionRegistry>> {
    let reads_catalog = query.sources().any(has_relation);
    *query = VIEWS.expand_views(query).into_owned();
    let sources: BTreeSet<_> = query.sources().map(str::to_owned).collect();
    let snapshot = connection.snapshot().await?;
    let mut listing = Listing::new(connection, &snapshot).await?;
    if sources.contains(listing::COLUMNS) {
        listing.load_columns(connection, &snapshot, &constants(text, parameters)?).await?;
    }
    query.with.splice(0..0, sources.iter().filter_map(|name| listing.named_query(name)));
    let mut registry = FunctionRegistry::clone(&snapshot.engine().functions);
    functions::register(&mut registry, Arc::new(listing), settings, reads_catalog);
    Ok(Arc::new(registry))
}

/// Returns the strings and integers in a statement and its parameters.
fn constants(text: &str, parameters: &[Parameter]) -> Result<BTreeSet<String>> {
    let mut constants = BTreeSet::new();
    for token in tokenize(text)? {
        match token.kind {
            TokenKind::Text(text) => constants.insert(text),
            TokenKind::Integer => constants.insert(token.text),
            _ => continue,
        };
    }
    for parameter in parameters {
        match parameter {
            Parameter::Bound(_, Datum::Array(values)) => {
                constants.extend(values.iter().map(Datum::to_string));
            }
            Parameter::Bound(_, value) => constants.extend([value.to_string()]),
            Parameter::Untyped(_) => {}
        }
    }
    Ok(constants)
}
