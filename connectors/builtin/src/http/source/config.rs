//! The source's settings, with the names and defaults of castorm's connector.

use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{
    ConfigDef, ConfigKey, ConfigValue, Importance, Properties, Settings, checks, invalid,
};
use ottla_connectors_common::keys::{
    duration, invalid_setting, is_set_to, non_empty_text, number, required, text, unsupported,
};
use ottla_connectors_common::outbound::client_tls;
use ottla_connectors_common::tolerance::Tolerance;
use ottla_http_client::{HttpClient, Method, authorization};
use ottla_java::date_pattern::Pattern;

use super::offset::Offset;
use super::page::{self, Filter, Order, PageFormat};
use super::requests::RequestFormat;
use super::template::Template;
use crate::http::text::{StatusCodes, server, validate_url};

const PACKAGE: &str = "com.github.castorm.kafka.connect.";
const PARSER: &str = "http.response.record.timestamp.parser";
const PATTERN: &str = "http.response.record.timestamp.parser.pattern";
const OFFSET_POINTER: &str = "http.response.record.offset.pointer";
const TEMPLATES: &str = "http.request.template.factory";

/// The settings that name Java classes, each with its supported classes. The first class is the
/// default.
const CLASSES: [(&str, &[&str]); 14] = [
    ("http.timer", &["AdaptableIntervalTimer", "FixedIntervalTimer"]),
    ("http.client", &["OkHttpClient"]),
    (
        "http.auth",
        &["ConfigurableHttpAuthenticator", "BasicHttpAuthenticator", "NoneHttpAuthenticator"],
    ),
    ("http.request.factory", &["TemplateHttpRequestFactory"]),
    (
        TEMPLATES,
        &[
            "BackwardsCompatibleFreeMarkerTemplateFactory",
            "FreeMarkerTemplateFactory",
            "NoTemplateFactory",
        ],
    ),
    ("http.response.parser", &["PolicyHttpResponseParser", "KvHttpResponseParser"]),
    ("http.response.policy", &["StatusCodeHttpResponsePolicy"]),
    ("http.response.policy.parser", &["KvHttpResponseParser"]),
    ("http.response.record.parser", &["JacksonKvRecordHttpResponseParser"]),
    ("http.response.record.mapper", &["SchemedKvSourceRecordMapper", "StringKvSourceRecordMapper"]),
    (
        PARSER,
        &[
            "EpochMillisOrDelegateTimestampParser",
            "EpochMillisTimestampParser",
            "DateTimeFormatterTimestampParser",
        ],
    ),
    ("http.response.record.timestamp.parser.delegate", &["DateTimeFormatterTimestampParser"]),
    ("http.record.sorter", &["OrderDirectionSourceRecordSorter"]),
    (
        "http.record.filter.factory",
        &[
            "OffsetRecordFilterFactory",
            "OffsetTimestampRecordFilterFactory",
            "PassthroughRecordFilterFactory",
        ],
    ),
];

/// Returns the definitions of all settings.
pub fn definition() -> ConfigDef {
    let classes = CLASSES.iter().map(|(name, supported)| {
        let documentation = format!(
            "Fully qualified name of a class in castorm's connector: {}.",
            supported.join(", ")
        );
        let key = text(name, "").importance(Importance::Low).check(is_supported_class);
        ConfigKey { documentation: documentation.into(), ..key }
    });
    ConfigDef::new(request_keys().into_iter().chain(response_keys()).chain(classes))
}

fn request_keys() -> Vec<ConfigKey> {
    const METHODS: [&str; 5] = ["GET", "HEAD", "POST", "PUT", "PATCH"];
    vec![
        required("kafka.topic", "Topic to write the records to."),
        required(
            "http.request.url",
            "URL to poll. ${offset.NAME} is replaced with a field of the offset.",
        )
        .check(validate_url),
        text("http.request.method", "HTTP method: GET, HEAD, POST, PUT or PATCH.")
            .or("GET")
            .check(|name, value| checks::one_of(name, value, &METHODS)),
        text(
            "http.request.params",
            "Template for the query parameters: NAME=VALUE, separated by &.",
        ),
        text("http.request.headers", "Template for the headers: NAME: VALUE, separated by commas."),
        text("http.request.body", "Template for the request body."),
        text(
            "http.offset.initial",
            "Offset of the first request: NAME=VALUE, separated by commas.",
        ),
        number("http.timer.interval.millis", "Interval between requests.").or("60000"),
        number(
            "http.timer.catchup.interval.millis",
            "Interval between requests while the newest record is older than \
             http.timer.interval.millis.",
        )
        .or("30000"),
        number("http.throttler.interval.millis", "Legacy alias for http.timer.interval.millis."),
        number(
            "http.throttler.catchup.interval.millis",
            "Legacy alias for http.timer.catchup.interval.millis.",
        ),
        text("http.auth.type", "Authentication type: None or Basic.")
            .or("None")
            .check(|name, value| checks::one_of_any_case(name, value, &["None", "Basic"])),
        text("http.auth.user", "Username for Basic authentication."),
        text("http.auth.password", "Password for authentication."),
        number(
            "http.client.connection.timeout.millis",
            "Connection timeout, which is added to the timeout for the first read.",
        )
        .or("2000"),
        number("http.client.read.timeout.millis", "Read timeout, or 0 for no timeout.").or("2000"),
        text(
            "http.client.keystore",
            "PKCS 12 file that contains the client's private key and certificate.",
        ),
        text("http.client.keystore.password", "Key store password."),
        unsupported!("http.client.proxy.host", "proxies are not supported"),
    ]
}

