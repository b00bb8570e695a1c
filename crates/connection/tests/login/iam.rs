//! Tests Amazon MSK's IAM login against a mock broker on the loopback interface. The client reads
//! the process's environment, so each test runs in a child process with fictitious credentials.

use std::io::Write as _;
use std::net::SocketAddr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ottla_wire::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::*;

const FILE: &str = "AWS_SHARED_CREDENTIALS_FILE";
const BROKER: &str = "b-1.orders.a1.c2.kafka.eu-west-1.amazonaws.com:9098";
const MODULE: &str = "software.amazon.msk.auth.iam.IAMLoginModule";
const HANDLER: &str = "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler";
const IAM: (&str, &str) = ("sasl.mechanism", "AWS_MSK_IAM");
const OAUTH: (&str, &str) = ("sasl.mechanism", "OAUTHBEARER");

/// Runs `test` with an access key in the environment.
fn isolated(default_region: &str, test: impl Future<Output = ()>) {
    let variables = [
        ("AWS_ACCESS_KEY_ID", "VARIABLE"),
        ("AWS_SECRET_ACCESS_KEY", "hush-key"),
        ("AWS_SESSION_TOKEN", "hush-session"),
        ("AWS_REGION", default_region),
    ];
    with_variables(&variables, test);
}

/// Runs `test` in a child process that repeats the calling test.
fn with_variables(variables: &[(&str, &str)], test: impl Future<Output = ()>) {
    const MARKER: &str = "OTTLA_IAM_TEST";
    if std::env::var_os(MARKER).is_some() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        return runtime.expect("a runtime").block_on(test);
    }
    let file = tempfile::NamedTempFile::new().expect("a file");
    let output = std::process::Command::new(std::env::current_exe().expect("a path"))
        .args(["--exact", std::thread::current().name().expect("the test's name")])
        .env_clear()
        .env(MARKER, "1")
        .env(FILE, file.path())
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .envs(variables.iter().copied())
        .output()
        .expect("the test starts");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("ok. 1 passed"), "{report}");
}

/// A broker that records every token, and accepts all keys but one. All host names lead to it.
struct Msk {
    address: SocketAddr,
    urls: UnboundedReceiver<String>,
}

impl Msk {
    async fn start() -> Self {
        let key = format!("{FIXTURES}/server.pem");
        let pairs = [("ssl.keystore.type", "PEM"), ("ssl.keystore.location", &key)];
        let tls = ServerTls::load(&settings(&pairs)).expect("valid");
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let (sender, urls) = unbounded_channel();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(respond(tls.accept(stream).await.expect("TLS"), sender.clone()));
            }
        });
        Self { address, urls }
    }

    #[track_caller]
    fn assert_login(&mut self, key_id: &str, region: &str) {
        let url = self.urls.try_recv().expect("a login");
        assert!(url.starts_with(&format!("https://kafka.{region}.amazonaws.com/?")), "{url}");
        assert!(url.contains(&format!("&X-Amz-Credential={key_id}%2F")), "{url}");
    }
}

impl Network for Msk {
    fn connect<'a>(&'a self, _: &'a str, _: &'a ConnectionOptions) -> Connecting<'a> {
        Box::pin(async {
            let stream = TcpStream::connect(self.address).await.expect("the mock listens");
            let (incoming, outgoing) = stream.into_split();
            Ok(Stream { incoming: Box::new(incoming), outgoing: Box::new(outgoing) })
        })
    }
}

async fn respond(mut stream: impl AsyncRead + AsyncWrite + Unpin, urls: UnboundedSender<String>) {
    while let Ok(length) = stream.read_u32().await {
        let mut bytes = vec![0; length as usize];
        stream.read_exact(&mut bytes).await.expect("a complete request");
        stream.write_all(&response(&bytes.into(), &urls)).await.expect("a client");
        stream.flush().await.expect("a client");
    }
}

