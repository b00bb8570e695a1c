//! A mock OpenID Connect provider that requires no password but validates everything else strictly.

use std::collections::HashMap;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ottla_http_server::parameters;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::harness::wait::WAIT_TIMEOUT;

pub const CLIENT_ID: &str = "ottla-console";
pub const CLIENT_SECRET: &str = "of:the-console";

/// A key set, and tokens signed with it.
const SIGNED: &str = include_str!("../../../crates/security/fixtures/tokens.json");

type Fields = HashMap<String, String>;

/// The provider, which runs until it is dropped.
pub struct Provider {
    pub address: SocketAddrV4,
    state: Arc<Mutex<State>>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
pub struct State {
    pub requests: usize,
    /// All tokens that the provider has issued.
    pub tokens: Vec<String>,
    /// The parameters of pending logins, by authorization code.
    codes: HashMap<String, Fields>,
    has_stopped: bool,
}

impl Provider {
    pub fn start() -> Provider {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("the socket is bound").port();
        let address = SocketAddrV4::new(Ipv4Addr::LOCALHOST, port);
        let state = Arc::new(Mutex::new(State::default()));
        let shared = Arc::clone(&state);
        let thread = thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let mut state = shared.lock().expect("no thread panicked");
                if state.has_stopped {
                    return;
                }
                // A node may exit in the middle of a request.
                let _ = state.serve(&stream, address);
            }
        });
        Provider { address, state, thread: Some(thread) }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread panicked")
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        if let Ok(mut state) = self.state.lock() {
            state.has_stopped = true;
        }
        let _wakes_it = TcpStream::connect(self.address);
        self.thread.take().map(JoinHandle::join);
    }
}

/// Returns a token for `alice` with issuer `https://issuer.example` and audience `kafka`, signed
/// with a key from `/keys`.
pub fn signed_token() -> String {
    signed()["tokens"]["RS256"].as_str().expect("a token").to_owned()
}

/// Returns an unsigned token that expires in `seconds`.
pub fn unsigned_token(user: &str, seconds: f64) -> String {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("the clock is past the Unix epoch")
        .as_secs_f64();
    let parts = [json!({ "alg": "none" }), json!({ "sub": user, "exp": now + seconds })];
    parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string()) + ".").concat()
}

fn signed() -> Value {
    serde_json::from_str(SIGNED).expect("valid JSON")
}

impl State {
    fn serve(&mut self, mut stream: &TcpStream, address: SocketAddrV4) -> io::Result<()> {
        stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
        let mut reader = BufReader::new(stream);
        let lines = reader.by_ref().lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name));
        let length = header("content-length: ").and_then(|text| text.parse().ok());
        let mut body = String::new();
        reader.take(length.unwrap_or(0)).read_to_string(&mut body)?;
        let target = head.first().and_then(|line| line.split(' ').nth(1)).unwrap_or_default();
        let (path, query) = target.split_once('?').unwrap_or((target, &body));
        let fields: Fields = parameters(query).into_iter().collect();
        self.requests += 1;
        let url = format!("http://{address}");
        let response = match path {
            "/.well-known/openid-configuration" => json!({
                "issuer": url,
                "authorization_endpoint": format!("{url}/authorize?realm=shop"),
                "token_endpoint": format!("{url}/token"),
            }),
            "/keys" => signed()["keys"].take(),
            "/authorize" => self.authorize(fields),
            "/token" => self.grant(header("authorization: Basic "), &fields),
            _ => json!({ "error": "not_found" }),
        };
        let status = if response.get("error").is_some() { "400 Bad Request" } else { "200 OK" };
        let response = response.to_string();
        let length = response.len();
        write!(
            stream,
            "HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{response}"
        )
    }

    /// Logs in the `user` that the test added to the URL, for `seconds`. Responds with the redirect
    /// parameters.
    fn authorize(&mut self, fields: Fields) -> Value {
        let names = ["realm", "response_type", "client_id", "scope", "code_challenge_method"];
        if names.map(|name| fields[name].as_str()) != ["shop", "code", CLIENT_ID, "openid", "S256"]
        {
            return json!({ "error": "invalid_request" });
        }
        let code = format!("code-{}", self.requests);
        let back = json!({ "to": fields["redirect_uri"], "state": fields["state"], "code": code });
        self.codes.insert(code, fields);
        back
    }

    /// Issues a token for an authorization code. Only `alice` can also redeem a refresh token.
    fn grant(&mut self, login: Option<&str>, fields: &Fields) -> Value {
        let expected =
            STANDARD.encode(format!("{CLIENT_ID}:{}", CLIENT_SECRET.replace(':', "%3A")));
        if login != Some(expected.as_str()) {
            return json!({ "error": "invalid_client" });
        }
        let error = |reason| json!({ "error": "invalid_grant", "error_description": reason });
        let (user, seconds) = match fields.get("refresh_token").map(String::as_str) {
            Some("refresh-alice") => ("alice".to_owned(), 600.0),
            Some(other) => return error(format!("{other} is revoked.")),
            None => {
                let Some(login) = self.codes.remove(&fields["code"]) else {
                    return error("The code is unknown.".to_owned());
                };
                let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(&fields["code_verifier"]));
                if challenge != login["code_challenge"]
                    || fields["redirect_uri"] != login["redirect_uri"]
                {
                    return error("The code is of another login.".to_owned());
                }
                (login["user"].clone(), login["seconds"].parse().expect("a number"))
            }
        };
        let tokens = [unsigned_token(&user, seconds), format!("refresh-{user}")];
        self.tokens.extend(tokens.clone());
        json!({ "token_type": "Bearer", "access_token": tokens[0], "refresh_token": tokens[1] })
    }
}
