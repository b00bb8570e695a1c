//! Parses request bodies. As in Kafka, a malformed body results in status 500.

use bytes::Bytes;
use ottla_connect_api::config::Properties;
use ottla_connect_api::json::Json;

use crate::herder::{RestError, RestResult, SubmittedConfig};
use crate::json_syntax::{self, Parser};
use crate::store::TargetState;

/// Body of `POST /connectors`.
pub struct NewConnector {
    pub name: String,
    pub config: SubmittedConfig,
    pub target: Option<TargetState>,
}

fn object(body: &Bytes, parser: Parser) -> RestResult<Vec<(String, Json)>> {
    if body.is_empty() {
        return Err(RestError::internal("The request has no body"));
    }
    match json_syntax::parse(body, parser) {
        Ok(Json::Object(members)) => Ok(members),
        Ok(_) => {
            Err(RestError::internal("Cannot deserialize value: the body is not a JSON object"))
        }
        Err(error) => Err(RestError::internal(error)),
    }
}

/// Parses a configuration. Numbers and booleans become strings, exactly as written.
pub fn config(body: &Bytes) -> RestResult<SubmittedConfig> {
    object(body, Json::parse_as_texts)?.into_iter().map(setting).collect()
}

fn setting((key, value): (String, Json)) -> RestResult<(String, Option<String>)> {
    let text = match value {
        Json::Null => None,
        Json::String(text) => Some(text),
        Json::Array(_) | Json::Object(_) => {
            return Err(RestError::internal(format!(
                "Cannot deserialize value of type `java.lang.String`: the value of \"{key}\" is a list or an object"
            )));
        }
        plain => Some(plain.to_string()),
    };
    Ok((key, text))
}

/// Parses a request to create a connector.
pub fn new_connector(body: &Bytes) -> RestResult<NewConnector> {
    let mut new = NewConnector { name: String::new(), config: Vec::new(), target: None };
    let mut has_config = false;
    for (member, value) in object(body, Json::parse_as_texts)? {
        match (member.as_str(), value) {
            ("name", Json::String(name)) => new.name = name.trim().to_owned(),
            ("name", name @ Json::Boolean(_)) => new.name = name.to_string(),
            ("config", Json::Object(members)) => {
                has_config = true;
                new.config = members.into_iter().map(setting).collect::<RestResult<_>>()?;
            }
            ("initial_state", Json::String(state)) => {
                new.target = Some(TargetState::from_initial_state(&state).ok_or_else(|| {
                    RestError::internal(format!(
                        "Cannot construct instance of `InitialState`: {state}"
                    ))
                })?);
            }
            ("name" | "config" | "initial_state", Json::Null) => {}
            ("name" | "config" | "initial_state", _) => {
                return Err(RestError::internal(format!(
                    "Cannot deserialize value of \"{member}\""
                )));
            }
            _ => {
                return Err(RestError::internal(format!(
                    "Unrecognized field \"{member}\", not marked as ignorable (3 known properties: \"config\", \"name\", \
                     \"initial_state\")"
                )));
            }
        }
    }
    if !has_config {
        return Err(RestError::internal("The request has no \"config\""));
    }
    Ok(new)
}

/// Parses task configurations sent by another worker.
pub fn tasks(body: &Bytes) -> RestResult<Vec<Properties>> {
    let Ok(Json::Array(tasks)) = Json::parse(body) else {
        return Err(RestError::internal(
            "Cannot deserialize value: the body is not a list of tasks",
        ));
    };
    let task = |task: Json| match task {
        Json::Object(members) => {
            let settings =
                members.into_iter().map(setting).collect::<RestResult<SubmittedConfig>>()?;
            Ok(settings.into_iter().filter_map(|(key, value)| Some((key, value?))).collect())
        }
        _ => Err(RestError::internal("Cannot deserialize value: a task is not a JSON object")),
    };
    tasks.into_iter().map(task).collect()
}

/// Parses the partitions and offsets in `PATCH /connectors/X/offsets`.
pub fn offsets(body: &Bytes) -> RestResult<Vec<(Json, Json)>> {
    let mut offsets = Vec::new();
    for (member, value) in object(body, Json::parse)? {
        let items = match (member.as_str(), value) {
            ("offsets", Json::Array(items)) => items,
            ("offsets", Json::Null) => Vec::new(),
            _ => {
                return Err(RestError::internal(format!(
                    "Unrecognized field \"{member}\", not marked as ignorable"
                )));
            }
        };
        for item in items {
            let is_part = |value: &&Json| matches!(value, Json::Object(_) | Json::Null);
            let part = |name: &str| match item.get(name) {
                None => Ok(Json::Null),
                Some(value) => Some(value).filter(is_part).cloned().ok_or_else(|| {
                    RestError::internal(format!(
                        "Cannot deserialize value of \"{name}\": it is not a JSON object"
                    ))
                }),
            };
            offsets.push((part("partition")?, part("offset")?));
        }
    }
    Ok(offsets)
}
