//! Runs statements over HTTP and classifies their errors. The HTTP status is of little use, because
//! bad rows can cause either 400 or 500.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;
use ottla_connectors_common::keys::duration;
use ottla_connectors_common::outbound::{AttemptError, client_tls};
use ottla_http_client::header::{AUTHORIZATION, HeaderValue};
use ottla_http_client::{HttpClient, Request, Response, authority, authorization, escaped};
use ottla_tls::ClientTls;

use crate::columns::Column;
use crate::config::{SKIP_UNKNOWN, SinkConfig, TOKEN, Table};
use crate::scalars::Allowances;

/// Transient error codes: timeouts; memory, disk and part limits; unreachable replicas or Keeper;
/// and read-only tables.
const TRANSIENT_CODES: [u32; 22] = [
    3, 107, 159, 164, 202, 203, 209, 210, 225, 236, 241, 242, 243, 252, 279, 285, 286, 319, 394,
    425, 473, 999,
];
/// Error codes for a missing table or database.
const MISSING: [u32; 2] = [60, 81];
/// Codes for rows that can't be parsed, do not fit their columns, or violate a constraint.
const ROW_ERROR_CODES: [u32; 28] = [
    6, 25, 26, 27, 32, 33, 38, 41, 53, 69, 70, 72, 117, 128, 130, 131, 153, 190, 321, 349, 376,
    395, 407, 467, 469, 675, 676, 691,
];
/// Phrases that identify a row error when the error code is ambiguous.
const ROW_ERROR_PHRASES: [&str; 2] = ["(at row ", "the value of key "];
/// Identifies an insert that succeeds only if it is split. It shares its code with the transient
/// "too many parts" error.
const TOO_WIDE: &str = "Too many partitions for single INSERT";
/// Identifies an error in a materialized view.
const IN_VIEW: &str = "while pushing to view";

/// Settings with which the user lets the server replace values.
const TIME_OVERFLOW: &str = "date_time_overflow_behavior";
const EMPTY_AS_DEFAULT: &str = "input_format_json_empty_as_default";

/// Default settings for each insert, applied if the server supports them.
const DEFAULT_INSERT_SETTINGS: [(&str, &str); 6] = [
    (SKIP_UNKNOWN, "1"),
    ("date_time_input_format", "best_effort"),
    (TIME_OVERFLOW, "throw"),
    ("async_insert", "0"),
    ("wait_for_async_insert", "1"),
    (TOKEN, ""),
];

/// The error from a failed statement.
pub enum StatementError {
    /// At least one row is bad, and sending the others again does not duplicate them.
    Rows(ConnectError),
    /// A materialized view rejected a row. The table may have stored all rows by then.
    View {
        error: ConnectError,
        /// Whether the view reads the output of another view.
        is_chained: bool,
    },
    /// The table does not exist. This is retriable because a migration may be replacing the table.
    Missing(AttemptError),
    Other(AttemptError),
}

impl From<StatementError> for AttemptError {
    fn from(rejection: StatementError) -> AttemptError {
        match rejection {
            StatementError::Rows(error) | StatementError::View { error, .. } => error.into(),
            StatementError::Missing(failure) | StatementError::Other(failure) => failure,
        }
    }
}

/// A ClickHouse HTTP client.
pub struct Server {
    client: HttpClient,
    url: String,
    authorization: HeaderValue,
    query_timeout: Duration,
    insert_timeout: Duration,
    /// The user's settings, which override the defaults.
    settings: BTreeMap<String, String>,
    /// The default settings that the server supports; `None` until it has been queried.
    known: Option<Vec<(&'static str, &'static str)>>,
    allowances: Option<Allowances>,
}

impl Server {
    /// Creates a client without connecting.
    ///
    /// # Errors
    /// Fails if the trusted certificates cannot be read.
    pub fn new(config: &SinkConfig) -> Result<Server, ConnectError> {
        let settings = &config.settings;
        let user = settings.string("username");
        let password = settings.secret("password");
        let address = authority(&settings.string("hostname"), settings.number("port").unwrap_or(0));
        Ok(Server {
            client: HttpClient::new(config.is_encrypted.then(|| tls(config)).transpose()?),
            url: format!("http{}://{address}", if config.is_encrypted { "s" } else { "" }),
            authorization: authorization(&format!("{user}:{}", password.reveal())),
            query_timeout: duration(settings, "timeoutSeconds") * 1000,
            insert_timeout: duration(settings, "clickhouseClientInsertTimeoutMs"),
            settings: config.server_settings.clone(),
            known: None,
            allowances: None,
        })
    }

    /// Fetches a table's current columns.
    ///
    /// # Errors
    /// Fails if `DESCRIBE TABLE` fails.
    pub async fn columns(&self, table: &Table) -> Result<Vec<Column>, StatementError> {
        let rows = self.query(&format!("DESCRIBE TABLE {}", quoted(table))).await?;
        Ok(rows.iter().filter_map(Column::from_description).collect())
    }

