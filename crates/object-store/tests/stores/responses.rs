//! A bucket on a server that gives the same response to every request.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::sync::{Arc, mpsc};

use bytes::Bytes;
use ottla_object_store::{Environment, ObjectStore, StoreError, StoreSettings, list_all};

/// The bucket, and the first line of each request. The requests must have no body.
fn bucket(status: u16, body: &str) -> (Arc<dyn ObjectStore>, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let keys = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret")];
    let mut settings = StoreSettings::new("s3://bucket", Environment::new(keys));
    settings.endpoint = Some(format!("http://{}", listener.local_addr().expect("an address")));
    let response = format!(
        "HTTP/1.1 {status} Status\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    );
    let (sender, requests) = mpsc::channel();
    std::thread::spawn(move || {
        for mut connection in listener.incoming().map_while(Result::ok) {
            let lines = BufReader::new(&connection).lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let _ = sender.send(head.into_iter().next().unwrap_or_default());
            let _ = connection.write_all(response.as_bytes());
        }
    });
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
