//! Maps names between PostgreSQL, which folds them to lowercase, and the SQL server, which folds
//! them to uppercase.
//!
//! `id` and `"id"` both refer to `ID`, or to `id` if a source has only that spelling. A name in
//! backticks is never changed, and is required if the statement's sources have both spellings.

use std::collections::BTreeSet;

use ottla_sql::parser::request::{Command, Request};
use ottla_sql::parser::syntax::Location;
use ottla_sql::parser::syntax::{FromBody, FromSource, Query, SelectItem, Statement};
use ottla_sql::parser::{Parameter, Placeholder, Token, TokenKind, parse_with_names, tokenize};
use ottla_sql::types::{Column, SqlType, quoted};
use ottla_sql::undeclared::InferredSource;
use ottla_sql_server::connection::{Connection, QueryContext, Snapshot};

use super::Effect;
use super::notations::{Edit, apply};
use crate::catalog;
use crate::error::{Error, Result, SqlState};

/// Returns a name as a client sees it: in lowercase, unless it has a lowercase letter.
pub(crate) fn shown_name(name: &str) -> String {
    if name.contains(char::is_lowercase) { name.to_owned() } else { name.to_lowercase() }
}

/// A statement whose names refer to the sources in a snapshot.
#[derive(Clone)]
pub(crate) struct Resolved {
    pub text: String,
    pub snapshot: Snapshot,
    pub effect: Effect,
    /// Whether the snapshot has all of the statement's sources.
    pub is_declared: bool,
    /// The topics that the statement reads without a declaration.
    pub inferred: Vec<InferredSource>,
    /// The aliases that the statement has in double quotes, and that would be shown in lowercase.
    pub uppercase_aliases: Vec<String>,
    /// Whether the statement may use the catalog's relations or functions.
    pub uses_catalog: bool,
}

impl Resolved {
    pub fn parse(&self, parameters: &[Parameter]) -> Result<Command> {
        Ok(parse(&self.text, &self.snapshot, parameters)?.0)
    }
}

fn parse(
    text: &str,
    snapshot: &Snapshot,
    parameters: &[Parameter],
) -> Result<(Command, Vec<Token>)> {
    let mut types = snapshot.engine().catalog.types.clone();
    Ok(parse_with_names(text, &mut types, parameters)?)
}

/// Finds a statement's sources, and gives each name their spelling.
pub(crate) async fn resolve(
    connection: &Connection,
    text: &str,
    parameter_count: usize,
) -> Result<Resolved> {
    let snapshot = connection.snapshot().await?;
    let placeholders = vec![Parameter::Untyped(Placeholder::default()); parameter_count];
    let (command, names) = parse(text, &snapshot, &placeholders)?;
    if parameter_count > 0 && !accepts_parameters(&command) {
        return Err(Error::unsupported("Only a query and INSERT ... VALUES can have parameters."));
    }
    let uses_catalog = catalog::is_used(&tokenize(text)?);
    let mut resolved = Resolved {
        text: text.to_owned(),
        snapshot,
        effect: Effect::of_command(&command),
        is_declared: true,
        inferred: Vec::new(),
        uppercase_aliases: Vec::new(),
        uses_catalog,
    };
    let Some(SourceNames { read, target }) = SourceNames::of_command(&command) else {
        return Ok(resolved);
    };
    let mut known = BTreeSet::new();
    let mut source_names = BTreeSet::new();
    let mut column_names = BTreeSet::new();
    for name in read.iter().chain(&target) {
        let catalog = &resolved.snapshot.engine().catalog;
        let declared = spellings(name).find(|name| catalog.type_name(name).is_some());
        resolved.is_declared &= declared.is_some();
        let (name, columns) = if let Some(name) = declared {
            // The planner reports why a view's query is invalid.
            let columns =
                relation_columns(connection, &resolved.snapshot, &name).await.unwrap_or_default();
            (name, columns)
        } else if read.contains(name)
            && !catalog::has_relation(name)
            && let Some(topic) = infer(connection, name, &names).await?
        {
            let source = topic.source.clone();
            if resolved.inferred.iter().all(|other| other.source.name != source.name) {
                resolved.inferred.push(topic);
            }
            (source.name.clone(), source.columns.clone())
        } else {
            continue;
        };
        known.insert(name.clone());
        source_names.insert(name);
        column_names.extend(columns.iter().map(|column| column.name.clone()));
        columns.iter().for_each(|column| add_names(&column.name, &column.kind, &mut known));
    }
    for name in &names {
        check_unambiguous(name, &source_names)?;
        check_unambiguous(name, &column_names)?;
    }
    let edits = names.iter().filter_map(|name| respell(name, &known)).collect();
    resolved.text = apply(text, 0..text.len(), edits);
    resolved.uppercase_aliases =
        names.iter().filter_map(|name| uppercase_alias(text, name)).collect();
    Ok(resolved)
}

