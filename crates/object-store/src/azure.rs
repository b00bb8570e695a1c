//! The Azure Blob Storage backend.
//!
//! List and delete requests bypass the `object_store` library. Its listing omits a blob whose name
//! equals the prefix, and it deletes only through the batch API, which requires different
//! permissions.

mod container;
mod credentials;
mod listing;

use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use hyper::Method;
use object_store::Result;
use object_store::azure::{AzureAuthorizer, MicrosoftAzure, MicrosoftAzureBuilder};
use object_store::path::Path;

pub(crate) use self::container::Container;
use self::credentials::Access;
use self::listing::Blobs;
use crate::StoreSettings;
use crate::bucket::endpoint::percent_encoded;
use crate::bucket::http::{self, Connections};
use crate::bucket::service::{Client, Listing, Service, retry_config};
use crate::open_error::OpenError;
use crate::store::PAGE_OBJECTS;

/// The largest page that Azure returns.
const PAGE_BLOBS_MAX: usize = 5000;

pub(crate) struct Azure {
    client: MicrosoftAzure,
    connections: Connections,
    container: Container,
    /// The container's HTTP URL.
    address: String,
    /// Set once a listing has shown that the account has a hierarchical namespace.
    is_hierarchical: AtomicBool,
}

impl Azure {
    pub(crate) fn open(authority: &str, settings: &StoreSettings) -> Result<Self, OpenError> {
        let container = Container::parse(authority)?;
        let access = Access::choose(&container, settings)?;
        let address = format!("{}/{}", access.endpoint, container.name);
        let connections = Connections::default();
        let builder = MicrosoftAzureBuilder::new()
            .with_account(&container.account)
            .with_container_name(&container.name)
            .with_allow_http(true)
            .with_retry(retry_config())
            .with_http_connector(connections.clone());
        let client = access.add_to(builder)?.build()?;
        Ok(Self {
            client,
            connections,
            container,
            address,
            is_hierarchical: AtomicBool::new(false),
        })
    }

    async fn send(&self, method: Method, uri: &str) -> Result<(u16, String)> {
        let mut request = http::request(method, uri)?;
        let credential = self.client.credentials().get_credential().await?;
        AzureAuthorizer::new(&credential, &self.container.account).try_authorize(&mut request)?;
        self.connections.send(request).await
    }

    async fn list_blobs(&self, parameters: &[(&str, Option<&str>)], count: usize) -> Result<Blobs> {
        let mut uri = format!("{}?restype=container&comp=list&maxresults={count}", self.address);
        for (name, value) in parameters {
            if let Some(value) = value.filter(|value| !value.is_empty()) {
                uri.push_str(&format!("&{name}={}", percent_encoded(value)));
            }
        }
        match self.send(Method::GET, &uri).await? {
            (200, body) => Blobs::parse(&body).map_err(http::failure),
            (status, body) => Err(http::unexpected(status, &body)),
        }
    }

    /// Fetches all pages and sorts them. A hierarchical namespace sorts `/` before all other
    /// characters, so only a complete listing can be put in byte order.
    async fn list_hierarchy(&self, prefix: &str) -> Result<Listing> {
        let mut objects = Vec::new();
        let mut marker = None;
        loop {
            let parameters = [("prefix", Some(prefix)), ("marker", marker.as_deref())];
            let page = self.list_blobs(&parameters, PAGE_BLOBS_MAX).await?.listing;
            objects.extend(page.objects);
            marker = page.next;
            if marker.is_none() {
                objects.sort_by(|one, other| one.key.cmp(&other.key));
                return Ok(Listing { objects, next: None });
            }
        }
    }
}

#[async_trait]
impl Service for Azure {
    fn url(&self) -> String {
        self.container.url()
    }

    fn client(&self) -> &dyn Client {
        &self.client
    }

    async fn list(
        &self,
        prefix: &str,
        after: Option<&str>,
        token: Option<String>,
    ) -> Result<Listing> {
        if !self.is_hierarchical.load(Ordering::Relaxed) {
            let start = after.filter(|_| token.is_none());
            let parameters =
                [("prefix", Some(prefix)), ("startFrom", start), ("marker", token.as_deref())];
            let blobs = self.list_blobs(&parameters, PAGE_OBJECTS).await?;
            if !blobs.is_hierarchical {
                return Ok(blobs.listing);
            }
            self.is_hierarchical.store(true, Ordering::Relaxed);
        }
        self.list_hierarchy(prefix).await
    }

    async fn delete(&self, path: &Path) -> Result<()> {
        let segments = path.as_ref().split('/').map(|segment| percent_encoded(segment).to_string());
        let uri = format!("{}/{}", self.address, segments.collect::<Vec<_>>().join("/"));
        match self.send(Method::DELETE, &uri).await? {
            (200..300, _) => Ok(()),
            (404, body) if !body.contains("ContainerNotFound") => Ok(()),
            (status, body) => Err(http::unexpected(status, &body)),
        }
    }

    /// Azure cannot abort an upload. It discards uncommitted blocks after a week.
    async fn unfinished_uploads(&self, _: &Path) -> Result<Vec<String>> {
        Ok(Vec::new())
    }
}
