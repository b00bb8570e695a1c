//! Requests temporary credentials from STS, a container agent or the instance metadata service.
//!
//! Only environment variables select the service and its URL. Errors quote only the code and the
//! message of a response, without the token that the message may echo.

use std::time::Duration;

use bytes::Bytes;
use ottla_http_client::{HttpClient, Method, Request, escaped};
use ottla_java::calendar;

use crate::error::INSTANCE_SERVICE;
use crate::{Credentials, CredentialsError, Secret, Variables, domain};

const ECS_AGENT: &str = "http://169.254.170.2";
const INSTANCE_METADATA: &str = "http://169.254.169.254";

const TIMEOUT: Duration = Duration::from_secs(30);

/// Outside AWS nothing responds at the metadata address, and the user is waiting for that error.
/// This applies only to the first request.
const INSTANCE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct TemporaryCredentials {
    pub credentials: Credentials,
    pub expires_at_ms: i64,
}

#[derive(Debug)]
pub(crate) enum Service {
    /// STS's `AssumeRoleWithWebIdentity`, which EKS uses for the roles of service accounts.
    WebIdentity { endpoint: Option<String>, token_path: String, role: String, session: String },
    /// An ECS task role, whose URL is its secret, or an EKS Pod Identity, which has a token.
    Container { url: Secret, token_path: Option<String>, token: Option<Secret> },
    /// Version 2 of EC2's instance metadata service.
    Instance { endpoint: String },
}

impl Service {
    /// Returns `None` if no service is configured and the instance metadata service is disabled.
    pub(crate) fn select(variables: Variables<'_>) -> Option<Self> {
        let url = |name| variables(name).map(|url| url.trim_end_matches('/').to_owned());
        if let Some(token_path) = variables("AWS_WEB_IDENTITY_TOKEN_FILE")
            && let Some(role) = variables("AWS_ROLE_ARN")
        {
            let endpoint = url("AWS_ENDPOINT_URL_STS");
            let session = variables("AWS_ROLE_SESSION_NAME")
                .unwrap_or_else(|| "WebIdentitySession".to_owned());
            return Some(Self::WebIdentity { endpoint, token_path, role, session });
        }
        if let Some(path) = url("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") {
            let url = Secret(format!("{ECS_AGENT}{path}"));
            return Some(Self::Container { url, token_path: None, token: None });
        }
        if let Some(url) = url("AWS_CONTAINER_CREDENTIALS_FULL_URI") {
            let token_path = variables("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
            let token = variables("AWS_CONTAINER_AUTHORIZATION_TOKEN").map(Secret);
            return Some(Self::Container { url: Secret(url), token_path, token });
        }
        let disabled = variables("AWS_EC2_METADATA_DISABLED");
        if disabled.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return None;
        }
        let endpoint = url("AWS_EC2_METADATA_SERVICE_ENDPOINT");
        Some(Self::Instance { endpoint: endpoint.unwrap_or_else(|| INSTANCE_METADATA.to_owned()) })
    }

    pub(crate) async fn fetch(
        &self,
        region: &str,
    ) -> Result<TemporaryCredentials, CredentialsError> {
        let parsed = match self {
            Self::WebIdentity { endpoint, token_path, role, session } => {
                let regional = format!("https://sts.{region}.{}", domain(region));
                let token = read_token(token_path).await?;
                let form = format!(
                    "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn={}\
                     &DurationSeconds=3600&RoleSessionName={}&WebIdentityToken={}",
                    escaped(role),
                    escaped(session),
                    escaped(&token),
                );
                let url = endpoint.as_ref().unwrap_or(&regional);
                let header = Some(("content-type", "application/x-www-form-urlencoded"));
                let xml = self.send(Method::POST, url, header, &form).await?;
                parse(|name| element(&xml, name), "SessionToken")
            }
            Self::Container { url, token_path, token } => {
                let token = match token_path {
                    Some(path) => Some(read_token(path).await?),
                    None => token.as_ref().map(|token| token.0.clone()),
                };
                let header = token.as_deref().map(|token| ("authorization", token));
                parse_json(&self.send(Method::GET, &url.0, header, "").await?)
            }
            Self::Instance { endpoint } => {
                let url = format!("{endpoint}/latest/api/token");
                let header = Some(("x-aws-ec2-metadata-token-ttl-seconds", "600"));
                let token = self.send(Method::PUT, &url, header, "").await?;
                let header = Some(("x-aws-ec2-metadata-token", token.trim()));
                let roles = format!("{endpoint}/latest/meta-data/iam/security-credentials/");
                let role = self.send(Method::GET, &roles, header, "").await?;
                let url = format!("{roles}{}", role.trim());
                parse_json(&self.send(Method::GET, &url, header, "").await?)
            }
        };
        parsed.ok_or(CredentialsError::InvalidResponse { service: self.name() })
    }

