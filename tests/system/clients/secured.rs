//! Tests the Rust client against a secured node: every authentication method, and the errors when
//! authentication fails.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ottla_client::admin::{Admin, NewDelegationToken, ScramAlteration, ScramMechanism};
use ottla_client::{
    ClientConfig, Cluster, Consumer, ConsumerConfig, Error, ErrorKind, Producer, ProducerConfig,
    ProducerRecord,
};
use ottla_security::jaas::LoginModule;
use ottla_security::oauth::unsecured::create_token;

use crate::clients::consumer::{POLL, read, values};
use crate::clients::node::Node;
use crate::harness::address::free_address;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tls/fixtures");
const MODULE: &str = "org.apache.kafka.common.security";

/// Client settings, excluding the bootstrap servers.
type Settings = Vec<(&'static str, String)>;

/// A node with a listener for each security configuration.
struct Secured {
    _node: Node,
    /// The listener for administration, without TLS or authentication.
    open: String,
    encrypted: String,
    /// The certificate is for a different host.
    elsewhere: String,
    /// PLAIN, SCRAM-SHA-512 and OAUTHBEARER.
    login: String,
    /// A certificate and PLAIN.
    both: String,
}

impl Secured {
    fn start() -> Secured {
        let [open, encrypted, elsewhere, login, both] =
            [(); 5].map(|()| free_address().to_string());
        let settings = [
            format!(
                "listeners=OPEN://{open},ENCRYPTED://{encrypted},ELSEWHERE://{elsewhere},LOGIN://{login},BOTH://{both}"
            ),
            "listener.security.protocol.map=OPEN:PLAINTEXT,ENCRYPTED:SSL,ELSEWHERE:SSL,LOGIN:SASL_PLAINTEXT,\
             BOTH:SASL_SSL"
                .to_owned(),
            "inter.broker.listener.name=OPEN".to_owned(),
            "ssl.keystore.type=PEM".to_owned(),
            format!("ssl.keystore.location={FIXTURES}/server.pem"),
            format!("listener.name.elsewhere.ssl.keystore.location={FIXTURES}/other-host.pem"),
            "ssl.truststore.type=PEM".to_owned(),
            format!("ssl.truststore.location={FIXTURES}/root.pem"),
            "listener.name.both.ssl.client.auth=required".to_owned(),
            "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512,OAUTHBEARER".to_owned(),
            format!("plain.sasl.jaas.config={MODULE}.plain.PlainLoginModule required user_alice=\"secret\";"),
            format!("scram-sha-512.sasl.jaas.config={MODULE}.scram.ScramLoginModule required;"),
            format!("oauthbearer.sasl.jaas.config={MODULE}.oauthbearer.OAuthBearerLoginModule required;"),
            "delegation.token.secret.key=hush".to_owned(),
        ];
        let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
        let _node = Node::start_with(&settings);
        Secured { _node, open, encrypted, elsewhere, login, both }
    }

    /// Creates a SCRAM credential for `bob`.
    async fn add_bob(&self) {
        let bob = ScramAlteration {
            user: "bob".to_owned(),
            mechanism: ScramMechanism::Sha512,
            password: Some("bob's".to_owned()),
            iterations: 4096,
        };
        let altered =
            admin(&self.open, &Settings::new()).alter_user_scram_credentials(&[bob]).await;
        for (user, outcome) in altered.expect("the server responds") {
            outcome.unwrap_or_else(|error| panic!("{user}: {error}"));
        }
    }
}

fn all<'a>(address: &'a str, settings: &'a Settings) -> Vec<(&'a str, &'a str)> {
    let servers = [("bootstrap.servers", address)];
    servers.into_iter().chain(settings.iter().map(|(key, value)| (*key, value.as_str()))).collect()
}

fn admin(address: &str, settings: &Settings) -> Admin {
    let config = ClientConfig::from_pairs(all(address, settings)).expect("the config is valid");
    Admin::new(Cluster::new(config).expect("the config is valid"))
}

