//! Tests with stores written by OpenSSL and keytool.

use super::*;
use crate::certificate::Certificate;

const CHAIN: &str = include_str!("../../fixtures/chain.pem");
const KEY: &str = include_str!("../../fixtures/key.pem");
const ROOT: &str = include_str!("../../fixtures/root.pem");

fn config(kind: &str, password: Option<&str>, key_password: Option<&str>) -> KeystoreConfig {
    KeystoreConfig {
        kind: Some(kind.to_owned()),
        location: Some("server.keystore".to_owned()),
        password: password.map(str::to_owned),
        key_password: key_password.map(str::to_owned),
        ..KeystoreConfig::default()
    }
}

fn pem(key: &str, chain: &str, key_password: Option<&str>) -> Result<Keystore, StoreError> {
    let config = KeystoreConfig {
        kind: Some("PEM".to_owned()),
        key: Some(key.to_owned()),
        chain: Some(chain.to_owned()),
        key_password: key_password.map(str::to_owned),
        ..KeystoreConfig::default()
    };
    config.load(None).map(|store| store.expect("configured"))
}

fn subjects(chain: &[Certificate]) -> Vec<String> {
    chain.iter().map(Certificate::subject).collect()
}

const SUBJECTS: [&str; 3] =
    ["CN=broker,OU=Brokers,O=Ottla,C=DE", "CN=Authority,O=Ottla", "CN=Root,O=Ottla"];

#[test]
fn key_stores_of_every_kind_hold_the_same_key_and_chain() {
    let expected = pem(KEY, CHAIN, None).expect("valid");
    assert_eq!(subjects(&expected.entries[0].chain), SUBJECTS);
    let stores: [(&str, &[u8], Option<&str>); 6] = [
        ("PKCS12", include_bytes!("../../fixtures/openssl.p12"), None),
        ("PKCS12", include_bytes!("../../fixtures/keystore.p12"), None),
        ("PKCS12", include_bytes!("../../fixtures/keystore-java8.p12"), None),
        ("JKS", include_bytes!("../../fixtures/keystore.jks"), Some("another")),
        // Java accepts either format under either type name.
        ("JKS", include_bytes!("../../fixtures/keystore.p12"), None),
        ("PKCS12", include_bytes!("../../fixtures/keystore.jks"), Some("another")),
    ];
    for (number, (kind, file, key_password)) in stores.into_iter().enumerate() {
        let store = config(kind, Some("secret"), key_password)
            .load(Some(file))
            .unwrap_or_else(|error| panic!("{number}: {error}"))
            .expect("configured");
        let [entry] = &store.entries[..] else { panic!("{number}: {store:?}") };
        assert_eq!(entry.alias, "server", "{number}");
        assert_eq!(entry.chain, expected.entries[0].chain, "{number}");
        assert_eq!(entry.key, expected.entries[0].key, "{number}");
    }
}

#[test]
fn pem_is_read_from_one_file_and_from_values_on_one_line() {
    let file = [KEY, "friendlyName: x\n", CHAIN].concat();
    let store =
        config("PEM", None, None).load(Some(file.as_bytes())).expect("valid").expect("configured");
    assert_eq!(subjects(&store.entries[0].chain), SUBJECTS);
    let on_one_line = |text: &str| text.lines().collect::<Vec<_>>().join(" ");
    assert_eq!(pem(&on_one_line(KEY), &on_one_line(CHAIN), None), pem(KEY, CHAIN, None));
}

#[test]
fn encrypted_keys_need_their_password() {
    let plain = pem(KEY, CHAIN, None).expect("valid");
    for key in
        [include_str!("../../fixtures/key-pbes2.pem"), include_str!("../../fixtures/key-3des.pem")]
    {
        assert_eq!(pem(key, CHAIN, Some("secret")).as_ref(), Ok(&plain));
        let wrong = pem(key, CHAIN, Some("wrong")).expect_err("wrong").to_string();
        assert!(wrong.starts_with("Invalid PEM keystore configs: Given final block"), "{wrong}");
        let absent = pem(key, CHAIN, None).expect_err("missing password").to_string();
        assert!(absent.contains("set ssl.key.password"), "{absent}");
    }
    let old = pem(include_str!("../../fixtures/key-pkcs1.pem"), CHAIN, None).expect_err("PKCS 1");
    assert!(old.to_string().contains("openssl pkcs8 -topk8"), "{old}");
}

#[test]
fn wrong_passwords_of_stores_are_named_as_in_java() {
    let load = |kind, file: &[u8], password, key_password| {
        let error = config(kind, Some(password), key_password).load(Some(file)).expect_err("wrong");
        error.to_string()
    };
    let p12 = load("PKCS12", include_bytes!("../../fixtures/keystore.p12"), "wrong", None);
    assert_eq!(
        p12,
        "Failed to load SSL keystore server.keystore of type PKCS12: keystore password was incorrect"
    );
    let jks: &[u8] = include_bytes!("../../fixtures/keystore.jks");
    let tampered = "Keystore was tampered with, or password was incorrect";
    assert!(load("JKS", jks, "wrong", None).ends_with(tampered));
    assert!(
        load("JKS", jks, "secret", None).contains("Cannot recover key"),
        "the key has a different password"
    );
}

