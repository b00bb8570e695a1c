//! Selects S3 credentials in the same order as the AWS SDKs.

use std::sync::Arc;

use object_store::StaticCredentialProvider;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential};

use super::profile::Profile;
use crate::open_error::OpenError;
use crate::{Credentials, Secret, StoreSettings};

/// Environment variables that configure a credential service.
const SERVICES: [(&str, Key); 8] = [
    ("AWS_WEB_IDENTITY_TOKEN_FILE", Key::WebIdentityTokenFile),
    ("AWS_ROLE_ARN", Key::RoleArn),
    ("AWS_ROLE_SESSION_NAME", Key::RoleSessionName),
    ("AWS_ENDPOINT_URL_STS", Key::StsEndpoint),
    ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", Key::ContainerCredentialsRelativeUri),
    ("AWS_CONTAINER_CREDENTIALS_FULL_URI", Key::ContainerCredentialsFullUri),
    ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", Key::ContainerAuthorizationTokenFile),
    ("AWS_EC2_METADATA_SERVICE_ENDPOINT", Key::MetadataEndpoint),
];

/// Environment variables that indicate a web identity or container role.
const ROLES: [&str; 3] = [
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
];

pub(super) fn add(
    mut builder: AmazonS3Builder,
    settings: &StoreSettings,
) -> Result<AmazonS3Builder, OpenError> {
    let environment = &settings.environment;
    let configured = settings.credentials.clone();
    if let Some(fixed) = configured.or_else(|| access_key(|name| environment.get(name))) {
        let provider = StaticCredentialProvider::new(for_signing(fixed)?);
        return Ok(builder.with_credentials(Arc::new(provider)));
    }
    if let Some(profile) = Profile::open(environment)? {
        return Ok(builder.with_credentials(Arc::new(profile)));
    }
    let is_instance_off = environment.get("AWS_EC2_METADATA_DISABLED");
    if is_instance_off.is_some_and(|value| value.eq_ignore_ascii_case("true"))
        && ROLES.iter().all(|name| environment.get(name).is_none())
    {
        return Err(OpenError::NoS3Credentials);
    }
    for (name, key) in SERVICES {
        if let Some(value) = environment.get(name) {
            builder = builder.with_config(key, value.trim_end_matches('/'));
        }
    }
    Ok(builder)
}

/// Reads an access key from the environment or from a profile, which use the same names.
pub(super) fn access_key<'v>(value: impl Fn(&str) -> Option<&'v str>) -> Option<Credentials> {
    let secret = |name| value(name).map(|text| Secret(text.to_owned()));
    Some(Credentials {
        key_id: value("AWS_ACCESS_KEY_ID")?.to_owned(),
        secret: secret("AWS_SECRET_ACCESS_KEY")?,
        session_token: secret("AWS_SESSION_TOKEN"),
    })
}

/// Converts an access key for the library, checking that its ID and token are valid in HTTP
/// headers.
pub(super) fn for_signing(credentials: Credentials) -> Result<AwsCredential, OpenError> {
    let Credentials { key_id, secret, session_token } = credentials;
    let token = session_token.map(|token| token.0);
    let mut in_headers = key_id.chars().chain(token.as_deref().unwrap_or_default().chars());
    if !in_headers.all(|character| character.is_ascii_graphic()) {
        return Err(OpenError::InvalidAccessKey);
    }
    Ok(AwsCredential { key_id, secret_key: secret.0, token })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Environment;
    use crate::bucket::http::Connections;

    #[test]
    fn settings_override_environment_which_overrides_profile() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let profiles = "[default]\r\naws_access_key_id = usual # first\r\naws_secret_access_key=s\r\n\
                        [ other ]\naws_access_key_id=other\naws_secret_access_key=s\n[empty]\n";
        std::fs::write(file.path(), profiles).expect("written");
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let key_id = |configured: Option<&str>, variables: &[(&str, &str)]| {
            let path = ("AWS_SHARED_CREDENTIALS_FILE", file.path().to_str().expect("UTF-8"));
            let environment = Environment::new([path].iter().chain(variables).copied());
            let mut settings = StoreSettings::new("s3://bucket", environment);
            settings.credentials =
                configured.and_then(|configured| access_key(|_| Some(configured)));
            let builder =
                add(AmazonS3Builder::new(), &settings).map_err(|error| error.to_string())?;
            let client =
                builder.with_bucket_name("bucket").with_http_connector(Connections::default());
            let client = client.build().expect("valid");
            let credential = runtime.block_on(client.credentials().get_credential());
            Ok::<_, String>(credential.expect("an access key").key_id.clone())
        };
        let variables = [("AWS_ACCESS_KEY_ID", "variable"), ("AWS_SECRET_ACCESS_KEY", "s")];
        assert_eq!(key_id(Some("given"), &variables).as_deref(), Ok("given"));
        assert_eq!(key_id(None, &variables).as_deref(), Ok("variable"));
        assert_eq!(key_id(None, &[]).as_deref(), Ok("usual"));
        assert_eq!(key_id(None, &[("AWS_PROFILE", "other")]).as_deref(), Ok("other"));
        assert!(key_id(None, &[("AWS_PROFILE", "empty")]).is_err());
        assert!(key_id(Some("line\nbreak"), &[]).is_err());
        let none =
            [("AWS_SHARED_CREDENTIALS_FILE", "/dev/null"), ("AWS_EC2_METADATA_DISABLED", "true")];
        assert!(key_id(None, &none).is_err());
    }
}
