//! Tests for complete client-server exchanges and session responses.

use std::collections::BTreeMap;

use ottla_wire::ErrorCode;
use ottla_wire::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};

use super::accounts::plain_password;
use super::*;
use crate::Principal;
use crate::delegation_token::{DelegationTokens, NewToken};
use crate::jaas::LoginModule;
use crate::oauth::{Token, TokenError, UnsecuredSettings};
use crate::scram::server::Account;
use crate::scram::{ScramCredential, ScramMechanism};

const NOW: i64 = 1_500_000_000_000;
const HOUR: i64 = 3_600_000;

/// The user `alice` with the password `secret`, and her delegation token with the ID `token`.
struct Users;

fn tokens() -> DelegationTokens {
    DelegationTokens::new("key", HOUR, HOUR)
}

impl Accounts for Users {
    fn password(&self, user: &str) -> Option<String> {
        let module = LoginModule::parse(&format!(
            "{} required user_alice=secret user_bob=secret;",
            Mechanism::Plain.login_module()
        ));
        plain_password(&[module.expect("valid")], user).map(str::to_owned)
    }

    fn scram_credential(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential> {
        let credential = || ScramCredential::from_password(mechanism, "secret", b"salt", 4096);
        (user == "alice").then(credential)
    }

    fn delegation_token(&self, mechanism: ScramMechanism, token_id: &str) -> Option<Account> {
        let alice = Principal::user("alice");
        let new_token =
            NewToken { owner: &alice, requester: &alice, renewers: &[], lifetime_max_ms: HOUR };
        let token = tokens().create(new_token, "token".to_owned(), NOW).ok()?;
        (token_id == "token").then(|| tokens().account(&token, mechanism, b"salt"))?
    }

    fn validate_token(&self, token: &str, now_ms: i64) -> Result<Token, TokenError> {
        let module = format!("{} required;", Mechanism::OAuthBearer.login_module());
        let module = LoginModule::parse(&module).expect("valid");
        UnsecuredSettings::new(&module).expect("valid").validate(token, now_ms)
    }
}

fn settings(lifetime_ms: i64) -> SessionSettings {
    let scram = ScramMechanism::ALL.map(Mechanism::Scram);
    let all = [Mechanism::Plain, Mechanism::OAuthBearer].into_iter().chain(scram);
    SessionSettings { mechanisms: all.map(|mechanism| (mechanism, lifetime_ms)).collect() }
}

fn login(properties: &[(&str, &str)]) -> ClientLogin {
    let properties: BTreeMap<_, _> = properties.iter().copied().collect();
    let value_of = |key: &str| properties.get(key).map(|value| (*value).to_owned());
    ClientLogin::new(value_of, None).expect("valid properties")
}

fn by_password(mechanism: Mechanism, user: &str, password: &str, more: &str) -> ClientLogin {
    let module = mechanism.login_module();
    let jaas = format!(r#"{module} required username="{user}" password="{password}" {more};"#);
    login(&[("sasl.mechanism", mechanism.name()), ("sasl.jaas.config", &jaas)])
}

fn by_token(user: &str) -> ClientLogin {
    let module = Mechanism::OAuthBearer.login_module();
    let jaas = format!(r#"{module} required unsecuredLoginStringClaim_sub="{user}";"#);
    login(&[("sasl.mechanism", "OAUTHBEARER"), ("sasl.jaas.config", &jaas)])
}

fn handshake(session: &mut SaslSession, name: &str, now_ms: i64) -> Answer<SaslHandshakeResponse> {
    let request = SaslHandshakeRequest { mechanism: name.to_owned() };
    session.handshake(&settings(HOUR), &request, 1, "server".to_owned(), now_ms)
}

/// Runs an exchange to completion and returns the last response.
fn run(
    session: &mut SaslSession,
    settings: &SessionSettings,
    login: &ClientLogin,
    now_ms: i64,
) -> Answer<SaslAuthenticateResponse> {
    handshake(session, login.mechanism().name(), now_ms);
    let source = login.token_source();
    let token =
        source.and_then(|source| source.unsecured(now_ms)).map(|token| token.expect("valid"));
    let mut client = login.start(token.as_deref(), "client").expect("not GSSAPI");
    let mut message = client.first().to_vec();
    loop {
        let request = SaslAuthenticateRequest {
            auth_bytes: message.into(),
            ..SaslAuthenticateRequest::default()
        };
        let reply = session.authenticate(settings, &Users, &request, now_ms);
        let Answer::Respond(response) = &reply else { return reply };
        match client.evaluate(&response.auth_bytes).expect("the server knows the password") {
            Some(next) => message = next,
            None => return reply,
        }
    }
}

fn error_message(reply: Answer<SaslAuthenticateResponse>) -> String {
    let Answer::RespondAndClose(response, _) = reply else { panic!("{reply:?}") };
    assert_eq!(response.error_code, ErrorCode::SaslAuthenticationFailed.code());
    response.error_message.expect("a message")
}

#[test]
fn each_mechanism_logs_in() {
    let hmac = tokens().hmac("token");
    let password = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, hmac);
    let scram = ScramMechanism::ALL.map(Mechanism::Scram);
    let logins = [
        (by_password(Mechanism::Plain, "alice", "secret", ""), 0, false),
        (by_password(scram[0], "alice", "secret", ""), 0, false),
        (by_password(scram[1], "alice", "secret", ""), 0, false),
        (by_password(scram[0], "token", &password, "tokenauth=true"), HOUR, true),
        (by_token("alice"), HOUR, false),
    ];
    for (login, lifetime_ms, is_delegated) in logins {
        let mut session = SaslSession::default();
        let Answer::Respond(response) = run(&mut session, &settings(0), &login, NOW) else {
            panic!("{login:?}")
        };
        assert_eq!(response.error_code, 0, "{login:?}");
        assert_eq!(response.session_lifetime_ms, lifetime_ms, "{login:?}");
        let found = session.login().expect("logged in");
        assert_eq!(found.principal, Principal::user("alice"));
        assert_eq!(found.is_delegated(), is_delegated);
        assert_eq!(session.expires_at_ms(), (lifetime_ms > 0).then_some(NOW + lifetime_ms));
    }
}

#[test]
fn failure_responses_match_kafka() {
    let scram = Mechanism::Scram(ScramMechanism::Sha256);
    let generic = "Authentication failed during authentication due to invalid credentials with SASL mechanism \
                   SCRAM-SHA-256";
    let cases = [
        (
            by_password(Mechanism::Plain, "alice", "wrong", ""),
            "Authentication failed: Invalid username or password",
        ),
        (by_password(scram, "alice", "wrong", ""), generic),
        (by_password(scram, "eve", "secret", ""), generic),
        (by_password(scram, "other", "x", "tokenauth=true"), generic),
    ];
    for (login, message) in cases {
        let mut session = SaslSession::default();
        assert_eq!(error_message(run(&mut session, &settings(0), &login, NOW)), message);
        assert_eq!(session.login(), None);
    }
    let mut session = SaslSession::default();
    handshake(&mut session, "OAUTHBEARER", NOW);
    let mut client = by_token("alice").start(Some("a.b.c"), "").expect("not GSSAPI");
    let mut send = |message: &[u8]| {
        let auth_bytes = bytes::Bytes::copy_from_slice(message);
        let request = SaslAuthenticateRequest { auth_bytes, ..SaslAuthenticateRequest::default() };
        session.authenticate(&settings(0), &Users, &request, NOW)
    };
    let Answer::Respond(response) = send(client.first()) else {
        panic!("expected a JSON error challenge")
    };
    assert_eq!(response.auth_bytes, r#"{"status":"invalid_token"}"#);
    let acknowledged =
        client.evaluate(&response.auth_bytes).expect("a valid message").expect("one byte");
    assert_eq!(error_message(send(&acknowledged)), r#"{"status":"invalid_token"}"#);
}

#[test]
fn disabled_mechanisms_are_rejected_with_the_enabled_list() {
    let mut session = SaslSession::default();
    let reply = handshake(&mut session, "GSSAPI", NOW);
    let Answer::RespondAndClose(response, _) = reply else { panic!("{reply:?}") };
    assert_eq!(response.error_code, ErrorCode::UnsupportedSaslMechanism.code());
    assert_eq!(response.mechanisms, ["PLAIN", "OAUTHBEARER", "SCRAM-SHA-256", "SCRAM-SHA-512"]);
    assert!(matches!(handshake(&mut session, "PLAIN", NOW), Answer::Close(_)));
}

#[test]
fn a_login_has_one_handshake() {
    let mut session = SaslSession::default();
    assert!(matches!(handshake(&mut session, "PLAIN", NOW), Answer::Respond(_)));
    let reply = handshake(&mut session, "PLAIN", NOW);
    let Answer::RespondAndClose(response, _) = reply else { panic!("{reply:?}") };
    assert_eq!(response.error_code, ErrorCode::IllegalSaslState.code());
    assert_eq!(response.mechanisms, Vec::<String>::new());
}

#[test]
fn logins_are_renewed_by_the_same_principal_and_mechanism() {
    let alice = by_password(Mechanism::Plain, "alice", "secret", "");
    let bob = by_password(Mechanism::Plain, "bob", "secret", "");
    let begin = || {
        let mut session = SaslSession::default();
        run(&mut session, &settings(10_000), &alice, NOW);
        assert_eq!(session.expires_at_ms(), Some(NOW + 10_000));
        session
    };
    let mut session = begin();
    run(&mut session, &settings(10_000), &alice, NOW + 5000);
    assert_eq!(session.expires_at_ms(), Some(NOW + 15_000));
    let code = |response| match response {
        Answer::Respond(SaslHandshakeResponse { error_code, .. }) => error_code,
        other => panic!("{other:?}"),
    };
    let early = handshake(&mut session, "PLAIN", NOW + 5999);
    assert_eq!(code(early), ErrorCode::IllegalSaslState.code(), "the connection should stay open");
    assert!(session.login().is_some());
    assert_eq!(code(handshake(&mut session, "PLAIN", NOW + 6000)), 0);
    assert!(
        session.login().is_none(),
        "other requests must wait until re-authentication completes"
    );

    let changed = error_message(run(&mut begin(), &settings(10_000), &bob, NOW + 5000));
    let expected = "Cannot change principals during re-authentication from User.alice: User.bob";
    assert_eq!(changed, expected);
    let scram = by_password(Mechanism::Scram(ScramMechanism::Sha256), "alice", "secret", "");
    let response = run(&mut begin(), &settings(10_000), &scram, NOW + 5000);
    assert!(matches!(response, Answer::Close(_)), "{response:?}");
}

#[test]
fn sessions_without_expiry_are_not_reauthenticated() {
    let mut session = SaslSession::default();
    run(&mut session, &settings(0), &by_password(Mechanism::Plain, "alice", "secret", ""), NOW);
    let Answer::Respond(response) = handshake(&mut session, "PLAIN", NOW + HOUR) else { panic!() };
    assert_eq!(response.error_code, ErrorCode::IllegalSaslState.code());
    let request = SaslAuthenticateRequest::default();
    let reply = session.authenticate(&settings(0), &Users, &request, NOW);
    let Answer::Respond(response) = reply else { panic!("{reply:?}") };
    assert_eq!(response.error_code, ErrorCode::IllegalSaslState.code());
    assert!(session.login().is_some());
}

#[test]
fn old_clients_send_bare_tokens() {
    let mut session = SaslSession::default();
    let request = SaslHandshakeRequest { mechanism: "PLAIN".to_owned() };
    session.handshake(&settings(0), &request, 0, String::new(), NOW);
    assert!(session.expects_bare_tokens());
    let response = session.authenticate_bare(&settings(0), &Users, b"\0alice\0secret", NOW);
    assert_eq!(response, Answer::Respond(Vec::new()));
    assert!(session.login().is_some() && !session.expects_bare_tokens());
    let without_handshake =
        SaslSession::default().authenticate_bare(&settings(0), &Users, b"\0alice\0secret", NOW);
    assert!(matches!(without_handshake, Answer::Close(_)));
}

#[test]
fn client_properties_are_checked() {
    let error = |properties: &[(&str, &str)]| {
        let properties: BTreeMap<_, _> = properties.iter().copied().collect();
        let value_of = |key: &str| properties.get(key).map(|value| (*value).to_owned());
        ClientLogin::new(value_of, None).expect_err("incomplete").to_string()
    };
    assert!(
        error(&[("sasl.mechanism", "NTLM")]).contains("SASL mechanism 'NTLM' is not supported")
    );
    assert!(error(&[("sasl.mechanism", "PLAIN")]).contains("hint: set sasl.jaas.config"));
    let module = format!("{} required username=u;", Mechanism::Plain.login_module());
    let absent = error(&[("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", &module)]);
    assert!(absent.ends_with("has no option password"), "{absent}");
    let token_login = |url: &str, options: &str| {
        let jaas = format!("{} required {options};", Mechanism::OAuthBearer.login_module());
        login(&[
            ("sasl.mechanism", "OAUTHBEARER"),
            ("sasl.jaas.config", &jaas),
            ("sasl.oauthbearer.token.endpoint.url", url),
        ])
    };
    let file = token_login("file:///etc/token", "");
    assert!(matches!(file.token_source(), Some(TokenSource::File(path)) if path == "/etc/token"));
    let endpoint =
        token_login("https://issuer.example/token", "clientId=a clientSecret=b extension_x=y");
    assert!(
        matches!(endpoint.token_source(), Some(TokenSource::Endpoint { url, .. }) if url.ends_with("/token"))
    );
    assert_eq!(
        endpoint.start(Some("t"), "").expect("not GSSAPI").first(),
        b"n,,\x01auth=Bearer t\x01x=y\x01\x01"
    );
}
