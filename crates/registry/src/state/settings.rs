//! Modes and compatibility settings at the global, context and subject levels.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::content::{Metadata, RuleSet};
use super::error::{ErrorCode, RegistryError};
use super::record::Record;
use super::registry::Registry;
use super::subject::{DEFAULT_CONTEXT, GLOBAL_CONTEXT, Subject};
use crate::compatibility::{Level, Policy};

/// Operations that a subject allows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Mode {
    #[default]
    Readwrite,
    Readonly,
    /// Like `READONLY`, but when set globally it overrides subject-level modes.
    ReadonlyOverride,
    /// Schemas are registered with the IDs and versions from another registry.
    Import,
    /// Schemas come from another registry, to which requests are forwarded.
    Forward,
}

impl Mode {
    const ALL: [(&'static str, Self); 5] = [
        ("READWRITE", Self::Readwrite),
        ("READONLY", Self::Readonly),
        ("READONLY_OVERRIDE", Self::ReadonlyOverride),
        ("IMPORT", Self::Import),
        ("FORWARD", Self::Forward),
    ];

    /// Parses a mode name, ignoring case.
    ///
    /// # Errors
    /// Fails if the name is unknown.
    pub fn named(name: &str) -> Result<Self, RegistryError> {
        let found = Self::ALL.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, mode)| mode).ok_or_else(|| {
            let message = "Invalid mode. Valid values are READWRITE, READONLY, IMPORT and FORWARD.";
            RegistryError::new(ErrorCode::InvalidMode, message)
        })
    }

    /// Returns true if clients supply the schema IDs.
    pub(super) fn is_import(self) -> bool {
        matches!(self, Self::Import | Self::Forward)
    }

    pub(super) fn is_read_only(self) -> bool {
        matches!(self, Self::Readonly | Self::ReadonlyOverride)
    }
}

/// Compatibility settings. A subject without settings inherits them from its context, and then from
/// the global settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Config {
    /// The subject for which this name is an alias.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alias: Option<String>,
    /// The alias for data encryption keys, which Confluent Schema Registry stores per subject.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alias_for_deks: Option<String>,
    /// Whether to normalize schemas if a request does not specify it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub normalize: Option<bool>,
    /// Whether to check field names against those reserved in the metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_fields: Option<bool>,
    /// Whether to validate the names and default values of new schemas. Defaults to true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_new_schemas: Option<bool>,
    /// Stored for clients, but not used by the registry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_rules: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_level: Option<Level>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_policy: Option<PolicyName>,
    /// The name of a metadata property. Only schemas with the same value for this property must be
    /// compatible.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_group: Option<String>,
    /// Default metadata and rules, used unless the schema has an entry with the same name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_rule_set: Option<RuleSet>,
    /// Metadata and rules that override the schema's entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub override_metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub override_rule_set: Option<RuleSet>,
}

/// The value of the `compatibilityPolicy` setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum PolicyName {
    Strict,
    Lenient,
    /// The strict checks plus Confluent's checks for Flink and Iceberg tables. Not supported.
    Logical,
}

/// The error message for [`PolicyName::Logical`].
pub(super) const NO_LOGICAL: &str = "The compatibility policy LOGICAL is not supported. Set compatibilityPolicy to STRICT or \
     LENIENT.";

impl From<PolicyName> for Policy {
    fn from(name: PolicyName) -> Self {
        match name {
            PolicyName::Strict | PolicyName::Logical => Self::Strict,
            PolicyName::Lenient => Self::Lenient,
        }
    }
}

/// Parses a compatibility level name, ignoring case.
///
/// # Errors
/// Fails if the name is unknown.
pub fn level_named(name: &str) -> Result<Level, RegistryError> {
    Level::named(name).ok_or_else(|| {
        let message = "Invalid compatibility level. Valid values are none, backward, forward, full, \
                       backward_transitive, forward_transitive, and full_transitive";
        RegistryError::new(ErrorCode::InvalidCompatibilityLevel, message)
    })
}

/// A partial update of settings. Null removes a setting, and omitted settings are unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigChange {
    members: Map<String, Value>,
    /// The result of applying the update to an empty config.
    requested: Config,
}

impl ConfigChange {
    /// Validates an update from a client.
    ///
    /// # Errors
    /// Fails if a setting has an invalid value.
    pub fn new(members: Map<String, Value>) -> Result<Self, RegistryError> {
        let change = Self { members, requested: Config::default() };
        Ok(Self { requested: change.merge_over(&Config::default())?, ..change })
    }

