//! Reads, validates and saves a connector's configuration.

use ottla_http_client::{Method, escaped};
use ottla_java::json::Json;
use serde_json::{Value, json};

use super::path;
use super::secrets::Secrets;
use crate::Properties;
use crate::services::{Service, ServiceError, elements, text};

/// The setting that names a connector's plugin.
pub const CLASS: &str = "connector.class";

/// A connector plugin installed on the worker.
#[derive(Clone, Debug)]
pub struct Plugin {
    pub class: String,
    /// `source` or `sink`.
    pub kind: String,
}

/// The definition of a plugin setting.
#[derive(Clone, Debug)]
pub struct SettingDefinition {
    pub name: String,
    pub is_required: bool,
    pub is_password: bool,
    pub default: String,
    pub documentation: String,
}

/// Lists the connector plugins.
///
/// # Errors
/// Fails if the worker does not respond or rejects the request.
pub async fn plugins(service: &Service) -> Result<Vec<Plugin>, ServiceError> {
    let plugin = |item: &Value| Plugin { class: text(&item["class"]), kind: text(&item["type"]) };
    Ok(elements(&service.get("/connector-plugins").await?).map(plugin).collect())
}

/// Lists a plugin's settings. The list is empty if the plugin is unknown.
///
/// # Errors
/// Same as [`plugins`].
pub async fn setting_definitions(
    service: &Service,
    class: &str,
) -> Result<Vec<SettingDefinition>, ServiceError> {
    let key = |key: &Value| SettingDefinition {
        name: text(&key["name"]),
        is_required: key["required"] == true,
        is_password: key["type"] == "PASSWORD",
        default: text(&key["default_value"]),
        documentation: text(&key["documentation"]),
    };
    let response = service.get(&format!("/connector-plugins/{}/config", escaped(class))).await;
    Ok(elements(&crate::services::optional(response)?.unwrap_or_default()).map(key).collect())
}

/// Returns the settings that a plugin declares as passwords.
#[must_use]
pub fn secrets(keys: &[SettingDefinition]) -> Secrets {
    Secrets(keys.iter().filter(|key| key.is_password).map(|key| key.name.clone()).collect())
}

/// Fetches a connector's configuration, including secrets.
///
/// # Errors
/// Same as [`plugins`]. Also fails if the connector does not exist.
pub async fn stored(service: &Service, name: &str) -> Result<Properties, ServiceError> {
    let response = service.get(&path(name, "/config")).await?;
    let members = response.as_object().into_iter().flatten();
    Ok(members.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned()))).collect())
}

/// Parses JSON in either form that the REST API accepts: a flat object of settings, or an object
/// with `name` and `config`.
///
/// # Errors
/// Returns a user-facing message that describes the error.
pub fn parse(submitted: &str) -> Result<Properties, String> {
    let json = Json::parse_as_texts(submitted.as_bytes())
        .map_err(|error| format!("The configuration is not JSON: {error}"))?;
    let inner = json.get("config").filter(|inner| matches!(inner, Json::Object(_)));
    let mut config = Properties::new();
    for (key, value) in inner.unwrap_or(&json).members() {
        let value = match value {
            Json::String(text) => text.clone(),
            Json::Boolean(flag) => flag.to_string(),
            _ => {
                return Err(format!(
                    "The value of {key} must be a string, a number, true or false."
                ));
            }
        };
        config.insert(key.clone(), value);
    }
    for (key, value) in json.members().iter().filter(|_| inner.is_some()) {
        match (key.as_str(), value) {
            ("name", Json::String(name)) => drop(config.insert(key.clone(), name.clone())),
            ("config", _) => {}
            _ => return Err(format!("Only name is allowed alongside config, but found {key}.")),
        }
    }
    if config.get(CLASS).is_some_and(|class| !class.trim().is_empty()) {
        Ok(config)
    } else {
        Err(format!("The configuration needs {CLASS}."))
    }
}

/// Validates a configuration on the worker. Returns pairs of setting name and error message.
///
/// # Errors
/// Same as [`plugins`]. Also fails if the plugin is not installed.
pub async fn check(
    service: &Service,
    config: &Properties,
) -> Result<Vec<(String, String)>, ServiceError> {
    let class = config.get(CLASS).map_or("", |class| class.trim());
    let path = format!("/connector-plugins/{}/config/validate", escaped(class));
    let response = service.send(Method::PUT, &path, Some(&json!(config))).await?;
    let mut validation_errors = Vec::new();
    for value in elements(&response["configs"]).map(|checked| &checked["value"]) {
        validation_errors
            .extend(elements(&value["errors"]).map(|error| (text(&value["name"]), text(error))));
    }
    Ok(validation_errors)
}

/// Creates a connector.
///
/// # Errors
/// Same as [`plugins`]. The worker rejects a name that is already in use.
pub async fn create(
    service: &Service,
    name: &str,
    config: &Properties,
) -> Result<(), ServiceError> {
    let body = json!({ "name": name, "config": config });
    service.send(Method::POST, "/connectors", Some(&body)).await.map(drop)
}

/// Replaces a connector's configuration.
///
/// # Errors
/// Same as [`plugins`].
pub async fn save(service: &Service, name: &str, config: &Properties) -> Result<(), ServiceError> {
    service.send(Method::PUT, &path(name, "/config"), Some(&json!(config))).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configurations_are_read_in_both_forms_with_exact_numbers() {
        let flat = parse(r#"{"name": "a", "connector.class": "C", "n": 1.10, "b": true}"#).unwrap();
        let nested =
            r#"{"name": "a", "config": {"connector.class": "C", "n": "1.10", "b": "true"}}"#;
        assert_eq!(parse(nested), Ok(flat));
        for (invalid, named) in [
            ("a=b", "JSON"),
            ("[]", CLASS),
            (r#"{"connector.class": "C", "topics": ["a"]}"#, "topics"),
            (r#"{"config": {"connector.class": "C"}, "initial_state": "PAUSED"}"#, "initial_state"),
        ] {
            assert!(parse(invalid).is_err_and(|mistake| mistake.contains(named)), "{invalid}");
        }
    }
}
