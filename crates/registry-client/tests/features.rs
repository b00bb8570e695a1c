//! Tests a build without the `tls` Cargo feature. Run with `--no-default-features`.
#![cfg(not(feature = "tls"))]

use std::collections::BTreeMap;

use ottla_registry_client::{RegistryClient, RegistryClientConfig};

#[test]
fn https_needs_the_tls_feature() {
    let url = "https://127.0.0.1:1";
    let properties = BTreeMap::from([("schema.registry.url".to_owned(), url.to_owned())]);
    let from_properties = RegistryClientConfig::from_properties(&properties).err();
    let from_code = RegistryClient::new(RegistryClientConfig::new(url)).err();
    for error in [from_properties, from_code] {
        let error = error.expect("TLS is disabled").to_string();
        assert!(error.contains("enable the Cargo feature `tls`"), "{error}");
    }
}

#[test]
fn http_needs_no_feature() {
    assert!(RegistryClient::new(RegistryClientConfig::new("http://127.0.0.1:1")).is_ok());
}
