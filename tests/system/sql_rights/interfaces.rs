//! Minimal clients that run a statement to its end through each of the SQL server's interfaces.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddrV4, TcpStream};

use ottla_http_client::{authorization, escaped};
use ottla_registry_client::http::exchange;
use serde_json::json;

use crate::console::browser::{Browser, PASSWORD};
use crate::harness::wait::WAIT_TIMEOUT;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Interface {
    /// `/ksql` and `/query`.
    Http,
    /// `/query-stream`.
    QueryStream,
    WebSocket,
    Postgres,
    Console,
}

#[derive(Clone, Copy)]
pub struct Endpoints {
    pub http: SocketAddrV4,
    pub postgres: SocketAddrV4,
    pub console: SocketAddrV4,
}

/// Everything that a client has received for a statement.
pub struct Response {
    pub is_ok: bool,
    pub text: String,
}

/// A user's session on one interface.
pub struct Client {
    pub interface: Interface,
    endpoints: Endpoints,
    authorization: String,
    postgres: Option<TcpStream>,
    browser: Option<Browser>,
}

impl Interface {
    pub const ALL: [Interface; 5] =
        [Self::Http, Self::QueryStream, Self::WebSocket, Self::Postgres, Self::Console];

    pub fn accepts(self, statement: &str) -> bool {
        match self {
            Self::Http | Self::Postgres => true,
            Self::Console => !is_load(statement),
            Self::QueryStream | Self::WebSocket => is_query(statement),
        }
    }
}

fn is_query(statement: &str) -> bool {
    ["SELECT", "WITH", "SUBSCRIBE", "PRINT"].iter().any(|word| statement.starts_with(word))
}

/// Returns true for `COPY name (id) FROM STDIN`, which is sent to `/inserts-stream` over HTTP.
fn is_load(statement: &str) -> bool {
    statement.starts_with("COPY")
}

impl Response {
    pub fn is_denied(&self) -> bool {
        ["Authorization denied", "you are not authorized"].iter().any(|it| self.text.contains(it))
    }
}

impl Endpoints {
    pub fn connect(self, interface: Interface, user: &str) -> Client {
        let postgres = (interface == Interface::Postgres).then(|| {
            let mut socket = open(self.postgres);
            write_message(&mut socket, b"", format!("\0\x03\0\0user\0{user}\0\0").as_bytes());
            assert_eq!(read_message(&mut socket).0, b'R');
            write_message(&mut socket, b"p", format!("{PASSWORD}\0").as_bytes());
            assert!(read_until_ready(&mut socket).is_ok);
            socket
        });
        let browser = (interface == Interface::Console).then(|| {
            let mut browser = Browser::logged_in(self.console, user);
            let fields = [("service", "sql"), ("user", user), ("password", PASSWORD)];
            browser.post("/queries", "log-in-to-service", &fields).assert_contains("Logged in to");
            browser
        });
        let header = authorization(&format!("{user}:{PASSWORD}"));
        let authorization = header.to_str().expect("Base64 is ASCII").to_owned();
        Client { interface, endpoints: self, authorization, postgres, browser }
    }
}

impl Client {
    pub fn run(&mut self, statement: &str) -> Response {
        if let Some(socket) = &mut self.postgres {
            write_message(socket, b"Q", format!("{statement}\0").as_bytes());
            return read_until_ready(socket);
        }
        if let Some(browser) = &mut self.browser {
            let page =
                browser.post("/queries", "run", &[("statement", statement), ("seconds", "60")]);
            return Response { is_ok: !page.html.contains(r#"role="alert""#), text: page.text() };
        }
        let body = json!({ "ksql": statement, "sql": statement }).to_string();
        match self.interface {
            Interface::WebSocket => self.websocket(&body),
            Interface::QueryStream => self.request("POST", "/query-stream", body),
            _ if is_query(statement) => self.request("POST", "/query", body),
            _ if is_load(statement) => {
                let target = json!({ "target": statement.split(' ').nth(1) });
                self.request("POST", "/inserts-stream", format!("{target}\n{{\"id\":1}}\n"))
            }
            _ => self.request("POST", "/ksql", body),
        }
    }

    pub fn request(&self, method: &str, path: &str, body: String) -> Response {
        let request = hyper::Request::builder().method(method).uri(path);
        let request = request.header("Authorization", &self.authorization);
        let request = request.body(body.into()).expect("a valid request");
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let address = self.endpoints.http.to_string();
        let response =
            runtime.expect("a runtime").block_on(exchange(&address, request, WAIT_TIMEOUT));
        let response = response.expect("the server responds");
        let text = String::from_utf8_lossy(response.body()).into_owned();
        let has_failed = text.contains("\"error_code\"");
        Response { is_ok: response.status().is_success() && !has_failed, text }
    }

    fn websocket(&self, request: &str) -> Response {
        let mut socket = BufReader::new(open(self.endpoints.http));
        let head = format!(
            "GET /ws/query?request={} HTTP/1.1\r\nHost: {}\r\nAuthorization: {}\r\n\
             Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
             Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
            escaped(request),
            self.endpoints.http,
            self.authorization
        );
        socket.get_mut().write_all(head.as_bytes()).expect("the request is sent");
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert!(socket.read_line(&mut head).expect("a response") > 0, "{head}");
        }
        assert!(head.starts_with("HTTP/1.1 101"), "{head}");
        let mut read = |length: usize| {
            let mut bytes = vec![0; length];
            socket.read_exact(&mut bytes).expect("a frame");
            bytes
        };
        let mut text = String::new();
        loop {
            let start = read(2);
            let length = match start[1] {
                126 => read(2).iter().fold(0, |length, byte| length << 8 | usize::from(*byte)),
                length => usize::from(length),
            };
            let content = read(length);
            text += &String::from_utf8_lossy(&content);
            let is_close = start[0] & 0x0f == 8;
            if is_close {
                return Response { is_ok: content.starts_with(&1000_u16.to_be_bytes()), text };
            }
        }
    }
}

pub fn open(address: SocketAddrV4) -> TcpStream {
    let socket = TcpStream::connect(address).expect("the server listens");
    socket.set_read_timeout(Some(WAIT_TIMEOUT)).expect("a timeout");
    socket.set_nodelay(true).expect("a socket");
    socket
}

pub fn write_message(socket: &mut TcpStream, kind: &[u8], content: &[u8]) {
    let length = u32::try_from(content.len() + 4).expect("a short message").to_be_bytes();
    socket.write_all(&[kind, &length, content].concat()).expect("the message is sent");
}

pub fn read_message(socket: &mut TcpStream) -> (u8, Vec<u8>) {
    let mut head = [0; 5];
    socket.read_exact(&mut head).expect("a message");
    let [kind, length @ ..] = head;
    let mut content = vec![0; u32::from_be_bytes(length) as usize - 4];
    socket.read_exact(&mut content).expect("a message");
    (kind, content)
}

/// Reads PostgreSQL's messages up to `ReadyForQuery`, and sends one row if the server asks for rows.
pub fn read_until_ready(socket: &mut TcpStream) -> Response {
    let mut response = Response { is_ok: true, text: String::new() };
    loop {
        let (kind, content) = read_message(socket);
        response.text += &String::from_utf8_lossy(&content);
        match kind {
            b'Z' => return response,
            b'E' => response.is_ok = false,
            b'G' => {
                write_message(socket, b"d", b"1\n");
                write_message(socket, b"c", b"");
            }
            _ => {}
        }
    }
}
