//! Command-line parsing.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;

use ottla_http_client::header::HeaderValue;
use ottla_rows::Format;
use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::{files, profile};

const USAGE: &str = "Opens an interactive SQL prompt for streams and tables.

Usage: ottla sql [URL] [OPTION]...

  URL                       Server address (default: http://localhost:8088).
  -e, --execute TEXT        Runs these statements and exits.
  -f, --file FILE           Runs the statements in a file and exits.
  -o, --output FORMAT       table (default), json, csv, or spreadsheet (CSV with formulas escaped).
  -d, --define NAME=TEXT    Sets a variable for ${NAME}. May be repeated.
      --property KEY=VALUE  Sets a property, as SET does. May be repeated.
  -u, --user NAME           Username.
  -p, --password TEXT       Password. The OTTLA_SQL_PASSWORD variable keeps it out of process listings.
      --config-file FILE    Properties file. ssl.… settings configure HTTPS; the others act like --property.

Without a terminal, statements are read from standard input. The last semicolon is optional.

Example: ottla sql -e \"SHOW STREAMS;\"";

/// The command-line options, for shell completion.
pub const OPTIONS: [&str; 9] = [
    "--execute",
    "--file",
    "--output",
    "--define",
    "--property",
    "--user",
    "--password",
    "--config-file",
    "--help",
];

/// Environment variable for the password, which keeps it out of process listings.
const PASSWORD: &str = "OTTLA_SQL_PASSWORD";

/// Where statements come from.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum InputSource {
    Prompt,
    Text(String),
    File(String),
}

/// A parsed command line.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Arguments {
    pub url: String,
    pub source: InputSource,
    pub format: Format,
    pub variables: Vec<(String, String)>,
    pub properties: Vec<(String, String)>,
    /// `Authorization` header value.
    pub authorization: Option<HeaderValue>,
    /// The `ssl.…` settings.
    pub ssl: BTreeMap<String, String>,
}

/// Builds the `Authorization` header from a username and password.
fn authorization(name: &str, password: Option<String>) -> HeaderValue {
    let password = password.or_else(|| std::env::var(PASSWORD).ok()).unwrap_or_default();
    ottla_http_client::authorization(&format!("{name}:{password}"))
}

impl Arguments {
    pub fn parse(arguments: &[String]) -> Result<Self, EarlyExit> {
        let usage_error = |error: String| EarlyExit::with_usage(USAGE, error);
        let mut parsed = Self {
            url: "http://localhost:8088".to_owned(),
            source: InputSource::Prompt,
            format: Format::Table,
            variables: Vec::new(),
            properties: Vec::new(),
            authorization: None,
            ssl: BTreeMap::new(),
        };
        let mut user = None;
        let mut password = None;
        let mut rest = arguments.iter();
        let mut has_url = false;
        while let Some(argument) = rest.next() {
            let (name, inline_value) = match argument.split_once('=') {
                Some((name, value)) if name.starts_with("--") => (name, Some(value.to_owned())),
                _ => (argument.as_str(), None),
            };
            let mut value = || {
                inline_value
                    .clone()
                    .or_else(|| rest.next().cloned())
                    .ok_or_else(|| usage_error(format!("{name} needs a value")))
            };
            let pair = |text: String| match text.split_once('=') {
                Some((key, value)) => Ok((key.trim().to_owned(), value.to_owned())),
                None => Err(usage_error(format!("{name} needs KEY=VALUE, not {text}"))),
            };
            match name {
                "-h" | "--help" => return Err(EarlyExit::with_output(format!("{USAGE}\n"))),
                "-e" | "--execute" => parsed.source = InputSource::Text(value()?),
                "-f" | "--file" => parsed.source = InputSource::File(value()?),
                "-o" | "--output" => {
                    let format = value()?;
                    parsed.format = Format::from_name(&format)
                        .ok_or_else(|| usage_error(format!("{format} is not {}", Format::NAMES)))?;
                }
                "-d" | "--define" => parsed.variables.push(pair(value()?)?),
                "--property" => parsed.properties.push(pair(value()?)?),
                "-u" | "--user" => user = Some(value()?),
                "-p" | "--password" => password = Some(value()?),
                "--config-file" => {
                    let entries = files::properties(value()?)
                        .map_err(|error| usage_error(error.to_string()))?
                        .into_iter()
                        .map(|entry| (entry.key, entry.value));
                    let (ssl, others): (Vec<_>, Vec<_>) =
                        entries.partition(|(key, _)| key.starts_with("ssl."));
                    parsed.ssl.extend(ssl);
                    parsed.properties.extend(others);
                }
                "--bootstrap-server" => {
                    return Err(EarlyExit::error(
                        "error: the shell connects to a SQL server, not to a broker\n  hint: pass \
                         its URL, as in `ottla sql http://localhost:8088`",
                    ));
                }
                option if option.starts_with('-') => {
                    return Err(usage_error(format!("unknown option {option}")));
                }
                text if text.contains([' ', ';']) => {
                    return Err(EarlyExit::error(format_args!(
                        "error: {text} is not a server address\n  hint: statements go after -e"
                    )));
                }
                url if !has_url => {
                    has_url = true;
                    parsed.url = url.trim_end_matches('/').to_owned();
                }
                other => {
                    return Err(usage_error(format!(
                        "only one server address is allowed: {other}"
                    )));
                }
            }
        }
        if user.is_none() && password.is_some() {
            return Err(usage_error("--password needs --user".to_owned()));
        }
        parsed.authorization = user.map(|user| authorization(&user, password));
        parsed.add_profile(has_url)?;
        if parsed.source == InputSource::Prompt && !std::io::stdin().is_terminal() {
            let text = files::standard_input().map_err(|error| usage_error(error.to_string()))?;
            parsed.source = InputSource::Text(text);
        }
        Ok(parsed)
    }

