//! In-process handshake tests with valid certificates and each kind of invalid certificate.

use std::io;

use ottla_security::Principal;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

use super::*;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures");

/// Builds a settings lookup from name-value pairs.
fn settings<'a>(pairs: &'a [(&str, &str)]) -> impl Fn(&str) -> Option<String> + 'a {
    move |key: &str| {
        pairs.iter().find(|(known, _)| *known == key).map(|(_, value)| (*value).to_owned())
    }
}

fn fixture(name: &str) -> String {
    format!("{FIXTURES}/{name}")
}

/// Returns a server that presents the certificate in `file`, with additional settings.
fn server(file: &str, extra: &[(&str, &str)]) -> ServerTls {
    let location = fixture(file);
    let mut pairs = vec![("ssl.keystore.location", location.as_str())];
    pairs.extend(store_kind(file, "ssl.keystore.type", "ssl.keystore.password"));
    pairs.extend(extra);
    ServerTls::load(&settings(&pairs)).expect("valid settings")
}

/// Returns a client that trusts the certificates in `file`, with additional settings.
fn client(file: &str, extra: &[(&str, &str)]) -> ClientTls {
    let location = fixture(file);
    let mut pairs = vec![("ssl.truststore.location", location.as_str())];
    pairs.extend(store_kind(file, "ssl.truststore.type", "ssl.truststore.password"));
    pairs.extend(extra);
    ClientTls::load(&settings(&pairs)).expect("valid settings")
}

fn store_kind<'a>(file: &str, kind: &'a str, password: &'a str) -> Vec<(&'a str, &'a str)> {
    if file.ends_with(".pem") {
        vec![(kind, "PEM")]
    } else {
        vec![(kind, "PKCS12"), (password, "secret")]
    }
}

fn describe(error: io::Error) -> String {
    TlsFailure::of(&error).map_or_else(|| format!("io: {error}"), |failure| failure.to_string())
}

/// Performs a handshake and sends the client one byte. Returns the client's principal and the
/// client-side result.
async fn handshake(
    server: &ServerTls,
    client: &ClientTls,
    host: &str,
) -> (Result<Principal, String>, Result<ClientStream<DuplexStream>, String>) {
    let (near, far) = tokio::io::duplex(16 << 10);
    let accepted = async {
        let mut stream = server.accept(far).await?;
        stream.write_all(b"!").await?;
        stream.flush().await?;
        Ok::<_, io::Error>(server.principal(&stream).expect("a principal"))
    };
    let connected = async {
        let mut stream = client.connect(host, near).await?;
        stream.read_exact(&mut [0]).await?;
        Ok::<_, io::Error>(stream)
    };
    let (accepted, connected) = tokio::join!(accepted, connected);
    (accepted.map_err(describe), connected.map_err(describe))
}

const BOTH: [(&str, &str); 2] =
    [("ssl.enabled.protocols", "TLSv1.2"), ("ssl.enabled.protocols", "TLSv1.3")];

#[tokio::test]
async fn certificates_that_java_accepts_are_accepted() {
    // server certificate, client trust store
    let cases = [
        ("server.pem", "root.pem"),
        ("below-authority.pem", "root.pem"),
        ("version-1.pem", "root.pem"),
        ("version-1-below.pem", "root.pem"),
        ("common-name.pem", "root.pem"),
        ("authority-as-server.pem", "root.pem"),
        ("old.pem", "old-root.pem"),
        ("self-signed.pem", "self-signed.pem"),
        ("version-1.pem", "version-1.pem"),
        ("server.pem", "server.pem"),
        ("server.p12", "server.p12"),
    ];
    for protocol in BOTH {
        for (leaf, trusted) in cases {
            let server = server(leaf, &[]);
            let client = client(trusted, &[protocol]);
            let (accepted, connected) = handshake(&server, &client, "localhost").await;
            let connected =
                connected.unwrap_or_else(|error| panic!("{leaf} {protocol:?}: {error}"));
            let version = connected.get_ref().1.protocol_version().expect("a version");
            assert_eq!(format!("{version:?}").replace('_', "."), protocol.1);
            assert_eq!(accepted, Ok(Principal::anonymous()), "{leaf}");
        }
    }
}

