//! Tests for restrictive bucket policies.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use ottla_connect_api::SinkConnector as _;

use super::*;

#[tokio::test]
async fn a_task_starts_without_permission_to_list_a_whole_topic() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        assert!(BufReader::new(&stream).lines().any(|line| line.unwrap().is_empty()));
        let body = "<Error><Code>AccessDenied</Code><Message>Denied</Message></Error>";
        write!(stream, "HTTP/1.1 403 Forbidden\r\nContent-Length: {}\r\n\r\n{body}", body.len())
            .unwrap();
    });
    let properties = properties(&format!(
        "topics=t store.url=http://{address} aws.access.key.id=a aws.secret.access.key=b"
    ));
    let mut task = S3Sink::new(Environment::default()).start(&properties).await.unwrap();
    task.tick().await.unwrap();
    server.join().unwrap();
}
