//! Aiven's `HttpSinkConnector`: defines its settings and maps them to the shared task
//! configuration.

use std::time::Duration;

use ottla_connect_api::config::{ConfigDef, ConfigKey, ConfigType, Properties, Settings, checks};
use ottla_connect_api::convert::JsonConverter;
use ottla_connect_api::{BoxFuture, ConnectError, Connector, SinkConnector, SinkTask};
use ottla_connectors_common::descriptor;
use ottla_connectors_common::keys::{
    self, flag, invalid_setting, is_set_to, non_empty_text, number, required, required_text, text,
    unsupported,
};
use ottla_connectors_common::outbound::{TlsKeys, client_tls};
use ottla_http_client::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap};
use ottla_http_client::{HttpClient, Method};

use super::api::{Api, Grant, TokenSource};
use super::config::{OnError, REPLACE_NULL, SinkConfig, common_keys};
use super::requests::{BodyFormat, Format, Frame, OnNull};
use super::task::HttpTask;
use crate::http::text::{StatusCodes, header_value, headers, problems, validate_url};

const TLS: TlsKeys = TlsKeys("http.ssl.");
const RENEW_ON: &str = "oauth2.token.renew.on.status.codes";

/// Aiven's `HttpSinkConnector`: a POST request for each record or batch.
pub struct AivenHttpSink;

impl Connector for AivenHttpSink {
    descriptor!(
        class = "io.aiven.kafka.connect.http.HttpSinkConnector",
        task_class = "io.aiven.kafka.connect.http.HttpSinkTask",
    );

    fn config(&self) -> ConfigDef {
        ConfigDef::new(own_keys().into_iter().chain(common_keys()).chain(TLS.keys()))
    }

    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        Ok(vec![config.clone(); tasks_max.max(1)])
    }
}

impl SinkConnector for AivenHttpSink {
    fn start<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move {
            let settings = self.config().parse(properties)?;
            let config = SinkConfig {
                api: api(&settings)?,
                format: format(&settings, properties),
                retry_backoff: keys::duration(&settings, "retry.backoff.ms"),
                retries_max: settings.number("max.retries").map(i64::unsigned_abs),
                retry_on: None,
                on_error: OnError::Fail,
                tolerates_errors: keys::tolerates_errors(properties),
            };
            Ok(Box::new(HttpTask::new(config, None)) as Box<dyn SinkTask>)
        })
    }

    /// Loads the settings. No request is sent, because any request may have side effects.
    fn preflight<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move { Ok(problems(api(&self.config().parse(properties)?))) })
    }
}

fn own_keys() -> Vec<ConfigKey> {
    let list = |name, documentation| ConfigKey::new(name, ConfigType::List, documentation);
    vec![
        required("http.url", "URL to send records to.").check(validate_url),
        required("http.authorization.type", "Authentication type: none, static or oauth2.").check(
            |name, value| checks::one_of_any_case(name, value, &["none", "static", "oauth2"]),
        ),
        text(
            "http.headers.authorization",
            "Value of the Authorization header, for static authentication.",
        ),
        text("http.headers.content.type", "Value of the Content-Type header."),
        list("http.headers.additional", "Additional headers, each as NAME:VALUE.").or(""),
        number("http.timeout", "Response timeout, in seconds.")
            .or("30")
            .check(checks::at_least_one),
        flag("http.ssl.trust.all.certs", "Accept any server certificate."),
        unsupported!("http.proxy.host", "proxies are not supported"),
        text("oauth2.access.token.url", "URL of the token endpoint.").check(validate_url),
        text(
            "oauth2.client.authorization.mode",
            "How to send the client ID and secret: HEADER, or URL to send them in the form body.",
        )
        .or("HEADER")
        .check(|name, value| checks::one_of_any_case(name, value, &["HEADER", "URL"])),
        text("oauth2.client.scope", "Scope to request."),
        text("oauth2.grant.type", "Grant type to request.").or("client_credentials"),
        text("oauth2.request.grant.type.property", "Name of the form field for the grant type.")
            .or("grant_type"),
        text("oauth2.request.client.id.property", "Name of the form field for the client ID.")
            .or("client_id"),
        text(
            "oauth2.request.client.secret.property",
            "Name of the form field for the client secret.",
        )
        .or("client_secret"),
        text(
            "oauth2.response.token.property",
            "Field of the token response that contains the access token.",
        )
        .or("access_token"),
        list(RENEW_ON, "HTTP status codes that trigger a token refresh.").or("401"),
        flag("batching.enabled", "Send several records in one request."),
        number("batch.max.size", "Maximum number of records per request.")
            .or("500")
            .check(checks::at_least_one),
        text(
            "batch.separator",
            "Separator between the records in a batch. Defaults to a line break.",
        ),
        text("decimal.format", "Format of decimals in JSON: BASE64 or NUMERIC.")
            .or("BASE64")
            .check(|name, value| checks::one_of_any_case(name, value, &["BASE64", "NUMERIC"])),
    ]
}