    /// Returns what the server's version and the user's settings allow. The first call adopts the
    /// relevant settings from the user's profile, so that the sink's defaults do not override them.
    ///
    /// # Errors
    /// Fails if the server is unavailable.
    pub async fn allowances(&mut self) -> Result<Allowances, AttemptError> {
        if let Some(known) = self.allowances {
            return Ok(known);
        }
        let profile = format!(
            "SELECT name, value FROM system.settings \
             WHERE changed AND name IN ('{TIME_OVERFLOW}', '{EMPTY_AS_DEFAULT}')"
        );
        for row in self.query(&profile).await? {
            if let [Some(name), Some(value)] = ["name", "value"].map(|key| row.get(key)?.as_str()) {
                self.settings.entry(name.to_owned()).or_insert_with(|| value.to_owned());
            }
        }
        let probe = "SELECT 1 WHERE toString(toDate32('9999-12-31')) = '9999-12-31'";
        let all_years = self.probe(probe).await?;
        let is_one_of = |name: &str, values: [&str; 2]| {
            self.settings.get(name).is_some_and(|value| values.contains(&&*value.to_lowercase()))
        };
        let allowances = Allowances {
            all_years,
            time_overflow: is_one_of(TIME_OVERFLOW, ["ignore", "saturate"]),
            empty_strings: is_one_of(EMPTY_AS_DEFAULT, ["1", "true"]),
        };
        Ok(*self.allowances.insert(allowances))
    }

    /// Inserts rows. A table with deduplication accepts each `token` only once.
    ///
    /// # Errors
    /// Fails if the server does not confirm the insert.
    pub async fn insert(
        &mut self,
        table: &Table,
        format: &str,
        rows: Vec<u8>,
        token: &str,
    ) -> Result<(), StatementError> {
        if self.known.is_none() {
            self.known = Some(self.known_settings().await?);
        }
        let default = self
            .known
            .iter()
            .flatten()
            .map(|&(name, value)| (name, if name == TOKEN { token } else { value }));
        let own = self.settings.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let statement = format!("INSERT INTO {} FORMAT {format}", quoted(table));
        let mut parameters: BTreeMap<&str, &str> = default.chain(own).collect();
        parameters.insert("query", &statement);
        match self.post(&parameters, rows.into(), self.insert_timeout).await {
            Err(StatementError::View { error, is_chained: false })
                if self.is_repeatable(table).await? =>
            {
                Err(StatementError::Rows(error))
            }
            response => response.map(drop),
        }
    }

    /// Returns whether rows that a view has rejected can be inserted again: the table keeps no
    /// duplicates, and has no other view that could have accepted them.
    async fn is_repeatable(&self, (database, name): &Table) -> Result<bool, StatementError> {
        let statement = format!(
            "SELECT 1 FROM system.tables WHERE database = {} AND name = {} \
             AND (engine = 'Null' OR engine LIKE '%ReplacingMergeTree') \
             AND length(dependencies_table) = 1",
            enclosed(database, '\''),
            enclosed(name, '\''),
        );
        self.probe(&statement).await.map_err(StatementError::Other)
    }

    /// Returns whether the server accepts a query and finds a row.
    async fn probe(&self, statement: &str) -> Result<bool, AttemptError> {
        match self.query(statement).await.map_err(AttemptError::from) {
            Err(failure) if failure.error.is_retriable() => Err(failure),
            rows => Ok(rows.is_ok_and(|rows| !rows.is_empty())),
        }
    }

    /// Fetches the default insert settings that the server supports.
    ///
    /// # Errors
    /// Fails if the server is unavailable or rejects the credentials.
    pub async fn known_settings(
        &self,
    ) -> Result<Vec<(&'static str, &'static str)>, StatementError> {
        let names = DEFAULT_INSERT_SETTINGS.map(|(name, _)| format!("'{name}'")).join(", ");
        let rows = self
            .query(&format!("SELECT name FROM system.settings WHERE name IN ({names})"))
            .await?;
        let has = |name: &str| rows.iter().any(|row| row.get("name") == Some(&name.into()));
        Ok(DEFAULT_INSERT_SETTINGS.into_iter().filter(|(name, _)| has(name)).collect())
    }

    async fn query(&self, statement: &str) -> Result<Vec<Json>, StatementError> {
        let body = format!("{statement} FORMAT JSONEachRow").into();
        let response = self.post(&BTreeMap::new(), body, self.query_timeout).await?;
        let lines = response.body().split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        let rows: Result<_, _> = lines.map(Json::parse).collect();
        rows.map_err(|_| StatementError::Other(AttemptError::from_response(&self.url, &response)))
    }

