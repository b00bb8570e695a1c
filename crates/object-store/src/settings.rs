//! The place of a store, and the environment that completes it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use crate::ObjectStore;
use crate::azure::{self, Azure};
use crate::bucket::Bucket;
use crate::folder::Folder;
use crate::gcs::Gcs;
use crate::s3::S3;

/// The forms of a store's URL, for messages.
pub const URL_FORMS: &str = "s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, \
    abfss://CONTAINER@ACCOUNT.dfs.core.windows.net/PREFIX or file:///FOLDER";

/// Prefixes and names of the variables that the clouds' clients read.
const VARIABLE_PREFIXES: [&str; 3] = ["AWS_", "AZURE_", "GOOGLE_"];
const VARIABLES: [&str; 4] = ["HOME", "IDENTITY_ENDPOINT", "NO_GCE_CHECK", "STORAGE_EMULATOR_HOST"];

/// A text that `Debug` does not show.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[hidden]")
    }
}

/// An access key for S3.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    pub key_id: String,
    pub secret: Secret,
    pub session_token: Option<Secret>,
}

/// A shared secret of an Azure storage account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AzureLogin {
    /// An account key, in Base64.
    AccountKey(Secret),
    /// A shared access signature, as a query string.
    SasToken(Secret),
}

/// Encryption by the S3 server.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Encryption {
    /// With keys of S3 (`AES256`).
    Managed,
    /// With a key of KMS (`aws:kms`); the account's own if none is named.
    Kms(Option<String>),
    /// With this key, in Base64 (SSE-C).
    Customer(Secret),
}

/// The variables of a process that say where a bucket is, and how to authenticate there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Environment(BTreeMap<String, Secret>);

impl Environment {
    /// Keeps those of the variables that count.
    pub fn new<T: AsRef<std::ffi::OsStr>>(variables: impl IntoIterator<Item = (T, T)>) -> Self {
        let counted = variables.into_iter().filter_map(|(name, value)| {
            let (name, value) = (name.as_ref().to_str()?, value.as_ref().to_str()?);
            let has_prefix = VARIABLE_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
            let is_used = (has_prefix || VARIABLES.contains(&name)) && !value.is_empty();
            is_used.then(|| (name.to_owned(), Secret(value.to_owned())))
        });
        Self(counted.collect())
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.0.as_str())
    }
}

/// Settings of a store. All but the URL are for buckets alone.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreSettings {
    /// One of [`URL_FORMS`].
    pub url: String,
    /// A compatible server, an emulator or a private endpoint; else the one in the cloud's variables, or the public one.
    pub endpoint: Option<String>,
    /// Else `AWS_REGION`, `AWS_DEFAULT_REGION`, `us-east-1`.
    pub region: Option<String>,
    /// Puts the bucket in front of the endpoint's host, and not of the path. Amazon's endpoints are always asked so,
    /// unless the name of the bucket has a dot.
    pub is_bucket_in_host: bool,
    /// Else those of the variables, the profile file, a web identity, the container, the instance.
    pub credentials: Option<Credentials>,
    pub encryption: Option<Encryption>,
    /// Else the secrets in the variables, a service principal, a workload identity, a managed identity.
    pub azure_login: Option<AzureLogin>,
    /// A credentials file for Google Cloud Storage; else the application default credentials.
    pub gcs_credentials_path: Option<String>,
    pub environment: Environment,
}

impl StoreSettings {
    /// The store at a URL, with nothing else set.
    #[must_use]
    pub fn new(url: &str, environment: Environment) -> Self {
        Self {
            url: url.trim().to_owned(),
            endpoint: None,
            region: None,
            is_bucket_in_host: false,
            credentials: None,
            encryption: None,
            azure_login: None,
            gcs_credentials_path: None,
            environment,
        }
    }

    /// The endpoint that requests go to; `None` for the cloud's public one, and for one in Azure's connection string.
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

    /// The region that requests to S3 are signed for.
    #[must_use]
    pub fn effective_region(&self) -> &str {
        let variable = |name| self.environment.get(name);
        let named = self.region.as_deref().or_else(|| variable("AWS_REGION"));
        named.or_else(|| variable("AWS_DEFAULT_REGION")).unwrap_or("us-east-1")
    }

    /// Properties by which Iceberg's clients find the store, if they reach it at `endpoint`. They hold no credentials.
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
                        .insert("s3.path-style-access", (!self.is_bucket_in_host).to_string());
                }
            }
            Some(Kind::Gcs) => properties.extend(endpoint.map(|host| ("gcs.service.host", host))),
            Some(Kind::Azure) => {
                let container = azure::Container::parse(self.authority_and_path().0).ok();
                properties.extend(container.map(|found| ("adls.account-name", found.account)));
            }
            Some(Kind::Folder) | None => {}
        }
        properties
    }

    /// The store. No request is sent.
    ///
    /// # Errors
    /// A sentence about the setting that is wrong.
    pub fn open(&self) -> Result<Arc<dyn ObjectStore>, String> {
        let kind = self.kind().ok_or_else(|| format!("the URL of a store is {URL_FORMS}"))?;
        self.check_settings_apply_to(kind)?;
        let (authority, path) = self.authority_and_path();
        Ok(match kind {
            Kind::S3 => Arc::new(Bucket::new(S3::open(authority, self)?, path)?),
            Kind::Gcs => Arc::new(Bucket::new(Gcs::open(authority, self)?, path)?),
            Kind::Azure => Arc::new(Bucket::new(Azure::open(authority, self)?, path)?),
            Kind::Folder => {
                Arc::new(Folder::new(PathBuf::from(format!("/{path}")).components().collect()))
            }
        })
    }

    fn kind(&self) -> Option<Kind> {
        match self.url.split_once("://")? {
            ("s3" | "s3a", _) => Some(Kind::S3),
            ("gs", _) => Some(Kind::Gcs),
            ("abfss" | "abfs" | "wasbs" | "wasb", _) => Some(Kind::Azure),
            ("file", path) if path.starts_with('/') => Some(Kind::Folder),
            _ => None,
        }
    }

    fn authority_and_path(&self) -> (&str, &str) {
        let rest = self.url.split_once("://").map_or("", |(_, rest)| rest);
        rest.split_once('/').unwrap_or((rest, ""))
    }

    /// Rejects the settings of another cloud, so that nobody relies on an encryption or an identity that is not used.
    fn check_settings_apply_to(&self, kind: Kind) -> Result<(), String> {
        let is_other_cloud = matches!(kind, Kind::Azure | Kind::Gcs);
        if is_other_cloud && self.url.contains('?') {
            return Err("the URL of a store has no query; a SAS token is a separate setting".into());
        }
        let misplaced = [
            (is_other_cloud && self.region.is_some(), "a region", "s3"),
            (is_other_cloud && self.encryption.is_some(), "server-side encryption", "s3"),
            (is_other_cloud && self.credentials.is_some(), "an AWS access key", "s3"),
            (
                kind != Kind::Azure && self.azure_login.is_some(),
                "an account key or SAS token",
                "abfss",
            ),
            (kind != Kind::Gcs && self.gcs_credentials_path.is_some(), "a credentials file", "gs"),
        ];
        match misplaced.into_iter().find(|(is_set, ..)| *is_set) {
            Some((_, setting, scheme)) => {
                Err(format!("{setting} is set, which applies only to {scheme}:// URLs"))
            }
            None => Ok(()),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    S3,
    Azure,
    Gcs,
    Folder,
}
