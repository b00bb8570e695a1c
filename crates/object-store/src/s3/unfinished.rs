//! Uploads that nobody has completed. The library has no request that lists them.

use hyper::Request;
use object_store::aws::AwsAuthorizer;
use object_store::client::{HttpRequestBody, HttpService as _};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;

use super::Bucket;
use super::errors::detail;

/// Characters that a signed query has encoded.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

#[derive(Deserialize)]
struct Listing {
    #[serde(rename = "Upload", default)]
    uploads: Vec<Listed>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    key: String,
    upload_id: String,
}

impl Bucket {
    /// Ids of the first thousand uploads of a key of the bucket; `None` if the login may not list them.
    pub(super) async fn unfinished_uploads(
        &self,
        key: &str,
    ) -> Result<Option<Vec<String>>, Box<dyn std::error::Error + Send + Sync>> {
        let uri =
            format!("{}?prefix={}&uploads=", self.address, utf8_percent_encode(key, RESERVED));
        let mut request = Request::get(uri).body(HttpRequestBody::empty())?;
        let credential = self.client.credentials().get_credential().await?;
        AwsAuthorizer::new(&credential, "s3", &self.region).try_authorize(&mut request, None)?;
        let (head, body) = self.connections.call(request).await?.into_parts();
        let text = String::from_utf8_lossy(&body.bytes().await?).into_owned();
        match head.status.as_u16() {
            200 => {}
            403 | 501 => return Ok(None),
            status => return Err(format!("status {status}: {}", detail(&text)).into()),
        }
        let listing: Listing = quick_xml::de::from_str(&text)?;
        let of_key = listing.uploads.into_iter().filter(|upload| upload.key == key);
        Ok(Some(of_key.map(|upload| upload.upload_id).collect()))
    }
}