    async fn post(
        &self,
        parameters: &BTreeMap<&str, &str>,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Response<Bytes>, StatementError> {
        // Without this parameter, the server can report an error after sending status 200.
        let mut url = format!("{}/?wait_end_of_query=1", self.url);
        url.extend(
            parameters.iter().map(|(name, value)| format!("&{}={}", escaped(name), escaped(value))),
        );
        let request = Request::post(url)
            .header(AUTHORIZATION, self.authorization.clone())
            .body(body)
            .map_err(|error| {
                StatementError::Other(
                    ConnectError::config(format!("Invalid hostname or port: {error}")).into(),
                )
            })?;
        match self.client.exchange(request, timeout).await {
            Ok(response) if response.status().is_success() => Ok(response),
            Ok(response) => Err(classify_error(&self.url, &response)),
            Err(error) => Err(StatementError::Other(error.into())),
        }
    }
}

fn classify_error(server: &str, response: &Response<Bytes>) -> StatementError {
    let failure = AttemptError::from_response(server, response);
    let text = String::from_utf8_lossy(response.body());
    let code =
        text.split_once("Code: ").and_then(|(_, rest)| rest.split([',', '.']).next()?.parse().ok());
    // A response without an error code comes from a proxy.
    let Some(code) = code else { return StatementError::Other(failure) };
    let message = failure.error.message;
    let is_transient = TRANSIENT_CODES.contains(&code);
    // Out-of-memory and timeout errors also mention the row that the server was reading.
    let is_row_error = ROW_ERROR_PHRASES.iter().any(|words| text.contains(words)) && !is_transient;
    let is_in_view = text.contains(IN_VIEW) && !is_row_error;
    let is_data_error = ROW_ERROR_CODES.contains(&code) || is_row_error || text.contains(TOO_WIDE);
    // The server's message quotes the rows.
    let summary = format!("{server} rejected a row with error code {code}{}", error_name(&text));
    if is_data_error && is_in_view {
        let in_view = |cause: &str| {
            format!(
                "a materialized view rejected an insert whose rows may already be in the table: \
                 {cause}; hint: make the view accept every row, such as with toInt32OrNull"
            )
        };
        let error = ConnectError::data(in_view(&summary)).with_sensitive_message(in_view(&message));
        StatementError::View { error, is_chained: text.matches(IN_VIEW).count() > 1 }
    } else if is_data_error {
        StatementError::Rows(ConnectError::data(summary).with_sensitive_message(message))
    } else if MISSING.contains(&code) && !is_in_view {
        StatementError::Missing(ConnectError::retriable(message).into())
    } else if is_transient {
        StatementError::Other(ConnectError::retriable(message).into())
    } else {
        StatementError::Other(ConnectError::connect(message).into())
    }
}

/// Returns the name with which current servers end an error, such as ` (CANNOT_PARSE_TEXT)`.
fn error_name(text: &str) -> &str {
    let name = || {
        let (before, _) = text.rsplit_once(" (version ")?;
        let name = &before[before.rfind(" (")?..];
        let letters = name.strip_prefix(" (")?.strip_suffix(')')?;
        letters.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_').then_some(name)
    };
    name().unwrap_or_default()
}

fn quoted((database, name): &Table) -> String {
    format!("{}.{}", enclosed(database, '`'), enclosed(name, '`'))
}

fn enclosed(text: &str, quote: char) -> String {
    let text = text.replace('\\', "\\\\").replace(quote, &format!("\\{quote}"));
    format!("{quote}{text}{quote}")
}

fn tls(config: &SinkConfig) -> Result<ClientTls, ConnectError> {
    let lookup = |key: &str| match (key, &config.root_certificates) {
        ("ssl.truststore.type", Some(_)) => Some("PEM".to_owned()),
        ("ssl.truststore.location", path) => path.clone(),
        _ => None,
    };
    client_tls("ssl", &lookup, config.verifies_server)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_errors_quote_the_row_only_on_request() {
        let body = "Code: 6. Cannot parse 'xyzzy'. (CANNOT_PARSE_TEXT) (version 25.3 (official))";
        let response = Response::builder().status(400).body(Bytes::from(body)).expect("valid");
        let error = AttemptError::from(classify_error("h:1", &response)).error;
        assert_eq!(error.message, "h:1 rejected a row with error code 6 (CANNOT_PARSE_TEXT)");
        assert!(error.revealed().message.contains("xyzzy"));
    }

    #[test]
    fn errors_are_classified_by_code() {
        for (body, expected) in [
            ("Code: 27. DB::Exception: Cannot parse input", "rows"),
            ("Code: 49, e.displayText() = Unknown element (while read the value of key e)", "rows"),
            ("Code: 252. DB::Exception: Too many partitions for single INSERT block", "rows"),
            ("Code: 252. DB::Exception: Too many parts (3001)", "passes"),
            ("Code: 241. DB::Exception: memory limit exceeded: (at row 7)", "passes"),
            (r#"{"exception": "Code: 60. DB::Exception: Table a.b does not exist"}"#, "missing"),
            ("Code: 6. DB::Exception: Cannot parse string: while pushing to view a.v", "view"),
            ("Code: 60. DB::Exception: No table a.b: while pushing to view a.v", "fails"),
            ("Code: 497. DB::Exception: Not enough privileges", "fails"),
            ("upstream connect error", "passes"),
        ] {
            let response = Response::builder().status(500).body(Bytes::from(body)).expect("valid");
            let found = match classify_error("h:1", &response) {
                StatementError::Rows(_) => "rows",
                StatementError::View { .. } => "view",
                StatementError::Missing(_) => "missing",
                StatementError::Other(failure) if failure.error.is_retriable() => "passes",
                StatementError::Other(_) => "fails",
            };
            assert_eq!(found, expected, "{body}");
        }
    }
}
