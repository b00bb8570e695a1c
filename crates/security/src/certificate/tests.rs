//! Compares certificate names with Java's output.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::*;

fn certificates(pem: &str) -> Vec<Certificate> {
    let sections = pem.split("-----BEGIN CERTIFICATE-----").skip(1);
    let bodies = sections.filter_map(|section| section.split("-----END").next());
    let bytes = bodies.map(|body| BASE64.decode(body.split_whitespace().collect::<String>()));
    bytes.map(|der| Certificate::from_der(der.expect("Base64")).expect("a certificate")).collect()
}

#[test]
fn subjects_read_as_in_java() {
    let found = certificates(include_str!("../../fixtures/names.pem"));
    let expected: Vec<&str> = include_str!("../../fixtures/names.txt").lines().collect();
    assert_eq!(found.iter().map(Certificate::subject).collect::<Vec<_>>(), expected);
    assert_eq!(expected[0], "CN=Alice,OU=ServiceUsers,O=Ottla,C=DE");
}

#[test]
fn issuers_and_alternative_names_are_read() {
    let chain = certificates(include_str!("../../fixtures/chain.pem"));
    let [server, authority, root] = &chain[..] else { panic!("{chain:?}") };
    assert!(
        server.is_issued_by(authority) && authority.is_issued_by(root) && root.is_self_issued()
    );
    assert!(!server.is_issued_by(root) && !server.is_self_issued());
    let renewed = &certificates(include_str!("../../fixtures/renewed.pem"))[0];
    assert!(renewed.has_names_of(server));
    assert!(!server.has_names_of(renewed));
    assert!(server.has_names_of(root));
}

#[test]
fn details_report_certificate_usage() {
    let chain = certificates(include_str!("../../fixtures/chain.pem"));
    let [server, authority, root] =
        [0, 1, 2].map(|index| Details::read(chain[index].der()).expect("details"));
    assert_eq!(server.authorities_below_max(), None);
    assert_eq!(authority.authorities_below_max(), Some(u32::MAX));
    assert!(root.signs_certificates() && root.is_understood() && root.version == 3);
    assert!(server.is_meant_for(Purpose::Server) && server.is_meant_for(Purpose::Client));
    assert!((server.issuer, authority.issuer) == (authority.subject, root.subject));
    // Fixtures are valid for a hundred years.
    assert_eq!((server.not_after_s - server.not_before_s) / 86_400, 36_500);
}

#[test]
fn hosts_are_found_among_alternative_names() {
    let chain = certificates(include_str!("../../fixtures/chain.pem"));
    let check = |certificate: &Certificate, host| {
        let details = Details::read(certificate.der()).expect("details");
        details.check_host(host).map_err(|error| error.to_string())
    };
    for host in ["localhost", "localhost.", "LOCALHOST", "127.0.0.1"] {
        assert_eq!(check(&chain[0], host), Ok(()), "{host}");
    }
    let cases = [
        // The common name is ignored if there are alternative names.
        (0, "broker", "No subject alternative DNS name matching broker found."),
        (0, "127.0.0.2", "No subject alternative names matching IP address 127.0.0.2 found"),
        (1, "127.0.0.1", "No subject alternative names present"),
        (1, "localhost", "No name matching localhost found"),
    ];
    for (index, host, expected) in cases {
        assert_eq!(check(&chain[index], host), Err(expected.to_owned()), "{host}");
    }
    assert_eq!(check(&chain[1], "authority"), Ok(()), "should fall back to the common name");
}

#[test]
fn damaged_certificates_are_rejected() {
    let der = certificates(include_str!("../../fixtures/root.pem"))[0].der().to_vec();
    for len in 0..der.len() {
        assert_eq!(Certificate::from_der(der[..len].to_vec()), Err(NotACertificate));
        assert!(Details::read(&der[..len]).is_none(), "{len}");
    }
}
