//! Supplies the `object_store` library with the configured access key or the process's AWS identity.

use std::sync::Arc;

use async_trait::async_trait;
use object_store::aws::{AmazonS3Builder, AwsCredential};
use ottla_aws::{Credentials, CredentialsError, CredentialsProvider};

use crate::StoreSettings;
use crate::bucket::http::failure;
use crate::open_error::OpenError;

pub(super) fn add(
    builder: AmazonS3Builder,
    settings: &StoreSettings,
) -> Result<AmazonS3Builder, OpenError> {
    let variables = |name: &str| settings.environment.get(name).map(str::to_owned);
    let provider = match settings.credentials.clone() {
        Some(credentials) => CredentialsProvider::from_credentials(credentials)?,
        None => CredentialsProvider::from_environment(&variables)?,
    };
    let region = settings.effective_region().to_owned();
    Ok(builder.with_credentials(Arc::new(RegionalProvider { provider, region })))
}

#[derive(Debug)]
struct RegionalProvider {
    provider: CredentialsProvider,
    region: String,
}

#[async_trait]
impl object_store::CredentialProvider for RegionalProvider {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let Credentials { key_id, secret, session_token } =
            self.provider.credentials(&self.region).await.map_err(to_library_error)?;
        let token = session_token.map(|token| token.0);
        Ok(Arc::new(AwsCredential { key_id, secret_key: secret.0, token }))
    }
}

fn to_library_error(error: CredentialsError) -> object_store::Error {
    if error.is_access_denied() {
        object_store::Error::Unauthenticated { path: "/".to_owned(), source: error.into() }
    } else {
        failure(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bucket::http::Connections;
    use crate::{Environment, Secret};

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
            settings.credentials = configured.map(|key_id| Credentials {
                key_id: key_id.to_owned(),
                secret: Secret::default(),
                session_token: None,
            });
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