fn api(settings: &Settings) -> Result<Api, ConnectError> {
    const ADDITIONAL: &str = "http.headers.additional";
    let mut headers = headers(settings.list(ADDITIONAL))
        .map_err(|reason| invalid_setting(ADDITIONAL, &reason))?;
    let lookup = |key: &str| {
        header_value(required_text(settings, key)?).map_err(|reason| invalid_setting(key, &reason))
    };
    if non_empty_text(settings, "http.headers.content.type").is_some() {
        headers.insert(CONTENT_TYPE, lookup("http.headers.content.type")?);
    }
    if is_set_to(settings, "http.authorization.type", "static") {
        headers.insert(AUTHORIZATION, lookup("http.headers.authorization")?);
    }
    let has_tokens = is_set_to(settings, "http.authorization.type", "oauth2");
    let tls_setting =
        |key: &str| non_empty_text(settings, &format!("http.{key}")).map(str::to_owned);
    let tls = if settings.flag("http.ssl.trust.all.certs") {
        client_tls(TLS.0, &tls_setting, false)?
    } else {
        TLS.load(settings)?
    };
    Ok(Api {
        client: HttpClient::new(Some(tls)),
        timeout: Duration::from_secs(settings.number("http.timeout").unwrap_or(0).unsigned_abs()),
        headers,
        tokens: has_tokens.then(|| tokens(settings)).transpose()?,
    })
}

fn tokens(settings: &Settings) -> Result<TokenSource, ConnectError> {
    let setting = |name: &str| required_text(settings, name);
    let credential_fields = (
        setting("oauth2.request.client.id.property")?,
        setting("oauth2.request.client.secret.property")?,
    );
    let renew_on = StatusCodes::parse(&settings.list(RENEW_ON).join(","));
    let grant = Grant {
        url: setting("oauth2.access.token.url")?,
        headers: HeaderMap::new(),
        grant_type: (setting("oauth2.request.grant.type.property")?, setting("oauth2.grant.type")?),
        credential_fields: is_set_to(settings, "oauth2.client.authorization.mode", "URL")
            .then_some(credential_fields),
        token_name: setting("oauth2.response.token.property")?,
        renew_on: renew_on.map_err(|reason| invalid_setting(RENEW_ON, &reason))?,
    };
    TokenSource::new(settings, grant)
}

fn format(settings: &Settings, properties: &Properties) -> Format {
    // Parsed settings are trimmed, but these values may consist entirely of whitespace.
    let untrimmed =
        |name: &str, default: &str| properties.get(name).map_or(default, String::as_str).to_owned();
    let frame = Frame {
        prefix: untrimmed("batch.prefix", ""),
        separator: untrimmed("batch.separator", "\n"),
        suffix: untrimmed("batch.suffix", "\n"),
    };
    let (batch_max, frame) = if settings.flag("batching.enabled") {
        (settings.number("batch.max.size").unwrap_or(1) as usize, frame)
    } else {
        (1, Frame::default())
    };
    Format {
        method: Method::POST,
        url: settings.string("http.url"),
        has_variables: false,
        batch_key: String::new(),
        batch_max,
        frame,
        body: BodyFormat::TextOrJson,
        json: JsonConverter::without_schemas(is_set_to(settings, "decimal.format", "NUMERIC"))
            .keeping_nulls(!settings.flag(REPLACE_NULL)),
        on_null: OnNull::Fail,
    }
}
