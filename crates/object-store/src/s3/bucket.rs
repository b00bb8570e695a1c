//! The operations of a store on a bucket.

use std::ops::Range;
use std::sync::Once;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use hyper::Uri;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::list::{PaginatedListOptions, PaginatedListStore as _};
use object_store::multipart::{MultipartStore as _, PartId};
use object_store::path::Path;
use object_store::{ObjectStore as _, ObjectStoreExt as _, PutMode, RetryConfig};

use super::http::Connections;
use super::{errors, login};
use crate::store::{PAGE_OBJECTS, check_key};
use crate::{Encryption, Object, ObjectStore, Page, StoreError, StoreSettings};

/// Repetitions of a request at once, and the time after which there is none. Longer outages are the caller's.
const RETRIES: usize = 2;
const RETRY_TIME: Duration = Duration::from_secs(10);

pub(crate) struct Bucket {
    pub(super) client: AmazonS3,
    pub(super) connections: Connections,
    /// URL of HTTP for the bucket itself.
    pub(super) address: String,
    pub(super) region: String,
    name: String,
    /// Empty, or with `/` at its end.
    prefix: String,
    warned_of_uploads: Once,
}

impl std::fmt::Debug for Bucket {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.url(""))
    }
}

impl Bucket {
    pub(crate) fn open(name: &str, prefix: &str, settings: &StoreSettings) -> Result<Self, String> {
        let region = settings.effective_region().to_owned();
        for (what, text) in [("bucket", name), ("region", &region)] {
            let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-._".contains(letter);
            if !text.starts_with(char::is_alphanumeric) || !text.chars().all(is_plain) {
                return Err(format!("the name of a {what} has letters, digits, - . and _"));
            }
        }
        Path::parse(prefix).map_err(|error| error.to_string())?;
        let (address, connections) = (address(name, settings)?, Connections::default());
        let retry = RetryConfig {
            max_retries: RETRIES,
            retry_timeout: RETRY_TIME,
            ..RetryConfig::default()
        };
        let builder = AmazonS3Builder::new()
            .with_bucket_name(name)
            .with_region(&region)
            // The library then takes the endpoint as it is, wherever it names the bucket.
            .with_virtual_hosted_style_request(true)
            .with_endpoint(&address)
            .with_allow_http(true)
            .with_disable_bulk_delete(true)
            .with_retry(retry)
            .with_http_connector(connections.clone());
        let builder = encrypted(login::add(builder, settings)?, settings.encryption.as_ref());
        let client = builder.and_then(AmazonS3Builder::build).map_err(|error| error.to_string())?;
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        let (name, warned_of_uploads) = (name.to_owned(), Once::new());
        Ok(Self { client, connections, address, region, name, prefix, warned_of_uploads })
    }

    fn path(&self, key: &str) -> Result<Path, StoreError> {
        check_key(self, key)?;
        let parsed = Path::parse(format!("{}{key}", self.prefix));
        parsed
            .map_err(|error| StoreError::Refused { url: self.url(key), detail: error.to_string() })
    }

    fn ours<T>(&self, key: &str, outcome: object_store::Result<T>) -> Result<T, StoreError> {
        outcome.map_err(|error| errors::of_library(self.url(key), &error))
    }
}

/// URL of HTTP for a bucket.
fn address(bucket: &str, settings: &StoreSettings) -> Result<String, String> {
    let region = settings.effective_region();
    let domain = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
    let amazon = format!("https://s3.{region}.{domain}");
    let (endpoint, is_in_host) = match settings.effective_endpoint() {
        Some(endpoint) => (endpoint.trim(), settings.is_bucket_in_host),
        // Amazon's certificate is not for names with further dots.
        None => (amazon.as_str(), !bucket.contains('.')),
    };
    let (scheme, rest) = endpoint.split_once("://").unwrap_or(("https", endpoint));
    let rest = rest.trim_end_matches('/');
    let address = match is_in_host {
        true => format!("{scheme}://{bucket}.{rest}"),
        false => format!("{scheme}://{rest}/{bucket}"),
    };
    let is_plain = matches!(scheme, "http" | "https") && !rest.contains(['@', '?', '#']);
    // The library panics on an address that either parser refuses.
    let is_valid = address.parse::<Uri>().is_ok() && url::Url::parse(&address).is_ok();
    if !is_plain || rest.is_empty() || !is_valid {
        return Err(
            "the endpoint of S3 is http://HOST:PORT or https://HOST, without a login".into()
        );
    }
    Ok(address)
}

fn encrypted(
    builder: AmazonS3Builder,
    encryption: Option<&Encryption>,
) -> object_store::Result<AmazonS3Builder> {
    let kind = "aws_server_side_encryption".parse()?;
    Ok(match encryption {
        None => builder,
        Some(Encryption::Managed) => builder.with_config(kind, "AES256"),
        Some(Encryption::Kms(None)) => builder.with_config(kind, "aws:kms"),
        Some(Encryption::Kms(Some(key_id))) => builder.with_sse_kms_encryption(key_id),
        Some(Encryption::Customer(key)) => builder.with_ssec_encryption(&key.0),
    })
}

