//! Manages subjects and their versions through the schema registry's REST API.

pub mod diff;
pub mod naming;

use ottla_http_client::{Method, escaped};
use ottla_java::json::Json;
use serde_json::{Value, json};

use super::{Service, ServiceError, elements, optional, text};
use crate::records::Content;

/// Schema types. The first is the registry's default.
pub const TYPES: [&str; 3] = ["AVRO", "PROTOBUF", "JSON"];
/// Compatibility levels.
pub const LEVELS: [&str; 7] = [
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
    "NONE",
];

/// A version of a subject.
#[derive(Clone, Debug)]
pub struct Version {
    pub number: i64,
    pub id: i64,
    pub schema: Schema,
}

#[derive(Clone, Debug, Default)]
pub struct Schema {
    /// One of [`TYPES`].
    pub kind: String,
    pub text: String,
    /// Objects with `name`, `subject` and `version`.
    pub references: Vec<Value>,
}

/// A subject's effective compatibility level.
#[derive(Clone, Debug)]
pub struct CompatibilityLevel {
    pub name: String,
    /// False if the level is inherited from the registry or the context.
    pub is_override: bool,
}

impl Schema {
    /// Returns the schema pretty-printed. The registry stores JSON on one line.
    #[must_use]
    pub fn lines(&self) -> String {
        let json = Json::parse_exact(&self.text).map(Content::Json);
        json.map_or_else(|_| self.text.clone(), |json| json.lines().into_owned())
    }

    /// Returns the name of the language that the schema is written in.
    #[must_use]
    pub fn syntax(&self) -> &'static str {
        if self.kind == "PROTOBUF" { "protobuf" } else { "json" }
    }

    fn body(&self) -> Value {
        json!({ "schemaType": self.kind, "schema": self.text, "references": self.references })
    }
}

/// Checks that the registry serves requests. A registry that denies the caller is available.
///
/// # Errors
/// Fails if the registry does not respond, or responds with a server error.
pub async fn check_available(service: &Service) -> Result<(), ServiceError> {
    match service.check_credentials().await {
        Err(ServiceError::AuthenticationRequired { .. }) => Ok(()),
        Err(ServiceError::Rejected { status, .. }) if status.is_client_error() => Ok(()),
        result => result,
    }
}

/// Lists all subjects, sorted.
///
/// # Errors
/// Fails if the registry does not respond or rejects the request.
pub async fn subjects(service: &Service) -> Result<Vec<String>, ServiceError> {
    let mut subjects: Vec<_> = elements(&service.get("/subjects").await?).map(text).collect();
    subjects.sort();
    Ok(subjects)
}

/// Lists a subject's version numbers, oldest first.
///
/// # Errors
/// Same as [`subjects`]. Also fails if the subject does not exist.
pub async fn versions(service: &Service, subject: &str) -> Result<Vec<i64>, ServiceError> {
    let response = service.get(&versions_path(subject)).await?;
    Ok(elements(&response).filter_map(Value::as_i64).collect())
}

/// Fetches a version, or the latest version if `number` is `None`.
///
/// # Errors
/// Same as [`versions`]. Also fails if the version does not exist.
pub async fn version(
    service: &Service,
    subject: &str,
    number: Option<i64>,
) -> Result<Version, ServiceError> {
    let number = number.map_or_else(|| "latest".to_owned(), |number| number.to_string());
    let response = service.get(&format!("{}/{number}", versions_path(subject))).await?;
    let schema = Schema {
        kind: response["schemaType"].as_str().unwrap_or(TYPES[0]).to_owned(),
        text: text(&response["schema"]),
        references: elements(&response["references"]).cloned().collect(),
    };
    let [number, id] = ["version", "id"].map(|name| response[name].as_i64().unwrap_or_default());
    Ok(Version { number, id, schema })
}

/// Fetches a subject's compatibility level.
///
/// # Errors
/// Same as [`subjects`].
pub async fn level(service: &Service, subject: &str) -> Result<CompatibilityLevel, ServiceError> {
    const LEVEL: &str = "compatibilityLevel";
    let path = level_path(subject);
    let own = optional(service.get(&path).await)?.unwrap_or_default();
    if let Some(name) = own[LEVEL].as_str() {
        return Ok(CompatibilityLevel { name: name.to_owned(), is_override: true });
    }
    let inherited = service.get(&format!("{path}?defaultToGlobal=true")).await?;
    Ok(CompatibilityLevel { name: text(&inherited[LEVEL]), is_override: false })
}

