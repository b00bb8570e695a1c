//! Connector configuration files, as passed on the command line of a standalone worker.

use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;

use crate::herder::SubmittedConfig;
use crate::json_syntax;
use crate::store::TargetState;

/// A connector from a file: properties, a JSON object of settings, or the body of `POST /connectors`.
#[derive(Debug, PartialEq, Eq)]
pub struct ConnectorFile {
    pub(crate) name: String,
    pub(crate) config: SubmittedConfig,
    /// The request body's `initial_state`.
    pub(crate) target: Option<TargetState>,
}

impl ConnectorFile {
    /// Parses a file's contents. The format is detected from the contents, not the extension.
    ///
    /// # Errors
    /// Fails if the text is not in one of the supported formats.
    pub fn parse(text: &str) -> Result<ConnectorFile, ConnectError> {
        let mut target = None;
        let config: SubmittedConfig =
            match json_syntax::parse(text.as_bytes(), Json::parse_as_texts) {
                Ok(json) => {
                    let config =
                        json.get("config").filter(|config| matches!(config, Json::Object(_)));
                    let Json::Object(members) = config.unwrap_or(&json) else {
                        return Err(ConnectError::config("the file is not a JSON object"));
                    };
                    let mut members = members.clone();
                    if config.is_some() {
                        target = initial_state(&json)?;
                    }
                    if config.is_some()
                        && let Some(name) = json.get("name")
                    {
                        members.retain(|(key, _)| key != "name");
                        members.push(("name".to_owned(), name.clone()));
                    }
                    let setting = |(key, value): (String, Json)| match value {
                        Json::Null => Ok((key, None)),
                        Json::String(text) => Ok((key, Some(text))),
                        Json::Array(_) | Json::Object(_) => Err(ConnectError::config(format!(
                            "the value of \"{key}\" is not a string"
                        ))),
                        plain => Ok((key, Some(plain.to_string()))),
                    };
                    members.into_iter().map(setting).collect::<Result<_, _>>()?
                }
                Err(message) if text.trim_start().starts_with('{') => {
                    return Err(ConnectError::config(message));
                }
                Err(_) => {
                    let entries = ottla_text_files::properties::parse(text)
                        .map_err(|error| ConnectError::config(error.to_string()))?;
                    // If a setting appears twice, the last value wins.
                    let entries: std::collections::BTreeMap<String, String> =
                        entries.into_iter().map(|entry| (entry.key, entry.value)).collect();
                    entries.into_iter().map(|(key, value)| (key, Some(value))).collect()
                }
            };
        let name = config.iter().find(|(key, _)| key == "name").and_then(|(_, name)| name.clone());
        Ok(ConnectorFile { name: name.unwrap_or_default(), config, target })
    }
}

fn initial_state(body: &Json) -> Result<Option<TargetState>, ConnectError> {
    let state = body.get("initial_state").filter(|state| !state.is_null());
    let invalid = || ConnectError::config("initial_state must be RUNNING, PAUSED or STOPPED");
    let parse = |state: &Json| state.as_str().and_then(TargetState::from_initial_state);
    state.map(|state| parse(state).ok_or_else(invalid)).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_forms_give_the_same_connector() {
        let read = |text: &str| {
            let mut file = ConnectorFile::parse(text).expect("valid");
            file.config.sort();
            file
        };
        let properties = read("name=a\ntasks.max=2\ntasks.max = 1\n");
        assert_eq!(properties.name, "a");
        assert_eq!(read(r#"{"name":"a","tasks.max":1}"#), properties);
        assert_eq!(read(r#"{"name":"a","rate":1.50}"#), read("name=a\nrate=1.50"));
        assert_eq!(read(r#"{"name":"a","config":{"tasks.max":"1"}}"#), properties);
        assert!(ConnectorFile::parse(r#"{"name":"a","config":{"b":{}}}"#).is_err());
    }

    #[test]
    fn a_request_body_sets_the_initial_state() {
        let read = |state: &str| {
            let text = format!(r#"{{"name":"a","config":{{}},"initial_state":"{state}"}}"#);
            ConnectorFile::parse(&text).map(|file| file.target)
        };
        assert_eq!(read("paused"), Ok(Some(TargetState::Paused)));
        assert!(read("PAUSE").is_err());
    }

    #[test]
    fn malformed_json_is_not_read_as_properties() {
        let error = ConnectorFile::parse("{\"name\": \"a\",\n}").expect_err("malformed");
        assert_eq!(error.message, "Invalid JSON at line 2, column 1: trailing comma");
    }
}
