//! Tests SCRAM exchanges with examples from RFC 7677 and from real clients.

use super::messages::{ClientFirst, escaped};
use super::server::{Account, AccountName};
use super::*;
use crate::Principal;
use crate::sasl::{LoginError, Step};

fn account(credential: ScramCredential) -> Account {
    Account { credential, principal: Principal::user("u"), expires_at_ms: None, token: None }
}

/// RFC 7677, section 3.
#[test]
fn messages_of_the_rfc_are_reproduced() {
    let salt = b"\x5b\x6d\x99\x68\x9d\x12\x35\x8e\xec\xa0\x4b\x14\x12\x36\xfa\x81";
    let credential = ScramCredential::from_password(ScramMechanism::Sha256, "pencil", salt, 4096);
    let mut client =
        ScramClient::new(ScramMechanism::Sha256, "user", "pencil", false, "rOprNGfwEbeRWgbNEkqO");
    let mut server =
        ScramServer::new(ScramMechanism::Sha256, "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0".to_owned());
    let first = client.first();
    assert_eq!(first, b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
    let find = |name: AccountName<'_>| {
        assert_eq!(name, AccountName::User("user"));
        Some(account(credential))
    };
    let Ok(Step::Continue(challenge)) = server.evaluate(&first, find) else {
        panic!("expected a challenge")
    };
    assert_eq!(
        String::from_utf8_lossy(&challenge),
        "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
    );
    let proof = client.evaluate(&challenge).expect("a challenge").expect("a proof");
    assert_eq!(
        String::from_utf8_lossy(&proof),
        "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
         p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
    );
    let Ok(Step::Complete(last, _)) = server.evaluate(&proof, |_| None) else {
        panic!("expected a successful login")
    };
    assert_eq!(last, b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    assert_eq!(client.evaluate(&last), Ok(None));
}

/// Runs an exchange and returns the first error from either side.
fn login(
    mechanism: ScramMechanism,
    (stored, input): (&str, &str),
    is_token: bool,
) -> Result<(), LoginError> {
    let credential = ScramCredential::from_password(mechanism, stored, b"salt", 4096);
    let mut client = ScramClient::new(mechanism, "a,b=c", input, is_token, "client");
    let mut server = ScramServer::new(mechanism, "server".to_owned());
    let find = |name: AccountName<'_>| match name {
        AccountName::User("a,b=c") => (!is_token).then(|| account(credential)),
        AccountName::DelegationToken("a,b=c") => is_token.then(|| account(credential)),
        other => panic!("{other:?}"),
    };
    let Step::Continue(challenge) = server.evaluate(&client.first(), find)? else {
        panic!("the exchange completed too early")
    };
    let proof = client.evaluate(&challenge)?.expect("a proof");
    let Step::Complete(last, _) = server.evaluate(&proof, |_| None)? else {
        panic!("the exchange did not complete")
    };
    assert_eq!(client.evaluate(&last)?, None);
    Ok(())
}

#[test]
fn both_mechanisms_accept_the_password_and_no_other() {
    for mechanism in ScramMechanism::ALL {
        for is_token in [false, true] {
            assert_eq!(login(mechanism, ("pässword", "pässword"), is_token), Ok(()));
        }
        let rejected = LoginError::invalid("Invalid client credentials");
        assert_eq!(login(mechanism, ("password", "Password"), false), Err(rejected));
        assert_eq!(ScramMechanism::from_name(mechanism.name()), Some(mechanism));
        assert_eq!(ScramMechanism::from_code(mechanism.code()), Some(mechanism));
    }
}

#[test]
fn unknown_users_and_other_authorization_ids_are_rejected() {
    let server = || ScramServer::new(ScramMechanism::Sha512, "s".to_owned());
    let unknown = server().evaluate(b"n,,n=u,r=c", |_| None).expect_err("no account");
    assert_eq!(unknown, LoginError::invalid("Authentication failed: Invalid user credentials"));
    let credential = ScramCredential::from_password(ScramMechanism::Sha512, "p", b"s", 4096);
    let found = || Some(account(credential.clone()));
    let other =
        server().evaluate(b"n,a=v,n=u,r=c", |_| found()).expect_err("a different authorization ID");
    assert_eq!(other, LoginError::OTHER_AUTHORIZATION_ID);
    assert!(server().evaluate(b"n,a=u,n=u,r=c", |_| found()).is_ok());
    let weak = ScramCredential::from_password(ScramMechanism::Sha512, "p", b"s", 4095);
    assert!(server().evaluate(b"n,,n=u,r=c", |_| Some(account(weak))).is_err());
}

#[test]
fn servers_that_do_not_know_the_password_are_rejected() {
    let mut client = ScramClient::new(ScramMechanism::Sha256, "u", "p", false, "client");
    for (challenge, reason) in [
        ("r=other,s=c2FsdA==,i=4096", "Invalid server nonce: does not start with client nonce"),
        (
            "r=clientx,s=c2FsdA==,i=4095",
            "Requested iterations 4095 is less than the minimum 4096 for SCRAM-SHA-256",
        ),
        ("r=clientx,s=c2FsdA==,i=-1", "Invalid SCRAM server first message format"),
        ("", "Invalid SCRAM server first message format"),
    ] {
        assert_eq!(client.evaluate(challenge.as_bytes()), Err(LoginError::invalid(reason)));
    }
    for last in ["v=AAAA", "e=other-error", ""] {
        client.evaluate(b"r=clientx,s=c2FsdA==,i=4096").expect("a challenge");
        assert!(client.evaluate(last.as_bytes()).is_err(), "{last}");
    }
}

#[test]
fn first_messages_are_read_as_in_kafka() {
    let read = |message: &str| {
        let first = ClientFirst::parse(message.as_bytes())?;
        Some((first.authorization_id, first.user, first.is_token))
    };
    let found = |id: &str, user: &str, is_token| Some((id.to_owned(), user.to_owned(), is_token));
    assert_eq!(read("n,,n=u,r=c"), found("", "u", false));
    assert_eq!(read("n,a=x=2Cy,n=u=3D2C,r=c"), found("x,y", "u=2C", false));
    assert_eq!(read("n,,n=u,r=c,tokenauth=true"), found("", "u", true));
    assert_eq!(read("n,,n=u,r=c,tokenauth=false,other=x"), found("", "u", false));
    assert_eq!(read("n,,m=x,n=u,r=c"), found("", "u", false));
    for malformed in [
        "",
        "n",
        "n,",
        "n,,",
        "n,,n=u",
        "n,,n=,r=c",
        "n,,n=u=,r=c",
        "n,,n=ü,r=c",
        "n,,n=u,r=",
        "n,u,n=u,r=c",
        "y,,n=u,r=c",
        "p=tls-unique,,n=u,r=c",
        "n,,n=u,r=c,",
        "n,,n=u,r=c,1=x",
        "n,,r=c,n=u",
    ] {
        assert_eq!(read(malformed), None, "{malformed}");
    }
    assert_eq!(escaped("a,b=c"), "a=2Cb=3Dc");
}