fn response(request: &bytes::Bytes, urls: &UnboundedSender<String>) -> Vec<u8> {
    let mut reader = Reader::new(request);
    let header = decode_request_header(&mut reader).expect("a header").header;
    let version = header.request_api_version;
    let id = header.correlation_id;
    match ApiKey::try_from(header.request_api_key).expect("a known API") {
        ApiKey::ApiVersions => frame::<ApiVersionsRequest>(&versions(), version, id),
        ApiKey::SaslHandshake => {
            let request = SaslHandshakeRequest::decode(&mut reader, version).expect("valid");
            assert_eq!(request.mechanism, "OAUTHBEARER");
            frame::<SaslHandshakeRequest>(&SaslHandshakeResponse::default(), version, id)
        }
        ApiKey::SaslAuthenticate => {
            let request = SaslAuthenticateRequest::decode(&mut reader, version).expect("valid");
            let token = request.auth_bytes.strip_prefix(b"n,,\x01auth=Bearer ");
            let token = token.and_then(|rest| rest.strip_suffix(b"\x01\x01")).expect("a token");
            let url = URL_SAFE_NO_PAD.decode(token).expect("Base64");
            let url = String::from_utf8(url).expect("UTF-8");
            let error_code = if url.contains("=REJECTED") { 58 } else { 0 };
            urls.send(url).expect("the test is running");
            let response = SaslAuthenticateResponse {
                error_code,
                session_lifetime_ms: 100_000,
                ..SaslAuthenticateResponse::default()
            };
            frame::<SaslAuthenticateRequest>(&response, version, id)
        }
        _ => frame::<HeartbeatRequest>(&HeartbeatResponse::default(), version, id),
    }
}

fn client(pairs: &[(&str, &str)]) -> Result<ConnectionOptions, String> {
    let root = format!("{FIXTURES}/root.pem");
    let jaas = format!("{MODULE} required;");
    let defaults = [
        ("security.protocol", "SASL_SSL"),
        ("sasl.jaas.config", &jaas),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", &root),
        ("ssl.endpoint.identification.algorithm", ""),
    ];
    let security = Security::from_settings(&settings(&[pairs, &defaults].concat()));
    let security = security.map_err(|error| error.to_string())?;
    Ok(ConnectionOptions { security, ..ConnectionOptions::default() })
}

#[test]
fn every_spelling_logs_in_with_the_region_of_the_host_or_the_environment() {
    isolated("us-east-2", async {
        let mut msk = Msk::start().await;
        let jaas = format!("{} required;", Mechanism::OAuthBearer.login_module());
        let jaas = ("sasl.jaas.config", jaas.as_str());
        let login_handler = ("sasl.login.callback.handler.class", HANDLER);
        let client_handler = "sasl.client.callback.handler.class";
        for pairs in [
            &[IAM, (client_handler, "software.amazon.msk.auth.iam.IAMClientCallbackHandler")][..],
            &[OAUTH, jaas, login_handler],
            &[OAUTH, jaas, (client_handler, HANDLER)],
            &[OAUTH, jaas, login_handler, (client_handler, HANDLER)],
        ] {
            let options = client(pairs).expect("valid");
            for (address, region) in [(BROKER, "eu-west-1"), ("localhost:9098", "us-east-2")] {
                Connection::open(&msk, address, &options).await.expect("a login");
                msk.assert_login("VARIABLE", region);
            }
            assert!(!format!("{options:?}").contains("hush"));
        }
    });
}

#[test]
fn reauthentication_and_new_connections_use_the_current_key_of_the_named_profile() {
    isolated("", async {
        let rotate = |id| {
            let text = format!("[msk]\naws_access_key_id={id}\naws_secret_access_key=hush");
            std::fs::write(std::env::var(FILE).expect("set"), text).expect("written");
        };
        rotate("FIRST");
        let mut msk = Msk::start().await;
        let jaas = format!(r#"{MODULE} required awsProfileName="msk";"#);
        let options = client(&[IAM, ("sasl.jaas.config", &jaas)]).expect("valid");
        let connection = Connection::open(&msk, BROKER, &options).await.expect("a login");
        msk.assert_login("FIRST", "eu-west-1");
        rotate("SECOND");
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(99)).await;
        tokio::time::resume();
        heartbeat(&connection).await.expect("a new session");
        msk.assert_login("SECOND", "eu-west-1");
        Connection::open(&msk, BROKER, &options).await.expect("a login");
        msk.assert_login("SECOND", "eu-west-1");

        // Only a new connection can show whether a key is invalid or belongs to another principal.
        rotate("REJECTED");
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(99)).await;
        tokio::time::resume();
        let error = heartbeat(&connection).await.expect_err("no new session");
        assert!(matches!(error, ottla_connection::Error::Disconnected { .. }), "{error}");
    });
}