/// Sets a subject's compatibility level without changing its other settings.
///
/// # Errors
/// Same as [`subjects`].
pub async fn set_level(service: &Service, subject: &str, level: &str) -> Result<(), ServiceError> {
    let body = json!({ "compatibility": level });
    service.send(Method::PUT, &level_path(subject), Some(&body)).await.map(drop)
}

/// Checks a schema as the subject's next version. Returns the incompatibilities, or an empty list
/// if the schema is compatible.
///
/// # Errors
/// Same as [`subjects`]. Also fails if the schema is invalid.
pub async fn check(
    service: &Service,
    subject: &str,
    schema: &Schema,
) -> Result<Vec<String>, ServiceError> {
    let path = format!("/compatibility{}?verbose=true", versions_path(subject));
    let response = optional(service.send(Method::POST, &path, Some(&schema.body())).await)?;
    // Older registries return 404 for a subject that has no versions yet.
    let Some(response) = response.filter(|response| response["is_compatible"] != true) else {
        return Ok(Vec::new());
    };
    let messages = elements(&response["messages"]).filter_map(Value::as_str);
    let mut reasons: Vec<_> = messages.filter_map(reason).collect();
    if reasons.is_empty() {
        reasons.push("The registry gives no reason.".to_owned());
    }
    Ok(reasons)
}

/// Converts a message such as `{errorType:'A', description:'b', additionalInfo:'c'}` to a sentence.
/// Returns `None` for messages that only repeat the old schema or the subject's settings.
fn reason(message: &str) -> Option<String> {
    if ["{oldSchema:", "{validateFields:", "{compatibility:"]
        .iter()
        .any(|item| message.starts_with(item))
    {
        return None;
    }
    let members =
        message.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or_default();
    if let Some(version) = members.strip_prefix("oldSchemaVersion:") {
        return Some(format!("It was compared with version {}.", version.trim()));
    }
    let parts =
        members.strip_prefix("errorType:").and_then(|rest| rest.split_once(", description:"));
    let Some((kind, rest)) = parts else { return Some(message.to_owned()) };
    let description =
        rest.rsplit_once(", additionalInfo:").map_or(rest, |(description, _)| description);
    let [kind, description] = [kind, description].map(|part| part.trim_matches(['\'', '"']));
    Some(format!("{description} ({kind})"))
}

/// Registers a schema and returns its version, which is an existing version if the schema was
/// already registered.
///
/// # Errors
/// Same as [`check`]. Also fails if the schema is incompatible.
pub async fn register(
    service: &Service,
    subject: &str,
    schema: &Schema,
) -> Result<i64, ServiceError> {
    let body = schema.body();
    let mut response = service.send(Method::POST, &versions_path(subject), Some(&body)).await?;
    if !response["version"].is_i64() {
        response = service.send(Method::POST, &path(subject, None), Some(&body)).await?;
    }
    response["version"].as_i64().ok_or_else(|| service.invalid_response("it has no version"))
}

/// Soft-deletes a version or a whole subject. Records that use the schema IDs remain readable.
///
/// # Errors
/// Same as [`version`]. Also fails if another schema references it.
pub async fn delete(
    service: &Service,
    subject: &str,
    number: Option<i64>,
) -> Result<(), ServiceError> {
    service.send(Method::DELETE, &path(subject, number), None).await.map(drop)
}

/// Returns the URL path of a subject or of one of its versions.
#[must_use]
pub fn path(subject: &str, number: Option<i64>) -> String {
    let version = number.map(|number| format!("/versions/{number}")).unwrap_or_default();
    format!("/subjects/{}{version}", escaped(subject))
}

#[must_use]
pub fn versions_path(subject: &str) -> String {
    path(subject, None) + "/versions"
}

#[must_use]
pub fn level_path(subject: &str) -> String {
    format!("/config/{}", escaped(subject))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_lose_their_braces_and_unknown_ones_stay() {
        let messages = [
            "{errorType:'A', description:'no default', additionalInfo:'x'}",
            r#"{errorType:"B", description:"removed"}"#,
            "{oldSchema: '{}'}",
            "Invalid schema",
        ];
        let reasons: Vec<_> = messages.into_iter().filter_map(reason).collect();
        assert_eq!(reasons, ["no default (A)", "removed (B)", "Invalid schema"]);
    }
}
