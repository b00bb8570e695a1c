//! Parses the names of streams, tables, views and `WITH` queries, and finds their spelling.
//!
//! In both languages, such a name without quotes is kept in uppercase. A statement's text gets the
//! exact name wherever the catalog has decided it, so a stored text needs no catalog.

use super::{Parameter, Parser, TokenKind, quoted};
use crate::error::{Result, SqlState};
use crate::names::{are_similar, shown};
use crate::rules::Language;

/// The declared streams, tables and views.
pub trait Relations {
    /// Returns the names that differ from this one at most in case.
    fn similar(&self, name: &str) -> Vec<String>;

    /// Returns true for a table that `CREATE TABLE` without `WITH` has created.
    fn is_postgresql_table(&self, name: &str) -> bool;
}

/// The inputs of the parser besides the text and the custom types.
#[derive(Clone, Copy, Default)]
pub struct Context<'c> {
    /// The language that the request selects.
    pub language: Language,
    /// Without them, every name must have its exact spelling.
    pub relations: Option<&'c dyn Relations>,
    pub parameters: &'c [Parameter],
}

impl Parser<'_> {
    /// Consumes the name of the only schema, if it qualifies a name.
    pub(super) fn eat_schema(&mut self) -> bool {
        let is_schema = self.is_keyword(0, "PUBLIC")
            || matches!(&self.peek().kind, TokenKind::Quoted(name) if name == "public");
        let is_next = is_schema && self.is_symbol(1, ".") && self.is_identifier(2);
        self.position += if is_next { 2 } else { 0 };
        is_next
    }

    /// Parses the name of a relation that exists, or of a topic, which can contain dots.
    pub(super) fn relation(&mut self) -> Result<String> {
        let start = self.position;
        let has_schema = self.eat_schema();
        let is_quoted = matches!(self.peek().kind, TokenKind::Quoted(_));
        let mut name = self.term()?;
        while self.is_symbol(0, ".") && self.is_identifier(1) {
            self.next();
            name = format!("{name}.{}", self.term()?);
        }
        let with_name = self.with_name(&name);
        if self.with_names.contains(&with_name) {
            if !has_schema {
                return Ok(with_name);
            }
            if !self.is_ksqldb {
                let construct = "Reading a table that has the name of a WITH query";
                return Err(self.unsupported(
                    self.tokens[start].location,
                    construct,
                    "Rename the query.",
                ));
            }
        }
        // In ksqlDB's language, the schema can be the start of a topic's name.
        let written = match &self.tokens[start].kind {
            TokenKind::Word(schema) | TokenKind::Quoted(schema) if has_schema && self.is_ksqldb => {
                format!("{schema}.{name}")
            }
            _ => name.clone(),
        };
        let is_postgresql = self.context.language == Language::Postgresql;
        let found = self.declared(&name, is_quoted, start)?.or(is_postgresql.then_some(name));
        Ok(self.respell(start, written, found))
    }

    /// Parses the name of a new relation. Also returns its spelling in the statement's language.
    /// If it `may_exist`, it finds a relation that is shown with the same name.
    pub(super) fn new_relation(&mut self, may_exist: bool) -> Result<(String, String)> {
        self.eat_schema();
        let start = self.position;
        let spelling = self.written_name(0);
        let name = self.term()?;
        let spelling = spelling.unwrap_or_else(|| name.clone());
        let similar = if may_exist && !self.is_ksqldb { self.similar(&name) } else { Vec::new() };
        let existing = similar.iter().find(|other| shown(other) == spelling);
        let existing = existing.filter(|_| !similar.contains(&name)).cloned();
        let name = self.respell(start, name, existing);
        self.created.entry(name.clone()).or_default();
        Ok((name, spelling))
    }

    /// Returns the name under which a `WITH` query is in scope.
    pub(super) fn with_name(&self, name: &str) -> String {
        let is_exact = self.is_ksqldb || name.contains(char::is_uppercase);
        if is_exact { name.to_owned() } else { name.to_uppercase() }
    }

    pub(super) fn is_postgresql_table(&self, name: &str) -> bool {
        self.created.get(name) == Some(&true)
            || self.context.relations.is_some_and(|all| all.is_postgresql_table(name))
    }

    fn similar(&self, name: &str) -> Vec<String> {
        let Some(relations) = self.context.relations else { return Vec::new() };
        let mut similar = relations.similar(name);
        similar.extend(self.created.keys().filter(|other| are_similar(name, other)).cloned());
        similar.sort();
        similar.dedup();
        similar
    }

    /// Returns the declared relation that a name refers to.
    fn declared(&self, name: &str, is_quoted: bool, start: usize) -> Result<Option<String>> {
        let similar = self.similar(name);
        let find = |wanted: &str| similar.iter().find(|other| *other == wanted).cloned();
        if is_quoted {
            let is_shown = !self.is_ksqldb || self.context.language == Language::Postgresql;
            let as_shown = similar.iter().find(|other| is_shown && shown(other) == name);
            return Ok(find(name).or(as_shown.cloned()));
        }
        let lowercase = if self.is_ksqldb { None } else { find(&name.to_lowercase()) };
        match (lowercase.or_else(|| find(name)), &similar[..]) {
            (Some(found), _) => Ok(Some(found)),
            (None, [] | [_]) => Ok(similar.first().cloned()),
            (None, _) => {
                let message = format!(
                    "{name} is ambiguous, because it matches `{}`. Write the exact name in quotes.",
                    similar.join("`, `")
                );
                let error = self.error_at(self.tokens[start].location, &message);
                Err(error.with_state(SqlState::AmbiguousAlias))
            }
        }
    }

    /// Returns the name that was found for the tokens from `start`, or else the written one.
    fn respell(&mut self, start: usize, written: String, found: Option<String>) -> String {
        let Some(found) = found.filter(|found| *found != written) else { return written };
        let end = self.tokens[self.position - 1].bytes.1;
        self.respelled.insert(self.tokens[start].bytes.0, (end, quoted(&found)));
        found
    }

    /// Returns the text from a byte offset to the current token, with the exact names.
    pub(super) fn exact_text(&self, mut start: usize) -> String {
        let mut text = String::new();
        for (first, (end, name)) in self.respelled.range(start..) {
            text += &self.text[start..*first];
            text += name;
            start = *end;
        }
        text + self.text[start..self.peek().bytes.0].trim_end()
    }
}