    fn merge_over(&self, known: &Config) -> Result<Config, RegistryError> {
        let invalid = |error: serde_json::Error| {
            RegistryError::new(ErrorCode::InvalidCompatibilityLevel, error.to_string())
        };
        let mut settings = serde_json::to_value(known).map_err(invalid)?;
        if let Some(settings) = settings.as_object_mut() {
            settings.extend(self.members.clone());
            settings.retain(|_, value| !value.is_null());
        }
        serde_json::from_value(settings).map_err(invalid)
    }
}

impl From<Config> for ConfigChange {
    fn from(config: Config) -> Self {
        let members = match serde_json::to_value(&config) {
            Ok(Value::Object(members)) => members,
            _ => Map::new(),
        };
        Self { members, requested: config }
    }
}

/// Returns the scopes that a subject inherits settings from, innermost first. The unnamed global
/// scope applies only to the default context.
fn enclosing(subject: Option<&Subject>) -> [Option<Subject>; 2] {
    let context = subject
        .filter(|subject| subject.context != DEFAULT_CONTEXT)
        .map(|subject| Subject::of_context(&subject.context));
    [context, Some(Subject::of_context(GLOBAL_CONTEXT))]
}

/// Returns true if reading unset settings in this scope returns the defaults instead of an error.
fn has_defaults(subject: Option<&Subject>) -> bool {
    subject.is_none_or(|subject| subject.context == GLOBAL_CONTEXT)
}

impl Registry {
    /// Returns the effective settings of a subject, or the effective global settings for `None`.
    #[must_use]
    pub fn config_in_scope(&self, subject: Option<&Subject>) -> Config {
        let leveled = |config: &Config| Config {
            compatibility_level: config.compatibility_level.or(self.defaults.compatibility_level),
            ..config.clone()
        };
        if let Some(own) = self.configs.get(&subject.cloned()) {
            let own = leveled(own);
            let above = self.configs.get(&None).unwrap_or(&self.defaults);
            return Config {
                normalize: own.normalize.or(above.normalize),
                validate_fields: own.validate_fields.or(above.validate_fields),
                validate_new_schemas: own.validate_new_schemas.or(above.validate_new_schemas),
                validate_rules: own.validate_rules.or(above.validate_rules),
                compatibility_policy: own.compatibility_policy.or(above.compatibility_policy),
                compatibility_group: own
                    .compatibility_group
                    .clone()
                    .or_else(|| above.compatibility_group.clone()),
                ..own
            };
        }
        let found = enclosing(subject).into_iter().find_map(|scope| self.configs.get(&scope));
        // An alias is never inherited from the context.
        Config { alias: None, ..found.map_or_else(|| self.defaults.clone(), leveled) }
    }

    /// Returns the settings that are stored for exactly this scope, without any defaults.
    #[must_use]
    pub fn stored_config(&self, subject: Option<&Subject>) -> Option<&Config> {
        self.configs.get(&subject.cloned())
    }

    /// Returns the subject-level settings, or the global settings for `None`.
    ///
    /// # Errors
    /// Fails if the subject has no subject-level settings.
    pub fn config(&self, subject: Option<&Subject>) -> Result<Config, RegistryError> {
        match (self.configs.get(&subject.cloned()), subject) {
            (Some(config), _) => Ok(Config {
                compatibility_level: config
                    .compatibility_level
                    .or(self.defaults.compatibility_level),
                ..config.clone()
            }),
            (None, Some(subject)) if !has_defaults(Some(subject)) => Err(RegistryError::new(
                ErrorCode::SubjectLevelCompatibilityNotConfigured,
                format!("Subject '{subject}' does not have subject-level compatibility configured"),
            )),
            (None, _) => Ok(self.defaults.clone()),
        }
    }

    /// Returns the effective mode of a subject, or the effective global mode for `None`.
    #[must_use]
    pub fn mode_in_scope(&self, subject: Option<&Subject>) -> Mode {
        if self.modes.get(&None) == Some(&Mode::ReadonlyOverride) {
            return Mode::ReadonlyOverride;
        }
        let scopes = [subject.cloned()].into_iter().chain(enclosing(subject));
        scopes.into_iter().find_map(|scope| self.modes.get(&scope)).copied().unwrap_or_default()
    }

