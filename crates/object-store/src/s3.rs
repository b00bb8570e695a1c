//! The backend for S3 and S3-compatible servers.

mod credentials;

use async_trait::async_trait;
use object_store::aws::{AmazonS3, AmazonS3Builder, AwsAuthorizer};
use object_store::path::Path;

use crate::bucket::endpoint::{self, check_name};
use crate::bucket::http::Connections;
use crate::bucket::service::{Client, Service, retry_config};
use crate::bucket::unfinished::UnfinishedUploads;
use crate::open_error::OpenError;
use crate::{Encryption, StoreSettings};

pub(crate) struct S3 {
    client: AmazonS3,
    uploads: UnfinishedUploads,
    name: String,
    region: String,
}

impl S3 {
    pub(crate) fn open(name: &str, settings: &StoreSettings) -> Result<Self, OpenError> {
        let region = settings.effective_region().to_owned();
        check_name("bucket", name)?;
        check_name("region", &region)?;
        let address = address(name, settings)?;
        let connections = Connections::default();
        let builder = AmazonS3Builder::new()
            .with_bucket_name(name)
            .with_region(&region)
            // This makes the library use the endpoint unchanged, whether the bucket is in its host
            // or its path.
            .with_virtual_hosted_style_request(true)
            .with_endpoint(&address)
            .with_allow_http(true)
            .with_disable_bulk_delete(true)
            .with_retry(retry_config())
            .with_http_connector(connections.clone());
        let builder = encrypted(credentials::add(builder, settings)?, settings.encryption.as_ref());
        let client = builder.and_then(AmazonS3Builder::build)?;
        let uploads = UnfinishedUploads::new(connections, address, "s3:ListBucketMultipartUploads");
        Ok(Self { client, uploads, name: name.to_owned(), region })
    }
}

#[async_trait]
impl Service for S3 {
    fn url(&self) -> String {
        format!("s3://{}", self.name)
    }

    fn client(&self) -> &dyn Client {
        &self.client
    }

    async fn unfinished_uploads(&self, path: &Path) -> object_store::Result<Vec<String>> {
        let mut request = self.uploads.request(path)?;
        let credential = self.client.credentials().get_credential().await?;
        AwsAuthorizer::new(&credential, "s3", &self.region).try_authorize(&mut request, None)?;
        self.uploads.list(request, path).await
    }
}

/// Returns a bucket's HTTP URL.
fn address(bucket: &str, settings: &StoreSettings) -> Result<String, OpenError> {
    let region = settings.effective_region();
    let domain = ottla_aws::domain(region);
    let amazon = format!("https://s3.{region}.{domain}");
    let (endpoint, is_virtual_hosted) = match settings.effective_endpoint() {
        Some(endpoint) => (endpoint.trim(), settings.is_virtual_hosted),
        // Amazon's wildcard certificate does not cover bucket names that contain dots.
        None => (amazon.as_str(), !bucket.contains('.')),
    };
    let (scheme, rest) = endpoint.split_once("://").unwrap_or(("https", endpoint));
    let rest = rest.trim_end_matches('/');
    let address = if is_virtual_hosted {
        format!("{scheme}://{bucket}.{rest}")
    } else {
        format!("{scheme}://{rest}/{bucket}")
    };
    endpoint::parse("S3", endpoint)?;
    endpoint::parse("S3", &address)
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