#[tokio::test]
async fn wrong_certificates_of_servers_are_rejected_each_for_its_reason() {
    let untrusted = "was not issued by a trusted authority";
    let cases = [
        ("expired.pem", "has expired"),
        ("foreign.pem", untrusted),
        ("self-signed.pem", untrusted),
        ("no-authority-1.pem", untrusted),
        ("no-authority.pem", "was rejected"),
        ("client.pem", "not meant for this use"),
        ("other-host.pem", "No subject alternative DNS name matching localhost found"),
    ];
    for protocol in BOTH {
        let client = client("root.pem", &[protocol]);
        for (leaf, reason) in cases {
            let (accepted, connected) = handshake(&server(leaf, &[]), &client, "localhost").await;
            let error = connected.map(|_| ()).expect_err(leaf);
            assert!(error.contains(reason), "{leaf}: {error}");
            let alert = accepted.expect_err(leaf);
            assert!(alert.starts_with("Received fatal alert: "), "{leaf}: {alert}");
        }
    }
}

#[tokio::test]
async fn a_trusted_peer_cannot_issue_certificates() {
    for protocol in BOTH {
        let client = client("server.pem", &[protocol]);
        for leaf in ["no-authority.pem", "no-authority-1.pem"] {
            let (_, connected) = handshake(&server(leaf, &[]), &client, "localhost").await;
            let error = connected.map(|_| ()).expect_err(leaf);
            assert!(error.contains("the certificate of the peer"), "{leaf}: {error}");
        }
    }
}

#[tokio::test]
async fn host_names_are_verified_unless_disabled() {
    let server = server("server.pem", &[]);
    let strict = client("root.pem", &[]);
    let lenient = client("root.pem", &[("ssl.endpoint.identification.algorithm", "")]);
    for (host, is_named) in [("127.0.0.1", true), ("127.0.0.2", false), ("[::1]", false)] {
        let (_, connected) = handshake(&server, &strict, host).await;
        assert_eq!(connected.is_ok(), is_named, "{host}");
        assert!(handshake(&server, &lenient, host).await.1.is_ok(), "{host}");
    }
}

#[tokio::test]
async fn unverified_clients_accept_any_certificate() {
    let client = ClientTls::load_unverified(&settings(&[])).expect("valid");
    for leaf in ["foreign.pem", "expired.pem", "other-host.pem"] {
        assert!(handshake(&server(leaf, &[]), &client, "localhost").await.1.is_ok(), "{leaf}");
    }
}

#[tokio::test]
async fn clients_are_known_by_their_certificates() {
    let anonymous = || Ok(Principal::anonymous());
    let alice = || Ok(Principal::user("CN=alice,O=Ottla"));
    // ssl.client.auth, client key, expected principal or error
    let cases: [(&str, Option<&str>, Result<Principal, &str>); 9] = [
        ("none", Some("client.pem"), anonymous()),
        ("requested", None, anonymous()),
        ("requested", Some("client.pem"), alice()),
        ("requested", Some("expired.pem"), Err("has expired")),
        // As in Java, the client sends no certificate, because its issuer is not among the CAs that
        // the server lists.
        ("requested", Some("foreign.pem"), anonymous()),
        ("required", Some("client.pem"), alice()),
        ("required", None, Err("presented no certificate")),
        ("required", Some("expired.pem"), Err("has expired")),
        ("required", Some("foreign.pem"), Err("presented no certificate")),
    ];
    let trusted = fixture("root.pem");
    for protocol in BOTH {
        for (client_auth, key, expected) in &cases {
            let server_settings = [
                ("ssl.client.auth", *client_auth),
                ("ssl.truststore.type", "PEM"),
                ("ssl.truststore.location", &trusted),
            ];
            let location = key.map(fixture);
            let mut client_settings = vec![protocol];
            if let Some(location) = &location {
                client_settings.push(("ssl.keystore.type", "PEM"));
                client_settings.push(("ssl.keystore.location", location));
            }
            let server = server("server.pem", &server_settings);
            let client = client("root.pem", &client_settings);
            let (accepted, connected) = handshake(&server, &client, "localhost").await;
            let case = format!("{protocol:?} {client_auth} {key:?}: {accepted:?}");
            match expected {
                Ok(principal) => {
                    assert_eq!(accepted.as_ref(), Ok(principal), "{case}");
                    assert!(connected.is_ok(), "{case}");
                }
                Err(reason) => {
                    assert!(accepted.expect_err("should be rejected").contains(reason), "{case}");
                    let alert = connected.map(|_| ()).expect_err("should be rejected");
                    assert!(
                        alert.starts_with("Received fatal alert: certificate_"),
                        "{case} {alert}"
                    );
                }
            }
        }
    }
}

