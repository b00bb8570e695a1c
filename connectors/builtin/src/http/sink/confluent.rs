//! Confluent's `HttpSinkConnector`: defines its settings and maps them to the shared task
//! configuration.

use ottla_connect_api::config::{ConfigDef, ConfigKey, Properties, Settings, checks};
use ottla_connect_api::convert::JsonConverter;
use ottla_connect_api::{BoxFuture, ConnectError, Connector, SinkConnector, SinkTask};
use ottla_connectors_common::descriptor;
use ottla_connectors_common::keys::{
    self, flag, invalid_setting, is_set_to, non_empty_text, number, required, required_text, text,
    unsupported,
};
use ottla_connectors_common::outbound::TlsKeys;
use ottla_http_client::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue};
use ottla_http_client::{HttpClient, Method, authorization};

use super::api::{Api, Grant, TokenSource};
use super::config::{OnError, REPLACE_NULL, SinkConfig, common_keys};
use super::reporter::{self, Reporter};
use super::requests::{BodyFormat, Format, Frame, OnNull};
use super::task::HttpTask;
use crate::http::text::{StatusCodes, headers, problems, validate_url};

const TLS: TlsKeys = TlsKeys("https.ssl.");
const RETRY_ON: &str = "retry.on.status.codes";

/// Confluent's `HttpSinkConnector`: sends a request for each record or batch, to a URL that may
/// depend on the record.
pub struct ConfluentHttpSink;

impl Connector for ConfluentHttpSink {
    descriptor!(
        class = "io.confluent.connect.http.HttpSinkConnector",
        task_class = "io.confluent.connect.http.HttpSinkTask",
    );

    fn config(&self) -> ConfigDef {
        let keys = request_keys().into_iter().chain(auth_keys()).chain(common_keys());
        ConfigDef::new(keys.chain(reporter::keys()).chain(TLS.keys()))
    }

    fn has_key(&self, name: &str) -> bool {
        reporter::has_key(name)
    }

    fn makes_clients(&self) -> bool {
        true
    }

    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        Ok(vec![config.clone(); tasks_max.max(1)])
    }
}

impl SinkConnector for ConfluentHttpSink {
    fn start<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move {
            let mut properties = properties.clone();
            if !self.config().parse(&properties)?.flag("https.host.verifier.enabled") {
                let key = "https.ssl.endpoint.identification.algorithm";
                properties.insert(key.to_owned(), String::new());
            }
            let settings = self.config().parse(&properties)?;
            let config = sink_config(&settings, &properties)?;
            let reporter = Reporter::open(&settings, &properties).await?;
            Ok(Box::new(HttpTask::new(config, reporter)) as Box<dyn SinkTask>)
        })
    }

    /// Loads the settings. No request is sent, because any request may have side effects.
    fn preflight<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(
            async move { Ok(problems(sink_config(&self.config().parse(properties)?, properties))) },
        )
    }
}

fn request_keys() -> Vec<ConfigKey> {
    vec![
        required(
            "http.api.url",
            "URL to send records to. ${topic}, ${key} and ${FIELD} are replaced with values from \
             the record.",
        )
        .check(validate_url),
        text("request.method", "HTTP method: POST, PUT or PATCH.")
            .or("POST")
            .check(|name, value| checks::one_of_any_case(name, value, &["POST", "PUT", "PATCH"])),
        text("request.body.format", "Format of the request body: string or json.")
            .or("string")
            .check(|name, value| checks::one_of_any_case(name, value, &["string", "json"])),
        text("headers", "Headers to add to every request, each as NAME:VALUE."),
        text("sensitive.headers", "Additional headers with sensitive values, each as NAME:VALUE."),
        text("header.separator", "Separator between the entries in headers and sensitive.headers.")
            .or("|")
            .check(checks::non_empty),
        text(
            "behavior.on.null.values",
            "How to handle a record with a null value: ignore, log, delete or fail.",
        )
        .or("ignore")
        .check(|name, value| {
            checks::one_of_any_case(name, value, &["ignore", "log", "delete", "fail"])
        }),
        text(
            "behavior.on.error",
            "How to handle a record that the server rejects: fail, log or ignore.",
        )
        .or("fail")
        .check(|name, value| checks::one_of_any_case(name, value, &["fail", "log", "ignore"])),
        text(
            RETRY_ON,
            "HTTP status codes to retry, such as 404,500-. Defaults to 408, 429 and 5xx.",
        ),
        number(
            "http.connect.timeout.ms",
            "Connection timeout, which is added to the request timeout.",
        )
        .or("30000"),
        number("http.request.timeout.ms", "Time to wait for a response.")
            .or("30000")
            .check(checks::at_least_one),
        number("batch.max.size", "Maximum number of records per request.").or("1"),
        text(
            "batch.key.pattern",
            "Pattern for the key by which records are batched. It supports the same variables as \
             the URL.",
        ),
        text("batch.separator", "Separator between the records in a batch. Defaults to a comma."),
        flag("batch.json.as.array", "Send a batch as an array if the body format is json.")
            .or("true"),
        unsupported!(
            "regex.patterns",
            "use transforms, batch.prefix and batch.suffix to change request bodies"
        ),
    ]
}

