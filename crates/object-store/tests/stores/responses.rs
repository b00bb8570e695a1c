//! Tests a bucket against a server that returns the same response to every request.

use std::sync::{Arc, mpsc};

use bytes::Bytes;
use ottla_object_store::{Environment, ObjectStore, StoreError, StoreSettings, list_all};

use crate::server::serve;

/// Returns the bucket and a channel that receives each request's headers.
fn bucket(status: u16, body: &str) -> (Arc<dyn ObjectStore>, mpsc::Receiver<String>) {
    let keys = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret")];
    let mut settings = StoreSettings::new("s3://bucket", Environment::new(keys));
    let body = body.to_owned();
    let (endpoint, requests) = serve(move |_| (status, body.clone()));
    settings.endpoint = Some(endpoint);
    (settings.open().expect("valid settings"), requests)
}

#[tokio::test]
async fn only_a_failed_condition_proves_that_an_object_exists() {
    for (status, code, exists) in [
        (412, "PreconditionFailed", true),
        (304, "NotModified", true),
        (409, "ConditionalRequestConflict", false),
        (409, "OperationAborted", false),
        (409, "", false),
    ] {
        let (store, _requests) = bucket(status, &format!("<Error><Code>{code}</Code></Error>"));
        match store.put_if_absent("a", Bytes::new()).await {
            Err(StoreError::AlreadyExists { .. }) if exists => {}
            Err(StoreError::Failed { .. }) if !exists => {}
            outcome => panic!("{status} {code}: {outcome:?}"),
        }
    }
}

#[tokio::test]
async fn listing_of_one_page_is_one_request() {
    let page = "<ListBucketResult><Contents><Key>a</Key><Size>1</Size>\
                <LastModified>2026-01-01T00:00:00Z</LastModified></Contents></ListBucketResult>";
    let (store, requests) = bucket(200, page);
    assert_eq!(list_all(store.as_ref(), "").await.expect("listed").len(), 1);
    assert_eq!(requests.try_iter().count(), 1);
}