fn trusting() -> Settings {
    vec![
        ("security.protocol", "SSL".to_owned()),
        ("ssl.truststore.type", "PEM".to_owned()),
        ("ssl.truststore.location", format!("{FIXTURES}/root.pem")),
    ]
}

fn login(mechanism: &str, class: &str, options: &str) -> Settings {
    vec![
        ("security.protocol", "SASL_PLAINTEXT".to_owned()),
        ("sasl.mechanism", mechanism.to_owned()),
        ("sasl.jaas.config", format!("{MODULE}.{class} required {options};")),
    ]
}

fn plain(password: &str) -> Settings {
    let options = format!("username=\"alice\" password=\"{password}\"");
    login("PLAIN", "plain.PlainLoginModule", &options)
}

fn scram(user: &str, password: &str, extra: &str) -> Settings {
    let options = format!("username=\"{user}\" password=\"{password}\"{extra}");
    login("SCRAM-SHA-512", "scram.ScramLoginModule", &options)
}

/// Returns settings with both a client certificate and SASL credentials.
fn both(password: &str) -> Settings {
    let mut settings = trusting();
    settings.extend(plain(password).split_off(1));
    settings[0].1 = "SASL_SSL".to_owned();
    settings.push(("ssl.keystore.type", "PEM".to_owned()));
    settings.push(("ssl.keystore.location", format!("{FIXTURES}/client.pem")));
    settings
}

/// Starts a token issuer on a free port for clients that know its secret, and returns its URL.
fn issuer() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}/token", listener.local_addr().expect("the socket is bound"));
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut reader = BufReader::new(stream.expect("a client"));
            let mut head = String::new();
            let mut length = 0;
            while !head.ends_with("\r\n\r\n") {
                let begin = head.len();
                reader.read_line(&mut head).expect("a request");
                let line = head[begin..].to_lowercase();
                if let Some(value) = line.strip_prefix("content-length:") {
                    length = value.trim().parse().expect("a number");
                }
            }
            let mut body = vec![0; length];
            reader.read_exact(&mut body).expect("a request");
            assert_eq!(body, b"grant_type=client_credentials");
            let known = format!("Basic {}", BASE64.encode("client:hers"));
            let (status, body) = if head.contains(&known) {
                let module = "a.B required unsecuredLoginStringClaim_sub=\"carol\";";
                let module = LoginModule::parse(module).expect("the input is valid");
                let now_ms = UNIX_EPOCH.elapsed().expect("after 1970").as_millis() as i64;
                let token = create_token(&module, now_ms).expect("the input is valid");
                ("200 OK", format!(r#"{{"access_token":"{token}"}}"#))
            } else {
                ("401 Unauthorized", r#"{"error":"invalid_client"}"#.to_owned())
            };
            let length = body.len();
            let response = format!(
                "HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
            );
            reader.get_mut().write_all(response.as_bytes()).expect("a client");
        }
    });
    url
}

