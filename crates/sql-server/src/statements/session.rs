//! A request's settings and variables.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use axum::http::HeaderValue;
use axum::http::header::AUTHORIZATION;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_audit::{Caller, Effects};
use ottla_http_server::{Login, RequestInfo};
use ottla_sql::Engine;
use ottla_sql::datetime::ZONE_SETTING;
use ottla_sql::engine::{columns_from_json, columns_to_json, requested_language};
use ottla_sql::executor::RowRequest;
use ottla_sql::executor::on_error;
use ottla_sql::expression::{Settings, is_enabled};
use ottla_sql::functions::FunctionRegistry;
use ottla_sql::json::Json;
use ottla_sql::parser::request::{Command as Parsed, Request};
use ottla_sql::parser::syntax::Statement;
use ottla_sql::parser::{Context, Parameter, check_size, parse_script_in, parse_verbatim_in};
use ottla_sql::row_error::{ON_ERROR_SETTING, OnError};
use ottla_sql::rules::{LANGUAGE_PROPERTY, Language};
use ottla_sql::stored::{read_row, write_row};
use ottla_sql::types::Column;
use ottla_sql::undeclared::InferredSource;

use super::writes::Writes;
use crate::config::{SqlConfig, strip_streams_prefix};
use crate::error::{ApiError, BAD_REQUEST, BAD_STATEMENT};
use crate::overrides;
use crate::rights::{Rights, Scope};
use crate::server::Server;

/// Fields of `requestProperties` in a forwarded pull query: a flag that prevents further
/// forwarding, the partitions to read, and the values of the query's parameters.
pub(crate) const SKIPS_FORWARDING: &str = "request.ksql.query.pull.skip.forwarding";
pub(crate) const PARTITIONS: &str = "request.ksql.query.pull.partitions";
pub(crate) const ROW_REQUEST: &str = "request.ottla.query.view.rows";
pub(crate) const PARAMETERS: &str = "request.ottla.query.parameters";

/// Settings and variables that come with a request's statements.
#[derive(Clone, Default)]
pub(crate) struct Session {
    /// Settings, without the `ksql.streams.` prefix.
    pub properties: BTreeMap<String, String>,
    /// The language that the request selects for pull queries. It is not among the `properties`,
    /// because stored statements do not depend on it.
    pub language: Option<Language>,
    /// Values to substitute for `${name}`.
    pub variables: HashMap<String, String>,
    /// Offset of a command that must be applied before the request runs.
    pub command_offset: Option<i64>,
    /// The records that a `SELECT` must see.
    pub writes: Writes,
    /// Whether the request involves only this server.
    pub skips_forwarding: bool,
    /// Partitions that a forwarded pull query reads, or `None` for all.
    pub partitions: Option<BTreeSet<i32>>,
    /// The rows of a view that another server requests, in place of the query's result.
    pub row_request: Option<RowRequest>,
    /// The request's `Authorization` header, which is forwarded to other servers.
    pub authorization: Option<HeaderValue>,
    /// The sender of the statements, whose ACLs apply to them.
    pub caller: Caller,
    /// Whether the statements are the server's own, and therefore have no caller to check.
    pub has_server_rights: bool,
    /// The effects of the statement that is running, for the audit log.
    pub effects: Effects,
    /// The topics that the running `SELECT` reads without a declaration.
    pub inferred: Vec<InferredSource>,
    /// The topics that the request's new views read without a declaration.
    pub view_inputs: Vec<InferredSource>,
    /// Whether the sources were found sufficient to rebuild the view that the statement replaces.
    pub is_rebuild_checked: bool,
    /// The values of `$1`, `$2` and so on.
    pub parameters: Vec<Parameter>,
    /// Replaces the server's functions for the running `SELECT`.
    pub functions: Option<Arc<FunctionRegistry>>,
    /// Whether the client accepts intervals, instead of their text.
    pub keeps_types: bool,
}

/// Rejects a statement that overrides a setting, unless the server allows that.
pub(crate) fn check_overrides(config: &SqlConfig, command: &Parsed) -> Result<(), ApiError> {
    match command {
        // A session over PostgreSQL's protocol would still report UTC, and print its times in it.
        Parsed::Request(Request::AlterSystem(key, _), _) if key == ZONE_SETTING => {
            Err(ApiError::new(BAD_REQUEST, "Only a session has a time zone. Use SET TIME ZONE."))
        }
        Parsed::Request(Request::AlterSystem(key, value), _) => check(config, key, value),
        Parsed::Statement(parsed) if let Statement::Set(key, value) = &parsed.statement => {
            check(config, key, value)
        }
        _ => Ok(()),
    }
}

