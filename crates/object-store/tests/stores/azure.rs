//! Tests Azure Blob Storage responses that differ from S3's, including some that Azurite never
//! returns.

use std::sync::{Arc, mpsc};

use bytes::Bytes;
use ottla_object_store::{Environment, ObjectStore, StoreError, StoreSettings, list_all};

use crate::server::{error, serve};

const URL: &str = "abfss://data@account.dfs.core.windows.net/p";

fn container(
    respond: impl Fn(&str) -> (u16, String) + Send + 'static,
) -> (Arc<dyn ObjectStore>, mpsc::Receiver<String>) {
    let environment = Environment::new([("AZURE_STORAGE_SAS_TOKEN", "?sv=1&sig=hush")]);
    let mut settings = StoreSettings::new(URL, environment);
    let (endpoint, requests) = serve(respond);
    settings.endpoint = Some(endpoint);
    (settings.open().expect("valid settings"), requests)
}

/// A page of blobs with their resource types, which are empty in a flat namespace.
fn page(blobs: &[(&str, &str)], marker: &str) -> (u16, String) {
    let mut body = "\u{feff}<EnumerationResults><Blobs>".to_owned();
    for (name, kind) in blobs {
        let kind = if kind.is_empty() {
            String::new()
        } else {
            format!("<ResourceType>{kind}</ResourceType>")
        };
        body.push_str(&format!(
            "<Blob><Name>p/{name}</Name><Properties><Last-Modified>Thu, 01 Jan 1970 00:00:07 GMT</Last-Modified>\
             <Content-Length>3</Content-Length>{kind}</Properties></Blob>"
        ));
    }
    (200, format!("{body}</Blobs><NextMarker>{marker}</NextMarker></EnumerationResults>"))
}

async fn keys(store: &dyn ObjectStore, prefix: &str) -> Vec<String> {
    let objects = list_all(store, prefix).await.expect("listed");
    objects.into_iter().map(|object| object.key).collect()
}

#[tokio::test]
async fn only_an_existing_blob_or_a_failed_condition_proves_that_a_key_is_taken() {
    for (status, code, exists) in [
        (409, "BlobAlreadyExists", true),
        (412, "ConditionNotMet", true),
        (409, "ContainerBeingDeleted", false),
    ] {
        let (store, requests) = container(move |_| error(status, code));
        match store.put_if_absent("a", Bytes::new()).await {
            Err(StoreError::AlreadyExists { .. }) if exists => {}
            Err(StoreError::Failed { .. }) if !exists => {}
            outcome => panic!("{status} {code}: {outcome:?}"),
        }
        assert!(requests.recv().expect("a request").contains("if-none-match: *"));
    }
}

#[tokio::test]
async fn missing_container_and_bad_credentials_are_not_reported_as_not_found() {
    for (status, code, hint) in [
        (404, "ContainerNotFound", "create the container"),
        (403, "AuthenticationFailed", "SAS token"),
        (403, "AuthorizationPermissionMismatch", "Storage Blob Data Contributor"),
    ] {
        let (store, _requests) = container(move |_| error(status, code));
        let listed = store.list("", None).await.map(drop);
        for outcome in [store.get("a").await.map(drop), store.delete("a").await, listed] {
            let Err(StoreError::Rejected { detail, .. }) = outcome else { panic!("{outcome:?}") };
            assert!(detail.starts_with(code) && detail.contains(hint), "{detail}");
            assert!(!detail.contains('\n'), "{detail}");
        }
    }
}

#[tokio::test]
async fn errors_do_not_show_the_sas_token() {
    let (store, requests) = container(|_| (400, "Bad request".to_owned()));
    let listed = store.list("", None).await.map(drop);
    let written = store.put("a", Bytes::new()).await;
    for outcome in [store.get("a").await.map(drop), store.delete("a").await, listed, written] {
        let error = outcome.expect_err("status 400").to_string();
        assert!(!error.contains("hush"), "{error}");
        assert!(requests.recv().expect("a request").contains("sig=hush"));
    }
}

#[tokio::test]
async fn listing_has_the_blob_that_equals_the_prefix_and_continues_past_empty_pages() {
    let (store, _requests) = container(|head| {
        if head.contains("marker=last") {
            page(&[("t2", "")], "")
        } else if head.contains("startFrom=p%2Ft1") {
            page(&[("t1", "")], "last")
        } else {
            page(&[("t", ""), ("t1", "")], "unused")
        }
    });
    assert_eq!(keys(&*store, "t").await, ["t", "t1", "t2"]);
    let first = &store.list("t", None).await.expect("listed")[0];
    assert_eq!((first.bytes, first.modified_ms), (3, 7000));
}

#[tokio::test]
async fn hierarchical_namespace_is_listed_in_the_order_of_bytes_without_directories() {
    let (store, _requests) = container(|head| {
        if head.contains("marker=last") || head.contains("startFrom") {
            page(&[("t-1", "directory"), ("t-1/a", "file")], "")
        } else {
            page(&[("t", "directory"), ("t/a", "file")], "last")
        }
    });
    assert_eq!(keys(&*store, "t").await, ["t-1/a", "t/a"]);
    assert_eq!(store.list("t", Some("t-1/a")).await.expect("listed")[0].key, "t/a");
}
