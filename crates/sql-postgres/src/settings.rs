//! The settings of PostgreSQL that clients read or set. A value that would have no effect is
//! rejected.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_sql::datetime::{Zone, setting_text};
use ottla_sql::row_error::{ON_ERROR_SETTING, OnError};

use crate::error::{Error, Result, SqlState};

/// Clients choose their catalog queries by the version.
pub(crate) const SERVER_VERSION: &str = "15.0";
const VALUE_BYTES_MAX: usize = 1000;

/// The values that a setting accepts.
enum Accepts {
    Anything,
    /// These lowercase values, as the first item of a list.
    OneOf(&'static [&'static str]),
    /// These values, all of which mean the default.
    Default(&'static [&'static str]),
    /// A list that has the default.
    ListWithDefault,
    Boolean,
    Duration,
    TimeZone,
}

struct Setting {
    name: &'static str,
    default: &'static str,
    accepts: Accepts,
    /// Whether the client is told the value and its changes.
    is_reported: bool,
}

const fn hidden(name: &'static str, default: &'static str, accepts: Accepts) -> Setting {
    Setting { name, default, accepts, is_reported: false }
}

const fn reported(name: &'static str, default: &'static str, accepts: Accepts) -> Setting {
    Setting { name, default, accepts, is_reported: true }
}

const FIXED: Accepts = Accepts::Default(&[]);
const ISOLATION: Accepts = Accepts::Default(&["read uncommitted"]);
const LEVELS: &[&str] =
    &["debug5", "debug4", "debug3", "debug2", "debug1", "log", "notice", "warning", "error"];
const TIME_ZONE: &str = "TimeZone";

static SETTINGS: [Setting; 23] = [
    reported("application_name", "", Accepts::Anything),
    hidden("bytea_output", "hex", FIXED),
    // PostgreSQL does not convert text for a client with `SQL_ASCII` either.
    reported("client_encoding", "UTF8", Accepts::Default(&["utf-8", "unicode", "sql_ascii"])),
    hidden("client_min_messages", "notice", Accepts::OneOf(LEVELS)),
    reported("DateStyle", "ISO, MDY", Accepts::Default(&["iso"])),
    hidden("default_table_access_method", "heap", FIXED),
    hidden("default_transaction_isolation", "read committed", ISOLATION),
    reported("default_transaction_read_only", "off", Accepts::Boolean),
    hidden("extra_float_digits", "1", Accepts::OneOf(&["1", "2", "3"])),
    reported("in_hot_standby", "off", FIXED),
    reported("integer_datetimes", "on", FIXED),
    reported("IntervalStyle", "postgres", FIXED),
    hidden("max_identifier_length", "249", FIXED),
    hidden(ON_ERROR_SETTING, "fail", Accepts::OneOf(&["fail", "skip"])),
    hidden("search_path", "public", Accepts::ListWithDefault),
    reported("server_encoding", "UTF8", FIXED),
    reported("server_version", SERVER_VERSION, FIXED),
    hidden("server_version_num", "150000", FIXED),
    reported("standard_conforming_strings", "on", FIXED),
    hidden("statement_timeout", "0", Accepts::Duration),
    reported(TIME_ZONE, "UTC", Accepts::TimeZone),
    hidden("transaction_isolation", "read committed", ISOLATION),
    hidden("transaction_read_only", "off", Accepts::Boolean),
];

type Values = BTreeMap<&'static str, String>;

/// How long a value applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    Session,
    Transaction,
}

/// The settings of a session.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings {
    pub user: String,
    pub database: String,
    /// The values of the startup message, which `RESET` restores.
    initial: Values,
    session: Values,
    local: Values,
    /// The session's values before the current transaction.
    committed: Values,
}

fn find(name: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.name.eq_ignore_ascii_case(name))
}

/// Returns the spelling of a setting's name, if the setting exists.
pub(crate) fn canonical_name(name: &str) -> Option<&'static str> {
    find(name).map(|setting| setting.name)
}

impl Settings {
    pub fn new(user: String, database: String) -> Self {
        Self { user, database, ..Self::default() }
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        let setting = find(name)?;
        let mut layers = [&self.local, &self.session, &self.initial].into_iter();
        match layers.find_map(|values| values.get(setting.name)) {
            Some(value) => Some(value),
            None if setting.name == "transaction_read_only" => {
                self.get("default_transaction_read_only")
            }
            None => Some(setting.default),
        }
    }

    /// Sets a value, or restores the initial one.
    pub fn set(&mut self, name: &str, value: Option<&str>, scope: Scope) -> Result<()> {
        let setting = find(name).ok_or_else(|| {
            let message = format!(
                "unrecognized configuration parameter \"{name}\". To set a property of the SQL \
                 server, write SET 'name' = 'value'."
            );
            Error::new(SqlState::UndefinedObject, message)
        })?;
        let initial = self.initial.get(setting.name).map_or(setting.default, String::as_str);
        let value = value.unwrap_or(initial);
        if setting.name == TIME_ZONE {
            setting_text(value)
                .map_err(|message| Error::new(SqlState::InvalidParameterValue, message))?;
        }
        let Some(accepted) = setting.accept(value) else {
            let message = format!("This value of {} is not supported.", setting.name);
            let hint = format!("The default is \"{}\".", setting.default);
            return Err(Error::new(SqlState::InvalidParameterValue, format!("{message} {hint}")));
        };
        if scope == Scope::Transaction || setting.name.starts_with("transaction_") {
            self.local.insert(setting.name, accepted);
        } else {
            self.local.remove(setting.name);
            self.session.insert(setting.name, accepted);
        }
        Ok(())
    }