fn response_keys() -> Vec<ConfigKey> {
    let pointer = |name, documentation| text(name, documentation).check(is_pointer);
    vec![
        pointer(
            "http.response.list.pointer",
            "JSON pointer to the array of records in a response.",
        )
        .or("/"),
        pointer("http.response.record.pointer", "JSON pointer to the value in an element.").or("/"),
        text(
            OFFSET_POINTER,
            "Offset fields, as NAME=POINTER. The fields key and timestamp also set the \
             record's key and timestamp.",
        ),
        pointer("http.response.record.key.pointer", "JSON pointers to the parts of the key."),
        pointer("http.response.record.timestamp.pointer", "JSON pointer to the timestamp."),
        text(
            PATTERN,
            "Java DateTimeFormatter pattern for timestamps. ISO 8601 is always accepted.",
        )
        .or("yyyy-MM-dd'T'HH:mm:ss[.SSS]X"),
        text(
            "http.response.record.timestamp.parser.zone",
            "Time zone for timestamps that do not specify a zone.",
        )
        .or("UTC")
        .check(|name, value| checks::one_of(name, value, &["UTC", "Etc/UTC", "GMT", "Z"])),
        text(
            "http.response.list.order.direction",
            "Order of the records in a response: ASC, DESC or IMPLICIT.",
        )
        .or("IMPLICIT")
        .check(|name, value| checks::one_of_any_case(name, value, &["ASC", "DESC", "IMPLICIT"])),
        text("http.response.policy.codes.process", "HTTP status codes of responses to process.")
            .or("200..299"),
        text("http.response.policy.codes.skip", "HTTP status codes of responses to skip.")
            .or("300..399"),
    ]
}

fn is_supported_class(name: &str, value: &ConfigValue) -> Result<(), String> {
    let ConfigValue::Text(class) = value else { return Ok(()) };
    let supported =
        CLASSES.iter().find(|(key, _)| *key == name).map_or(&[][..], |(_, supported)| *supported);
    if class.is_empty() || (class.starts_with(PACKAGE) && supported.contains(&simple_name(class))) {
        return Ok(());
    }
    let reason =
        format!("Java classes do not run here; the supported classes are {}", supported.join(", "));
    Err(invalid(name, class, &reason))
}

fn simple_name(class: &str) -> &str {
    class.rsplit('.').next().unwrap_or(class)
}

fn has_class(settings: &Settings, name: &str, class: &str) -> bool {
    settings.text(name).is_some_and(|configured| simple_name(configured) == class)
}

fn is_pointer(name: &str, value: &ConfigValue) -> Result<(), String> {
    match value {
        ConfigValue::Text(text) if !text.is_empty() && !text.starts_with('/') => {
            Err(invalid(name, text, "A JSON pointer must begin with /"))
        }
        _ => Ok(()),
    }
}

/// Task settings.
pub struct SourceConfig {
    pub client: HttpClient,
    /// Host and port, for messages.
    pub server: String,
    pub connect_timeout: Duration,
    pub read_timeout: Duration,
    pub request: RequestFormat,
    pub page: PageFormat,
    pub initial_offset: Offset,
    pub processed: StatusCodes,
    pub skipped: StatusCodes,
    pub interval: Duration,
    pub catch_up_interval: Duration,
    pub tolerance: Tolerance,
}

