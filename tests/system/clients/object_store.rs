//! Tests the `object-store` crate against a real server.

#[path = "../../../crates/object-store/tests/stores/contract.rs"]
mod contract;

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::time::Duration;

use ottla_object_store::{Credentials, Environment, Secret, StoreError, StoreSettings};

use crate::harness::bucket::{self, Bucket};
use crate::harness::wait::retry_async;

/// Simulates an instance metadata service, which serves a token, the role and the role's
/// credentials for the bucket.
fn serve_role(listener: &TcpListener) {
    let key_id = bucket::KEY_ID;
    let secret = bucket::SECRET;
    let key = format!(
        r#"{{"AccessKeyId":"{key_id}","SecretAccessKey":"{secret}","Token":"","Expiration":"2999-01-01T00:00:00Z"}}"#
    );
    for response in ["token", "role", &key] {
        let (mut stream, _) = listener.accept().expect("a request");
        BufReader::new(&stream).lines().find(|line| line.as_ref().is_ok_and(String::is_empty));
        let head = "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length";
        write!(stream, "{head}: {}\r\n\r\n{response}", response.len()).expect("a client");
    }
}

#[tokio::test]
async fn a_bucket_keeps_the_contract_and_names_what_is_wrong() {
    let Some(mut bucket) = Bucket::start() else { return };
    let store = bucket.store("below/this");
    retry_async(Duration::from_secs(120), async || store.list("", None).await).await;
    contract::check(store.clone(), 3).await;

    let metadata = TcpListener::bind("127.0.0.1:0").expect("a port");
    let service = format!("http://{}", metadata.local_addr().expect("the socket is bound"));
    std::thread::spawn(move || serve_role(&metadata));
    let endpoint = bucket.endpoint();
    let read = async |url: &str, secret: Option<&str>| {
        let variables =
            [("AWS_ENDPOINT_URL", &*endpoint), ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &*service)];
        let mut settings = StoreSettings::new(url, Environment::new(variables));
        settings.credentials = secret.map(|secret| Credentials {
            key_id: bucket::KEY_ID.to_owned(),
            secret: Secret(secret.to_owned()),
            session_token: None,
        });
        settings.open().expect("the config is valid").get("below/this/s").await
    };
    assert_eq!(read("s3://bucket", None).await, Ok("".into()));
    for (url, secret, code) in
        [("s3://absent", bucket::SECRET, "NoSuchBucket"), ("s3://bucket", "wrong", "Signature")]
    {
        let error = read(url, Some(secret)).await.expect_err("the request is rejected");
        assert!(
            matches!(&error, StoreError::Rejected { detail, .. } if detail.starts_with(code)),
            "{error}"
        );
    }
    bucket.server.kill();
    assert!(matches!(store.get("s").await, Err(StoreError::Failed { .. })));
}
