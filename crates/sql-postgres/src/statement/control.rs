//! Parses PostgreSQL's statements for transactions, settings and prepared statements.

use ottla_sql::parser::TokenKind;
use ottla_sql::row_error::ON_ERROR_SETTING;

use super::Cursor;
use crate::error::{Error, Result};
use crate::settings::{Scope, canonical_name};

/// The first word of each statement that is not supported, and the alternative.
const UNSUPPORTED: [(&str, &str); 6] = [
    ("DECLARE", "Results are streamed, so use the driver's fetch size or COPY (query) TO STDOUT."),
    ("DELETE", "To delete a row of a table, produce a tombstone to its topic."),
    ("LISTEN", "Use SUBSCRIBE."),
    ("PREPARE", "Use the driver's prepared statements."),
    ("TRUNCATE", "Use ottla delete-records."),
    ("UPDATE", "To replace a row of a table, insert a row with the same key."),
];

const ISOLATION_LEVELS: [&str; 4] =
    ["READ COMMITTED", "READ UNCOMMITTED", "REPEATABLE READ", "SERIALIZABLE"];

/// A setting and its new value. `None` restores the initial value.
type Assignment = (String, Option<String>);

/// A statement that concerns only the session.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Control {
    Begin(Vec<Assignment>),
    Commit,
    Rollback,
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    Set(Vec<Assignment>, Scope),
    /// `None` means all settings.
    Reset(Option<String>),
    Show(&'static str),
    /// `None` means all prepared statements.
    Deallocate(Option<String>),
    DiscardAll,
}

impl Control {
    /// Returns `None` for any other kind of statement.
    pub(super) fn parse(mut cursor: Cursor<'_>) -> Result<Option<Self>> {
        if let Some((word, hint)) = UNSUPPORTED.iter().find(|(word, _)| cursor.is_next(word)) {
            return Err(Error::unsupported(format!("{word} is not supported. {hint}")));
        }
        // The SQL server's own `SET` and `UNSET` have a string. One setting is valid in both forms.
        let second = cursor.rest.get(1).map(|token| &token.kind);
        let sets_property =
            matches!(second, Some(TokenKind::Text(name)) if name != ON_ERROR_SETTING);
        let control = if cursor.eat_any(&["BEGIN", "START TRANSACTION"]) {
            cursor.eat_any(&["WORK", "TRANSACTION"]);
            Self::Begin(transaction_modes(&mut cursor, "")?)
        } else if cursor.eat_any(&["COMMIT", "END"]) {
            cursor.eat_any(&["WORK", "TRANSACTION"]);
            Self::Commit
        } else if cursor.eat_any(&["ROLLBACK", "ABORT"]) {
            cursor.eat_any(&["WORK", "TRANSACTION"]);
            if cursor.eat_any(&["TO SAVEPOINT", "TO"]) {
                Self::RollbackTo(cursor.value()?)
            } else {
                Self::Rollback
            }
        } else if cursor.eat("SAVEPOINT") {
            Self::Savepoint(cursor.value()?)
        } else if cursor.eat_any(&["RELEASE SAVEPOINT", "RELEASE"]) {
            Self::Release(cursor.value()?)
        } else if !sets_property && cursor.eat("SET") {
            set(&mut cursor)?
        } else if cursor.eat("RESET") || !sets_property && cursor.eat("UNSET") {
            Self::Reset(if cursor.eat("ALL") { None } else { Some(setting_name(&mut cursor)?) })
        } else if cursor.eat_any(&["DEALLOCATE PREPARE", "DEALLOCATE"]) {
            Self::Deallocate(if cursor.eat("ALL") { None } else { Some(cursor.value()?) })
        } else if cursor.eat("DISCARD ALL") {
            Self::DiscardAll
        } else if cursor.eat("SHOW")
            && let Some(name) = setting_name(&mut cursor).ok().as_deref().and_then(canonical_name)
        {
            Self::Show(name)
        } else {
            return Ok(None);
        };
        cursor.expect_end()?;
        Ok(Some(control))
    }

    /// Returns true if the statement may follow an error in a transaction block.
    pub fn ends_failure(&self) -> bool {
        matches!(self, Self::Commit | Self::Rollback | Self::RollbackTo(_))
    }
}

fn set(cursor: &mut Cursor<'_>) -> Result<Control> {
    if cursor.eat("SESSION CHARACTERISTICS AS TRANSACTION") {
        return Ok(Control::Set(transaction_modes(cursor, "default_")?, Scope::Session));
    }
    let scope = if cursor.eat("LOCAL") { Scope::Transaction } else { Scope::Session };
    cursor.eat("SESSION");
    if cursor.eat("TRANSACTION") {
        return Ok(Control::Set(transaction_modes(cursor, "")?, Scope::Transaction));
    }
    let name = setting_name(cursor)?;
    cursor.eat_any(&["TO", "="]);
    let is_zone = name == "timezone";
    if cursor.eat("DEFAULT") || is_zone && cursor.eat("LOCAL") {
        return Ok(Control::Set(vec![(name, None)], scope));
    }
    if is_zone && cursor.eat("INTERVAL") {
        let offset = format!("INTERVAL '{}'", cursor.value()?);
        cursor.eat("HOUR TO MINUTE");
        return Ok(Control::Set(vec![(name, Some(offset))], scope));
    }
    let mut values = vec![cursor.value()?];
    while cursor.eat(",") {
        values.push(cursor.value()?);
    }
    Ok(Control::Set(vec![(name, Some(values.join(", ")))], scope))
}

fn setting_name(cursor: &mut Cursor<'_>) -> Result<String> {
    for (words, name) in [
        ("TIME ZONE", "timezone"),
        ("TRANSACTION ISOLATION LEVEL", "transaction_isolation"),
        ("NAMES", "client_encoding"),
        ("SCHEMA", "search_path"),
    ] {
        if cursor.eat(words) {
            return Ok(name.to_owned());
        }
    }
    let mut name = cursor.value()?;
    while cursor.eat(".") {
        name = format!("{name}.{}", cursor.value()?);
    }
    Ok(name)
}

/// Parses modes such as `READ ONLY` into settings whose names start with `prefix`.
fn transaction_modes(cursor: &mut Cursor<'_>, prefix: &str) -> Result<Vec<Assignment>> {
    let mut modes = Vec::new();
    while !cursor.is_at_end() {
        let (name, value) = if cursor.eat("ISOLATION LEVEL") {
            let level = ISOLATION_LEVELS.iter().find(|level| cursor.eat(level));
            ("isolation", level.ok_or_else(|| cursor.unexpected())?.to_lowercase())
        } else if cursor.eat("READ ONLY") {
            ("read_only", "on".to_owned())
        } else if cursor.eat("READ WRITE") {
            ("read_only", "off".to_owned())
        } else if cursor.eat_any(&[",", "NOT DEFERRABLE", "DEFERRABLE"]) {
            // Only a serializable transaction can be deferred.
            continue;
        } else {
            return Err(cursor.unexpected());
        };
        modes.push((format!("{prefix}transaction_{name}"), Some(value)));
    }
    Ok(modes)
}
