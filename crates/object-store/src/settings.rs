//! The place of a store, and the environment that completes it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use crate::ObjectStore;
use crate::folder::Folder;
use crate::s3::Bucket;

/// A text that `Debug` does not show.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[hidden]")
    }
}

/// An access key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    pub key_id: String,
    pub secret: Secret,
    pub session_token: Option<Secret>,
}

/// Encryption by the server.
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

/// The variables of a process that say where S3 is, and how to log in there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Environment(BTreeMap<String, Secret>);

impl Environment {
    /// Keeps those of the variables that count.
    pub fn new<T: AsRef<std::ffi::OsStr>>(variables: impl IntoIterator<Item = (T, T)>) -> Self {
        let counted = variables.into_iter().filter_map(|(name, value)| {
            let (name, value) = (name.as_ref().to_str()?, value.as_ref().to_str()?);
            let counts = (name.starts_with("AWS_") || name == "HOME") && !value.is_empty();
            counts.then(|| (name.to_owned(), Secret(value.to_owned())))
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
    /// `s3://bucket/prefix` or `file:///folder`.
    pub url: String,
    /// A server that is compatible with S3; else `AWS_ENDPOINT_URL_S3`, `AWS_ENDPOINT_URL`, Amazon's.
    pub endpoint: Option<String>,
    /// Else `AWS_REGION`, `AWS_DEFAULT_REGION`, `us-east-1`.
    pub region: Option<String>,
    /// Puts the bucket in front of the endpoint's host, and not of the path. Amazon's endpoints are always asked so,
    /// unless the name of the bucket has a dot.
    pub is_bucket_in_host: bool,
    /// Else those of the variables, the profile file, a web identity, the container, the instance.
    pub credentials: Option<Credentials>,
    pub encryption: Option<Encryption>,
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
            environment,
        }
    }

    /// The endpoint that requests go to; `None` for Amazon's.
    #[must_use]
    pub fn effective_endpoint(&self) -> Option<&str> {
        let variable = |name| self.environment.get(name);
        let named = self.endpoint.as_deref().or_else(|| variable("AWS_ENDPOINT_URL_S3"));
        named.or_else(|| variable("AWS_ENDPOINT_URL"))
    }

    /// The region that requests are signed for.
    #[must_use]
    pub fn effective_region(&self) -> &str {
        let variable = |name| self.environment.get(name);
        let named = self.region.as_deref().or_else(|| variable("AWS_REGION"));
        named.or_else(|| variable("AWS_DEFAULT_REGION")).unwrap_or("us-east-1")
    }

    /// The store. No request is sent.
    ///
    /// # Errors
    /// A sentence about the setting that is wrong.
    pub fn open(&self) -> Result<Arc<dyn ObjectStore>, String> {
        match self.url.split_once("://") {
            Some(("s3" | "s3a", place)) => {
                let (bucket, prefix) = place.split_once('/').unwrap_or((place, ""));
                Ok(Arc::new(Bucket::open(bucket, prefix.trim_matches('/'), self)?))
            }
            Some(("file", path)) if path.starts_with('/') => {
                Ok(Arc::new(Folder::new(PathBuf::from(path).components().collect())))
            }
            _ => Err("the URL of a store is s3://BUCKET/PREFIX or file:///FOLDER".to_owned()),
        }
    }
}
