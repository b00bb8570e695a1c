//! Finds the name that PostgreSQL gives the column of an expression without an alias.
//!
//! The name depends on the notation, which the syntax tree does not keep. Each construct that has a
//! name therefore records it with its tokens, and the name applies if these are the whole item.

use std::ops::Range;

use super::syntax::{Expr, FromBody, Query, SelectItem, SubqueryKind, UNNAMED};
use super::{Parser, TokenKind};
use crate::types::SqlType;

/// The name of the expression that some tokens form.
#[derive(Clone)]
pub(super) struct Label {
    tokens: Range<usize>,
    name: String,
    /// Whether a cast or a `CASE` around the expression keeps the name.
    is_strong: bool,
}

impl Parser<'_> {
    /// Returns the name of the expression from the token `start` to the current one.
    pub(super) fn label_from(&self, start: usize) -> Option<&str> {
        self.label_of(start..self.position).map(|label| &label.name[..])
    }

    /// Like [`label_from`](Self::label_from), for a name that an enclosing construct keeps.
    pub(super) fn strong_label_from(&self, start: usize) -> Option<String> {
        let label = self.label_of(start..self.position).filter(|label| label.is_strong);
        label.map(|label| label.name.clone())
    }

    fn label_of(&self, tokens: Range<usize>) -> Option<&Label> {
        self.label.as_ref().filter(|label| label.tokens == tokens)
    }

    /// Names the expression from the token `start` to the current one.
    pub(super) fn set_label(&mut self, start: usize, name: &str) {
        self.set_label_or(start, Some(name.to_owned()), "");
    }

    /// Like [`set_label`](Self::set_label), for a construct that has its own name only if it
    /// inherits none.
    pub(super) fn set_label_or(&mut self, start: usize, inherited: Option<String>, own: &str) {
        if !self.is_ksqldb {
            let is_strong = inherited.is_some();
            let name = inherited.unwrap_or_else(|| own.to_owned());
            self.label = Some(Label { tokens: start..self.position, name, is_strong });
        }
    }

    /// Gives the name of the expression in `inner` to the one from `start` to the current token.
    pub(super) fn extend_label(&mut self, start: usize, inner: Range<usize>) {
        if let Some(label) = self.label.as_mut().filter(|label| label.tokens == inner) {
            label.tokens = start..self.position;
        }
    }

    /// Names a primary expression, unless it has named itself.
    pub(super) fn label_primary(&mut self, start: usize, primary: &Expr) {
        if self.is_ksqldb || self.label_from(start).is_some() {
            return;
        }
        let first = &self.tokens[start];
        let name = match (&first.kind, primary) {
            (TokenKind::Symbol(_), Expr::Subquery(subquery))
                if subquery.kind == SubqueryKind::Scalar =>
            {
                first_name(&subquery.query).to_owned()
            }
            (TokenKind::Symbol(_), _) => {
                return self.extend_label(start, start + 1..self.position - 1);
            }
            (_, Expr::Literal(_)) => return,
            (_, Expr::Column(_, name, _)) => name.clone(),
            (_, Expr::Interval(..)) => return self.set_label_or(start, None, "interval"),
            (TokenKind::Word(word), Expr::Call(name, _)) if word == "TRIM" && name != word => {
                name.to_lowercase()
            }
            (TokenKind::Word(word), _) if word == "TRIM" => "btrim".to_owned(),
            (TokenKind::Word(_), _) => first.text.to_lowercase(),
            (TokenKind::Quoted(name), _) => name.clone(),
            _ => return,
        };
        self.set_label(start, &name);
    }
}

/// Returns the name of a query's first column.
fn first_name(query: &Query) -> &str {
    match (query.items.first(), &query.from.body) {
        (Some(SelectItem::Expression(_, Some(name))), _)
        | (Some(SelectItem::Expression(Expr::Column(_, name, _) | Expr::Field(_, name), _)), _) => {
            name
        }
        (_, _) if let Some(name) = query.from.columns.first() => name,
        (_, FromBody::Set(_, branches)) => first_name(&branches[0]),
        (_, FromBody::Subquery(inner)) => first_name(inner),
        (_, FromBody::Values(_)) => "column1",
        (_, FromBody::Unnest { .. }) => &query.from.alias,
        _ => UNNAMED,
    }
}

/// Returns the name of a cast to a type, whose first word is `word`.
pub(super) fn type_label(word: &str, is_varying: bool, kind: &SqlType) -> String {
    match kind {
        SqlType::Array(element) => return type_label(word, is_varying, element),
        SqlType::String if is_varying => "varchar",
        SqlType::Boolean => "bool",
        SqlType::Smallint => "int2",
        SqlType::Integer if !word.eq_ignore_ascii_case("oid") => "int4",
        SqlType::Bigint => "int8",
        SqlType::Real => "float4",
        SqlType::Double => "float8",
        SqlType::Decimal(..) | SqlType::Numeric => "numeric",
        SqlType::Char(_) => "bpchar",
        SqlType::Timestamptz => "timestamptz",
        _ => word,
    }
    .to_lowercase()
}
