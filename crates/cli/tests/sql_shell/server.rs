//! A SQL server that sends prepared responses.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::thread;

/// Starts a server that gives these responses in order, and returns a shell that connects to it.
pub fn shell(responses: &[(u16, &str)]) -> Command {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("the socket is bound"));
    let responses: Vec<_> = responses.iter().map(|(status, body)| http(*status, body)).collect();
    thread::spawn(move || {
        for (response, stream) in responses.iter().zip(listener.incoming()) {
            let mut stream = BufReader::new(stream.expect("a connection"));
            skip_request(&mut stream);
            // The shell may stop reading early.
            let _ = stream.get_mut().write_all(response.as_bytes());
        }
    });
    let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
    command.args(["sql", &url]).stdin(Stdio::null());
    command
}

fn http(status: u16, body: &str) -> String {
    let length = body.len();
    format!("HTTP/1.1 {status} \r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}")
}

fn skip_request(stream: &mut BufReader<TcpStream>) {
    let mut length = 0;
    for line in stream.by_ref().lines() {
        let line = line.expect("a header").to_ascii_lowercase();
        if line.is_empty() {
            break;
        }
        if let Some(value) = line.strip_prefix("content-length:") {
            length = value.trim().parse().expect("a length");
        }
    }
    stream.read_exact(&mut vec![0; length]).expect("a body");
}
