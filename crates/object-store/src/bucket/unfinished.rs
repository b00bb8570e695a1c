//! Lists incomplete multipart uploads in S3 and Google Cloud Storage, which the library cannot do.

use std::sync::Once;

use hyper::Method;
use object_store::client::HttpRequest;
use object_store::path::Path;
use serde::Deserialize;

use super::endpoint::percent_encoded;
use super::http::{self, Connections};

#[derive(Deserialize)]
struct Listing {
    #[serde(rename = "Upload", default)]
    uploads: Vec<ListedUpload>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListedUpload {
    key: String,
    upload_id: String,
}

/// Lists a bucket's incomplete uploads.
pub(crate) struct UnfinishedUploads {
    connections: Connections,
    /// The bucket's HTTP URL.
    address: String,
    /// Name of the permission that the listing needs.
    permission: &'static str,
    warned: Once,
}

impl UnfinishedUploads {
    pub(crate) fn new(connections: Connections, address: String, permission: &'static str) -> Self {
        Self { connections, address, permission, warned: Once::new() }
    }

    /// Builds the request for [`Self::list`]. The caller must authorize it.
    pub(crate) fn request(&self, path: &Path) -> object_store::Result<HttpRequest> {
        let uri = format!("{}?prefix={}&uploads=", self.address, percent_encoded(path.as_ref()));
        http::request(Method::GET, &uri)
    }

    /// Returns the IDs of up to 1,000 uploads for a key. If listing is not permitted, warns once
    /// and returns an empty list.
    pub(crate) async fn list(
        &self,
        request: HttpRequest,
        path: &Path,
    ) -> object_store::Result<Vec<String>> {
        let (status, body) = self.connections.send(request).await?;
        match status {
            200 => {}
            403 | 501 => {
                self.warned.call_once(|| {
                    tracing::warn!(
                        bucket = self.address,
                        "unfinished uploads cannot be listed, so their parts will remain and \
                         incur storage charges; grant {}, or add a lifecycle rule that aborts \
                         them",
                        self.permission
                    );
                });
                return Ok(Vec::new());
            }
            _ => return Err(http::unexpected(status, &body)),
        }
        let listing: Listing = quick_xml::de::from_str(&body).map_err(http::failure)?;
        let key_uploads = listing.uploads.into_iter().filter(|upload| upload.key == path.as_ref());
        Ok(key_uploads.map(|upload| upload.upload_id).collect())
    }
}