#[test]
fn trust_stores_hold_their_issuers() {
    let load = |kind: &str, file: &[u8], password: Option<&str>| {
        let config = TruststoreConfig {
            kind: Some(kind.to_owned()),
            location: Some("t".to_owned()),
            password: password.map(str::to_owned),
            certificates: None,
        };
        config.load(Some(file)).map(|store| subjects(&store.expect("configured").certificates))
    };
    let root = Ok(vec![SUBJECTS[2].to_owned()]);
    assert_eq!(load("PEM", ROOT.as_bytes(), None), root);
    let jks: &[u8] = include_bytes!("../../fixtures/truststore.jks");
    let p12: &[u8] = include_bytes!("../../fixtures/truststore.p12");
    for file in [jks, p12, include_bytes!("../../fixtures/openssl-truststore.p12")] {
        assert_eq!(load("PKCS12", file, Some("secret")), root);
    }
    assert_eq!(load("JKS", jks, None), root, "the integrity check is skipped without a password");
    assert!(load("PKCS12", p12, None).is_err(), "its certificates are encrypted");
    let leaf = load("JKS", include_bytes!("../../fixtures/keystore.jks"), Some("secret"));
    assert_eq!(leaf, Ok(vec![SUBJECTS[0].to_owned()]), "a key's own certificate is trusted");
}

#[test]
fn chains_are_put_in_order() {
    let parts: Vec<String> =
        CHAIN.split_inclusive("-----END CERTIFICATE-----\n").map(str::to_owned).collect();
    for order in [[2, 1, 0], [0, 2, 1], [1, 0, 2]] {
        let chain: String = order.iter().map(|part| parts[*part].as_str()).collect();
        let store = pem(KEY, &chain, None).expect("certificates may be in any order");
        assert_eq!(subjects(&store.entries[0].chain), SUBJECTS, "{order:?}");
    }
    let gap = [parts[0].as_str(), &parts[2]].concat();
    let error = pem(KEY, &gap, None).expect_err("the chain has a gap").to_string();
    assert!(error.contains("Certificate chain is not valid"), "{error}");
}

#[test]
fn conflicting_settings_return_kafkas_error_messages() {
    let some = |text: &str| Some(text.to_owned());
    let all = KeystoreConfig {
        kind: some("PEM"),
        key: some(KEY),
        chain: some(CHAIN),
        ..KeystoreConfig::default()
    };
    let cases = [
        (KeystoreConfig { kind: None, ..all.clone() }, "only for PEM, but key store type is JKS."),
        (KeystoreConfig { chain: None, ..all.clone() }, "certificate chain is not specified."),
        (KeystoreConfig { key: None, ..all.clone() }, "private key is not specified"),
        (
            KeystoreConfig { location: some("x"), ..all.clone() },
            "Both SSL key store location and separate private key are specified.",
        ),
        (KeystoreConfig { password: some("x"), ..all }, "only key password may be specified."),
        (config("JKS", None, None), "key store password is not specified."),
        (config("PEM", Some("x"), None), "only key password may be specified"),
        (
            KeystoreConfig { password: some("x"), ..KeystoreConfig::default() },
            "SSL key store is not specified",
        ),
        (config("BCFKS", Some("x"), None), "BCFKS not found"),
    ];
    for (config, message) in cases {
        let error = config.load(None).expect_err(message).to_string();
        assert!(error.contains(message), "{error}");
    }
    assert_eq!(KeystoreConfig::default().load(None), Ok(None));
    assert_eq!(TruststoreConfig::default().load(None), Ok(None));
}

#[test]
fn renewed_stores_keep_their_names() {
    let old = pem(KEY, CHAIN, None).expect("valid");
    let renewed = pem(KEY, include_str!("../../fixtures/renewed.pem"), None).expect("valid");
    assert_eq!(old.check_replacement(&renewed, false, false), Ok(()), "adding names is allowed");
    assert!(
        renewed.check_replacement(&old, false, false).is_err(),
        "removing a name is not allowed"
    );
    assert_eq!(renewed.check_replacement(&old, false, true), Ok(()));
    let other = pem(KEY, ROOT, None).expect("valid");
    let error =
        old.check_replacement(&other, false, true).expect_err("a different subject").to_string();
    assert!(error.starts_with("Keystore DistinguishedName does not match:"), "{error}");
    assert_eq!(old.check_replacement(&other, true, true), Ok(()));
}

#[test]
fn damaged_stores_are_rejected() {
    let files: [&[u8]; 3] = [
        include_bytes!("../../fixtures/keystore.p12"),
        include_bytes!("../../fixtures/keystore.jks"),
        include_bytes!("../../fixtures/truststore.jks"),
    ];
    for file in files {
        for len in (0..file.len()).step_by(7) {
            assert!(
                config("JKS", Some("secret"), Some("another")).load(Some(&file[..len])).is_err()
            );
            let config =
                TruststoreConfig { location: Some("t".to_owned()), ..TruststoreConfig::default() };
            // Without a password, only the format is checked.
            let _ = config.load(Some(&file[..len]));
        }
    }
}
