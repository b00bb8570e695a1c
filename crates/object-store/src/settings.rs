//! The object storage location and the environment variables that supplement it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use ottla_aws::{Credentials, Secret};

use crate::ObjectStore;
use crate::azure::{self, Azure};
use crate::bucket::Bucket;
use crate::gcs::Gcs;
use crate::local_directory::LocalDirectory;
use crate::open_error::OpenError;
use crate::s3::S3;

/// The supported URL formats, for use in messages.
pub const URL_FORMS: &str = "s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, \
    abfss://CONTAINER@ACCOUNT.dfs.core.windows.net/PREFIX or file:///FOLDER";

/// Prefixes and names of the environment variables that cloud clients read.
const VARIABLE_PREFIXES: [&str; 3] = ["AWS_", "AZURE_", "GOOGLE_"];
const VARIABLES: [&str; 4] = ["HOME", "IDENTITY_ENDPOINT", "NO_GCE_CHECK", "STORAGE_EMULATOR_HOST"];

/// A shared secret for an Azure storage account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AzureCredentials {
    /// An account key, in Base64.
    AccountKey(Secret),
    /// A shared access signature, as a query string.
    SasToken(Secret),
}

/// S3 server-side encryption.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Encryption {
    /// S3-managed keys (`AES256`).
    Managed,
    /// A KMS key (`aws:kms`). `None` selects the account's AWS managed key.
    Kms(Option<String>),
    /// A customer-provided key, in Base64 (SSE-C).
    Customer(Secret),
}

/// The environment variables that specify a bucket's location and credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Environment(BTreeMap<String, Secret>);

impl Environment {
    /// Collects the relevant variables and ignores the rest.
    pub fn new<T: AsRef<std::ffi::OsStr>>(variables: impl IntoIterator<Item = (T, T)>) -> Self {
        let relevant = variables.into_iter().filter_map(|(name, value)| {
            let name = name.as_ref().to_str()?;
            let value = value.as_ref().to_str()?;
            let has_prefix = VARIABLE_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
            let is_used = (has_prefix || VARIABLES.contains(&name)) && !value.is_empty();
            is_used.then(|| (name.to_owned(), Secret(value.to_owned())))
        });
        Self(relevant.collect())
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.0.as_str())
    }
}

/// Object storage settings. All except the URL apply only to cloud buckets.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreSettings {
    /// One of [`URL_FORMS`].
    pub url: String,
    /// A compatible server, emulator or private endpoint. Defaults to the provider's environment
    /// variables, then its public endpoint.
    pub endpoint: Option<String>,
    /// Defaults to `AWS_REGION`, then `AWS_DEFAULT_REGION`, then `us-east-1`.
    pub region: Option<String>,
    /// Uses virtual-hosted-style rather than path-style requests. Amazon's endpoints always use
    /// that style unless the bucket name contains a dot.
    pub is_virtual_hosted: bool,
    /// Defaults to credentials from the environment, the profile file, a web identity, the
    /// container or the instance, in that order.
    pub credentials: Option<Credentials>,
    pub encryption: Option<Encryption>,
    /// Defaults to secrets from the environment, a service principal, a workload identity or a
    /// managed identity.
    pub azure_credentials: Option<AzureCredentials>,
    /// A Google Cloud Storage credentials file. Defaults to the application default credentials.
    pub gcs_credentials_path: Option<String>,
    pub environment: Environment,
}

impl StoreSettings {
    /// Creates default settings for a URL.
    #[must_use]
    pub fn new(url: &str, environment: Environment) -> Self {
        Self {
            url: url.trim().to_owned(),
            endpoint: None,
            region: None,
            is_virtual_hosted: false,
            credentials: None,
            encryption: None,
            azure_credentials: None,
            gcs_credentials_path: None,
            environment,
        }
    }

    /// Returns the custom endpoint, or `None` if the provider's public endpoint or the endpoint in
    /// Azure's connection string applies.
    #[must_use]
    pub fn effective_endpoint(&self) -> Option<&str> {
        let variables: &[&str] = match self.kind() {
            Some(Kind::Gcs) => &["STORAGE_EMULATOR_HOST"],
            Some(Kind::Azure) => &[],
            _ => &["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"],
        };
        let in_variables = || variables.iter().find_map(|name| self.environment.get(name));
        self.endpoint.as_deref().or_else(in_variables)
    }

