//! Tests TLS and SASL against an in-memory peer that uses the same server-side code as Ottla's
//! listeners.

mod iam;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ottla_connection::{
    AuthenticationError, Connecting, Connection, ConnectionOptions, Error, Network, Security,
    Stream,
};
use ottla_security::jaas::LoginModule;
use ottla_security::oauth::{Token, TokenError, UnsecuredSettings};
use ottla_security::sasl::{Accounts, Answer, Mechanism, SaslSession, SessionSettings};
use ottla_security::scram::server::Account;
use ottla_security::scram::{ScramCredential, ScramMechanism};
use ottla_tls::ServerTls;
use ottla_wire::api::Request;
use ottla_wire::header::{decode_request_header, encode_response_header};
use ottla_wire::messages::api_versions_response::ApiVersion;
use ottla_wire::messages::{
    ApiVersionsRequest, ApiVersionsResponse, HeartbeatRequest, HeartbeatResponse,
    SaslAuthenticateRequest, SaslHandshakeRequest,
};
use ottla_wire::{ApiKey, ErrorCode, Message, Reader, Writer};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, duplex};
use tokio::net::TcpListener;
use tokio::time::Instant;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tls/fixtures");
const TIMEOUT: Duration = Duration::from_secs(5);

/// A broker that requires TLS, SASL, both or neither.
#[derive(Clone)]
struct Broker {
    tls: Option<ServerTls>,
    sessions: Option<Arc<SessionSettings>>,
    handshakes: Arc<AtomicUsize>,
    started_at: Instant,
}

/// `alice` with the password `secret`.
struct Users;

impl Accounts for Users {
    fn password(&self, user: &str) -> Option<String> {
        (user == "alice").then(|| "secret".to_owned())
    }

    fn scram_credential(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential> {
        let credential = || ScramCredential::from_password(mechanism, "secret", b"salt", 4096);
        (user == "alice").then(credential)
    }

    fn delegation_token(&self, _: ScramMechanism, _: &str) -> Option<Account> {
        None
    }

    fn validate_token(&self, token: &str, now_ms: i64) -> Result<Token, TokenError> {
        let module = format!("{} required;", Mechanism::OAuthBearer.login_module());
        let module = LoginModule::parse(&module).expect("valid");
        UnsecuredSettings::new(&module).expect("valid").validate(token, now_ms)
    }
}

impl Broker {
    fn new(tls: &[(&str, &str)], mechanisms: &[Mechanism], lifetime_ms: i64) -> Self {
        let mechanisms: Vec<_> =
            mechanisms.iter().map(|mechanism| (*mechanism, lifetime_ms)).collect();
        Self {
            tls: (!tls.is_empty()).then(|| ServerTls::load(&settings(tls)).expect("valid")),
            sessions: (!mechanisms.is_empty()).then(|| Arc::new(SessionSettings { mechanisms })),
            handshakes: Arc::default(),
            started_at: Instant::now(),
        }
    }

    async fn serve(self, stream: impl AsyncRead + AsyncWrite + Send + Unpin) {
        match &self.tls {
            Some(tls) => {
                if let Ok(stream) = tls.accept(stream).await {
                    self.respond(stream).await;
                }
            }
            None => self.respond(stream).await,
        }
    }

    /// Returns the broker's time, against which unsecured tokens are validated.
    fn now_ms(&self) -> i64 {
        let since = std::time::UNIX_EPOCH.elapsed().expect("after 1970");
        since.as_millis() as i64 + self.started_at.elapsed().as_millis() as i64
    }

    /// Responds to requests until one is invalid in the current state.
    async fn respond(&self, mut stream: impl AsyncRead + AsyncWrite + Send + Unpin) {
        let mut session = SaslSession::default();
        while let Ok(length) = stream.read_i32().await {
            let mut bytes = vec![0; usize::try_from(length).expect("a length")];
            stream.read_exact(&mut bytes).await.expect("a complete request");
            let Some(response) = self.response(&mut session, bytes) else { return };
            stream.write_all(&response).await.expect("room in the pipe");
            stream.flush().await.expect("room in the pipe");
        }
    }