fn unless_absent(outcome: Result<(), StoreError>) -> Result<(), StoreError> {
    match outcome {
        Err(StoreError::NotFound { .. }) => Ok(()),
        outcome => outcome,
    }
}

#[async_trait]
impl ObjectStore for Bucket {
    fn url(&self, key: &str) -> String {
        format!("s3://{}/{}{key}", self.name, self.prefix)
    }

    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.ours(key, self.client.put(&self.path(key)?, bytes.into()).await).map(drop)
    }

    async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        let (path, options) = (self.path(key)?, PutMode::Create.into());
        self.ours(key, self.client.put_opts(&path, bytes.into(), options).await).map(drop)
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        let found = self.ours(key, self.client.get(&self.path(key)?).await)?;
        self.ours(key, found.bytes().await)
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, StoreError> {
        self.ours(key, self.client.get_range(&self.path(key)?, range).await)
    }

    async fn size(&self, key: &str) -> Result<u64, StoreError> {
        Ok(self.ours(key, self.client.head(&self.path(key)?).await)?.size)
    }

    async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        Ok(self.list_page(prefix, after).await?.objects)
    }

    async fn list_page(&self, prefix: &str, after: Option<&str>) -> Result<Page, StoreError> {
        let whole = format!("{}{prefix}", self.prefix);
        let mut options = PaginatedListOptions {
            offset: after.map(|after| format!("{}{after}", self.prefix)),
            max_keys: Some(PAGE_OBJECTS),
            ..PaginatedListOptions::default()
        };
        loop {
            let page = self.client.list_paginated(Some(&whole), options.clone()).await;
            let page = self.ours(prefix, page)?;
            let objects = page.result.objects.iter().filter_map(|object| {
                let key = object.location.as_ref().strip_prefix(&self.prefix)?;
                let modified_ms = object.last_modified.timestamp_millis();
                Some(Object { key: key.to_owned(), bytes: object.size, modified_ms })
            });
            // Consoles mark folders by keys that end with `/`, which the library cuts off.
            let is_next =
                |key: &str| key.starts_with(prefix) && after.is_none_or(|last| key > last);
            let objects: Vec<Object> = objects.filter(|object| is_next(&object.key)).collect();
            // A page may be empty and not the last.
            let is_last = page.page_token.is_none();
            if !objects.is_empty() || is_last {
                return Ok(Page { objects, is_last });
            }
            options.page_token = page.page_token;
        }
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        unless_absent(self.ours(key, self.client.delete(&self.path(key)?).await))
    }

    async fn begin_upload(&self, key: &str) -> Result<String, StoreError> {
        self.ours(key, self.client.create_multipart(&self.path(key)?).await)
    }

    async fn put_part(
        &self,
        key: &str,
        upload: &str,
        index: usize,
        bytes: Bytes,
    ) -> Result<String, StoreError> {
        let (path, upload) = (self.path(key)?, upload.to_owned());
        let part = self.client.put_part(&path, &upload, index, bytes.into()).await;
        Ok(self.ours(key, part)?.content_id)
    }

    async fn complete_upload(
        &self,
        key: &str,
        upload: &str,
        tags: &[String],
    ) -> Result<(), StoreError> {
        let (path, upload) = (self.path(key)?, upload.to_owned());
        let parts = tags.iter().map(|tag| PartId { content_id: tag.clone() }).collect();
        self.ours(key, self.client.complete_multipart(&path, &upload, parts).await).map(drop)
    }

    async fn abort_uploads(&self, key: &str) -> Result<(), StoreError> {
        let path = self.path(key)?;
        let listed = self.unfinished_uploads(path.as_ref()).await.map_err(|error| {
            StoreError::Failed { url: self.url(key), detail: errors::detail(&error.to_string()) }
        })?;
        let Some(uploads) = listed else {
            self.warned_of_uploads.call_once(|| {
                tracing::warn!(
                    bucket = self.name,
                    "unfinished uploads cannot be listed, so their parts stay and are billed; allow \
                     s3:ListBucketMultipartUploads, or let a lifecycle rule abort them"
                );
            });
            return Ok(());
        };
        for upload in uploads {
            unless_absent(self.ours(key, self.client.abort_multipart(&path, &upload).await))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Environment;

    #[test]
    fn the_bucket_is_in_the_host_at_amazon_and_in_the_path_elsewhere() {
        let at = |bucket, endpoint: Option<&str>| {
            let environment = Environment::new([("AWS_REGION", "eu-west-1")]);
            let mut settings = StoreSettings::new("", environment);
            settings.endpoint = endpoint.map(str::to_owned);
            address(bucket, &settings).unwrap_or_default()
        };
        assert_eq!(at("a", None), "https://a.s3.eu-west-1.amazonaws.com");
        assert_eq!(at("a.b", None), "https://s3.eu-west-1.amazonaws.com/a.b");
        assert_eq!(at("a", Some("http://127.0.0.1:9000/")), "http://127.0.0.1:9000/a");
        for wrong in ["ftp://host", "http://", "http://a:b@host", "http://a b", "http://host:99999"]
        {
            assert_eq!(at("a", Some(wrong)), "", "{wrong}");
        }
    }
}
