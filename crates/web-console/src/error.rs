//! User-facing errors, each with Kafka's error name, a one-sentence message and a hint.

use axum::http::StatusCode;
use maud::{Output, ToHtml, html};
use ottla_audit::{Outcome, Status};
use ottla_client::{ApiError, Error, ErrorCode, ErrorKind};
use ottla_cluster_view::queues::redrive::RedriveError;
use ottla_cluster_view::services::{ServiceError, ServiceKind};
use ottla_cluster_view::text::visible_lines;

/// An error that caused a page, page fragment or change to fail.
#[derive(Clone, Debug)]
pub(crate) struct PageError {
    pub(crate) status: StatusCode,
    /// The service whose login form the page must show.
    pub(crate) login: Option<ServiceKind>,
    /// Whether the error has told the user that the form was out of date.
    pub(crate) is_stale: bool,
    code: Option<ErrorCode>,
    message: String,
    hint: Option<String>,
}

impl PageError {
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self {
            status,
            login: None,
            is_stale: false,
            code: None,
            message: message.into(),
            hint: None,
        }
    }

    /// Describes the error for the audit log. The message is omitted, because it can quote a form.
    pub(crate) fn outcome(&self) -> Outcome {
        match self.code {
            Some(code) => Outcome::from_error_code(code),
            // A failed login is displayed with status 200.
            None if self.status.is_success() => Outcome::new(Status::Failure, ""),
            None => Outcome::from_http_status(self.status.as_u16()),
        }
    }

    /// Creates an error for invalid input in a form or URL.
    pub(crate) fn invalid_input(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    pub(crate) fn forbidden(message: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, message)
    }

    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, message)
    }

    /// Creates the error for a form that was rendered before a change to what it shows.
    pub(crate) fn stale(change: impl std::fmt::Display) -> Self {
        let message = format!("Nothing was changed: {change} since this form was loaded.");
        Self { is_stale: true, ..Self::new(StatusCode::CONFLICT, message) }.hint(
            "The page now shows the current state. Check it before you submit the form again.",
        )
    }

    /// Creates the error for an unknown form `action`.
    pub(crate) fn unknown_action() -> Self {
        Self::invalid_input("This page has no such action.")
    }

    /// Creates the error for a service that is not configured.
    pub(crate) fn service_not_configured(kind: ServiceKind) -> Self {
        let name = kind.name();
        let beside = match kind {
            ServiceKind::Connect => String::new(),
            _ => format!("Set ottla.{name}.listener to run one on this node. "),
        };
        // The status is 200, because these services are optional.
        Self::new(StatusCode::OK, format!("The console has no address for {kind}.")).hint(format!(
            "{beside}To use one that runs elsewhere, set ottla.console.{name}.url or run ottla \
             console --{name}."
        ))
    }

    /// Adds a hint with the next step.
    pub(crate) fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }
}

impl From<Error> for PageError {
    fn from(error: Error) -> Self {
        let code = error.code();
        let name = code.map_or("", ErrorCode::name);
        let (status, hint) = match error.kind() {
            _ if matches!(error, Error::Tls { .. }) => (
                StatusCode::BAD_GATEWAY,
                Some(
                    "Give the console an ssl.truststore.location with the brokers' CA certificate.",
                ),
            ),
            ErrorKind::Network | ErrorKind::Timeout => (
                StatusCode::SERVICE_UNAVAILABLE,
                Some(
                    "Reload the page in a moment. ottla status shows which brokers are responding.",
                ),
            ),
            ErrorKind::Authentication => {
                (StatusCode::FORBIDDEN, Some("Log out, and log in again."))
            }
            _ if name.ends_with("AUTHORIZATION_FAILED") => {
                (StatusCode::FORBIDDEN, Some("Ask a cluster administrator for the permission."))
            }
            _ if name.starts_with("UNKNOWN_TOPIC") || name.ends_with("NOT_FOUND") => {
                (StatusCode::NOT_FOUND, None)
            }
            _ => (StatusCode::BAD_REQUEST, None),
        };
        Self { code, hint: hint.map(str::to_owned), ..Self::new(status, sentence(&error)) }
    }
}

impl From<ApiError> for PageError {
    fn from(error: ApiError) -> Self {
        Error::Api(error).into()
    }
}

impl From<RedriveError> for PageError {
    fn from(error: RedriveError) -> Self {
        if let RedriveError::Client(error) = error {
            return error.into();
        }
        let text = error.to_string();
        let (message, hint) = text.rsplit_once("\nhint: ").unzip();
        let message = sentence(&message.unwrap_or(&text));
        Self {
            hint: hint.map(|hint| sentence(&hint)),
            ..Self::new(StatusCode::BAD_GATEWAY, message)
        }
    }
}

impl From<ServiceError> for PageError {
    fn from(error: ServiceError) -> Self {
        let message = sentence(&error);
        match error {
            ServiceError::AuthenticationRequired { kind } => {
                Self { login: Some(kind), ..Self::new(StatusCode::OK, message) }
            }
            // The worker's address has a default, so a missing worker is not an HTTP error.
            ServiceError::Unavailable { kind: ServiceKind::Connect, .. } => {
                Self::new(StatusCode::OK, message).hint(
                    "Start a worker with ottla connect-distributed \
                 config/connect-distributed.properties, or set ottla.console.connect.url to \
                 your worker's URL.",
                )
            }
            ServiceError::Rejected { status, .. } if status.is_client_error() => {
                Self::new(status, message)
            }
            _ => Self::new(StatusCode::BAD_GATEWAY, message),
        }
    }
}

impl ToHtml for PageError {
    fn append_html_to(&self, output: &mut Output) {
        output.push(html! {
            div.alert role="alert" {
                p {
                    @if let Some(code) = self.code { b { (code.name()) } " " }
                    (visible_lines(&self.message))
                }
                @if let Some(hint) = &self.hint { p.soft { (hint) } }
            }
        });
    }
}

/// Capitalizes a message and adds a final period.
pub(crate) fn sentence(message: &dyn std::fmt::Display) -> String {
    let mut text = message.to_string().trim_end().to_owned();
    // Do not capitalize the name of a setting or topic.
    let is_word = text.split(' ').next().is_some_and(|word| word.chars().all(char::is_alphabetic));
    if let Some(first) = text.get_mut(..1).filter(|_| is_word) {
        first.make_ascii_uppercase();
    }
    if !text.ends_with(['.', '?', '!']) {
        text.push('.');
    }
    text
}
