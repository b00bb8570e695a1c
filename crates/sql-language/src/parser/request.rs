//! Parses the statements handled by the server rather than the engine, such as `SHOW`, `DESCRIBE`,
//! `PRINT` and connector statements.

use super::lexer::Token;
use super::syntax::{Parsed, Properties, SourceKind};
use super::{Parser, TokenKind};
use crate::error::Result;

/// The type of a connector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectorKind {
    /// A source connector, which writes to topics.
    Source,
    /// A sink connector, which reads from topics.
    Sink,
}

/// `PRINT topic`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Print {
    /// Topic name, with its case preserved.
    pub topic: String,
    /// Whether to start at the earliest offset.
    pub is_from_beginning: bool,
    /// Sampling interval: every Nth record is printed.
    pub interval: usize,
    /// Maximum number of records to print.
    pub limit: Option<usize>,
}

/// A statement handled by the server rather than the engine.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Request {
    /// `SHOW STREAMS | TABLES`, `DESCRIBE STREAMS | TABLES`
    Sources {
        /// Streams or tables.
        kind: SourceKind,
        /// True for `DESCRIBE`, false for `SHOW`.
        is_described: bool,
        /// `EXTENDED`
        is_extended: bool,
    },
    /// `SHOW VIEWS`
    Views,
    /// `SHOW QUERIES`
    Queries {
        /// `EXTENDED`
        is_extended: bool,
    },
    /// `SHOW TOPICS`
    Topics {
        /// `ALL`
        shows_internal: bool,
        /// `EXTENDED`
        is_extended: bool,
    },
    /// `SHOW FUNCTIONS`
    Functions,
    /// `SHOW PROPERTIES`
    Properties,
    /// `SHOW TYPES`
    Types,
    /// `SHOW VARIABLES`
    Variables,
    /// `SHOW CONNECTORS`, optionally restricted to sources or sinks
    Connectors(Option<ConnectorKind>),
    /// `SHOW CONNECTOR PLUGINS`
    ConnectorPlugins,
    /// `DESCRIBE name`
    Describe {
        /// Stream or table.
        name: String,
        /// `EXTENDED`
        is_extended: bool,
    },
    /// `DESCRIBE FUNCTION name`
    DescribeFunction(String),
    /// `DESCRIBE CONNECTOR name`
    DescribeConnector(String),
    /// `PRINT topic`
    Print(Print),
    /// `PAUSE queryId | ALL`
    Pause(Option<String>),
    /// `RESUME queryId | ALL`
    Resume(Option<String>),
    /// `FLUSH`
    Flush,
    /// `ALTER SYSTEM 'key' = 'value'`
    AlterSystem(String, String),
    /// `CREATE SOURCE | SINK CONNECTOR name WITH (…)`
    CreateConnector {
        /// Source or sink.
        kind: ConnectorKind,
        name: String,
        /// `IF NOT EXISTS`
        if_not_exists: bool,
        /// Connector configuration. The case of property names is preserved.
        properties: Properties,
    },
    /// `DROP CONNECTOR name`
    DropConnector {
        name: String,
        /// `IF EXISTS`
        if_exists: bool,
    },
}

/// Any statement that the server accepts.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Command {
    /// A statement that the engine executes.
    Statement(Parsed),
    /// A statement that the server handles, with its text.
    Request(Request, String),
}

impl Request {
    /// Returns true if the request changes nothing.
    #[must_use]
    pub fn only_reads(&self) -> bool {
        match self {
            Self::Sources { .. }
            | Self::Views
            | Self::Queries { .. }
            | Self::Topics { .. }
            | Self::Functions
            | Self::Properties
            | Self::Types
            | Self::Variables
            | Self::Connectors(_)
            | Self::ConnectorPlugins
            | Self::Describe { .. }
            | Self::DescribeFunction(_)
            | Self::DescribeConnector(_)
            | Self::Flush
            | Self::Print(_) => true,
            Self::Pause(_)
            | Self::Resume(_)
            | Self::AlterSystem(..)
            | Self::CreateConnector { .. }
            | Self::DropConnector { .. } => false,
        }
    }
}

impl Command {
    /// Returns the statement's text without the semicolon. Connector setting values are masked
    /// because they may contain passwords.
    pub fn text(&self) -> &str {
        match self {
            Self::Statement(parsed) => &parsed.text,
            Self::Request(_, text) => text,
        }
    }
}

