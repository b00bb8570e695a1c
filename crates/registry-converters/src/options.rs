//! Converter settings. The registry client and serializer settings also use Confluent's names.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, checks};
use ottla_serializers::settings::LEGACY_AVRO_BYTES;

/// Settings for which only one value is supported, with that value.
const FIXED: [(&str, &str); 12] = [
    ("generalized.sum.type.support", "false"),
    ("scrub.invalid.names", "false"),
    ("allow.optional.map.keys", "false"),
    ("flatten.singleton.unions", "true"),
    ("discard.type.doc.default", "false"),
    ("int.for.enums", "false"),
    ("optional.for.proto2", "true"),
    ("wrapper.for.raw.primitives", "true"),
    ("generate.struct.for.nulls", "false"),
    ("generate.index.for.unions", "true"),
    ("flatten.unions", "false"),
    ("schema.backup.enabled", "false"),
];

fn common() -> Vec<ConfigKey> {
    vec![
        ConfigKey::new(
            "schema.registry.url",
            ConfigType::List,
            "URLs of the schema registry instances, such as http://localhost:8081.",
        )
        .importance(Importance::High)
        .check(checks::non_empty_list),
        ConfigKey::new(
            "auto.register.schemas",
            ConfigType::Boolean,
            "Register new schemas automatically.",
        )
        .or("true"),
        ConfigKey::new(
            "ignore.default.for.nullables",
            ConfigType::Boolean,
            "Keep null in optional fields that have a default.",
        )
        .or("true"),
        flag(
            "replace.null.with.default",
            "false",
            "If true, has the same effect as ignore.default.for.nullables=false.",
        ),
        ConfigKey::new(
            "use.latest.version",
            ConfigType::Boolean,
            "Serialize with the subject's latest schema if auto.register.schemas is false.",
        )
        .or("false")
        .importance(Importance::Low),
    ]
}

fn flag(name: &'static str, default: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::Boolean, documentation).or(default).importance(Importance::Low)
}

/// Returns the Avro converter's settings.
pub fn avro() -> ConfigDef {
    let own = [
        flag(
            "connect.meta.data",
            "true",
            "Preserve the names, versions and parameters of Connect schemas in Avro schemas.",
        ),
        flag("enhanced.avro.schema.support", "false", "Preserve enums and package names."),
        flag(
            LEGACY_AVRO_BYTES,
            "false",
            "Read and write a length before a key or value whose whole schema is bytes or a decimal, as Ottla did before version 0.3.0.",
        ),
    ];
    ConfigDef::new(common().into_iter().chain(own))
}

/// Returns the JSON Schema converter's settings.
pub fn json_schema() -> ConfigDef {
    let own = [
        flag(
            "object.additional.properties",
            "true",
            "Allow properties that the schema does not declare.",
        ),
        flag(
            "preserve.additional.properties",
            "true",
            "Read properties that the schema does not declare as optional fields with JSON text. Defaults to false for keys.",
        ),
        flag(
            "use.optional.for.nonrequired",
            "false",
            "Treat properties that are not required as optional.",
        ),
        ConfigKey::new(
            "decimal.format",
            ConfigType::String,
            "Format of decimals: BASE64 or NUMERIC.",
        )
        .or("BASE64")
        .importance(Importance::Low)
        .check(|name, value| checks::one_of_any_case(name, value, &["BASE64", "NUMERIC"])),
    ];
    ConfigDef::new(common().into_iter().chain(own))
}

/// Returns the Protobuf converter's settings.
pub fn protobuf() -> ConfigDef {
    let own = [
        flag("enhanced.protobuf.schema.support", "false", "Preserve package names."),
        flag(
            "optional.for.nullables",
            "true",
            "Mark optional fields with the keyword optional, so that null stays null. Defaults to false for keys and with wrapper.for.nullables.",
        ),
        flag(
            "wrapper.for.nullables",
            "false",
            "Use the wrapper messages of google/protobuf/wrappers.proto for optional values.",
        ),
    ];
    ConfigDef::new(common().into_iter().chain(own))
}

/// Rejects settings that request an unsupported mapping.
///
/// # Errors
/// A setting has an unsupported value.
pub fn check(properties: &Properties) -> Result<(), ConnectError> {
    for (name, supported) in FIXED {
        let configured = properties.get(name).map(|value| value.trim());
        if configured.is_some_and(|configured| !configured.eq_ignore_ascii_case(supported)) {
            return Err(ConnectError::config(format!("{name} can only be {supported} here")));
        }
    }
    Ok(())
}

/// Returns true if null is preserved in optional fields that have a default.
pub fn keeps_nulls(properties: &Properties) -> bool {
    ignores_defaults(properties)
        || is_set(properties, "ignore.default.for.nullables", true)
            && !is_set(properties, "replace.null.with.default", false)
}

/// Returns true if a setting explicitly disables defaults, which then applies to absent fields too.
pub fn ignores_defaults(properties: &Properties) -> bool {
    is_set(properties, "ignore.default.for.nullables", false)
        || !is_set(properties, "replace.null.with.default", true)
}

/// Returns true if the converter handles keys.
pub fn is_key(properties: &Properties) -> bool {
    properties.get("converter.type").is_some_and(|kind| kind == "key")
}

/// Reads a boolean setting, or returns `default` if it is not set.
pub fn is_set(properties: &Properties, name: &str, default: bool) -> bool {
    properties.get(name).map_or(default, |value| value.trim().eq_ignore_ascii_case("true"))
}
