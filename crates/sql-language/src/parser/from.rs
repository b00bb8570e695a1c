//! Parses the `FROM` clause: sources and joins.

use super::syntax::{
    ALL_MATCHES, ELEMENTS, Expr, FromBody, FromSource, JoinClause, JoinForm, JoinType, LIST, Within,
};
use super::{Parser, TokenKind};
use crate::datum::Datum;
use crate::error::Result;
use crate::functions::set_columns;

/// An alias without `AS` that is the word `CROSS` or `NATURAL`. As in ksqlDB, it is an alias if
/// the next join has an `ON` clause, and otherwise it starts that join.
struct DoubtfulAlias {
    form: JoinForm,
    /// The source's alias if the word is not one.
    default: String,
}

impl Parser<'_> {
    /// Parses the list after `FROM`.
    pub(super) fn source_list(&mut self) -> Result<(FromSource, Vec<JoinClause>)> {
        let (first, mut joins) = self.joined_sources()?;
        while self.eat_symbol(",") {
            let (source, own_joins) = self.joined_sources()?;
            joins.push(JoinClause {
                source: nested_joins(source, own_joins),
                kind: JoinType::Inner,
                within: None,
                form: JoinForm::Comma,
                on: Expr::Literal(Datum::Boolean(true)),
            });
        }
        Ok((first, joins))
    }

    fn joined_sources(&mut self) -> Result<(FromSource, Vec<JoinClause>)> {
        let (mut first, mut doubtful) = self.source()?;
        let mut joins: Vec<JoinClause> = Vec::new();
        loop {
            let mut form = self.form_keyword();
            self.position += usize::from(form.is_some());
            let Some(kind) = self.join_type()? else {
                return if form.is_some() {
                    Err(self.expected_error("'JOIN'"))
                } else {
                    Ok((first, joins))
                };
            };
            let (source, next_doubtful) = self.source()?;
            let within = if self.eat_keyword("WITHIN") { Some(self.within()?) } else { None };
            let has_condition = self.is_keyword(0, "ON") || self.is_keyword(0, "USING");
            let previous = std::mem::replace(&mut doubtful, next_doubtful);
            if let Some(alias) = previous.filter(|_| form.is_none() && !has_condition) {
                joins.last_mut().map_or(&mut first, |join| &mut join.source).alias = alias.default;
                form = Some(alias.form);
            }
            let mut on = Expr::Literal(Datum::Boolean(true));
            let form = match form {
                Some(JoinForm::Cross) if kind != JoinType::Inner => return Err(self.unexpected()),
                Some(form) => form,
                None if self.eat_keyword("USING") => JoinForm::Using(self.column_names()?),
                None => {
                    self.expect_keyword("ON")?;
                    on = self.expression()?;
                    JoinForm::On
                }
            };
            doubtful = doubtful.filter(|_| !has_condition);
            joins.push(JoinClause { source, kind, within, form, on });
        }
    }

    fn form_keyword(&self) -> Option<JoinForm> {
        let cross = self.is_keyword(0, "CROSS").then_some(JoinForm::Cross);
        cross.or(self.is_keyword(0, "NATURAL").then_some(JoinForm::Natural))
    }

    fn source(&mut self) -> Result<(FromSource, Option<DoubtfulAlias>)> {
        let mut source = self.source_without_alias()?;
        if self.is_symbol(0, "(") {
            return Err(self.unexpected());
        }
        source.as_of = self.system_time()?;
        let mut doubtful = None;
        // Joins in parentheses keep the aliases of their sources.
        let is_joined = matches!(source.body, FromBody::Joined(..));
        if !is_joined && self.is_alias() {
            let form = self.form_keyword();
            let default = std::mem::replace(&mut source.alias, self.identifier()?);
            doubtful = form.map(|form| DoubtfulAlias { form, default });
        } else if !is_joined && self.eat_keyword("AS") {
            source.alias = self.identifier()?;
        }
        if self.is_symbol(0, "(") && self.is_identifier(1) {
            source.columns = self.column_names()?;
        }
        if source.as_of.is_none() {
            source.as_of = self.system_time()?;
        }
        self.reject_unsupported_clause()?;
        Ok((source, doubtful))
    }

    fn source_without_alias(&mut self) -> Result<FromSource> {
        let location = self.peek().location;
        self.reject_unsupported_source()?;
        if self.is_keyword(0, "LATERAL") && self.is_parenthesized_query(1) {
            self.next();
            return Ok(FromSource { is_lateral: true, ..self.name_or_subquery()? });
        }
        if self.is_keyword(0, "LATERAL") && self.is_identifier(1) && self.is_symbol(2, "(") {
            self.next();
        }
        let (alias, body) = if self.is_next(&["TABLE", "("]) {
            let function = self.window_function()?;
            (function.input.alias.clone(), FromBody::Windows(Box::new(function)))
        } else if self.is_next(&["UNNEST", "("]) {
            self.next();
            let mut arrays = self.parenthesized_list()?;
            if !self.is_ksqldb {
                arrays = arrays.into_iter().map(|array| Expr::call(ELEMENTS, [array])).collect();
            }
            (self.folded("UNNEST"), self.unnest(arrays))
        } else if let TokenKind::Word(name) = self.peek().kind.clone()
            && self.is_symbol(1, "(")
            && (!self.is_ksqldb || name == "GENERATE_SERIES")
        {
            self.position += 2;
            let mut arguments = Vec::new();
            if !self.is_symbol(0, ")") {
                arguments = self.list(Self::expression)?;
            }
            self.expect_symbol(")")?;
            let array = match array_function(&name) {
                Some(function) => Expr::call(function, arguments),
                None if is_set_function(&name) => Expr::call(&name, arguments),
                None => Expr::call(LIST, [Expr::call(&name, arguments)]),
            };
            (self.folded(&name), self.unnest(vec![array]))
        } else if self.is_symbol(0, "(") && !self.is_parenthesized_query(0) {
            self.next();
            let (first, joins) = self.nested(Self::joined_sources)?;
            self.expect_symbol(")")?;
            return Ok(nested_joins(first, joins));
        } else {
            return self.name_or_subquery();
        };
        Ok(FromSource { alias, location, body, ..FromSource::default() })
    }

    fn unnest(&mut self, arrays: Vec<Expr>) -> FromBody {
        FromBody::Unnest { arrays, has_ordinality: self.eat_keywords(&["WITH", "ORDINALITY"]) }
    }

    pub(super) fn name_or_subquery(&mut self) -> Result<FromSource> {
        let mut source = FromSource { location: self.peek().location, ..FromSource::default() };
        if self.is_symbol(0, "(") {
            source.body = FromBody::Subquery(Box::new(self.parenthesized_query()?));
            return Ok(source);
        }
        source.body = FromBody::Named;
        let respelled = self.respelled.len();
        source.name = self.relation()?;
        if self.respelled.len() > respelled {
            // The stored text has this name in quotes, and must mean the same.
            source.alias = source.name.clone();
            source.location.is_folded = false;
            return Ok(source);
        }
        // The alias is the last part of the name, as it was written.
        self.position -= 1;
        source.location.is_folded = self.name_location().is_folded;
        source.alias = self.identifier()?;
        Ok(source)
    }

    /// Parses `(name, …)`.
    pub(super) fn column_names(&mut self) -> Result<Vec<String>> {
        self.expect_symbol("(")?;
        let names = self.list(Self::identifier)?;
        self.expect_symbol(")")?;
        Ok(names)
    }

    fn join_type(&mut self) -> Result<Option<JoinType>> {
        let kind = match () {
            () if self.eat_keyword("JOIN") => return Ok(Some(JoinType::Inner)),
            () if self.eat_keyword("INNER") => JoinType::Inner,
            () if self.eat_keyword("LEFT") => JoinType::Left,
            () if self.eat_keyword("RIGHT") => JoinType::Right,
            () if self.eat_keyword("FULL") => JoinType::Full,
            () => return Ok(None),
        };
        if kind != JoinType::Inner {
            self.eat_keyword("OUTER");
        }
        self.expect_keyword("JOIN")?;
        Ok(Some(kind))
    }

    fn within(&mut self) -> Result<Within> {
        let (before, after) = if self.eat_symbol("(") {
            let before = self.duration()?;
            self.expect_symbol(",")?;
            let after = self.duration()?;
            self.expect_symbol(")")?;
            (before, after)
        } else {
            let size = self.duration()?;
            (size, size)
        };
        let grace =
            if self.eat_keywords(&["GRACE", "PERIOD"]) { Some(self.duration()?) } else { None };
        Ok(Within { before, after, grace })
    }
}

/// Returns the function whose array has the rows of a function that returns a set.
pub(super) fn array_function(name: &str) -> Option<&'static str> {
    match name {
        "GENERATE_SERIES" => Some("ARRAY_SERIES"),
        "REGEXP_MATCHES" => Some(ALL_MATCHES),
        "REGEXP_SPLIT_TO_TABLE" => Some("REGEXP_SPLIT_TO_ARRAY"),
        "STRING_TO_TABLE" => Some("STRING_TO_ARRAY"),
        _ => None,
    }
}

/// Returns true for the JSON functions that return a set.
pub(super) fn is_set_function(name: &str) -> bool {
    set_columns(name).is_some()
}

/// Returns a source with its joins as one source.
fn nested_joins(first: FromSource, joins: Vec<JoinClause>) -> FromSource {
    if joins.is_empty() {
        return first;
    }
    let location = first.location;
    FromSource { location, body: FromBody::Joined(Box::new(first), joins), ..FromSource::default() }
}