fn auth_keys() -> Vec<ConfigKey> {
    vec![
        text("auth.type", "Authentication type: NONE, BASIC or OAUTH2.").or("NONE").check(
            |name, value| checks::one_of_any_case(name, value, &["NONE", "BASIC", "OAUTH2"]),
        ),
        text("connection.user", "Username for BASIC authentication."),
        text("connection.password", "Password for authentication."),
        text("oauth2.token.url", "URL of the token endpoint.").check(validate_url),
        text(
            "oauth2.token.property",
            "Field of the token response that contains the access token.",
        )
        .or("access_token"),
        text(
            "oauth2.client.auth.mode",
            "How to send the client ID and secret: header, or url to send them in the form body.",
        )
        .or("header")
        .check(|name, value| checks::one_of_any_case(name, value, &["header", "url"])),
        text("oauth2.client.scope", "Scope to request, or empty for none.").or("any"),
        text("oauth2.client.headers", "Headers to add to token requests, each as NAME:VALUE."),
        text(
            "oauth2.client.header.separator",
            "Separator between the entries in oauth2.client.headers.",
        )
        .or("|")
        .check(checks::non_empty),
        unsupported!(
            "oauth2.jwt.enabled",
            "tokens can be requested only with a client ID and secret"
        ),
        unsupported!("http.proxy.host", "proxies are not supported"),
        flag(
            "https.host.verifier.enabled",
            "Whether to verify the host name in the server's certificate.",
        )
        .or("true"),
    ]
}

fn sink_config(settings: &Settings, properties: &Properties) -> Result<SinkConfig, ConnectError> {
    let retry_on = non_empty_text(settings, RETRY_ON)
        .map(StatusCodes::parse)
        .transpose()
        .map_err(|reason| invalid_setting(RETRY_ON, &reason))?;
    Ok(SinkConfig {
        api: api(settings)?,
        format: format(settings, properties),
        retry_backoff: keys::duration(settings, "retry.backoff.ms"),
        retries_max: settings.number("max.retries").map(i64::unsigned_abs),
        retry_on,
        on_error: match settings.string("behavior.on.error").to_ascii_lowercase().as_str() {
            "log" => OnError::Log,
            "ignore" => OnError::Ignore,
            _ => OnError::Fail,
        },
        tolerates_errors: keys::tolerates_errors(properties),
    })
}

fn headers_of(settings: &Settings, name: &str, separator: &str) -> Result<HeaderMap, ConnectError> {
    let list = settings.string(name);
    let separator = settings.string(separator);
    headers(list.split(separator.as_str())).map_err(|reason| invalid_setting(name, &reason))
}

fn api(settings: &Settings) -> Result<Api, ConnectError> {
    let mut headers = headers_of(settings, "headers", "header.separator")?;
    headers.extend(headers_of(settings, "sensitive.headers", "header.separator")?);
    let is_json = is_set_to(settings, "request.body.format", "json");
    let kind = if is_json { "application/json" } else { "text/plain; charset=UTF-8" };
    headers.entry(CONTENT_TYPE).or_insert(HeaderValue::from_static(kind));
    if is_set_to(settings, "auth.type", "BASIC") {
        let user = required_text(settings, "connection.user")?;
        let password = settings.secret("connection.password");
        headers.insert(AUTHORIZATION, authorization(&format!("{user}:{}", password.reveal())));
    }
    Ok(Api {
        client: HttpClient::new(Some(TLS.load(settings)?)),
        timeout: keys::duration(settings, "http.connect.timeout.ms")
            + keys::duration(settings, "http.request.timeout.ms"),
        headers,
        tokens: is_set_to(settings, "auth.type", "OAUTH2").then(|| tokens(settings)).transpose()?,
    })
}

fn tokens(settings: &Settings) -> Result<TokenSource, ConnectError> {
    let is_in_form = is_set_to(settings, "oauth2.client.auth.mode", "url");
    let grant = Grant {
        url: required_text(settings, "oauth2.token.url")?,
        headers: headers_of(settings, "oauth2.client.headers", "oauth2.client.header.separator")?,
        grant_type: ("grant_type", "client_credentials"),
        credential_fields: is_in_form.then_some(("client_id", "client_secret")),
        token_name: required_text(settings, "oauth2.token.property")?,
        renew_on: StatusCodes::parse("401").map_err(ConnectError::config)?,
    };
    TokenSource::new(settings, grant)
}

fn format(settings: &Settings, properties: &Properties) -> Format {
    // Parsed settings are trimmed, but these values may consist entirely of whitespace.
    let untrimmed = |name: &str| properties.get(name).cloned().unwrap_or_default();
    let prefix = untrimmed("batch.prefix");
    let suffix = untrimmed("batch.suffix");
    let separator = properties.get("batch.separator").map_or(",", String::as_str).to_owned();
    let is_json = is_set_to(settings, "request.body.format", "json");
    let frame = if is_json && settings.flag("batch.json.as.array") {
        let prefix = format!("{prefix}[");
        let suffix = format!("]{suffix}");
        Frame { prefix, separator: ",".to_owned(), suffix }
    } else {
        Frame { prefix, separator, suffix }
    };
    Format {
        method: match settings.string("request.method").to_ascii_uppercase().as_str() {
            "PUT" => Method::PUT,
            "PATCH" => Method::PATCH,
            _ => Method::POST,
        },
        url: settings.string("http.api.url"),
        has_variables: true,
        batch_key: settings.string("batch.key.pattern"),
        batch_max: settings.number("batch.max.size").unwrap_or(1).max(1) as usize,
        frame,
        body: if is_json { BodyFormat::Json } else { BodyFormat::Text },
        json: JsonConverter::without_schemas(true)
            .with_plain_variable_decimals()
            .keeping_nulls(!settings.flag(REPLACE_NULL)),
        on_null: match settings.string("behavior.on.null.values").to_ascii_lowercase().as_str() {
            "log" => OnNull::Log,
            "delete" => OnNull::Delete,
            "fail" => OnNull::Fail,
            _ => OnNull::Ignore,
        },
    }
}
