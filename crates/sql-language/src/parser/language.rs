//! Parses the statements that can be in either language.
//!
//! A `SELECT` with the form of a pull query is ksqlDB's for some sources, and a view that release
//! 0.4.0 has stored keeps the reading that ksqlDB's grammar gives it. The parser knows neither, so
//! these statements get both syntax trees.

use std::sync::Arc;

use super::syntax::{CreateView, Query};
use super::{Parser, TokenKind};
use crate::error::Result;
use crate::rules::Language;

impl Parser<'_> {
    /// Parses a `SELECT` statement.
    pub(super) fn select_statement(&mut self) -> Result<Query> {
        let tokens = self.tokens.len() - self.position;
        let mut indexes = (0..tokens).take_while(|index| !self.is_symbol(*index, ";"));
        let is_push = indexes.any(|index| {
            self.is_keyword(index, "EMIT")
                && (self.is_keyword(index + 1, "CHANGES") || self.is_keyword(index + 1, "FINAL"))
        });
        if is_push {
            return self.query();
        }
        let start = self.position;
        let standard = self.in_postgresql(Self::query);
        let may_pull = self.context.language == Language::Ksqldb
            && standard.as_ref().ok().is_none_or(Query::has_pull_syntax);
        let pull = may_pull.then(|| self.again_in_ksqldb(start, standard.is_ok(), Self::query));
        let pull = pull.flatten().filter(Query::has_pull_syntax).map(Arc::new);
        match (standard, pull) {
            (Ok(query), pull) => Ok(Query { pull, ..query }),
            (Err(error), Some(pull)) => {
                let query = Query::clone(&pull);
                Ok(Query { pull: Some(pull), refusal: Some(Box::new(error)), ..query })
            }
            (Err(error), None) => Err(error),
        }
    }

    /// Parses the definition of a view.
    pub(super) fn view_statement(
        &mut self,
        parse: impl Fn(&mut Self) -> Result<CreateView>,
    ) -> Result<CreateView> {
        let start = self.position;
        let view = self.in_postgresql(&parse);
        match (self.again_in_ksqldb(start, view.is_ok(), parse), view) {
            (earlier, Ok(view)) => Ok(CreateView { earlier: earlier.map(Box::new), ..view }),
            (Some(earlier), Err(error)) => {
                let mut view = earlier.clone();
                view.query.refusal = Some(Box::new(error));
                Ok(CreateView { earlier: Some(Box::new(earlier)), ..view })
            }
            (None, Err(error)) => Err(error),
        }
    }

    /// Parses the rest of a statement in PostgreSQL's language.
    pub(super) fn in_postgresql<T>(
        &mut self,
        parse: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.is_ksqldb = false;
        let parsed = parse(self)?;
        self.check_end().map(|()| parsed)
    }

    /// Parses the rest of a statement again, from the token `start`. If the first attempt has
    /// succeeded, its end and its names stay.
    fn again_in_ksqldb<T>(
        &mut self,
        start: usize,
        has_succeeded: bool,
        parse: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Option<T> {
        let end = std::mem::replace(&mut self.position, start);
        let respelled = std::mem::take(&mut self.respelled);
        self.begin_statement();
        let parsed = parse(self).ok().filter(|_| self.is_symbol(0, ";"));
        if has_succeeded {
            self.position = end;
            self.respelled = respelled;
        }
        parsed
    }

    /// Forgets the previous statement. The next one has ksqlDB's language unless its form differs.
    pub(super) fn begin_statement(&mut self) {
        self.is_ksqldb = true;
        self.set_operations = 0;
        self.height = 0;
        self.lambda_variables.clear();
        self.with_names.clear();
        self.respelled.clear();
    }

    /// Fails unless the statement's semicolon comes next.
    pub(super) fn check_end(&self) -> Result<()> {
        match self.peek().kind {
            TokenKind::Symbol(";") => Ok(()),
            TokenKind::End => Err(self.expected_error("';'")),
            _ => Err(self.unexpected()),
        }
    }
}
