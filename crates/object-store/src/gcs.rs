//! The Google Cloud Storage backend, which uses the XML API.
//!
//! Listings, range reads and multipart uploads work as in S3. Conditional writes use
//! `x-goog-if-generation-match: 0`, because Google ignores `If-None-Match` on writes.

use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use hyper::header::{AUTHORIZATION, HeaderValue};
use object_store::gcp::{GoogleCloudStorage, GoogleCloudStorageBuilder};
use object_store::path::Path;
use object_store::{BackoffConfig, RetryConfig};

use crate::StoreSettings;
use crate::bucket::endpoint::{self, check_name};
use crate::bucket::http::{Connections, failure};
use crate::bucket::service::{Client, Service, retry_config};
use crate::bucket::unfinished::UnfinishedUploads;
use crate::open_error::OpenError;

const PUBLIC_ENDPOINT: &str = "https://storage.googleapis.com";

/// The file that `gcloud auth application-default login` writes, relative to the home directory.
const GCLOUD_FILE: &str = ".config/gcloud/application_default_credentials.json";

/// Google allows one write per second to a key and returns 429 beyond that. Two backoffs of this
/// length exceed one second.
const RETRY_BACKOFF: Duration = Duration::from_millis(600);

pub(crate) struct Gcs {
    client: GoogleCloudStorage,
    uploads: UnfinishedUploads,
    name: String,
}

impl Gcs {
    pub(crate) fn open(name: &str, settings: &StoreSettings) -> Result<Self, OpenError> {
        check_name("bucket", name)?;
        let endpoint = settings.effective_endpoint().unwrap_or(PUBLIC_ENDPOINT);
        let endpoint = endpoint::parse("Google Cloud Storage", endpoint)?;
        let connections = Connections::default();
        let backoff = BackoffConfig { init_backoff: RETRY_BACKOFF, ..BackoffConfig::default() };
        let builder = GoogleCloudStorageBuilder::new()
            .with_bucket_name(name)
            .with_base_url(&endpoint)
            // Batches use the JSON API, whose errors do not tell a missing bucket from a missing key.
            .with_disable_bulk_delete(true)
            .with_retry(RetryConfig { backoff, ..retry_config() })
            .with_http_connector(connections.clone());
        let builder = match CredentialSource::choose(settings, &endpoint)? {
            CredentialSource::File(path) => builder.with_application_credentials(path),
            CredentialSource::Token(token) => builder.with_bearer_token(token),
            CredentialSource::MetadataServer => builder,
        };
        let client = builder.build()?;
        let address = format!("{endpoint}/{name}");
        let uploads = UnfinishedUploads::new(connections, address, "storage.multipartUploads.list");
        Ok(Self { client, uploads, name: name.to_owned() })
    }
}

#[async_trait]
impl Service for Gcs {
    fn url(&self) -> String {
        format!("gs://{}", self.name)
    }

    fn client(&self) -> &dyn Client {
        &self.client
    }

    async fn unfinished_uploads(&self, path: &Path) -> object_store::Result<Vec<String>> {
        let mut request = self.uploads.request(path)?;
        let credential = self.client.credentials().get_credential().await?;
        let bearer = HeaderValue::try_from(format!("Bearer {}", credential.bearer));
        request.headers_mut().insert(AUTHORIZATION, bearer.map_err(failure)?);
        self.uploads.list(request, path).await
    }
}

/// The source of access tokens.
enum CredentialSource {
    File(String),
    Token(String),
    MetadataServer,
}

impl CredentialSource {
    fn choose(settings: &StoreSettings, endpoint: &str) -> Result<Self, OpenError> {
        let environment = &settings.environment;
        let named = settings.gcs_credentials_path.as_deref();
        if let Some(path) = named.or_else(|| environment.get("GOOGLE_APPLICATION_CREDENTIALS")) {
            return Self::from_file(path);
        }
        if let Some(token) = environment.get("GOOGLE_OAUTH_ACCESS_TOKEN").map(str::trim) {
            if !token.chars().all(|character| character.is_ascii_graphic()) {
                return Err(OpenError::InvalidAccessToken);
            }
            return Ok(Self::Token(token.to_owned()));
        }
        // Only emulators use plain HTTP. They need no token and must not receive the user's or
        // machine's real token.
        if endpoint.starts_with("http://") {
            return Ok(Self::Token("anonymous".to_owned()));
        }
        let gcloud = environment.get("HOME").map(|home| PathBuf::from(home).join(GCLOUD_FILE));
        if let Some(path) = gcloud.filter(|path| path.exists()) {
            return Self::from_file(&path.to_string_lossy());
        }
        if environment.get("NO_GCE_CHECK").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Err(OpenError::NoGoogleCredentials);
        }
        Ok(Self::MetadataServer)
    }

    /// Checks the file first, so that no error quotes its contents.
    fn from_file(path: &str) -> Result<Self, OpenError> {
        if path.trim_start().starts_with('{') {
            return Err(OpenError::InlineCredentials);
        }
        let bytes = std::fs::read(path).map_err(|error| OpenError::UnreadableCredentials {
            path: path.to_owned(),
            source: error,
        })?;
        let file: serde_json::Value = serde_json::from_slice(&bytes).unwrap_or_default();
        match file["type"].as_str() {
            Some("service_account" | "authorized_user") => Ok(Self::File(path.to_owned())),
            _ => Err(OpenError::UnsupportedCredentials { path: path.to_owned() }),
        }
    }
}
