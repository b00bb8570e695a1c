//! Parses the statements that the engine executes.

use ottla_java::similar::nearest;

use super::syntax::{
    AssertedThing, Assertion, ColumnElement, Constraint, CreateAs, CreateSource, Expr, Location,
    Parsed, Properties, SourceKind, Statement,
};

use super::{Parser, TokenKind};
use crate::datum::Datum;
use crate::error::{Error, Result};

/// The keywords that can start a statement.
pub const STATEMENTS: &[&str] = &[
    "ALTER",
    "ASSERT",
    "CREATE",
    "DEFINE",
    "DESCRIBE",
    "DROP",
    "EXPLAIN",
    "INSERT",
    "LIST",
    "PAUSE",
    "PRINT",
    "RESUME",
    "SELECT",
    "SET",
    "SHOW",
    "TERMINATE",
    "UNDEFINE",
    "UNSET",
];

impl Parser<'_> {
    pub(super) fn statement(&mut self) -> Result<Parsed> {
        let start = self.peek().bytes.0;
        let statement = self.any_statement()?;
        let end = self.peek().bytes.0;
        if !self.is_symbol(0, ";") {
            return Err(match self.peek().kind {
                TokenKind::End => self.expecting("';'"),
                _ => self.unexpected(),
            });
        }
        self.next();
        Ok(Parsed { statement, text: self.text[start..end].trim_end().to_owned() })
    }

    fn any_statement(&mut self) -> Result<Statement> {
        let TokenKind::Word(word) = self.peek().kind.clone() else { return Err(self.unexpected()) };
        match &word[..] {
            "SELECT" => Ok(Statement::Select(Box::new(self.query()?))),
            "CREATE" => self.create(),
            "INSERT" => self.insert(),
            "DROP" => self.drop(),
            "ALTER" => self.alter(),
            "ASSERT" => self.assert(),
            "SET" => {
                self.next();
                let key = self.text()?;
                self.expect_symbol("=")?;
                Ok(Statement::Set(key, self.text()?))
            }
            "UNSET" => {
                self.next();
                Ok(Statement::Unset(self.text()?))
            }
            "DEFINE" => {
                self.next();
                let name = self.variable()?;
                self.expect_symbol("=")?;
                Ok(Statement::Define(name, self.text()?))
            }
            "UNDEFINE" => {
                self.next();
                Ok(Statement::Undefine(self.variable()?))
            }
            "TERMINATE" => {
                self.next();
                let query = if self.takes("ALL") { None } else { Some(self.name()?) };
                Ok(Statement::Terminate(query))
            }
            "EXPLAIN" => {
                self.next();
                if self.is_symbol(1, ";") {
                    return Ok(Statement::ExplainQuery(self.name()?));
                }
                // Each level would recurse, and keep its own copy of the text.
                if self.is_word(0, "EXPLAIN") {
                    return Err(self.unexpected());
                }
                let start = self.peek().bytes.0;
                let statement = self.any_statement()?;
                let text = self.text[start..self.peek().bytes.0].trim_end().to_owned();
                Ok(Statement::Explain(Box::new(Parsed { statement, text })))
            }
            _ => {
                let known = STATEMENTS.iter().copied();
                let hint = nearest(&word, known).map(|near| format!("\nDid you mean '{near}'?"));
                let problem = format!(
                    "Syntax Error\nUnknown statement '{}'{}",
                    self.peek().text,
                    hint.unwrap_or_default()
                );
                Err(self.error_at(self.peek().at, &problem))
            }
        }
    }

    fn source_kind(&mut self) -> Result<SourceKind> {
        if self.takes("STREAM") {
            return Ok(SourceKind::Stream);
        }
        if self.takes("TABLE") {
            return Ok(SourceKind::Table);
        }
        Err(self.expecting("{'STREAM', 'TABLE'}"))
    }

    fn create(&mut self) -> Result<Statement> {
        self.next();
        let or_replace = self.takes_all(&["OR", "REPLACE"]);
        if self.takes("TYPE") {
            let if_not_exists = self.takes_all(&["IF", "NOT", "EXISTS"]);
            let name = self.name()?;
            self.expect("AS")?;
            let kind = self.sql_type()?;
            self.types.entry(name.clone()).or_insert_with(|| kind.clone());
            return Ok(Statement::CreateType { name, if_not_exists, kind });
        }
        let is_source = self.takes("SOURCE");
        let kind = self.source_kind()?;
        let if_not_exists = self.takes_all(&["IF", "NOT", "EXISTS"]);
        let name = self.name()?;
        let elements = if self.takes_symbol("(") {
            let elements = self.list(|parser| parser.column(kind))?;
            if !self.takes_symbol(")") {
                return Err(self.expecting("{',', ')'}"));
            }
            elements
        } else {
            Vec::new()
        };
        let properties = self.properties()?;
        if elements.is_empty() && !is_source && self.takes("AS") {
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
            properties,
        }))
    }

    fn column(&mut self, source: SourceKind) -> Result<ColumnElement> {
        let at = self.peek().at;
        let name = self.name()?;
        let kind = self.sql_type()?;
        let constraint = match () {
            () if self.takes_all(&["PRIMARY", "KEY"]) => Constraint::PrimaryKey,
            () if self.takes("KEY") => Constraint::Key,
            () if self.takes("HEADERS") => Constraint::Headers,
            () if self.takes("HEADER") => {
                self.expect_symbol("(")?;
                let key = self.text()?;
                self.expect_symbol(")")?;
                Constraint::Header(key)
            }
            () => Constraint::None,
        };
        let Location { line, column } = at;
        let (found, wanted) = match (source, &constraint) {
            (SourceKind::Table, Constraint::Key) => ("KEY", "PRIMARY KEY"),
            (SourceKind::Stream, Constraint::PrimaryKey) => ("PRIMARY KEY", "KEY"),
            _ => return Ok(ColumnElement { name, kind, constraint, at }),
        };
        Err(Error::parse(format!(
            "Line: {line}, Col: {column}: Column `{name}` is a '{found}' column: please use '{wanted}' for {}s.",
            source.name()
        )))
    }

    /// Parses an optional `WITH` clause.
    fn properties(&mut self) -> Result<Properties> {
        if !self.takes("WITH") {
            return Ok(Vec::new());
        }
        self.expect_symbol("(")?;
        let properties = if self.is_symbol(0, ")") {
            Vec::new()
        } else {
            self.list(|parser| {
                let name = match &parser.peek().kind {
                    TokenKind::Text(_) => parser.text()?,
                    _ => parser.name()?,
                };
                parser.expect_symbol("=")?;
                let at = parser.peek().at;
                match parser.value_expression()? {
                    Expr::Literal(value) => Ok((name.to_uppercase(), value)),
                    _ => Err(parser.error_at(at, "Syntax Error\nExpecting a constant")),
                }
            })?
        };
        self.expect_symbol(")")?;
        Ok(properties)
    }

    fn insert(&mut self) -> Result<Statement> {
        self.next();
        self.expect("INTO")?;
        let at = self.peek().at;
        let target = self.name()?;
        let properties = self.properties()?;
        if self.is_word(0, "SELECT") {
            let query = Box::new(self.query()?);
            return Ok(Statement::InsertSelect { target, at, properties, query });
        }
        let columns = if self.takes_symbol("(") {
            let columns = self.list(Self::name)?;
            self.expect_symbol(")")?;
            columns
        } else {
            Vec::new()
        };
        self.expect("VALUES")?;
        self.expect_symbol("(")?;
        let values = self.list(Self::value_expression)?;
        self.expect_symbol(")")?;
        Ok(Statement::InsertValues { target, columns, values })
    }

    fn drop(&mut self) -> Result<Statement> {
        self.next();
        if self.takes("TYPE") {
            let if_exists = self.takes_all(&["IF", "EXISTS"]);
            return Ok(Statement::DropType { if_exists, name: self.name()? });
        }
        let kind = self.source_kind()?;
        let if_exists = self.takes_all(&["IF", "EXISTS"]);
        let name = self.name()?;
        let deletes_topic = self.takes_all(&["DELETE", "TOPIC"]);
        Ok(Statement::Drop { kind, name, if_exists, deletes_topic })
    }

    fn alter(&mut self) -> Result<Statement> {
        self.next();
        let kind = self.source_kind()?;
        let name = self.name()?;
        let columns = self.list(|parser| {
            parser.expect("ADD")?;
            parser.takes("COLUMN");
            Ok((parser.name()?, parser.sql_type()?))
        })?;
        Ok(Statement::Alter { kind, name, columns })
    }

    fn assert(&mut self) -> Result<Statement> {
        self.next();
        let exists = !self.takes_all(&["NOT", "EXISTS"]);
        let subject = if self.takes("TOPIC") {
            let name = self.resource()?;
            AssertedThing::Topic(name, self.properties()?)
        } else if self.takes("SCHEMA") {
            let subject = if self.takes("SUBJECT") { Some(self.resource()?) } else { None };
            let id = if self.takes("ID") { Some(self.whole()?) } else { None };
            AssertedThing::Schema(subject, id)
        } else {
            return Err(self.unexpected());
        };
        let timeout = if self.takes("TIMEOUT") { Some(self.duration()?) } else { None };
        Ok(Statement::Assert(Assertion { exists, subject, timeout }))
    }
}

/// Returns the value of a property.
pub fn property<'p>(properties: &'p Properties, name: &str) -> Option<&'p Datum> {
    properties.iter().find(|(property, _)| property == name).map(|(_, value)| value)
}
