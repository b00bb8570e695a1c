//! Tests Azure and Google Cloud URLs and credentials. Opening a store sends no request.

use ottla_object_store::{Encryption, Environment, StoreSettings};

const AZURE: &str = "abfss://data@account.dfs.core.windows.net/p";
const KEY: (&str, &str) = ("AZURE_STORAGE_KEY", "a2V5");
const TOKEN: (&str, &str) = ("GOOGLE_OAUTH_ACCESS_TOKEN", "token");

fn settings(url: &str, variables: &[(&str, &str)]) -> StoreSettings {
    StoreSettings::new(url, Environment::new(variables.iter().copied()))
}

#[test]
fn locations_have_the_spelling_that_iceberg_readers_understand() {
    for (url, expected) in [
        (AZURE, "abfss://data@account.dfs.core.windows.net/p/k"),
        (
            "wasbs://data@account.blob.core.windows.net",
            "abfss://data@account.dfs.core.windows.net/k",
        ),
        ("gs://bucket/p/", "gs://bucket/p/k"),
    ] {
        assert_eq!(settings(url, &[KEY, TOKEN]).open().expect(url).url("k"), expected);
    }
}

#[test]
fn settings_of_s3_do_not_reach_other_clouds_or_their_readers() {
    let variables = [KEY, TOKEN, ("AWS_ENDPOINT_URL", "http://127.0.0.1:1")];
    for (url, expected) in [(AZURE, &["adls.account-name"][..]), ("gs://bucket", &[])] {
        let mut settings = settings(url, &variables);
        assert_eq!(settings.effective_endpoint(), None);
        assert_eq!(settings.iceberg_properties(None).into_keys().collect::<Vec<_>>(), expected);
        settings.encryption = Some(Encryption::Managed);
        assert!(settings.open().expect_err(url).to_string().contains("only to s3://"));
    }
}

#[test]
fn config_errors_do_not_reveal_secrets() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), r#"{"type":"external_account","a":"hush"}"#).expect("written");
    let path = file.path().to_str().expect("UTF-8");
    let connection = "AZURE_STORAGE_CONNECTION_STRING";
    let credentials = "GOOGLE_APPLICATION_CREDENTIALS";
    for (url, variable, expected) in [
        ("az://data/p", KEY, "abfss://CONTAINER@ACCOUNT"),
        ("https://account.blob.core.windows.net/data?sig=hush", KEY, "abfss://CONTAINER@ACCOUNT"),
        ("abfss://data/p", KEY, "abfss://CONTAINER@ACCOUNT"),
        ("abfss://My_Data@account.dfs.core.windows.net", KEY, "lowercase"),
        ("abfss://data@account.dfs.core.windows.net/p?sig=hush", KEY, "separate setting"),
        (AZURE, ("AZURE_STORAGE_KEY", "hush!"), "Base64"),
        (AZURE, ("AZURE_STORAGE_SAS_TOKEN", "hush"), "sig="),
        (AZURE, (connection, "AccountName=other;AccountKey=hush"), "not for the account"),
        (AZURE, (connection, "AccountName=account;Key=hush"), "no AccountKey"),
        (AZURE, (connection, "AccountKey=hush;BlobEndpoint=ftp://a"), "http://HOST:PORT"),
        (AZURE, ("AZURE_CLIENT_SECRET", "hush"), "requires AZURE_CLIENT_ID"),
        ("gs://", TOKEN, "name of a bucket"),
        ("gs://bucket", ("NO_GCE_CHECK", "true"), "no credentials"),
        ("gs://bucket", (credentials, "missing.json"), "cannot read"),
        ("gs://bucket", (credentials, r#"{"private_key":"hush"}"#), "not its contents"),
        ("gs://bucket", (credentials, path), "service_account"),
    ] {
        let error = settings(url, &[variable]).open().expect_err(expected).to_string();
        assert!(error.contains(expected) && !error.contains("hush"), "{expected}: {error}");
    }
}