#[tokio::test]
async fn principals_follow_the_rules() {
    let trusted = fixture("root.pem");
    let location = fixture("client.pem");
    let client = client(
        "root.pem",
        &[("ssl.keystore.type", "PEM"), ("ssl.keystore.location", location.as_str())],
    );
    let server = server(
        "server.pem",
        &[
            ("ssl.client.auth", "required"),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", &trusted),
            ("ssl.principal.mapping.rules", "RULE:^CN=(.*?),.*$/$1/U,DEFAULT"),
        ],
    );
    assert_eq!(handshake(&server, &client, "localhost").await.0, Ok(Principal::user("ALICE")));
}

#[tokio::test]
async fn protocol_mismatch_and_plaintext_peers_get_distinct_errors() {
    let server = server("server.pem", &[("ssl.enabled.protocols", "TLSv1.3")]);
    let client = client("root.pem", &[("ssl.enabled.protocols", "TLSv1.2")]);
    let (accepted, connected) = handshake(&server, &client, "localhost").await;
    assert!(
        accepted
            .expect_err("should fail without a common protocol version")
            .contains("no version of TLS in common")
    );
    assert!(
        connected
            .map(|_| ())
            .expect_err("should fail without a common protocol version")
            .contains("protocol_version")
    );

    let request = |mut plain: tokio::io::DuplexStream| async move {
        plain
            .write_all(&[0, 0, 0, 9, 0, 18, 0, 4, 0, 0, 0, 1, 0])
            .await
            .expect("the write should succeed");
    };
    let (plain, far) = tokio::io::duplex(16 << 10);
    let (accepted, ()) = tokio::join!(server.accept(far), request(plain));
    let (plain, mut far) = tokio::io::duplex(16 << 10);
    let (opened, ()) = tokio::join!(server.open(&mut far), request(plain));
    for rejected in [accepted.map(|_| ()), opened.map(|_| ())] {
        let error = describe(rejected.expect_err("no TLS"));
        assert!(error.contains("does not speak TLS"), "{error}");
    }
}

#[test]
fn settings_that_are_not_supported_are_rejected_by_name() {
    let location = fixture("server.pem");
    let cases = [
        ("ssl.enabled.protocols", "TLSv1.2,TLSv1.1", "TLSv1.1 is not supported"),
        ("ssl.protocol", "TLSv2", "TLSv2 SSLContext not available"),
        (
            "ssl.cipher.suites",
            "TLS_AES_128_GCM_SHA256,TLS_RSA_WITH_AES_128_CBC_SHA",
            "TLS_RSA_WITH_AES_128_CBC_SHA is not supported; hint: use one of TLS_AES_256_GCM_SHA384, ",
        ),
        ("ssl.client.auth", "perhaps", "String must be one of: required, requested, none"),
        ("ssl.engine.factory.class", "a.B", "Java classes are not loaded"),
        ("ssl.principal.mapping.rules", "RULE:a", "Invalid rule"),
        ("ssl.truststore.location", "/absent", "the file does not exist"),
    ];
    for (key, value, reason) in cases {
        let pairs = [
            (key, value),
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.location", location.as_str()),
        ];
        let error = ServerTls::load(&settings(&pairs)).expect_err(key).to_string();
        assert!(error.contains(reason), "{error}");
    }
    let error =
        ServerTls::load(&settings(&[])).expect_err("should fail without a certificate").to_string();
    assert!(error.contains("set ssl.keystore.location"), "{error}");
    let pairs = [("ssl.endpoint.identification.algorithm", "ldaps")];
    assert!(ClientTls::load(&settings(&pairs)).is_err());
}