    /// Returns the subject-level mode, or the global mode for `None`.
    ///
    /// # Errors
    /// Fails if the subject has no subject-level mode.
    pub fn mode(&self, subject: Option<&Subject>) -> Result<Mode, RegistryError> {
        match (self.modes.get(&subject.cloned()), subject) {
            (Some(mode), _) => Ok(*mode),
            (None, Some(subject)) if !has_defaults(Some(subject)) => Err(RegistryError::new(
                ErrorCode::SubjectLevelModeNotConfigured,
                format!("Subject '{subject}' does not have subject-level mode configured"),
            )),
            (None, _) => Ok(Mode::default()),
        }
    }

    /// Updates the settings listed in `change`, leaving the rest unchanged.
    pub(super) fn update_config(
        &self,
        subject: Option<Subject>,
        change: &ConfigChange,
    ) -> Result<(Config, Vec<Record>), RegistryError> {
        self.check_writable(subject.as_ref())?;
        let requested = &change.requested;
        let rules = [&requested.default_rule_set, &requested.override_rule_set];
        if let Some(reason) = rules.into_iter().flatten().find_map(|rules| rules.check().err()) {
            return Err(RegistryError::new(ErrorCode::InvalidRuleSet, reason));
        }
        if requested.compatibility_policy == Some(PolicyName::Logical) {
            return Err(RegistryError::new(ErrorCode::InvalidCompatibilityLevel, NO_LOGICAL));
        }
        let config = match self.configs.get(&subject) {
            Some(known) => change.merge_over(known)?,
            None => requested.clone(),
        };
        Ok((config.clone(), vec![Record::Config { subject, value: Some(config) }]))
    }

    pub(super) fn delete_config(
        &self,
        subject: Option<Subject>,
    ) -> Result<(Config, Vec<Record>), RegistryError> {
        self.check_writable(subject.as_ref())?;
        let config = self.config(subject.as_ref())?;
        Ok((config, vec![Record::Config { subject, value: None }]))
    }

    /// Sets a mode. Unless `force` is set, only an empty registry, context or subject can switch to
    /// import mode. Its soft-deleted versions are then hard-deleted, to free their version numbers.
    pub(super) fn set_mode(
        &self,
        subject: Option<Subject>,
        mode: Mode,
        force: bool,
    ) -> Result<(Mode, Vec<Record>), RegistryError> {
        if mode == Mode::Forward && subject != Some(Subject::of_context(GLOBAL_CONTEXT)) {
            let message = "Forward mode only supported on global level";
            return Err(RegistryError::new(ErrorCode::InvalidMode, message));
        }
        let mut records = Vec::new();
        let is_new = self.mode_in_scope(subject.as_ref()) != Mode::Import;
        if mode == Mode::Import && is_new && !force {
            if self.has_schemas(subject.as_ref()) {
                return Err(RegistryError::not_permitted(
                    "Cannot import since found existing subjects",
                ));
            }
            records = self.clear_deleted(subject.as_ref())?;
        }
        records.push(Record::Mode { subject, value: Some(mode) });
        Ok((mode, records))
    }

    /// Deletes the mode of a subject or context. With `recursive`, also deletes the modes of the
    /// context's subjects.
    pub(super) fn delete_mode(
        &self,
        subject: Option<Subject>,
        recursive: bool,
    ) -> Result<(Mode, Vec<Record>), RegistryError> {
        let mode = match self.mode(subject.as_ref()) {
            Err(_) if recursive => Mode::default(),
            mode => mode?,
        };
        let is_below = |known: &Subject| match &subject {
            None => true,
            Some(above) => above.is_context() && above.context == known.context,
        };
        let below = self.modes.keys().filter(|known| {
            recursive && **known != subject && known.as_ref().is_some_and(is_below)
        });
        let scopes = [subject.clone()].into_iter().chain(below.cloned());
        Ok((mode, scopes.map(|subject| Record::Mode { subject, value: None }).collect()))
    }

    pub(super) fn check_writable(&self, subject: Option<&Subject>) -> Result<(), RegistryError> {
        if !self.mode_in_scope(subject).is_read_only() {
            return Ok(());
        }
        Err(RegistryError::not_permitted(match subject {
            Some(subject) => format!("{} is in read-only mode", subject.in_context()),
            None => "The registry is in read-only mode".to_owned(),
        }))
    }
}