    /// Returns the region used to sign S3 requests.
    #[must_use]
    pub fn effective_region(&self) -> &str {
        let variable = |name| self.environment.get(name);
        let named = self.region.as_deref().or_else(|| variable("AWS_REGION"));
        named.or_else(|| variable("AWS_DEFAULT_REGION")).unwrap_or("us-east-1")
    }

    /// Returns the properties that Iceberg clients need to reach the bucket at `endpoint`. They
    /// contain no credentials.
    #[must_use]
    pub fn iceberg_properties(&self, endpoint: Option<&str>) -> BTreeMap<&'static str, String> {
        let endpoint = endpoint.map(|endpoint| {
            let scheme = if endpoint.contains("://") { "" } else { "https://" };
            format!("{scheme}{endpoint}")
        });
        let mut properties = BTreeMap::new();
        match self.kind() {
            Some(Kind::S3) => {
                properties.insert("client.region", self.effective_region().to_owned());
                properties.insert("s3.region", self.effective_region().to_owned());
                if let Some(endpoint) = endpoint {
                    properties.insert("s3.endpoint", endpoint);
                    properties
                        .insert("s3.path-style-access", (!self.is_virtual_hosted).to_string());
                }
            }
            Some(Kind::Gcs) => properties.extend(endpoint.map(|host| ("gcs.service.host", host))),
            Some(Kind::Azure) => {
                let container = azure::Container::parse(self.authority_and_path().0).ok();
                properties.extend(container.map(|found| ("adls.account-name", found.account)));
            }
            Some(Kind::LocalDirectory) | None => {}
        }
        properties
    }

    /// Opens the object store without sending any request.
    ///
    /// # Errors
    /// Returns a message that describes the invalid setting.
    pub fn open(&self) -> Result<Arc<dyn ObjectStore>, OpenError> {
        let kind = self.kind().ok_or(OpenError::UnknownScheme)?;
        self.check_settings_apply_to(kind)?;
        let (authority, path) = self.authority_and_path();
        Ok(match kind {
            Kind::S3 => Arc::new(Bucket::new(S3::open(authority, self)?, path)?),
            Kind::Gcs => Arc::new(Bucket::new(Gcs::open(authority, self)?, path)?),
            Kind::Azure => Arc::new(Bucket::new(Azure::open(authority, self)?, path)?),
            Kind::LocalDirectory => Arc::new(LocalDirectory::new(
                PathBuf::from(format!("/{path}")).components().collect(),
            )),
        })
    }

    fn kind(&self) -> Option<Kind> {
        match self.url.split_once("://")? {
            ("s3" | "s3a", _) => Some(Kind::S3),
            ("gs", _) => Some(Kind::Gcs),
            ("abfss" | "abfs" | "wasbs" | "wasb", _) => Some(Kind::Azure),
            ("file", path) if path.starts_with('/') => Some(Kind::LocalDirectory),
            _ => None,
        }
    }

    fn authority_and_path(&self) -> (&str, &str) {
        let rest = self.url.split_once("://").map_or("", |(_, rest)| rest);
        rest.split_once('/').unwrap_or((rest, ""))
    }

    /// Rejects settings meant for a different provider, so that users do not rely on encryption or
    /// credentials that are ignored.
    fn check_settings_apply_to(&self, kind: Kind) -> Result<(), OpenError> {
        let is_other_cloud = matches!(kind, Kind::Azure | Kind::Gcs);
        if is_other_cloud && self.url.contains('?') {
            return Err(OpenError::QueryString);
        }
        let misplaced = [
            (is_other_cloud && self.region.is_some(), "a region", "s3"),
            (is_other_cloud && self.encryption.is_some(), "server-side encryption", "s3"),
            (is_other_cloud && self.credentials.is_some(), "an AWS access key", "s3"),
            (
                kind != Kind::Azure && self.azure_credentials.is_some(),
                "an account key or SAS token",
                "abfss",
            ),
            (kind != Kind::Gcs && self.gcs_credentials_path.is_some(), "a credentials file", "gs"),
        ];
        match misplaced.into_iter().find(|(is_set, ..)| *is_set) {
            Some((_, setting, scheme)) => Err(OpenError::MisplacedSetting { setting, scheme }),
            None => Ok(()),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    S3,
    Azure,
    Gcs,
    LocalDirectory,
}