#[tokio::test]
async fn ciphers_match_the_server() {
    let requested = "TLS_CHACHA20_POLY1305_SHA256,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
    let server = server("server.pem", &[("ssl.cipher.suites", requested)]);
    let expected = ["TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "TLS13_CHACHA20_POLY1305_SHA256"];
    for (protocol, expected) in BOTH.into_iter().zip(expected) {
        let (_, connected) =
            handshake(&server, &client("root.pem", &[protocol]), "localhost").await;
        let suite = connected.expect("a cipher in common").get_ref().1.negotiated_cipher_suite();
        assert_eq!(format!("{:?}", suite.expect("a cipher").suite()), expected);
    }
}

#[tokio::test]
async fn reloads_apply_to_new_connections_and_must_keep_the_names() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("server.pem");
    let location = path.to_str().expect("UTF-8");
    let install = |file: &str| {
        // Replace the file by renaming, as certificate tools do.
        let new = directory.path().join("new");
        std::fs::copy(fixture(file), &new).expect("the copy should succeed");
        std::fs::rename(new, &path).expect("the rename should succeed");
    };
    install("server.pem");
    let pairs = [("ssl.keystore.type", "PEM"), ("ssl.keystore.location", location)];
    let server = ServerTls::load(&settings(&pairs)).expect("valid");
    assert!(!server.has_changed_files());
    let client = client("root.pem", &[]);

    // The same subject from a different CA.
    install("below-authority.pem");
    server.check(&settings(&pairs)).expect("a certificate with the same names should be accepted");
    assert!(server.has_changed_files());
    server.reload(&settings(&pairs)).expect("a certificate with the same names should be accepted");
    assert!(!server.has_changed_files());
    let (_, connected) = handshake(&server, &client, "localhost").await;
    let chain = connected.expect("valid").get_ref().1.peer_certificates().map(<[_]>::len);
    assert_eq!(chain, Some(2));

    install("version-1.pem");
    let error = server
        .reload(&settings(&pairs))
        .expect_err("a different subject should be rejected")
        .to_string();
    assert!(error.starts_with("Keystore DistinguishedName does not match"), "{error}");
    assert!(
        handshake(&server, &client, "localhost").await.1.is_ok(),
        "the old certificate should stay in use"
    );
    let allowed = ["ssl.allow.dn.changes", "ssl.allow.san.changes"].map(|key| (key, "true"));
    let pairs = [&pairs[..], &allowed].concat();
    server.reload(&settings(&pairs)).expect("allowed");
}

#[test]
fn trial_handshake_reports_whether_both_sides_accept_each_other() {
    let root = fixture("root.pem");
    let leaf = fixture("client.pem");
    let demands = [
        ("ssl.client.auth", "required"),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", &root),
    ];
    let known = [("ssl.keystore.type", "PEM"), ("ssl.keystore.location", leaf.as_str())];
    for protocol in BOTH {
        let server = server("server.pem", &[&demands[..], &[protocol]].concat());
        server.try_with(&client("root.pem", &known)).expect("both sides should trust each other");
        let error = server
            .try_with(&client("root.pem", &[]))
            .expect_err("an unknown client should be rejected");
        assert!(error.to_string().contains("no certificate"), "{error}");
        let error = server
            .try_with(&client("old-root.pem", &known))
            .expect_err("an untrusted certificate should be rejected");
        assert!(error.to_string().contains("not issued by a trusted authority"), "{error}");
    }
}

#[tokio::test]
async fn plaintext_bytes_get_an_alert() {
    let server = server("server.pem", &[]);
    for sent in [&b"\0\0\0\x10\0\x12\0\x04\0\0\0\0\0\x05ottla"[..], b"GET / HTTP/1.1\r\n\r\n"] {
        let (mut ours, mut theirs) = tokio::io::duplex(1 << 16);
        theirs.write_all(sent).await.expect("the write should succeed");
        let request = async {
            let mut alert = Vec::new();
            theirs.read_to_end(&mut alert).await.expect("readable");
            drop(theirs);
            alert
        };
        let (opened, alert) = tokio::join!(server.open(&mut ours), request);
        assert!(alert.starts_with(&[0x15, 3]), "{alert:?}");
        let error = opened.map(|_| ()).expect_err("a non-TLS client should be rejected");
        assert!(error.to_string().contains("does not speak TLS"), "{error}");
    }
}
