//! Parses List Blobs responses.

use std::error::Error;
use std::time::UNIX_EPOCH;

use serde::Deserialize;

use crate::Object;
use crate::bucket::service::Listing;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Results {
    blobs: Entries,
    next_marker: Option<String>,
}

#[derive(Deserialize)]
struct Entries {
    #[serde(rename = "Blob", default)]
    blobs: Vec<Blob>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Blob {
    name: String,
    properties: Properties,
}

#[derive(Deserialize)]
struct Properties {
    #[serde(rename = "Last-Modified")]
    last_modified: String,
    #[serde(rename = "Content-Length")]
    bytes: u64,
    /// `file` or `directory`, only in a hierarchical namespace.
    #[serde(rename = "ResourceType")]
    resource_type: Option<String>,
}

/// One page of blobs, without directories.
pub(super) struct Blobs {
    pub listing: Listing,
    pub is_hierarchical: bool,
}

impl Blobs {
    pub(super) fn parse(body: &str) -> Result<Self, Box<dyn Error + Send + Sync>> {
        let results: Results = quick_xml::de::from_str(body.trim_start_matches('\u{feff}'))?;
        let mut objects = Vec::new();
        let mut is_hierarchical = false;
        for Blob { name, properties } in results.blobs.blobs {
            let resource_type = properties.resource_type.unwrap_or_default();
            is_hierarchical |= !resource_type.is_empty();
            if resource_type == "directory" || name.ends_with('/') {
                continue;
            }
            let modified = httpdate::parse_http_date(&properties.last_modified)?;
            let modified_ms = modified.duration_since(UNIX_EPOCH)?.as_millis().try_into()?;
            objects.push(Object { key: name, bytes: properties.bytes, modified_ms });
        }
        let next = results.next_marker.filter(|marker| !marker.is_empty());
        Ok(Self { listing: Listing { objects, next }, is_hierarchical })
    }
}
