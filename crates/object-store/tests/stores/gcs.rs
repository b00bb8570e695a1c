//! Tests Google Cloud Storage requests and responses that differ from S3's.

use std::sync::{Arc, mpsc};

use bytes::Bytes;
use ottla_object_store::{Environment, ObjectStore, StoreError, StoreSettings};

use crate::server::{error, serve};

fn bucket(
    respond: impl Fn(&str) -> (u16, String) + Send + 'static,
) -> (Arc<dyn ObjectStore>, mpsc::Receiver<String>) {
    let (endpoint, requests) = serve(respond);
    let variables = [("STORAGE_EMULATOR_HOST", &*endpoint), ("GOOGLE_OAUTH_ACCESS_TOKEN", "token")];
    let settings = StoreSettings::new("gs://bucket/p", Environment::new(variables));
    (settings.open().expect("valid settings"), requests)
}

#[tokio::test]
async fn conditional_write_asks_for_generation_zero() {
    let (store, requests) = bucket(|_| error(412, "PreconditionFailed"));
    let outcome = store.put_if_absent("a", Bytes::new()).await;
    assert_eq!(outcome, Err(StoreError::AlreadyExists { url: "gs://bucket/p/a".to_owned() }));
    assert!(requests.recv().expect("a request").contains("x-goog-if-generation-match: 0"));

    let (store, _requests) = bucket(|_| error(409, "Conflict"));
    let outcome = store.put_if_absent("a", Bytes::new()).await;
    assert!(matches!(outcome, Err(StoreError::Failed { .. })), "{outcome:?}");
}

#[tokio::test]
async fn deletion_ignores_a_missing_object_but_not_a_missing_bucket() {
    let (store, _requests) = bucket(|_| error(404, "NoSuchKey"));
    assert_eq!(store.delete("a").await, Ok(()));
    let (store, _requests) = bucket(|_| error(404, "NoSuchBucket"));
    let outcome = store.delete("a").await;
    assert!(matches!(outcome, Err(StoreError::Rejected { .. })), "{outcome:?}");
}

#[tokio::test]
async fn unfinished_uploads_of_one_key_are_aborted() {
    let (store, requests) = bucket(|head| {
        if !head.starts_with("GET") {
            return (204, String::new());
        }
        let upload =
            |key, id| format!("<Upload><Key>{key}</Key><UploadId>{id}</UploadId></Upload>");
        let uploads = upload("p/a", "own") + &upload("p/ab", "other");
        (200, format!("<ListMultipartUploadsResult>{uploads}</ListMultipartUploadsResult>"))
    });
    store.abort_uploads("a").await.expect("aborted");
    let requests: Vec<String> = requests.try_iter().collect();
    assert_eq!(requests.len(), 2, "{requests:?}");
    assert!(requests[0].contains("authorization: Bearer token"), "{requests:?}");
    assert!(requests[1].starts_with("DELETE /bucket/p%2Fa?uploadId=own "), "{requests:?}");
}