fn by_token(url: &str, secret: &str) -> Settings {
    let options = format!("clientId=\"client\" clientSecret=\"{secret}\"");
    let mut settings = login("OAUTHBEARER", "oauthbearer.OAuthBearerLoginModule", &options);
    settings.push(("sasl.oauthbearer.token.endpoint.url", url.to_owned()));
    settings
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_authentication_method_works() {
    let node = Secured::start();
    node.add_bob().await;
    let token = NewDelegationToken { owner: None, renewers: Vec::new(), lifetime_max_ms: -1 };
    let token = admin(&node.login, &plain("secret"))
        .create_delegation_token(&token)
        .await
        .expect("alice can create a token");
    assert_eq!(token.owner.name(), "alice");
    let ways = [
        (&node.encrypted, trusting()),
        (&node.login, plain("secret")),
        (&node.login, scram("bob", "bob's", "")),
        (&node.login, scram(&token.token_id, &BASE64.encode(&token.hmac), " tokenauth=\"true\"")),
        (&node.login, by_token(&issuer(), "hers")),
        (&node.both, both("secret")),
    ];
    for (number, (address, settings)) in (0..).zip(&ways) {
        let config =
            ProducerConfig::from_pairs(all(address, settings)).expect("the config is valid");
        let producer = Producer::new(config).expect("the config is valid");
        let delivery = producer.send(ProducerRecord::new("t", number.to_string())).await;
        delivery
            .expect("the write is accepted")
            .await
            .unwrap_or_else(|error| panic!("{settings:?}: {error}"));
        let own = [("group.id", "readers"), ("auto.offset.reset", "earliest")];
        let pairs = all(address, settings).into_iter().chain(own);
        let config = ConsumerConfig::from_pairs(pairs).expect("the config is valid");
        let mut consumer = Consumer::new(config).expect("the config is valid");
        consumer.subscribe(["t"]).await.expect("subscribe succeeds");
        assert_eq!(values(&read(&mut consumer, 1).await), [number], "{settings:?}");
        consumer.close(POLL).await.expect("close succeeds");
    }
}

/// Returns the error from each kind of client, none of which may retry for long.
async fn client_errors(address: &str, settings: &Settings) -> [Error; 3] {
    let started_at = Instant::now();
    let listed = admin(address, settings).list_topics(true).await;
    let config = ProducerConfig::from_pairs(all(address, settings)).expect("the config is valid");
    let producer = Producer::new(config).expect("the config is valid");
    let sent = match producer.send(ProducerRecord::new("t", "x")).await {
        Ok(delivery) => delivery.await,
        Err(error) => Err(error),
    };
    let pairs = all(address, settings).into_iter().chain([("group.id", "refused")]);
    let config = ConsumerConfig::from_pairs(pairs).expect("the config is valid");
    let mut consumer = Consumer::new(config).expect("the config is valid");
    consumer.subscribe(["t"]).await.expect("subscribe succeeds");
    let polled = consumer.poll(POLL).await;
    assert!(
        started_at.elapsed() < Duration::from_secs(20),
        "{settings:?}: {:?}",
        started_at.elapsed()
    );
    [
        listed.expect_err("the request is rejected"),
        sent.expect_err("the request is rejected"),
        polled.expect_err("the request is rejected"),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejections_are_reported_immediately_with_their_reason() {
    let node = Secured::start();
    node.add_bob().await;
    let mut strange = trusting();
    strange[2].1 = format!("{FIXTURES}/old-root.pem");
    let scram_error = "invalid credentials with SASL mechanism SCRAM-SHA-512";
    let cases = [
        (&node.login, plain("wrong"), "Authentication failed: Invalid username or password"),
        (&node.login, scram("bob", "wrong", ""), scram_error),
        (&node.login, scram("eve", "bob's", ""), scram_error),
        (&node.login, by_token(&issuer(), "wrong"), "invalid_client"),
        (
            &node.login,
            login("SCRAM-SHA-256", "scram.ScramLoginModule", "username=\"bob\" password=\"bob's\""),
            "enabled mechanisms are [",
        ),
        (&node.encrypted, strange, "was not issued by a trusted authority"),
        (&node.elsewhere, trusting(), "127.0.0.1"),
        (&node.both, both("wrong"), "Authentication failed: Invalid username or password"),
        (&node.both, both("secret").into_iter().take(5).collect(), "certificate_required"),
        (&node.encrypted, Settings::new(), "it expects TLS"),
    ];
    for (address, settings, reason) in cases {
        for error in client_errors(address, &settings).await {
            assert_eq!(error.kind(), ErrorKind::Authentication, "{settings:?}: {error}");
            assert!(error.to_string().contains(reason), "{settings:?}: {error}");
        }
    }
}