    fn response(&self, session: &mut SaslSession, bytes: Vec<u8>) -> Option<Vec<u8>> {
        let bytes = bytes.into();
        let mut reader = Reader::new(&bytes);
        let header = decode_request_header(&mut reader).expect("a header").header;
        let version = header.request_api_version;
        let id = header.correlation_id;
        let now_ms = self.now_ms();
        let settings = self.sessions.as_deref();
        match ApiKey::try_from(header.request_api_key).expect("a known API") {
            ApiKey::ApiVersions => Some(frame::<ApiVersionsRequest>(&versions(), version, id)),
            ApiKey::SaslHandshake => {
                self.handshakes.fetch_add(1, Ordering::Relaxed);
                let request = SaslHandshakeRequest::decode(&mut reader, version).expect("valid");
                match session.handshake(settings?, &request, version, "nonce".to_owned(), now_ms) {
                    Answer::Respond(response) | Answer::RespondAndClose(response, _) => {
                        Some(frame::<SaslHandshakeRequest>(&response, version, id))
                    }
                    Answer::Close(_) => None,
                }
            }
            ApiKey::SaslAuthenticate => {
                let request = SaslAuthenticateRequest::decode(&mut reader, version).expect("valid");
                match session.authenticate(settings?, &Users, &request, now_ms) {
                    Answer::Respond(response) | Answer::RespondAndClose(response, _) => {
                        Some(frame::<SaslAuthenticateRequest>(&response, version, id))
                    }
                    Answer::Close(_) => None,
                }
            }
            ApiKey::Heartbeat => {
                let is_expired = session.expires_at_ms().is_some_and(|end| end < now_ms);
                let is_authenticated =
                    settings.is_none() || (session.login().is_some() && !is_expired);
                let response = HeartbeatResponse::default();
                is_authenticated.then(|| frame::<HeartbeatRequest>(&response, version, id))
            }
            other => panic!("{other:?}"),
        }
    }
}

fn versions() -> ApiVersionsResponse {
    let range = |api: ApiKey, max_version| ApiVersion {
        api_key: api.number(),
        max_version,
        ..ApiVersion::default()
    };
    let api_keys = vec![
        range(ApiKey::Heartbeat, 4),
        range(ApiKey::SaslHandshake, 1),
        range(ApiKey::SaslAuthenticate, 2),
    ];
    ApiVersionsResponse { api_keys, ..ApiVersionsResponse::default() }
}

fn frame<R: Request>(response: &R::Response, version: i16, id: i32) -> Vec<u8> {
    let mut header = Writer::contiguous(64);
    encode_response_header(&mut header, R::API_KEY, version, id).expect("a header");
    let parts = [header.into_bytes(), response.encode_to_bytes(version).expect("a response")];
    let length = u32::try_from(parts[0].len() + parts[1].len()).expect("the length fits in a u32");
    [&length.to_be_bytes()[..], &parts[0], &parts[1]].concat()
}

impl Network for Broker {
    fn connect<'a>(&'a self, _: &'a str, _: &'a ConnectionOptions) -> Connecting<'a> {
        let (ours, theirs) = duplex(1 << 16);
        tokio::spawn(self.clone().serve(theirs));
        let (incoming, outgoing) = tokio::io::split(ours);
        let stream = Stream { incoming: Box::new(incoming), outgoing: Box::new(outgoing) };
        Box::pin(std::future::ready(Ok(stream)))
    }
}

fn settings<'a>(pairs: &'a [(&str, &str)]) -> impl Fn(&str) -> Option<String> + 'a {
    move |key: &str| {
        pairs.iter().find(|(known, _)| *known == key).map(|(_, value)| (*value).to_owned())
    }
}

fn options(pairs: &[(&str, &str)]) -> ConnectionOptions {
    let security = Security::from_settings(&settings(pairs)).expect("valid settings");
    ConnectionOptions { security, ..ConnectionOptions::default() }
}

async fn heartbeat(connection: &Connection) -> Result<HeartbeatResponse, Error> {
    connection.call(&HeartbeatRequest::default(), 4, TIMEOUT).await
}

/// Connects and sends one request.
async fn connect_and_send(
    broker: &Broker,
    pairs: &[(&str, &str)],
) -> Result<(), AuthenticationError> {
    let connected = async {
        let connection = Connection::open(broker, "localhost:9092", &options(pairs)).await?;
        heartbeat(&connection).await
    };
    match connected.await {
        Ok(_) => Ok(()),
        Err(error) => Err(error.authentication().unwrap_or_else(|| panic!("{error}")).clone()),
    }
}