/// Returns the columns of a stream, a table or a view, in the order of `SELECT *`.
pub(crate) async fn relation_columns(
    connection: &Connection,
    snapshot: &Snapshot,
    name: &str,
) -> Result<Vec<Column>> {
    if let Some(source) = snapshot.engine().catalog.sources.get(name) {
        return Ok(source.visible_columns().cloned().collect());
    }
    let from = FromSource { name: name.to_owned(), body: FromBody::Named, ..FromSource::default() };
    let items = vec![SelectItem::Star(None, Location::default())];
    let query = Query { items, from, ..Query::default() };
    Ok(connection.describe(&query, QueryContext::default()).await?)
}

/// Stored statements have only their text, so they cannot have parameters.
fn accepts_parameters(command: &Command) -> bool {
    let Command::Statement(parsed) = command else { return false };
    matches!(parsed.statement, Statement::Select(_) | Statement::InsertValues { .. })
}

/// The streams, tables, views and topics that a statement names.
#[derive(Default)]
struct SourceNames<'s> {
    read: Vec<&'s str>,
    target: Option<&'s str>,
}

impl<'s> SourceNames<'s> {
    /// Returns `None` for a statement whose names have other rules, such as those of connectors.
    fn of_command(command: &'s Command) -> Option<Self> {
        match command {
            Command::Statement(parsed) => Self::of_statement(&parsed.statement),
            Command::Request(Request::Describe { name, .. }, _) => {
                Some(Self { read: vec![name], target: None })
            }
            Command::Request(Request::Pause(name) | Request::Resume(name), _) => {
                Some(Self { target: name.as_deref(), ..Self::default() })
            }
            _ => None,
        }
    }

    fn of_statement(statement: &'s Statement) -> Option<Self> {
        let (query, target) = match statement {
            Statement::Explain(explained) => return Self::of_statement(&explained.statement),
            Statement::Select(query) => (Some(&**query), None),
            Statement::CreateView(create) => (Some(&create.query), statement.source()),
            Statement::InsertSelect { target, .. } | Statement::InsertValues { target, .. } => {
                (statement.query(), Some(&target[..]))
            }
            other => (other.query(), Some(other.source()?)),
        };
        Some(Self { read: query.into_iter().flat_map(Query::sources).collect(), target })
    }
}

/// Returns the names that an identifier can refer to, in order of preference.
fn spellings(name: &str) -> impl Iterator<Item = String> {
    [name.to_owned(), folded(name), shown_name(name)].into_iter()
}

/// Converts a name without uppercase letters to uppercase.
fn folded(name: &str) -> String {
    if name.contains(char::is_uppercase) { name.to_owned() } else { name.to_uppercase() }
}

/// Samples a topic. If several differ only in case, the one in lowercase is meant, unless the
/// statement has the name in quotes.
async fn infer(
    connection: &Connection,
    name: &str,
    tokens: &[Token],
) -> Result<Option<InferredSource>> {
    let is_quoted =
        tokens.iter().any(|token| matches!(&token.kind, TokenKind::Quoted(text) if text == name));
    let preferred = if is_quoted { name.to_owned() } else { shown_name(name) };
    match connection.infer(&preferred).await? {
        None if folded(name) != preferred => Ok(connection.infer(&folded(name)).await?),
        found => Ok(found),
    }
}

/// Rejects an identifier that stands for two of the `names`, which a client cannot tell apart.
fn check_unambiguous(token: &Token, names: &BTreeSet<String>) -> Result<()> {
    let lowercase = match &token.kind {
        TokenKind::Word(name) => shown_name(name),
        TokenKind::Quoted(name) if token.text.starts_with('"') => name.clone(),
        _ => return Ok(()),
    };
    let uppercase = folded(&lowercase);
    if uppercase == lowercase || !names.contains(&lowercase) || !names.contains(&uppercase) {
        return Ok(());
    }
    let message = format!(
        "The name {lowercase} is ambiguous, because the sources spell it in two ways. Write \
         `{lowercase}` or `{uppercase}`, in backticks."
    );
    Err(Error::new(SqlState::AmbiguousColumn, message))
}

/// Adds the name of a column or a field, and the names of the fields in its type.
fn add_names(name: &str, kind: &SqlType, known: &mut BTreeSet<String>) {
    match kind {
        SqlType::Array(inner) | SqlType::Map(_, inner) => return add_names(name, inner, known),
        SqlType::Struct(fields) => {
            fields.iter().for_each(|(name, kind)| add_names(name, kind, known))
        }
        _ => {}
    }
    known.insert(name.to_owned());
}

fn respell(token: &Token, known: &BTreeSet<String>) -> Option<Edit> {
    let (name, spelling) = match &token.kind {
        TokenKind::Word(name) => {
            (name, Some(shown_name(name)).filter(|name| known.contains(name))?)
        }
        TokenKind::Quoted(name) if token.text.starts_with('"') => (name, folded(name)),
        _ => return None,
    };
    (spelling != *name && !known.contains(name))
        .then(|| (token.bytes.0..token.bytes.1, quoted(&spelling)))
}

fn uppercase_alias(text: &str, token: &Token) -> Option<String> {
    let TokenKind::Quoted(name) = &token.kind else { return None };
    let previous = text[..token.bytes.0].split_whitespace().next_back()?;
    (token.text.starts_with('"')
        && previous.eq_ignore_ascii_case("AS")
        && shown_name(name) != *name)
        .then(|| name.clone())
}
