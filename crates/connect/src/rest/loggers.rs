//! The `/admin/loggers` endpoints, which change log levels at runtime.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use ottla_connect_api::json::Json;
use parking_lot::Mutex;

use super::RestResponse;
use crate::herder::{RestError, RestResult};
use crate::json_syntax;

const LEVELS: [&str; 7] = ["FATAL", "ERROR", "WARN", "INFO", "DEBUG", "TRACE", "OFF"];
const ROOT: &str = "root";

/// Controls the log filter of this process.
pub trait LogLevels: Send + Sync {
    /// Returns every known logger and its level, including `root`.
    fn all(&self) -> BTreeMap<String, String>;

    /// Returns whether a logger with this name could emit messages.
    fn exists(&self, logger: &str) -> bool;

    /// Sets a logger's level.
    fn set(&self, logger: &str, level: &str);
}

/// A worker's loggers, with the time each was last changed.
pub struct Loggers {
    levels: Box<dyn LogLevels>,
    modified: Mutex<BTreeMap<String, i64>>,
}

impl Loggers {
    /// Creates the endpoints' state on top of `levels`.
    pub fn new(levels: Box<dyn LogLevels>) -> Self {
        Self { levels, modified: Mutex::default() }
    }

    fn logger(&self, name: &str, level: &str) -> Json {
        let modified = self.modified.lock().get(name).copied();
        let modified = modified.map_or(Json::Null, Json::Integer);
        Json::object([("level", Json::from(level)), ("last_modified", modified)])
    }

    /// Lists all loggers.
    pub fn list(&self) -> RestResponse {
        let all = self.levels.all();
        RestResponse::ok(Json::object(
            all.iter().map(|(name, level)| (name, self.logger(name, level))),
        ))
    }

    /// Returns a logger's effective level.
    pub fn get(&self, name: &str) -> RestResult<RestResponse> {
        let name = canonical(name);
        let all = self.levels.all();
        let known = all.iter().filter(|(known, _)| name.starts_with(known.as_str()));
        let level = known.max_by_key(|(known, _)| known.len()).or_else(|| all.get_key_value(ROOT));
        match level.filter(|_| self.levels.exists(name)) {
            Some((_, level)) => Ok(RestResponse::ok(self.logger(name, level))),
            None => Err(RestError::not_found(format!("Logger {name} not found."))),
        }
    }

    /// Parses the level in a request body.
    pub fn level(body: &Bytes) -> RestResult<String> {
        let json = json_syntax::parse(body, Json::parse).map_err(RestError::internal)?;
        let level = match json.get("level") {
            Some(Json::String(level)) => level.clone(),
            // As in Java, a non-string value is coerced to a string.
            Some(other) if *other != Json::Null => other.to_string(),
            _ => {
                return Err(RestError::bad_request(
                    "Desired 'level' parameter was not specified in request.",
                ));
            }
        };
        let known = LEVELS.into_iter().find(|known| known.eq_ignore_ascii_case(&level));
        known
            .map(str::to_owned)
            .ok_or_else(|| RestError::not_found(format!("invalid log level '{level}'.")))
    }

    /// Sets a level and returns the affected loggers.
    pub fn set(&self, name: &str, level: &str) -> Vec<String> {
        let name = canonical(name);
        // Lock first, so that a reader never sees the new level with the old modification time.
        let mut modified = self.modified.lock();
        let before = self.levels.all();
        self.levels.set(name, level);
        let is_changed = |(logger, level): &(String, String)| before.get(logger) != Some(level);
        let changed: Vec<String> =
            self.levels.all().into_iter().filter(is_changed).map(|(logger, _)| logger).collect();
        let now =
            SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
        modified.extend(changed.iter().map(|logger| (logger.clone(), now)));
        changed
    }
}

fn canonical(name: &str) -> &str {
    if name.eq_ignore_ascii_case(ROOT) { ROOT } else { name }
}