/// Formats `CREATE CONNECTOR` as ksqlDB does, masking every value except the connector class.
fn masked_connector_text(words: &[Token]) -> String {
    let is_symbol = |token: &Token, symbol| token.kind == TokenKind::Symbol(symbol);
    let open = words.iter().position(|token| is_symbol(token, "(")).unwrap_or(words.len());
    let word = |(index, token): (usize, &Token)| match &token.kind {
        // The connector name precedes `WITH` and keeps its case.
        TokenKind::Word(word) if index + 2 != open => word.clone(),
        _ => token.text.clone(),
    };
    let head: Vec<_> = words[..open].iter().enumerate().map(word).collect();
    let settings = words[open..].split(|token| is_symbol(token, ",") || is_symbol(token, "("));
    let setting = |setting: &[Token]| {
        let [key, _, value, ..] = setting else { return None };
        let name = key.text.trim_matches(['\'', '"', '`']);
        let is_class = name.eq_ignore_ascii_case("connector.class");
        Some(format!("{}={}", key.text, if is_class { &value.text[..] } else { "'[string]'" }))
    };
    format!("{} ({})", head.join(" "), settings.filter_map(setting).collect::<Vec<_>>().join(", "))
}

impl Parser<'_> {
    /// Parses a statement of any kind, including its semicolon.
    pub(super) fn command(&mut self) -> Result<Command> {
        let first = self.position;
        let start = self.peek().bytes.0;
        self.begin_statement();
        let Some(request) = self.request()? else {
            return self.statement().map(Command::Statement);
        };
        self.check_end()?;
        let text = match &request {
            Request::CreateConnector { .. } => {
                masked_connector_text(&self.tokens[first..self.position])
            }
            _ => self.exact_text(start),
        };
        self.next();
        Ok(Command::Request(request, text))
    }

    fn request(&mut self) -> Result<Option<Request>> {
        let TokenKind::Word(word) = self.peek().kind.clone() else { return Ok(None) };
        let is_connector = self.is_keyword(2, "CONNECTOR")
            && (self.is_keyword(1, "SOURCE") || self.is_keyword(1, "SINK"));
        Ok(Some(match &word[..] {
            "SHOW" | "LIST" => self.show()?,
            "DESCRIBE" => self.describe()?,
            "PRINT" => self.print()?,
            "PAUSE" => {
                self.next();
                Request::Pause(self.query_id()?)
            }
            "RESUME" => {
                self.next();
                Request::Resume(self.query_id()?)
            }
            "FLUSH" => {
                self.next();
                Request::Flush
            }
            "ALTER" if self.is_keyword(1, "SYSTEM") => {
                self.position += 2;
                let key = self.string_literal()?;
                self.expect_symbol("=")?;
                Request::AlterSystem(key, self.string_literal()?)
            }
            "CREATE" if is_connector => {
                let kind = if self.is_keyword(1, "SOURCE") {
                    ConnectorKind::Source
                } else {
                    ConnectorKind::Sink
                };
                self.position += 3;
                let if_not_exists = self.eat_keywords(&["IF", "NOT", "EXISTS"]);
                let name = self.case_sensitive_name()?;
                let properties = self.case_sensitive_properties()?;
                Request::CreateConnector { kind, name, if_not_exists, properties }
            }
            "DROP" if self.is_keyword(1, "CONNECTOR") => {
                self.position += 2;
                let if_exists = self.eat_keywords(&["IF", "EXISTS"]);
                Request::DropConnector { name: self.case_sensitive_name()?, if_exists }
            }
            _ => return Ok(None),
        }))
    }

    fn query_id(&mut self) -> Result<Option<String>> {
        if self.eat_keyword("ALL") { Ok(None) } else { self.relation().map(Some) }
    }

    /// Parses a quoted or unquoted name, preserving its case.
    fn case_sensitive_name(&mut self) -> Result<String> {
        match &self.peek().kind {
            TokenKind::Text(_) => self.string_literal(),
            TokenKind::Word(_) => {
                let name = self.peek().text.clone();
                self.next();
                Ok(name)
            }
            _ => self.identifier(),
        }
    }

    fn show(&mut self) -> Result<Request> {
        self.next();
        let is_extended = |parser: &mut Self| parser.eat_keyword("EXTENDED");
        let sources = |parser: &mut Self, kind| Request::Sources {
            kind,
            is_described: false,
            is_extended: is_extended(parser),
        };
        Ok(match () {
            () if self.eat_keyword("STREAMS") => sources(self, SourceKind::Stream),
            () if self.eat_keyword("TABLES") => sources(self, SourceKind::Table),
            () if self.eat_keyword("VIEWS") => Request::Views,
            () if self.eat_keyword("QUERIES") => {
                Request::Queries { is_extended: is_extended(self) }
            }
            () if self.eat_keywords(&["ALL", "TOPICS"]) => {
                Request::Topics { shows_internal: true, is_extended: is_extended(self) }
            }
            () if self.eat_keyword("TOPICS") => {
                Request::Topics { shows_internal: false, is_extended: is_extended(self) }
            }
            () if self.eat_keyword("FUNCTIONS") => Request::Functions,
            () if self.eat_keyword("PROPERTIES") => Request::Properties,
            () if self.eat_keyword("TYPES") => Request::Types,
            () if self.eat_keyword("VARIABLES") => Request::Variables,
            () if self.eat_keyword("CONNECTORS") => Request::Connectors(None),
            () if self.eat_keywords(&["SOURCE", "CONNECTORS"]) => {
                Request::Connectors(Some(ConnectorKind::Source))
            }
            () if self.eat_keywords(&["SINK", "CONNECTORS"]) => {
                Request::Connectors(Some(ConnectorKind::Sink))
            }
            () if self.eat_keywords(&["CONNECTOR", "PLUGINS"]) => Request::ConnectorPlugins,
            () => {
                return Err(self.expected_error(
                    "{'STREAMS', 'TABLES', 'VIEWS', 'QUERIES', 'TOPICS', 'FUNCTIONS', 'PROPERTIES', \
                     'TYPES', 'VARIABLES', 'CONNECTORS'}",
                ));
            }
        })
    }

    fn describe(&mut self) -> Result<Request> {
        self.next();
        for (word, kind) in [("STREAMS", SourceKind::Stream), ("TABLES", SourceKind::Table)] {
            if self.eat_keyword(word) {
                let is_extended = self.eat_keyword("EXTENDED");
                return Ok(Request::Sources { kind, is_described: true, is_extended });
            }
        }
        if self.is_keyword(0, "FUNCTION") && !self.is_symbol(1, ";") {
            self.next();
            return self.identifier().map(Request::DescribeFunction);
        }
        if self.is_keyword(0, "CONNECTOR") && !self.is_symbol(1, ";") {
            self.next();
            return self.case_sensitive_name().map(Request::DescribeConnector);
        }
        let name = self.relation()?;
        Ok(Request::Describe { name, is_extended: self.eat_keyword("EXTENDED") })
    }

    fn print(&mut self) -> Result<Request> {
        self.next();
        let topic = self.resource()?;
        let is_from_beginning = self.eat_keywords(&["FROM", "BEGINNING"]);
        let count = |parser: &mut Self| {
            parser.integer_literal().map(|number| usize::try_from(number).unwrap_or(usize::MAX))
        };
        let interval = if self.eat_keyword("INTERVAL") || self.eat_keyword("SAMPLE") {
            count(self)?.max(1)
        } else {
            1
        };
        let limit = if self.eat_keyword("LIMIT") { Some(count(self)?) } else { None };
        Ok(Request::Print(Print { topic, is_from_beginning, interval, limit }))
    }

    /// Parses the name of an external resource such as a topic, preserving its case.
    pub(super) fn resource(&mut self) -> Result<String> {
        let mut name = self.case_sensitive_name()?;
        // These names often contain dots and hyphens, which are separate tokens.
        while (self.is_symbol(0, "-") || self.is_symbol(0, ".")) && self.is_adjacent() {
            name += &self.next().text;
            if self.is_adjacent() {
                name += &self.next().text;
            }
        }
        Ok(name)
    }

    /// Returns true if the next token directly follows the previous token.
    fn is_adjacent(&self) -> bool {
        self.position > 0
            && self.tokens[self.position - 1].bytes.1 == self.peek().bytes.0
            && !self.is_symbol(0, ";")
            && self.peek().kind != TokenKind::End
    }

    /// Parses a `WITH` clause, preserving the case of property names.
    fn case_sensitive_properties(&mut self) -> Result<Properties> {
        self.expect_keyword("WITH")?;
        self.expect_symbol("(")?;
        let properties = self.list(|parser| {
            let name = parser.case_sensitive_name()?;
            parser.expect_symbol("=")?;
            let location = parser.peek().location;
            match parser.value_expression()? {
                super::syntax::Expr::Literal(value) => Ok((name, value)),
                _ => Err(parser.error_at(location, "Syntax Error\nExpecting a constant")),
            }
        })?;
        self.expect_symbol(")")?;
        Ok(properties)
    }
}

#[cfg(test)]
mod tests {
    use crate::parser::parse_script;

    #[test]
    fn connector_statement_text_masks_passwords() {
        let text = "create source connector if not exists Jdbc with (\"connector.class\" = 'PostgresSource',
                    'connection.password'='a, (b) = c', 'tasks.max' = 1); SHOW CONNECTORS;";
        let parsed =
            parse_script(text, &Default::default(), &mut Default::default()).expect("valid");
        let texts: Vec<_> = parsed.iter().map(|command| command.text()).collect();
        let masked = "CREATE SOURCE CONNECTOR IF NOT EXISTS Jdbc WITH (\"connector.class\"='PostgresSource', \
                      'connection.password'='[string]', 'tasks.max'='[string]')";
        assert_eq!(texts, [masked, "SHOW CONNECTORS"]);
    }
}
