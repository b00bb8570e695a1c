//! Parses the statements that the engine executes.

use ottla_java::similar::nearest;

use super::syntax::{
    Assertion, AssertionTarget, ColumnDefinition, Constraint, CreateAs, CreateSource, DEFAULT,
    Expr, Location, Parsed, Properties, SourceKind, Statement, Watermark,
};

use super::{Parser, TokenKind};
use crate::datetime::ZONE_SETTING;
use crate::datum::Datum;
use crate::error::{Error, Result};
use crate::row_error::ON_ERROR_SETTING;
use crate::rules::{LANGUAGE_PROPERTY, Language};

/// The keywords that can start a statement.
pub const STATEMENTS: &[&str] = &[
    "ALTER",
    "ASSERT",
    "CREATE",
    "DEFINE",
    "DESCRIBE",
    "DROP",
    "EXPLAIN",
    "FLUSH",
    "INSERT",
    "LIST",
    "PAUSE",
    "PRINT",
    "RESUME",
    "SELECT",
    "SET",
    "SHOW",
    "SUBSCRIBE",
    "TERMINATE",
    "UNDEFINE",
    "UNSET",
];

impl Parser<'_> {
    pub(super) fn statement(&mut self) -> Result<Parsed> {
        let start = self.peek().bytes.0;
        self.begin_statement();
        let statement = self.any_statement()?;
        self.check_end()?;
        let text = self.exact_text(start);
        self.next();
        Ok(Parsed { statement, text })
    }

    fn any_statement(&mut self) -> Result<Statement> {
        if self.is_query_next() {
            return Ok(Statement::Select(Box::new(self.select_statement()?)));
        }
        let TokenKind::Word(word) = self.peek().kind.clone() else { return Err(self.unexpected()) };
        match &word[..] {
            "CREATE" => self.create(),
            "INSERT" => self.insert(),
            "DROP" => self.drop(),
            "ALTER" => self.alter(),
            "ASSERT" => self.assert(),
            "SUBSCRIBE" => Ok(Statement::Select(Box::new(self.in_postgresql(Self::subscribe)?))),
            "SET" => {
                self.next();
                let has_no_operator = self.is_next(&["TIME", "ZONE"]);
                let key = self.setting_name()?;
                if !has_no_operator && !self.eat_keyword("TO") {
                    self.expect_symbol("=")?;
                }
                let value = self.string_literal()?;
                if let Some(language) =
                    Language::from_name(&value).filter(|_| key == LANGUAGE_PROPERTY)
                {
                    self.context.language = language;
                }
                Ok(Statement::Set(key, value))
            }
            "UNSET" => {
                self.next();
                Ok(Statement::Unset(self.setting_name()?))
            }
            "DEFINE" => {
                self.next();
                let name = self.variable()?;
                self.expect_symbol("=")?;
                Ok(Statement::Define(name, self.string_literal()?))
            }
            "UNDEFINE" => {
                self.next();
                Ok(Statement::Undefine(self.variable()?))
            }
            "TERMINATE" => {
                self.next();
                let query = if self.eat_keyword("ALL") { None } else { Some(self.identifier()?) };
                Ok(Statement::Terminate(query))
            }
            "EXPLAIN" => {
                self.next();
                if self.is_symbol(1, ";") {
                    return Ok(Statement::ExplainQuery(self.identifier()?));
                }
                // Each level would recurse, and keep its own copy of the text.
                if self.is_keyword(0, "EXPLAIN") {
                    return Err(self.unexpected());
                }
                let start = self.peek().bytes.0;
                let statement = self.any_statement()?;
                let text = self.exact_text(start);
                Ok(Statement::Explain(Box::new(Parsed { statement, text })))
            }
            _ => {
                let known = STATEMENTS.iter().copied();
                let hint = nearest(&word, known)
                    .map(|suggestion| format!("\nDid you mean '{suggestion}'?"));
                let error = format!(
                    "Syntax Error\nUnknown statement '{}'{}",
                    self.peek().text,
                    hint.unwrap_or_default()
                );
                Err(self.error_at(self.peek().location, &error))
            }
        }
    }

    fn source_kind(&mut self) -> Result<SourceKind> {
        if self.eat_keyword("STREAM") {
            return Ok(SourceKind::Stream);
        }
        if self.eat_keyword("TABLE") {
            return Ok(SourceKind::Table);
        }
        Err(self.expected_error("{'STREAM', 'TABLE'}"))
    }

    fn create(&mut self) -> Result<Statement> {
        self.next();
        if self.is_keyword(0, "INDEX") || self.is_next(&["UNIQUE", "INDEX"]) {
            return self.create_index();
        }
        let or_replace = self.eat_keywords(&["OR", "REPLACE"]);
        if self.eat_keyword("TYPE") {
            let if_not_exists = self.eat_keywords(&["IF", "NOT", "EXISTS"]);
            let name = self.identifier()?;
            self.expect_keyword("AS")?;
            let kind = self.sql_type()?;
            self.types.entry(name.clone()).or_insert_with(|| kind.clone());
            return Ok(Statement::CreateType { name, if_not_exists, kind });
        }
        if let Some(is_materialized) = self.view_keywords() {
            return self.create_view(or_replace, is_materialized);
        }
        let is_source = self.eat_keyword("SOURCE");
        let kind = self.source_kind()?;
        let if_not_exists = self.eat_keywords(&["IF", "NOT", "EXISTS"]);
        if kind == SourceKind::Table && !is_source && !or_replace && self.is_plain_table_next() {
            self.is_ksqldb = false;
            let (name, topic) = self.new_relation(if_not_exists)?;
            self.created.insert(name.clone(), true);
            let (elements, rules) = self.table_elements()?;
            return Ok(Statement::Create(CreateSource {
                kind,
                name,
                or_replace,
                if_not_exists,
                is_source,
                elements,
                watermark: None,
                rules: Some(rules),
                properties: vec![("KAFKA_TOPIC".to_owned(), Datum::string(topic))],
            }));
        }
        let (name, _) = self.new_relation(false)?;
        let has_elements = self.eat_symbol("(");
        let (elements, watermark) =
            if has_elements { self.elements(kind)? } else { (Vec::new(), None) };
        let properties = self.properties()?;
        if !has_elements && !is_source && self.eat_keyword("AS") {
            let query = self.query()?;
            let create = CreateAs { kind, name, or_replace, if_not_exists, properties, query };
            return Ok(Statement::CreateAs(Box::new(create)));
        }
        Ok(Statement::Create(CreateSource {
            kind,
            name,
            or_replace,
            if_not_exists,
            is_source,
            elements,
            watermark,
            rules: None,
            properties,
        }))
    }

    /// Parses the columns and the watermark of a stream or table, and the closing parenthesis.
    fn elements(&mut self, kind: SourceKind) -> Result<(Vec<ColumnDefinition>, Option<Watermark>)> {
        let mut columns = Vec::new();
        let mut watermark = None;
        self.list(|parser| {
            let location = parser.peek().location;
            if !parser.is_watermark_next() {
                columns.push(parser.column(kind)?);
            } else if watermark.replace(parser.watermark()?).is_some() {
                return Err(parser.error_at(location, "A stream can have only one WATERMARK."));
            }
            Ok(())
        })?;
        if !self.eat_symbol(")") {
            return Err(self.expected_error("{',', ')'}"));
        }
        Ok((columns, watermark))
    }

    fn column(&mut self, source: SourceKind) -> Result<ColumnDefinition> {
        let location = self.peek().location;
        let name = self.identifier()?;
        let kind = self.sql_type()?;
        let constraint = match () {
            () if self.eat_keywords(&["PRIMARY", "KEY"]) => Constraint::PrimaryKey,
            () if self.eat_keyword("KEY") => Constraint::Key,
            () if self.eat_keyword("HEADERS") => Constraint::Headers,
            () if self.eat_keyword("HEADER") => {
                self.expect_symbol("(")?;
                let key = self.string_literal()?;
                self.expect_symbol(")")?;
                Constraint::Header(key)
            }
            () => Constraint::None,
        };
        let Location { line, column, .. } = location;
        let (found, expected) = match (source, &constraint) {
            (SourceKind::Table, Constraint::Key) => ("KEY", "PRIMARY KEY"),
            (SourceKind::Stream, Constraint::PrimaryKey) => ("PRIMARY KEY", "KEY"),
            _ => return Ok(ColumnDefinition { name, kind, constraint, location }),
        };
        Err(Error::parse(format!(
            "Line: {line}, Col: {column}: Column `{name}` is a '{found}' column: please use '{expected}' for {}s.",
            source.name()
        )))
    }

    /// Parses an optional `WITH` clause.
    pub(super) fn properties(&mut self) -> Result<Properties> {
        if !self.eat_keyword("WITH") {
            return Ok(Vec::new());
        }
        self.property_list()
    }

    /// Parses `(name = constant, …)`.
    pub(super) fn property_list(&mut self) -> Result<Properties> {
        self.expect_symbol("(")?;
        let properties = if self.is_symbol(0, ")") {
            Vec::new()
        } else {
            self.list(|parser| {
                let name = match &parser.peek().kind {
                    TokenKind::Text(_) => parser.string_literal()?,
                    _ => parser.term()?,
                };
                parser.expect_symbol("=")?;
                let location = parser.peek().location;
                match parser.value_expression()? {
                    Expr::Literal(value) => Ok((name.to_uppercase(), value)),
                    _ => Err(parser.error_at(location, "Syntax Error\nExpecting a constant")),
                }
            })?
        };
        self.expect_symbol(")")?;
        Ok(properties)
    }

    fn insert(&mut self) -> Result<Statement> {
        self.next();
        self.expect_keyword("INTO")?;
        let location = self.peek().location;
        let target = self.relation()?;
        // `WITH name` starts the query, and `WITH (` starts the properties.
        let properties = if self.is_identifier(1) { Vec::new() } else { self.properties()? };
        if self.is_query_next() && !self.is_keyword(0, "VALUES") {
            let query = Box::new(self.query()?);
            return Ok(Statement::InsertSelect { target, location, properties, query });
        }
        let is_postgresql_table = self.is_postgresql_table(&target);
        self.is_ksqldb = self.context.language == Language::Ksqldb && !is_postgresql_table;
        let columns = if self.is_symbol(0, "(") { self.column_names()? } else { Vec::new() };
        self.expect_keyword("VALUES")?;
        let rows = self.list(|parser| {
            parser.expect_symbol("(")?;
            let values = parser.list(|parser| {
                let is_default = !parser.is_ksqldb && parser.eat_keyword(DEFAULT);
                if is_default { Ok(Expr::call(DEFAULT, [])) } else { parser.expression() }
            })?;
            parser.expect_symbol(")").map(|()| values)
        })?;
        if !self.is_ksqldb && rows.iter().any(|row| row.len() != rows[0].len()) {
            let message = "Syntax Error\nAll rows of VALUES must have the same length.";
            return Err(self.error_at(self.peek().location, message));
        }
        Ok(Statement::InsertValues { target, columns, rows })
    }

    fn drop(&mut self) -> Result<Statement> {
        self.next();
        if self.eat_keyword("TYPE") {
            let if_exists = self.eat_keywords(&["IF", "EXISTS"]);
            return Ok(Statement::DropType { if_exists, name: self.identifier()? });
        }
        if self.eat_keyword("INDEX") {
            return self.drop_index();
        }
        if self.view_keywords().is_some() {
            let if_exists = self.eat_keywords(&["IF", "EXISTS"]);
            self.is_ksqldb = false;
            let name = self.relation()?;
            return Ok(Statement::DropView { name, if_exists });
        }
        let kind = self.source_kind()?;
        let if_exists = self.eat_keywords(&["IF", "EXISTS"]);
        let name = self.relation()?;
        let deletes_topic = self.eat_keywords(&["DELETE", "TOPIC"]);
        Ok(Statement::Drop { kind, name, if_exists, deletes_topic })
    }

    /// Parses a string, or the unquoted name of a setting that PostgreSQL's protocol also has.
    fn setting_name(&mut self) -> Result<String> {
        if self.eat_keywords(&["TIME", "ZONE"]) || self.eat_keyword("TIMEZONE") {
            return Ok(ZONE_SETTING.to_owned());
        }
        if !self.is_next(&["OTTLA", ".", "ON_ERROR"]) {
            return self.string_literal();
        }
        self.position += 3;
        Ok(ON_ERROR_SETTING.to_owned())
    }

    fn alter(&mut self) -> Result<Statement> {
        self.next();
        if self.eat_keywords(&["MATERIALIZED", "VIEW"]) {
            return self.alter_view();
        }
        let kind = self.source_kind()?;
        let name = self.relation()?;
        self.is_ksqldb = !self.is_postgresql_table(&name);
        let mut limits = Vec::new();
        let columns = self.list(|parser| {
            parser.expect_keyword("ADD")?;
            parser.eat_keyword("COLUMN");
            let name = parser.identifier()?;
            limits.push(parser.type_limit());
            Ok((name, parser.sql_type()?))
        })?;
        Ok(Statement::Alter { kind, name, columns, limits })
    }

    fn assert(&mut self) -> Result<Statement> {
        self.next();
        let exists = !self.eat_keywords(&["NOT", "EXISTS"]);
        let subject = if self.eat_keyword("TOPIC") {
            let name = self.resource()?;
            AssertionTarget::Topic(name, self.properties()?)
        } else if self.eat_keyword("SCHEMA") {
            let subject = if self.eat_keyword("SUBJECT") { Some(self.resource()?) } else { None };
            let id = if self.eat_keyword("ID") { Some(self.integer_literal()?) } else { None };
            AssertionTarget::Schema(subject, id)
        } else {
            return Err(self.unexpected());
        };
        let timeout = if self.eat_keyword("TIMEOUT") { Some(self.duration()?) } else { None };
        Ok(Statement::Assert(Assertion { exists, subject, timeout }))
    }
}

/// Returns the value of a property.
pub fn property<'p>(properties: &'p Properties, name: &str) -> Option<&'p Datum> {
    properties.iter().find(|(property, _)| property == name).map(|(_, value)| value)
}
