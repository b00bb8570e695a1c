//! A scripted HTTP server on the loopback interface.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::sync::mpsc;

/// Starts a server that maps each request's headers to a status and body. Returns its endpoint and
/// a channel that receives the headers.
pub fn serve(
    respond: impl Fn(&str) -> (u16, String) + Send + 'static,
) -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let endpoint = format!("http://{}", listener.local_addr().expect("an address"));
    let (sender, requests) = mpsc::channel();
    std::thread::spawn(move || {
        for connection in listener.incoming().map_while(Result::ok) {
            let mut reader = BufReader::new(&connection);
            let lines = reader.by_ref().lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let length = head.iter().find_map(|line| line.strip_prefix("content-length: "));
            let length = length.map_or(0, |length| length.parse().expect("a number"));
            let _ = reader.read_exact(&mut vec![0; length]);
            let head = head.join("\n");
            let (status, body) = respond(&head);
            let _ = sender.send(head);
            let response = format!(
                "HTTP/1.1 {status} Status\r\nContent-Length: {}\r\nETag: \"1\"\r\nConnection: close\r\n\r\n{body}",
                body.len()
            );
            let _ = (&connection).write_all(response.as_bytes());
        }
    });
    (endpoint, requests)
}

/// An error response in the format that all three clouds share.
pub fn error(status: u16, code: &str) -> (u16, String) {
    (status, format!("<Error><Code>{code}</Code><Message>Text.\nRequestId:1</Message></Error>"))
}