#[test]
fn unsupported_settings_are_rejected_by_name() {
    isolated("", async {
        let jaas = |option| format!("{MODULE} required {option};");
        client(&[IAM, ("sasl.jaas.config", &jaas("awsDebugCreds=true"))]).expect("only a warning");
        let url = "sasl.oauthbearer.token.endpoint.url";
        for (key, value, expected) in [
            ("sasl.jaas.config", jaas("awsRoleArn=hush"), "awsRoleArn"),
            ("sasl.jaas.config", jaas("ottlaAccessToken=hush"), "ottlaAccessToken"),
            ("sasl.jaas.config", jaas("awsProfileName=absent"), "the profile absent"),
            ("security.protocol", "SASL_PLAINTEXT".to_owned(), "requires SASL_SSL"),
            (url, "file:/hush".to_owned(), url),
        ] {
            let error = client(&[IAM, (key, &value)]).expect_err(expected);
            assert!(error.contains(expected) && !error.contains("hush"), "{error}");
        }
    });
}

#[test]
fn no_token_is_sent_without_a_region_or_without_tls() {
    isolated("", async {
        let mut options = client(&[IAM]).expect("valid");
        let opened = Connection::open(&Msk::start().await, "localhost:9098", &options).await;
        let error = opened.expect_err("no region").to_string();
        assert!(error.contains("set AWS_REGION"), "{error}");
        options.security.tls = None;
        let broker = Broker::new(&[], &[Mechanism::OAuthBearer], 0);
        let error = Connection::open(&broker, BROKER, &options).await.expect_err("no TLS");
        assert!(error.to_string().contains("requires SASL_SSL"), "{error}");
        assert_eq!(broker.handshakes.load(Ordering::Relaxed), 0);
    });
}

/// Starts a mock of STS that sends one response per connection, and returns its URL.
fn start_sts(responses: Vec<(u16, &'static str)>) -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    std::thread::spawn(move || {
        for (status, body) in responses {
            let (mut stream, _) = listener.accept().expect("a client");
            stream.peek(&mut [0]).expect("a request");
            let length = body.len();
            write!(stream, "HTTP/1.1 {status} -\r\ncontent-length: {length}\r\n\r\n{body}")
                .expect("a client");
            // Closing the socket with an unread request would reset the connection.
            let _ = std::io::copy(&mut stream, &mut std::io::sink());
        }
    });
    url
}

#[test]
fn sts_outage_is_retriable_and_a_denial_is_not() {
    let granted = "<AccessKeyId>WEB</AccessKeyId><SecretAccessKey>hush</SecretAccessKey>\
        <SessionToken>hush</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration>";
    let throttled = (400, "<Code>Throttling</Code>");
    let url = start_sts(vec![(503, ""), throttled, (503, ""), (403, ""), (200, granted)]);
    let token = tempfile::NamedTempFile::new().expect("a file");
    let variables = [
        ("AWS_ENDPOINT_URL_STS", url.as_str()),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", token.path().to_str().expect("UTF-8")),
        ("AWS_ROLE_ARN", "role"),
    ];
    with_variables(&variables, async {
        let mut msk = Msk::start().await;
        let options = client(&[IAM]).expect("valid");
        let error = Connection::open(&msk, BROKER, &options).await.expect_err("an outage");
        assert!(matches!(error, ottla_connection::Error::Connect { .. }), "{error}");
        assert!(error.to_string().contains("STS: status 503"), "{error}");
        let error = Connection::open(&msk, BROKER, &options).await.expect_err("a denial");
        assert!(error.authentication().is_some(), "{error}");
        Connection::open(&msk, BROKER, &options).await.expect("a login");
        msk.assert_login("WEB", "eu-west-1");
    });
}
