//! Parses the statements on views, and the clauses that only views use.

use super::syntax::{CreateView, Emit, Expr, FromBody, Query, SelectItem, Statement, Watermark};
use super::{Parser, TokenKind};
use crate::error::Result;

const WATERMARK_HINT: &str = "Write WATERMARK FOR t AS t - INTERVAL '5' MINUTE.";

impl Parser<'_> {
    /// Consumes `VIEW` or `MATERIALIZED VIEW`, and returns whether the view is materialized.
    pub(super) fn view_keywords(&mut self) -> Option<bool> {
        if self.eat_keywords(&["MATERIALIZED", "VIEW"]) {
            return Some(true);
        }
        self.eat_keyword("VIEW").then_some(false)
    }

    /// Parses the rest of `CREATE [MATERIALIZED] VIEW`.
    pub(super) fn create_view(
        &mut self,
        or_replace: bool,
        is_materialized: bool,
    ) -> Result<Statement> {
        let if_not_exists = self.eat_keywords(&["IF", "NOT", "EXISTS"]);
        let view = self.view_statement(|parser| {
            let (name, spelling) = parser.new_relation(or_replace || if_not_exists)?;
            let columns =
                if parser.is_symbol(0, "(") { parser.column_names()? } else { Vec::new() };
            let properties = if is_materialized { parser.properties()? } else { Vec::new() };
            parser.expect_keyword("AS")?;
            let query = parser.query()?;
            Ok(CreateView {
                name,
                spelling,
                earlier: None,
                is_materialized,
                or_replace,
                if_not_exists,
                columns,
                properties,
                query,
            })
        })?;
        Ok(Statement::CreateView(Box::new(view)))
    }

    /// Parses the rest of `ALTER MATERIALIZED VIEW`.
    pub(super) fn alter_view(&mut self) -> Result<Statement> {
        self.is_ksqldb = false;
        let name = self.relation()?;
        self.expect_keyword("SET")?;
        Ok(Statement::AlterView { name, properties: self.property_list()? })
    }

    /// Parses `SUBSCRIBE [TO] name | (query) [LIMIT n]`.
    pub(super) fn subscribe(&mut self) -> Result<Query> {
        self.next();
        let has_name = self.is_identifier(1) || self.is_symbol(1, "(");
        if self.is_keyword(0, "TO") && has_name {
            self.next();
        }
        let location = self.peek().location;
        let from = self.name_or_subquery()?;
        let query = match from.body {
            FromBody::Subquery(query) => *query,
            _ => Query {
                location,
                items: vec![SelectItem::Star(None, location)],
                from,
                ..Query::default()
            },
        };
        if query.emit == Some(Emit::Changes) {
            let hint = "A subscription always has all changes, so remove the clause.";
            return Err(self.unsupported(location, "EMIT CHANGES in SUBSCRIBE", hint));
        }
        let limit = if self.eat_keyword("LIMIT") { Some(self.integer_literal()?) } else { None };
        let is_final = query.emit == Some(Emit::Final);
        Ok(Query { emit: Some(Emit::Subscription { limit, is_final }), ..query })
    }

    /// Returns true if `WATERMARK FOR` comes next, rather than a column with that name.
    pub(super) fn is_watermark_next(&self) -> bool {
        self.is_next(&["WATERMARK", "FOR"]) && self.is_identifier(2) && self.is_keyword(3, "AS")
    }

    /// Parses `WATERMARK FOR t AS t [- INTERVAL …]`.
    pub(super) fn watermark(&mut self) -> Result<Watermark> {
        let location = self.peek().location;
        self.position += 2;
        let column = self.identifier()?;
        self.expect_keyword("AS")?;
        let is_column = matches!(
            self.next().kind,
            TokenKind::Word(name) | TokenKind::Quoted(name) if name == column
        );
        let delay_ms = if !self.eat_symbol("-") {
            Some(0)
        } else if self.is_interval_next() {
            self.interval()?.fixed_ms()
        } else {
            None
        };
        match delay_ms {
            Some(delay_ms @ 0..) if is_column => Ok(Watermark { column, delay_ms }),
            _ => Err(self.unsupported(location, "This form of WATERMARK", WATERMARK_HINT)),
        }
    }

    /// Parses an optional `FOR SYSTEM_TIME AS OF time`.
    pub(super) fn system_time(&mut self) -> Result<Option<Expr>> {
        if !self.eat_keywords(&["FOR", "SYSTEM_TIME"]) {
            return Ok(None);
        }
        self.expect_keyword("AS")?;
        self.expect_keyword("OF")?;
        self.value_expression().map(Some)
    }
}