fn by_password(mechanism: Mechanism, password: &str) -> String {
    let module = mechanism.login_module();
    format!(r#"{module} required username="alice" password="{password}";"#)
}

const SASL: (&str, &str) = ("security.protocol", "SASL_PLAINTEXT");

#[tokio::test]
async fn every_mechanism_authenticates_or_reports_the_failure() {
    let scram = ScramMechanism::ALL.map(Mechanism::Scram);
    let mechanisms = [Mechanism::Plain, scram[0], scram[1]];
    let broker = Broker::new(&[], &mechanisms, 0);
    for mechanism in mechanisms {
        for password in ["secret", "wrong"] {
            let jaas = by_password(mechanism, password);
            let pairs = [SASL, ("sasl.mechanism", mechanism.name()), ("sasl.jaas.config", &jaas)];
            let result = connect_and_send(&broker, &pairs).await;
            if password == "secret" {
                assert_eq!(result, Ok(()), "{mechanism}");
                continue;
            }
            let Err(AuthenticationError::Sasl { code, message }) = result else {
                panic!("{mechanism}: {result:?}")
            };
            assert_eq!(code, ErrorCode::SaslAuthenticationFailed);
            assert!(message.starts_with("Authentication failed"), "{message}");
        }
    }
    let jaas = format!(
        r#"{} required unsecuredLoginStringClaim_sub="alice";"#,
        Mechanism::OAuthBearer.login_module()
    );
    let pairs = [SASL, ("sasl.mechanism", "OAUTHBEARER"), ("sasl.jaas.config", &jaas)];
    let expected = "Client SASL mechanism 'OAUTHBEARER' not enabled in the server, enabled mechanisms are \
                    [PLAIN, SCRAM-SHA-256, SCRAM-SHA-512]";
    assert_eq!(
        connect_and_send(&broker, &pairs)
            .await
            .expect_err("the mechanism is not enabled")
            .to_string(),
        expected
    );
    assert_eq!(
        connect_and_send(&Broker::new(&[], &[Mechanism::OAuthBearer], 0), &pairs).await,
        Ok(())
    );
}

#[tokio::test]
async fn sasl_works_over_tls_and_failures_are_reported() {
    let server = format!("{FIXTURES}/server.pem");
    let client = format!("{FIXTURES}/client.pem");
    let root = format!("{FIXTURES}/root.pem");
    let server_settings = [
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", server.as_str()),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", &root),
        ("ssl.client.auth", "required"),
    ];
    let broker = Broker::new(&server_settings, &[Mechanism::Plain], 0);
    let jaas = by_password(Mechanism::Plain, "secret");
    let all = [
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", root.as_str()),
        ("security.protocol", "SASL_SSL"),
        ("sasl.mechanism", "PLAIN"),
        ("sasl.jaas.config", &jaas),
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", &client),
    ];
    assert_eq!(connect_and_send(&broker, &all).await, Ok(()));
    let error = connect_and_send(&broker, &all[..5]).await.expect_err("no certificate").to_string();
    let expected =
        "SSL handshake with localhost:9092 failed: Received fatal alert: certificate_required";
    assert!(error.starts_with(expected), "{error}");
    let error = connect_and_send(&broker, &all[2..])
        .await
        .expect_err("the server's certificate is not trusted")
        .to_string();
    assert!(error.contains("was not issued by a trusted authority"), "{error}");
}

#[tokio::test]
async fn plaintext_client_reports_that_the_peer_expects_tls() {
    let server = format!("{FIXTURES}/server.pem");
    let pairs = [("ssl.keystore.type", "PEM"), ("ssl.keystore.location", server.as_str())];
    let broker = Broker::new(&pairs, &[], 0);
    let opened = Connection::open(&broker, "localhost:9092", &ConnectionOptions::default()).await;
    let error = opened.expect_err("TLS");
    let rejection =
        error.authentication().expect("a non-retriable authentication error").to_string();
    assert!(rejection.contains("it expects TLS"), "{rejection}");
}