    /// Sends a request, and returns the body of a successful response.
    async fn send(
        &self,
        method: Method,
        url: &str,
        header: Option<(&str, &str)>,
        body: &str,
    ) -> Result<String, CredentialsError> {
        let service = self.name();
        let mut request = Request::builder().uri(url);
        if method != Method::GET {
            request = request.header("content-length", body.len());
        }
        if let Some((name, value)) = header {
            request = request.header(name, value);
        }
        let request = request.method(method).body(Bytes::from(body.to_owned()));
        let request = request.map_err(|_| CredentialsError::InvalidRequest { service })?;
        let timeout = if request.method() == Method::PUT { INSTANCE_TIMEOUT } else { TIMEOUT };
        // Requests are rare, so connections are not pooled.
        let response = HttpClient::default().exchange(request, timeout).await;
        let response =
            response.map_err(|source| CredentialsError::Unreachable { service, source })?;
        let status = response.status();
        let text = String::from_utf8_lossy(response.body());
        if status.is_success() {
            return Ok(text.into_owned());
        }
        let code = element(&text, "Code").or(status.canonical_reason()).unwrap_or("unknown");
        let token = body.rsplit_once("WebIdentityToken=").map(|(_, token)| token);
        let message = element(&text, "Message").and_then(|message| message.lines().next());
        let detail = message
            .zip(token)
            .map(|(message, token)| format!(": {}", message.replace(token, "[hidden]")));
        Err(CredentialsError::Rejected {
            service,
            status: status.as_u16(),
            code: code.to_owned(),
            detail: detail.unwrap_or_default(),
        })
    }

    fn name(&self) -> &'static str {
        match self {
            Self::WebIdentity { .. } => "STS",
            Self::Container { .. } => "the container agent",
            Self::Instance { .. } => INSTANCE_SERVICE,
        }
    }
}

/// Reads a token. It is not cached, because Kubernetes rotates the file.
async fn read_token(path: &str) -> Result<String, CredentialsError> {
    let owned = path.to_owned();
    tokio::task::spawn_blocking(move || std::fs::read_to_string(owned))
        .await
        .unwrap_or_else(|error| Err(error.into()))
        .map(|token| token.trim().to_owned())
        .map_err(|source| CredentialsError::Unreadable { path: path.to_owned(), source })
}

/// Returns the text of an XML element. Keys, tokens and times contain nothing that XML escapes.
fn element<'t>(xml: &'t str, name: &str) -> Option<&'t str> {
    Some(xml.split_once(&format!("<{name}>"))?.1.split_once('<')?.0.trim())
}

fn parse_json(text: &str) -> Option<TemporaryCredentials> {
    let json: serde_json::Value = serde_json::from_str(text).ok()?;
    parse(|name| json.get(name)?.as_str(), "Token")
}

fn parse<'t>(
    field: impl Fn(&str) -> Option<&'t str>,
    token_field: &str,
) -> Option<TemporaryCredentials> {
    let credentials = Credentials {
        key_id: field("AccessKeyId")?.to_owned(),
        secret: Secret(field("SecretAccessKey")?.to_owned()),
        session_token: Some(Secret(field(token_field)?.to_owned())),
    };
    let expires_at_ms = timestamp_ms(field("Expiration")?)?;
    Some(TemporaryCredentials { credentials: credentials.checked().ok()?, expires_at_ms })
}

/// Parses an RFC 3339 timestamp, ignoring fractions of a second.
fn timestamp_ms(text: &str) -> Option<i64> {
    let number = |start: usize, length: usize| text.get(start..start + length)?.parse::<i64>().ok();
    let minutes_at = |start: usize| Some(number(start, 2)? * 60 + number(start + 3, 2)?);
    let days = calendar::days(number(0, 4)?, number(5, 2)?, number(8, 2)?);
    let zone = 19 + text.get(19..)?.find(['Z', '+', '-'])?;
    let offset_minutes = match text.as_bytes()[zone] {
        b'+' => minutes_at(zone + 1)?,
        b'-' => -minutes_at(zone + 1)?,
        _ => 0,
    };
    let minutes = days * 24 * 60 + minutes_at(11)? - offset_minutes;
    Some((minutes * 60 + number(17, 2)?) * 1000)
}
