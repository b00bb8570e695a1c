//! Converts setting definitions and validation results to JSON.

use ottla_connect_api::config::{ConfigKey, DefaultValue, HIDDEN, Importance, Validated, Width};
use ottla_connect_api::json::Json;
use ottla_settings::Kind;

use super::{ExtraSetting, Validation};

/// Builds the response to `GET /connector-plugins/P/config`.
pub fn definitions(keys: &[ConfigKey]) -> Json {
    Json::Array(keys.iter().map(definition).collect())
}

fn definition(key: &ConfigKey) -> Json {
    let kind = if key.is_secret() { Kind::Password } else { key.kind.into() };
    let importance = match key.importance {
        Importance::High => "HIGH",
        Importance::Medium => "MEDIUM",
        Importance::Low => "LOW",
    };
    let width = match key.width {
        Width::None => "NONE",
        Width::Short => "SHORT",
        Width::Medium => "MEDIUM",
        Width::Long => "LONG",
    };
    let default = match &key.default {
        DefaultValue::Text(_) if key.is_secret() => Some(HIDDEN),
        DefaultValue::Text(text) => Some(text.as_ref()),
        DefaultValue::Required | DefaultValue::Null => None,
    };
    Json::object([
        ("name", Json::from(key.name.as_ref())),
        ("type", kind.name().into()),
        ("required", (key.default == DefaultValue::Required).into()),
        ("default_value", Json::text_or_null(default)),
        ("importance", importance.into()),
        ("documentation", key.documentation.as_ref().into()),
        ("group", Json::text_or_null(key.group.as_deref())),
        ("order_in_group", i64::from(key.order).into()),
        ("width", width.into()),
        ("display_name", key.display_name.as_ref().into()),
        ("dependents", Json::Array(Vec::new())),
    ])
}

fn value(validated: &Validated) -> Json {
    // Hide the version setting for a nonexistent plugin.
    let is_visible = !validated.key.name.ends_with(".plugin.version")
        || validated.key.default != DefaultValue::Null;
    let texts =
        |texts: &[String]| Json::Array(texts.iter().map(|text| text.as_str().into()).collect());
    let shown = validated.value.to_property();
    let shown = if validated.key.is_secret() { shown.map(|_| HIDDEN.to_owned()) } else { shown };
    Json::object([
        ("name", Json::from(validated.key.name.as_ref())),
        ("value", Json::text_or_null(shown)),
        ("recommended_values", texts(&validated.key.recommended)),
        ("errors", texts(&validated.errors)),
        ("visible", is_visible.into()),
    ])
}

fn listed(listed: &ExtraSetting) -> Json {
    let errors = listed.errors.iter().map(|text| text.as_str().into()).collect();
    let value = Json::object([
        ("name", Json::from(listed.name.as_str())),
        ("value", Json::text_or_null(listed.value.as_deref())),
        ("recommended_values", Json::Array(Vec::new())),
        ("errors", Json::Array(errors)),
        ("visible", true.into()),
    ]);
    Json::object([("definition", listed.definition.clone()), ("value", value)])
}

impl Validation {
    /// Builds the response to `PUT /connector-plugins/P/config/validate`.
    pub fn to_json(&self) -> Json {
        let key = |validated: &Validated| {
            Json::object([("definition", definition(&validated.key)), ("value", value(validated))])
        };
        let configs = self
            .unknown
            .iter()
            .map(listed)
            .chain(self.keys.iter().map(key))
            .chain(self.overrides.iter().map(listed))
            .chain(self.converter_keys.iter().map(key));
        Json::object([
            ("name", Json::from(self.class.as_str())),
            ("error_count", (self.error_count() as i64).into()),
            (
                "groups",
                Json::Array(self.groups.iter().map(|group| group.as_str().into()).collect()),
            ),
            ("configs", Json::Array(configs.collect())),
        ])
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::{ConfigDef, ConfigType, Properties};

    use super::*;

    #[test]
    fn responses_hide_secrets() {
        let text = |name| ConfigKey::new(name, ConfigType::String, "").or_null();
        let keys = ConfigDef::new([text("connection.user"), text("connection.password")]);
        let submitted = Properties::from([
            ("connection.user".to_owned(), "ann".to_owned()),
            ("connection.password".to_owned(), "xyzzy".to_owned()),
        ]);
        let shown = |properties: &Properties| {
            let validated = keys.validate(properties);
            let value = |one: &Validated| value(one).get("value").cloned().unwrap_or(Json::Null);
            validated.iter().map(value).collect::<Vec<_>>()
        };
        assert_eq!(shown(&submitted), ["ann".into(), HIDDEN.into()]);
        assert_eq!(shown(&Properties::new()), [Json::Null, Json::Null]);
        let kinds = keys.keys.iter().map(|key| definition(key).get("type").cloned());
        assert_eq!(kinds.collect::<Vec<_>>(), [Some("STRING".into()), Some("PASSWORD".into())]);
    }
}