/// Reads the output of [`Session::parameters_to_json`].
fn parameters_from_json(json: &Json) -> Option<Vec<Parameter>> {
    let columns = columns_from_json(json.get("columns")?).ok()?;
    let values = read_row(&STANDARD.decode(json.get("values")?.as_str()?).ok()?.into())?;
    let parameters = columns.into_iter().zip(values);
    Some(parameters.map(|(column, value)| Parameter::Bound(column.kind, value)).collect())
}

/// Rejects a setting that requests may not override.
fn check(config: &SqlConfig, key: &str, value: &str) -> Result<(), ApiError> {
    overrides::check(&config.settings, key, value)
        .map_err(|error| ApiError::new(BAD_REQUEST, error))
}

fn text(value: &Json) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

impl Session {
    /// Creates the session for the server's own statements, such as those of a queries file.
    pub fn for_server() -> Self {
        Self { has_server_rights: true, ..Self::default() }
    }

    /// Creates the session of an authenticated client.
    pub fn for_login(Login { caller, authorization }: Login) -> Self {
        Self { caller, authorization, ..Self::default() }
    }

    /// Creates the session of a request that has passed authentication.
    pub fn for_request<'r>(config: &SqlConfig, request: impl Into<RequestInfo<'r>>) -> Self {
        let request = request.into();
        let authorization = request.headers.get(AUTHORIZATION).cloned();
        Self::for_login(Login { caller: config.http.caller(request), authorization })
    }

    /// Adds the contents of a request body. `properties` is the field that holds the settings,
    /// which are validated against `config`.
    pub fn with_body(
        self,
        body: &Json,
        properties: &str,
        config: &SqlConfig,
    ) -> Result<Self, ApiError> {
        let mut session = self;
        for (key, value) in body.get(properties).map_or(&[][..], Json::members) {
            if *value != Json::Null {
                let value = text(value);
                check(config, key, &value)?;
                session.set(key, &value);
            }
        }
        let variables = body.get("sessionVariables").map_or(&[][..], Json::members).iter();
        session.variables = variables.map(|(name, value)| (name.clone(), text(value))).collect();
        session.command_offset = body.get("commandSequenceNumber").and_then(Json::as_i64);
        if let Some(writes) = body.get("writes") {
            session.writes = Writes::from_json(writes)
                .ok_or_else(|| ApiError::new(BAD_REQUEST, "The field 'writes' is invalid"))?;
        }
        let request_property = |key: &str| body.get("requestProperties")?.get(key).map(text);
        session.skips_forwarding =
            request_property(SKIPS_FORWARDING).is_some_and(|value| value == "true");
        session.partitions = request_property(PARTITIONS)
            .map(|list| list.split(',').map(|number| number.trim().parse()).collect())
            .transpose()
            .map_err(|_| {
                ApiError::new(BAD_REQUEST, format!("{PARTITIONS} is not a list of numbers"))
            })?;
        let invalid = || ApiError::new(BAD_REQUEST, format!("{ROW_REQUEST} is invalid"));
        let row_request = request_property(ROW_REQUEST);
        session.row_request =
            row_request.map(|one| RowRequest::decode(&one).ok_or_else(invalid)).transpose()?;
        let parameters = body.get("requestProperties").and_then(|all| all.get(PARAMETERS));
        if let Some(parameters) = parameters.filter(|parameters| !parameters.is_null()) {
            session.parameters = parameters_from_json(parameters)
                .ok_or_else(|| ApiError::new(BAD_REQUEST, format!("{PARAMETERS} is invalid")))?;
        }
        Ok(session)
    }

    /// Encodes the parameters for a forwarded query.
    pub fn parameters_to_json(&self) -> Json {
        if self.parameters.is_empty() {
            return Json::Null;
        }
        let bound = self.parameters.iter().filter_map(|parameter| match parameter {
            Parameter::Bound(kind, value) => Some((Column::value("", kind.clone()), value.clone())),
            Parameter::Untyped(_) => None,
        });
        let (columns, values): (Vec<_>, Vec<_>) = bound.unzip();
        Json::object([
            ("columns", columns_to_json(&columns)),
            ("values", Json::String(STANDARD.encode(write_row(&values)))),
        ])
    }

    fn set(&mut self, key: &str, value: &str) {
        match strip_streams_prefix(key) {
            LANGUAGE_PROPERTY => self.language = Language::from_name(value),
            key => drop(self.properties.insert(key.to_owned(), value.to_owned())),
        }
    }

    /// Applies a `SET`, `UNSET`, `DEFINE` or `UNDEFINE` statement.
    pub fn apply(&mut self, statement: &Statement) -> Result<(), ApiError> {
        match statement {
            Statement::Set(key, value) => self.set(key, value),
            Statement::Unset(key) if strip_streams_prefix(key) == LANGUAGE_PROPERTY => {
                self.language = None
            }
            Statement::Unset(key) => drop(self.properties.remove(strip_streams_prefix(key))),
            Statement::Define(name, value) => {
                self.variables.insert(name.clone(), value.clone());
            }
            Statement::Undefine(name) => drop(self.variables.remove(name)),
            _ => {}
        }
        Ok(())
    }

    /// Overrides settings with those of the session.
    pub fn extend_settings(&self, settings: &mut Settings) {
        settings.extend(self.properties.clone());
        if let Some(language) = self.language {
            settings.insert(LANGUAGE_PROPERTY.to_owned(), language.name().to_owned());
        }
    }

    /// Applies the session's settings and inferred sources to an engine, and returns the engine's
    /// previous settings.
    pub fn apply_to(&self, engine: &mut Engine) -> Settings {
        let request_property = engine.settings.clone();
        self.extend_settings(&mut engine.settings);
        for InferredSource { source, .. } in &self.inferred {
            engine.catalog.sources.insert(source.name.clone(), Arc::clone(source));
        }
        let inputs = self.view_inputs.iter().chain(&self.inferred).map(|input| &input.source);
        engine.inferred = inputs.map(|source| (source.name.clone(), Arc::clone(source))).collect();
        if let Some(functions) = &self.functions {
            engine.functions = Arc::clone(functions);
        }
        engine.keeps_types = self.keeps_types;
        request_property
    }

    /// Returns the language that the session selects, or else the server's default.
    pub fn requested_language(&self, engine: &Engine) -> Language {
        self.language.unwrap_or_else(|| requested_language(&engine.settings))
    }

    /// Returns what the session's queries do with a failed row.
    pub fn on_error(&self, engine: &Engine) -> OnError {
        let has_own = self.properties.contains_key(ON_ERROR_SETTING);
        on_error(if has_own { &self.properties } else { &engine.settings })
    }

    /// Returns true unless the session or the server sets the setting to `false`. Requests cannot
    /// enable what the server's configuration disables.
    pub fn is_enabled(&self, server: &Server, key: &str) -> bool {
        let server_settings = [&server.config.settings, &server.metastore().engine.settings];
        is_enabled(&self.properties, key)
            && server_settings.iter().all(|settings| is_enabled(settings, key))
    }

    /// Returns true if `${name}` refers to a variable. The variables of a forwarded query have
    /// already been replaced.
    pub fn substitutes_variables(&self, server: &Server) -> bool {
        self.partitions.is_none() && self.is_enabled(server, "ksql.variable.substitution.enable")
    }

    /// Parses statements with the current variables and custom types, and rejects overrides that
    /// the server does not allow.
    pub fn parse(&self, server: &Server, statements: &str) -> Result<Vec<Parsed>, ApiError> {
        let metastore = server.metastore();
        let mut types = metastore.engine.catalog.types.clone();
        let rights = Rights::of(server, self)?;
        let scope = rights.as_ref().map(|rights| Scope::new(rights, &metastore.engine));
        let context = Context {
            language: self.requested_language(&metastore.engine),
            relations: Some(match &scope {
                Some(visible) => visible,
                None => &metastore.engine.catalog,
            }),
            parameters: &self.parameters,
        };
        let parsed = if self.substitutes_variables(server) {
            parse_script_in(statements, &self.variables, &mut types, context)
        } else {
            check_size(statements).and_then(|()| parse_verbatim_in(statements, &mut types, context))
        };
        let parsed = parsed.map_err(|error| ApiError {
            code: BAD_STATEMENT,
            statement: Some((statements.to_owned(), Vec::new())),
            ..error.into()
        })?;
        for command in &parsed {
            check_overrides(&server.config, command)?;
        }
        Ok(parsed)
    }
}