    /// Takes the address, the credentials and the trust store from the selected profile, unless the
    /// command line has them.
    fn add_profile(&mut self, has_url: bool) -> Result<(), EarlyExit> {
        let Some(selected) = profile::selected() else { return Ok(()) };
        if !has_url {
            let urls = profile::setting(profile::SQL_URL)
                .ok_or_else(|| EarlyExit::error(selected.missing_address(profile::SQL_URL)))?;
            let first = urls.split(',').next().unwrap_or(urls);
            self.url = first.trim().trim_end_matches('/').to_owned();
        }
        if self.authorization.is_none() {
            profile::check_address(profile::SQL_URL, &self.url)?;
            self.authorization =
                profile::setting(profile::SQL_USER_INFO).map(ottla_http_client::authorization);
        }
        let is_truststore = |key: &String| key.starts_with("ssl.truststore.");
        if !self.ssl.keys().any(is_truststore) {
            let settings = profile::client_settings().into_iter();
            self.ssl.extend(settings.filter(|(key, _)| is_truststore(key)));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(words: &[&str]) -> Result<Arguments, EarlyExit> {
        Arguments::parse(&words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn options_may_appear_anywhere() {
        let parsed = parse(&["-o", "csv", "http://a:1/", "--execute=SHOW TABLES;", "-d", "x=a=b"])
            .unwrap_or_else(|_| panic!("expected valid arguments"));
        assert_eq!((&parsed.url[..], parsed.format), ("http://a:1", Format::Csv));
        assert_eq!(parsed.source, InputSource::Text("SHOW TABLES;".to_owned()));
        assert_eq!(parsed.variables, [("x".to_owned(), "a=b".to_owned())]);
        let parsed = parse(&["-u", "alice", "--password=secret", "-e", "x"])
            .unwrap_or_else(|_| panic!("expected valid arguments"));
        assert_eq!(parsed.authorization, Some(HeaderValue::from_static("Basic YWxpY2U6c2VjcmV0")));
        assert!(!format!("{parsed:?}").contains("YWx"), "passwords must not appear in logs");
        for invalid in [
            &["-e"][..],
            &["-o", "xml"],
            &["--nonsense"],
            &["SHOW STREAMS;"],
            &["-e", "a", "b", "c"],
            &["-p", "x", "-e", "a"],
        ] {
            assert!(parse(invalid).is_err(), "{invalid:?}");
        }
    }
}