    /// Makes the current values the initial ones.
    pub fn finish_startup(&mut self) {
        self.initial = std::mem::take(&mut self.session);
    }

    pub fn reset_all(&mut self) {
        self.session.clear();
    }

    pub fn commit(&mut self) {
        self.local.clear();
        self.committed.clone_from(&self.session);
    }

    pub fn roll_back(&mut self) {
        self.local.clear();
        self.session.clone_from(&self.committed);
    }

    /// Returns the settings whose values the client is told.
    pub fn reported(&self) -> Vec<(&'static str, String)> {
        let names =
            SETTINGS.iter().filter(|setting| setting.is_reported).map(|setting| setting.name);
        names.filter_map(|name| Some((name, self.get(name)?.to_owned()))).collect()
    }

    /// Sets the server's choice for failed rows, unless the startup message has made one.
    pub fn set_default_on_error(&mut self, choice: OnError) {
        self.initial.entry(ON_ERROR_SETTING).or_insert_with(|| choice.name().to_owned());
    }

    pub fn on_error(&self) -> Option<OnError> {
        OnError::parse(self.get(ON_ERROR_SETTING)?).ok()
    }

    /// Returns the name of the time zone, unless it is the default.
    pub fn zone_name(&self) -> Option<&str> {
        self.get(TIME_ZONE).filter(|name| !["UTC", "Etc/UTC", "GMT"].contains(name))
    }

    pub fn zone(&self) -> Zone {
        self.zone_name()
            .map_or(Zone::UTC, |name| Zone::from_setting(name).expect("the setting was checked"))
    }

    pub fn is_read_only(&self) -> bool {
        self.get("transaction_read_only") == Some("on")
    }

    pub fn statement_timeout(&self) -> Option<Duration> {
        self.get("statement_timeout").and_then(duration).filter(|timeout| !timeout.is_zero())
    }

    /// Returns true if the client receives messages of a level, such as `NOTICE`.
    pub fn shows(&self, level: &str) -> bool {
        let rank = |level: &str| LEVELS.iter().position(|known| known.eq_ignore_ascii_case(level));
        rank(level) >= self.get("client_min_messages").and_then(rank)
    }
}

impl Setting {
    /// Returns the value to store, if it is valid.
    fn accept(&self, value: &str) -> Option<String> {
        let lowercase = value.to_lowercase();
        let mut items = lowercase.split(',').map(|item| item.trim().trim_matches(['"', '\'']));
        let accepted = match self.accepts {
            Accepts::Anything => value,
            Accepts::OneOf(values) => items.next().filter(|item| values.contains(item))?,
            Accepts::Default(values) => {
                let is_default = value.eq_ignore_ascii_case(self.default)
                    || items.next().is_some_and(|item| values.contains(&item));
                is_default.then_some(self.default)?
            }
            Accepts::ListWithDefault => items.any(|item| item == self.default).then_some(value)?,
            Accepts::Boolean => match &lowercase[..] {
                "on" | "true" | "yes" | "1" => "on",
                "off" | "false" | "no" | "0" => "off",
                _ => return None,
            },
            Accepts::TimeZone => &setting_text(value).ok()?,
            Accepts::Duration => duration(value).map(|_| value)?,
        };
        (accepted.len() <= VALUE_BYTES_MAX).then(|| accepted.to_owned())
    }
}

/// Reads a duration such as `500` or `2s`.
fn duration(text: &str) -> Option<Duration> {
    let digits = text.trim().trim_end_matches(char::is_alphabetic);
    let unit_ms = match &text.trim()[digits.len()..] {
        "" | "ms" => 1,
        "s" => 1000,
        "min" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return None,
    };
    let ms = digits.trim().parse::<u32>().ok()?.checked_mul(unit_ms)?;
    Some(Duration::from_millis(ms.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_without_an_effect_are_not_accepted_silently() {
        let mut settings = Settings::default();
        let mut set = |name, value| settings.set(name, Some(value), Scope::Session);
        assert_eq!(set("datestyle", "ISO, DMY"), Ok(()));
        assert_eq!(set("search_path", "\"$user\", public"), Ok(()));
        assert_eq!(set("timezone", "europe/berlin"), Ok(()));
        for (name, value) in [
            ("datestyle", "German"),
            ("client_encoding", "LATIN1"),
            ("transaction_isolation", "serializable"),
            ("statement_timeout", "soon"),
            ("timezone", "Europe/Atlantis"),
            ("work_mem", "1GB"),
        ] {
            assert!(set(name, value).is_err(), "{name}");
        }
        assert_eq!(settings.get("TimeZone"), Some("Europe/Berlin"));
    }

    #[test]
    fn transactions_end_local_values_and_can_undo_others() {
        let mut settings = Settings::default();
        settings.set("statement_timeout", Some("2s"), Scope::Session).unwrap();
        settings.set("statement_timeout", Some("5"), Scope::Transaction).unwrap();
        assert_eq!(settings.statement_timeout(), Some(Duration::from_millis(5)));
        settings.commit();
        settings.set("statement_timeout", None, Scope::Session).unwrap();
        assert_eq!(settings.statement_timeout(), None);
        settings.roll_back();
        assert_eq!(settings.statement_timeout(), Some(Duration::from_secs(2)));
    }
}