impl SourceConfig {
    /// Parses the properties and loads the key store they specify.
    ///
    /// # Errors
    /// A value is invalid.
    pub fn new(properties: &Properties) -> Result<SourceConfig, ConnectError> {
        let settings = definition().parse(properties)?;
        let codes = |name: &str| {
            StatusCodes::parse(&settings.string(name))
                .map_err(|reason| invalid_setting(name, &reason))
        };
        let delay = |end: &str| {
            let name = format!("http.timer.{end}");
            let legacy = format!("http.throttler.{end}");
            let is_legacy = properties.contains_key(&legacy) && !properties.contains_key(&name);
            duration(&settings, if is_legacy { &legacy } else { &name })
        };
        let is_fixed = has_class(&settings, "http.timer", "FixedIntervalTimer");
        let store = non_empty_text(&settings, "http.client.keystore");
        let tls_setting = |key: &str| match key {
            "ssl.keystore.location" => store.map(str::to_owned),
            "ssl.keystore.type" => store.map(|_| "PKCS12".to_owned()),
            "ssl.keystore.password" => {
                store.map(|_| settings.string("http.client.keystore.password"))
            }
            _ => None,
        };
        let read_timeout = duration(&settings, "http.client.read.timeout.millis");
        Ok(SourceConfig {
            client: HttpClient::new(Some(client_tls("http.client.keystore", &tls_setting, true)?)),
            server: server(&settings.string("http.request.url")).to_owned(),
            connect_timeout: duration(&settings, "http.client.connection.timeout.millis"),
            read_timeout: if read_timeout.is_zero() { Duration::MAX } else { read_timeout },
            request: request_format(&settings)?,
            page: page_format(properties)?,
            initial_offset: Offset::new(pairs(&settings, "http.offset.initial")?.into_iter())?,
            processed: codes("http.response.policy.codes.process")?,
            skipped: codes("http.response.policy.codes.skip")?,
            interval: delay("interval.millis"),
            catch_up_interval: delay(if is_fixed {
                "interval.millis"
            } else {
                "catchup.interval.millis"
            }),
            tolerance: Tolerance::new(properties, &[]),
        })
    }
}

fn request_format(settings: &Settings) -> Result<RequestFormat, ConnectError> {
    let template = |name: &str| {
        if has_class(settings, TEMPLATES, "NoTemplateFactory") {
            Ok(Template::fixed(&settings.string(name)))
        } else {
            Template::parse(&settings.string(name)).map_err(|reason| invalid_setting(name, &reason))
        }
    };
    let has_credentials = has_class(settings, "http.auth", "BasicHttpAuthenticator")
        || (is_set_to(settings, "http.auth.type", "Basic")
            && !has_class(settings, "http.auth", "NoneHttpAuthenticator"));
    let user = settings.string("http.auth.user");
    let password = settings.secret("http.auth.password");
    let method = Method::from_bytes(settings.string("http.request.method").as_bytes());
    Ok(RequestFormat {
        method: method.map_err(|error| ConnectError::config(error.to_string()))?,
        url: template("http.request.url")?,
        parameters: template("http.request.params")?,
        headers: template("http.request.headers")?,
        body: template("http.request.body")?,
        authorization: has_credentials
            .then(|| authorization(&format!("{user}:{}", password.reveal()))),
    })
}

/// Parses the settings that describe responses.
///
/// # Errors
/// Fails if a value is invalid.
pub fn page_format(properties: &Properties) -> Result<PageFormat, ConnectError> {
    let settings = definition().parse(properties)?;
    let offset_pointers = pairs(&settings, OFFSET_POINTER)?;
    let key_pointers = settings.string("http.response.record.key.pointer");
    let key_pointers = key_pointers.split(',').map(str::trim).filter(|pointer| !pointer.is_empty());
    for (_, pointer) in &offset_pointers {
        is_pointer(OFFSET_POINTER, &ConfigValue::Text(pointer.clone()))
            .map_err(ConnectError::config)?;
    }
    let pattern = settings.string(PATTERN);
    let is_plain =
        has_class(&settings, "http.response.record.mapper", "StringKvSourceRecordMapper");
    let order = settings.string("http.response.list.order.direction").to_ascii_uppercase();
    Ok(PageFormat {
        topic: settings.string("kafka.topic"),
        list_pointer: settings.string("http.response.list.pointer"),
        value_pointer: settings.string("http.response.record.pointer"),
        key_pointers: key_pointers.map(str::to_owned).collect(),
        timestamp_pointer: non_empty_text(&settings, "http.response.record.timestamp.pointer")
            .map(str::to_owned),
        offset_pointers,
        reads_milliseconds: !has_class(&settings, PARSER, "DateTimeFormatterTimestampParser"),
        timestamp_pattern: Pattern::new(&pattern)
            .map_err(|reason| ConnectError::config(invalid(PATTERN, &pattern, &reason)))?,
        order: match order.as_str() {
            "ASC" => Order::Ascending,
            "DESC" => Order::Descending,
            _ => Order::Implicit,
        },
        filter: match simple_name(&settings.string("http.record.filter.factory")) {
            "OffsetTimestampRecordFilterFactory" => Filter::Timestamp,
            "PassthroughRecordFilterFactory" => Filter::All,
            _ => Filter::Offset,
        },
        schemas: (!is_plain).then(page::schemas),
    })
}

/// Reads `a=1, b=2`.
fn pairs(settings: &Settings, name: &str) -> Result<Vec<(String, String)>, ConnectError> {
    let pair = |item: &str| match item.split_once('=') {
        Some((name, value)) => Ok((name.trim().to_owned(), value.trim().to_owned())),
        None => Err(invalid_setting(name, "An item is not of the form NAME=VALUE")),
    };
    settings.string(name).split(',').filter(|item| !item.trim().is_empty()).map(pair).collect()
}
