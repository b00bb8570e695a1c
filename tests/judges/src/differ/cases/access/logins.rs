//! Valid and invalid SaslHandshake and SaslAuthenticate requests, and requests before and after
//! authentication.

use crate::differ::case::Case;
use crate::differ::cases::terms::text;
use bytes::Bytes;
use ottla_wire::messages::{
    ApiVersionsRequest, MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};

/// An unauthenticated connection.
const NEW: &str = "stranger@main";

/// Initial client messages for PLAIN.
const PLAIN: &[(&str, &str)] = &[
    ("a good login", "\0main\0main"),
    ("a good login with its own name before", "main\0main\0main"),
    ("another name before", "owner\0main\0main"),
    ("a wrong password", "\0main\0owner"),
    ("an unknown user", "\0stranger\0stranger"),
    ("no user", "\0\0main"),
    ("no password", "\0main\0"),
    ("a part too few", "\0main"),
    ("a part too many", "\0main\0main\0"),
    ("nothing", ""),
];

/// Initial client messages for SCRAM-SHA-256. The user does not exist.
const SCRAM: &[(&str, &str)] = &[
    ("an unknown user", "n,,n=stranger,r=nonce"),
    ("no nonce", "n,,n=stranger"),
    ("channel binding", "p=tls-unique,,n=stranger,r=nonce"),
    ("another name before", "n,a=owner,n=stranger,r=nonce"),
    ("nonsense", "nonsense"),
];

pub fn cases(settings: &'static str) -> Vec<Case> {
    vec![handshakes(settings), messages(settings), order(settings)]
}

fn handshake(case: &mut Case, version: i16, mechanism: &'static str, connection: &str) {
    let request = move |_: &_| SaslHandshakeRequest { mechanism: text(mechanism) };
    case.request(version, &format!("handshake for {mechanism:?}"), request).on(connection);
}

fn authenticate(case: &mut Case, name: &str, message: &'static str, connection: &str) {
    let auth_bytes = Bytes::from_static(message.as_bytes());
    let request = move |_: &_| SaslAuthenticateRequest {
        auth_bytes: auth_bytes.clone(),
        ..Default::default()
    };
    case.request(2, name, request).on(connection);
}

fn handshakes(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "handshakes");
    for mechanism in ["SCRAM-SHA-512", "GSSAPI", "", "plain", "PLAIN"] {
        for version in [0, 1] {
            handshake(&mut case, version, mechanism, &format!("{NEW} {mechanism} {version}"));
        }
    }
    case
}

fn messages(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "first messages");
    for (mechanism, messages) in [("PLAIN", PLAIN), ("SCRAM-SHA-256", SCRAM)] {
        for (name, message) in messages {
            let connection = format!("{NEW} {mechanism} {name}");
            handshake(&mut case, 1, mechanism, &connection);
            authenticate(&mut case, &format!("{name} by {mechanism}"), message, &connection);
        }
    }
    case
}

fn order(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "requests around a login");
    let versions = |_: &_| ApiVersionsRequest::default();
    let metadata = |_: &_| MetadataRequest::default();
    case.request(0, "versions before a login", versions).on(NEW);
    case.request(12, "metadata before a login", metadata).on(NEW);
    authenticate(&mut case, "a message without a handshake", "\0main\0main", &format!("{NEW} 2"));
    let connection = format!("{NEW} 3");
    handshake(&mut case, 1, "PLAIN", &connection);
    case.request(0, "versions within a login", versions).on(&connection);
    let connection = format!("{NEW} 4");
    handshake(&mut case, 1, "PLAIN", &connection);
    handshake(&mut case, 1, "PLAIN", &connection);
    let connection = format!("{NEW} 5");
    handshake(&mut case, 1, "PLAIN", &connection);
    authenticate(&mut case, "a login", "\0main\0main", &connection);
    case.request(0, "versions after a login", versions).on(&connection);
    handshake(&mut case, 1, "PLAIN", &connection);
    authenticate(&mut case, "a message after a login", "\0main\0main", &connection);
    case
}