#[tokio::test(start_paused = true)]
async fn sessions_are_renewed_before_they_end() {
    let broker = Broker::new(&[], &[Mechanism::Plain], 10_000);
    let jaas = by_password(Mechanism::Plain, "secret");
    let options = options(&[SASL, ("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", &jaas)]);
    let connection = Connection::open(&broker, "localhost:9092", &options).await.expect("open");
    for _ in 0..100 {
        // Some requests are in flight when re-authentication starts.
        let (first, second) = tokio::join!(heartbeat(&connection), heartbeat(&connection));
        first.and(second).expect("a session");
        tokio::time::advance(Duration::from_millis(1_000)).await;
    }
    // Over 100 seconds, the client re-authenticates every 9 or 10 seconds.
    let handshakes = broker.handshakes.load(Ordering::Relaxed);
    assert!((10..=13).contains(&handshakes), "{handshakes}");
    // The first request after the session has expired re-authenticates.
    tokio::time::advance(Duration::from_secs(60)).await;
    heartbeat(&connection).await.expect("a new session");
}

/// Serves `responses` over HTTP, one per connection, and returns the requests received.
async fn issuer(responses: Vec<String>) -> (String, tokio::task::JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}/token", listener.local_addr().expect("an address"));
    let served = tokio::spawn(async move {
        let mut requests = Vec::new();
        for response in responses {
            let (mut stream, _) = listener.accept().await.expect("a client");
            let mut request = Vec::new();
            while !request.ends_with(b"grant_type=client_credentials&scope=kafka") {
                assert_ne!(stream.read_buf(&mut request).await.expect("a request"), 0);
            }
            requests.push(String::from_utf8(request).expect("text"));
            stream.write_all(response.as_bytes()).await.expect("a client");
        }
        requests
    });
    (url, served)
}

fn http(status: &str, body: &str) -> String {
    format!(
        "HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
}

#[tokio::test]
async fn tokens_are_fetched_from_the_issuer_and_cached() {
    let module = Mechanism::OAuthBearer.login_module();
    let unsecured = format!(r#"{module} required unsecuredLoginStringClaim_sub="alice";"#);
    let unsecured = LoginModule::parse(&unsecured).expect("valid");
    let now_ms = std::time::UNIX_EPOCH.elapsed().expect("after 1970").as_millis() as i64;
    let token = ottla_security::oauth::unsecured::create_token(&unsecured, now_ms).expect("valid");
    let token = format!(r#"{{"access_token":"{token}"}}"#);
    let responses = vec![http("503 Service Unavailable", "busy"), http("200 OK", &token)];
    let (url, served) = issuer(responses).await;

    let jaas = format!(r#"{module} required clientId="id" clientSecret="hush" scope="kafka";"#);
    let pairs = [
        SASL,
        ("sasl.mechanism", "OAUTHBEARER"),
        ("sasl.jaas.config", jaas.as_str()),
        ("sasl.oauthbearer.token.endpoint.url", &url),
    ];
    let options = options(&pairs);
    let broker = Broker::new(&[], &[Mechanism::OAuthBearer], 0);
    for _ in 0..3 {
        let connection = Connection::open(&broker, "localhost:9092", &options).await.expect("open");
        heartbeat(&connection).await.expect("a login");
    }
    let requests = served.await.expect("two requests");
    assert_eq!(requests.len(), 2);
    assert!(requests[1].to_lowercase().contains("authorization: basic awq6ahvzaa=="));

    let (url, _served) =
        issuer(vec![http("401 Unauthorized", r#"{"error":"invalid_client"}"#)]).await;
    let pairs = [&pairs[..3], &[("sasl.oauthbearer.token.endpoint.url", url.as_str())]].concat();
    let error =
        connect_and_send(&broker, &pairs).await.expect_err("permanently rejected").to_string();
    assert!(error.contains("invalid_client") && !error.contains("hush"), "{error}");
}

#[tokio::test]
async fn tokens_are_requested_only_from_allowed_urls() {
    let pairs = [
        SASL,
        ("sasl.mechanism", "OAUTHBEARER"),
        ("sasl.jaas.config", "a.B required clientId=\"id\" clientSecret=\"hush\";"),
        ("sasl.oauthbearer.token.endpoint.url", "file:/absent/token"),
        (
            "org.apache.kafka.sasl.oauthbearer.allowed.urls",
            "http://a.invalid/token, http://b.invalid/token",
        ),
    ];
    let error = Security::from_settings(&settings(&pairs)).expect_err("not allowed").to_string();
    assert!(error.contains("is not allowed"), "{error}");
}
