//! Tests of the translated settings. The package trial also starts nodes with them.

use ottla_security::jaas::LoginModule;

use super::*;

const SASL: &str = "KAFKA_CFG_PROCESS_ROLES=controller,broker
    KAFKA_CFG_LISTENERS=OUT://:1,IN://:2,QUORUM://:3
    KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=OUT:SASL_PLAINTEXT,IN:SASL_PLAINTEXT,QUORUM:SASL_PLAINTEXT
    KAFKA_CFG_CONTROLLER_LISTENER_NAMES=QUORUM
    KAFKA_CFG_INTER_BROKER_LISTENER_NAME=IN
    KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN
    KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=SCRAM-SHA-512
    KAFKA_CLIENT_USERS=alice;b@example.org
    KAFKA_CLIENT_PASSWORDS=secret1, secret\"\\2
    KAFKA_INTER_BROKER_PASSWORD=secret3
    KAFKA_CONTROLLER_PASSWORD=secret4";

/// Translates lines of `NAME=VALUE`. Each file is mounted in `$DIR`, and contains its own name.
fn translate(lines: &[&str], files: &[&str]) -> Result<Settings> {
    let directory = tempfile::tempdir()?;
    std::fs::create_dir(directory.path().join("certs"))?;
    for file in files {
        std::fs::write(directory.path().join(file), format!("{file}\n"))?;
    }
    let text = lines.join("\n").replace("$DIR", &directory.path().to_string_lossy());
    let pairs = text.lines().filter_map(|line| line.trim().split_once('='));
    let variables = Variables::new(pairs.map(|(name, value)| (name.into(), value.into())))?;
    let mut settings = Settings::default();
    settings.add_variables(&variables)?;
    add_security(&mut settings, &variables, &[directory.path()])?;
    Ok(settings)
}

fn plain_users(settings: &Settings, listener: &str) -> Vec<String> {
    let text = &settings.values[&format!("listener.name.{listener}.plain.sasl.jaas.config")];
    let options = LoginModule::parse(text).expect("a valid module").options.into_iter();
    options
        .filter_map(|(name, value)| Some(format!("{}:{value}", name.strip_prefix("user_")?)))
        .collect()
}

#[test]
fn each_listener_accepts_only_the_users_of_its_role() {
    let settings =
        translate(&[SASL, "KAFKA_CONTROLLER_PASSWORD_FILE=$DIR/p"], &["p"]).expect("valid");
    let clients = ["alice:secret1", "b@example.org:secret\"\\2"];
    assert_eq!(plain_users(&settings, "out"), clients);
    assert_eq!(plain_users(&settings, "in"), [clients[0], clients[1], "user:secret3"]);
    assert_eq!(plain_users(&settings, "quorum"), ["controller_user:p"]);
    assert_eq!(settings.values["listener.name.quorum.sasl.enabled.mechanisms"], "PLAIN");
    assert_eq!(settings.scram_credentials.len(), 5);
    assert_eq!(settings.warnings.len(), 1);
    assert!(settings.warnings[0].contains("only for new storage"));
}

#[test]
fn default_mechanisms_are_limited_on_a_listener_with_its_own_jaas_setting() {
    let jaas = "KAFKA_LISTENER_NAME_OUT_PLAIN_SASL_JAAS_CONFIG=module required;";
    let lines = [SASL, jaas, "KAFKA_CFG_SASL_ENABLED_MECHANISMS="];
    let values = translate(&lines, &[]).expect("valid").values;
    assert_eq!(values["sasl.enabled.mechanisms"], "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512");
    assert_eq!(values["listener.name.out.sasl.enabled.mechanisms"], "PLAIN");
}

#[test]
fn node_that_formats_itself_receives_the_scram_users_as_a_setting() {
    let settings = translate(&[SASL, "KAFKA_OTTLA_AUTO_FORMAT=true"], &[]).expect("valid");
    assert_eq!(settings.values["ottla.bootstrap.scram"].matches("SCRAM-").count(), 5);
}

#[test]
fn untranslatable_security_is_an_error_that_omits_the_passwords() {
    for (change, expected) in [
        ("KAFKA_CLIENT_PASSWORDS=", "KAFKA_CLIENT_PASSWORDS is not set"),
        ("KAFKA_CLIENT_USERS=\nKAFKA_CLIENT_PASSWORDS=", "KAFKA_CLIENT_PASSWORDS is not set"),
        ("KAFKA_INTER_BROKER_PASSWORD=", "KAFKA_INTER_BROKER_PASSWORD is not set"),
        ("KAFKA_CONTROLLER_PASSWORD=", "KAFKA_CONTROLLER_PASSWORD is not set"),
        ("KAFKA_CLIENT_USERS=alice", "different numbers of entries"),
        ("KAFKA_CLIENT_PASSWORDS_FILE=$DIR/secret", "KAFKA_CLIENT_PASSWORDS_FILE"),
        ("KAFKA_INTER_BROKER_PASSWORD=secret,5", "without commas"),
        ("KAFKA_CLIENT_USERS=user,b\nKAFKA_CFG_SASL_ENABLED_MECHANISMS=PLAIN", "two different"),
        ("KAFKA_INTER_BROKER_USER=alice", "two different passwords"),
        ("KAFKA_CFG_SASL_ENABLED_MECHANISMS=PLAIN,OAUTHBEARER", "cannot configure OAUTHBEARER"),
        ("KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=OUT:SSL", "kafka.keystore.jks is missing"),
    ] {
        let error = translate(&[SASL, change], &[]).err().expect(change).to_string();
        assert!(error.contains(expected) && error.contains("hint: "), "{error}");
        assert!(!error.contains("secret"), "{error}");
    }
    assert!(translate(&[SASL], &["kafka_jaas.conf"]).is_err());
}

#[test]
fn explicit_jaas_configuration_gains_no_users_or_mechanisms() {
    for jaas in [
        "KAFKA_OPTS=-Djava.security.auth.login.config=/jaas.conf",
        "KAFKA_PLAIN_SASL_JAAS_CONFIG=module required;",
        "KAFKA_CFG_LISTENERS=OUT://:1\nKAFKA_LISTENER_NAME_OUT_PLAIN_SASL_JAAS_CONFIG=module required;",
    ] {
        let settings = translate(&[SASL, jaas, "KAFKA_CLIENT_USERS=alice"], &[]).expect(jaas);
        assert!(!settings.values.values().any(|value| value.contains("secret")), "{jaas}");
        assert!(!settings.values.contains_key("sasl.enabled.mechanisms"), "{jaas}");
        assert!(settings.scram_credentials.is_empty(), "{jaas}");
        assert!(settings.warnings[0].starts_with("KAFKA_CLIENT_PASSWORDS has no effect"), "{jaas}");
    }
}

#[test]
fn mounted_certificates_require_client_certificates_by_default() {
    let files =
        ["certs/kafka.keystore.key", "certs/kafka.keystore.pem", "certs/kafka.truststore.pem"];
    let lines = ["KAFKA_CFG_LISTENERS=SSL://:1", "KAFKA_TLS_TYPE=PEM"];
    let values = translate(&lines, &files).expect("valid").values;
    assert_eq!(values["ssl.client.auth"], "required");
    assert_eq!(values["ssl.keystore.key"].trim(), files[0]);
    assert!(values["ssl.truststore.location"].ends_with(files[2]));
}

#[test]
fn explicit_keystore_requires_client_certificates_only_on_request() {
    let own = "KAFKA_CFG_LISTENERS=SSL://:1\nKAFKA_CFG_SSL_KEYSTORE_LOCATION=/keystore";
    let settings = translate(&[own], &[]).expect("valid");
    assert_eq!(settings.values.len(), 2);
    assert!(settings.warnings[0].contains("accepts clients without a certificate"));
    let settings = translate(&[own, "KAFKA_TLS_SSL_CLIENT_AUTH=required"], &[]).expect("valid");
    assert_eq!(settings.values["listener.name.ssl.ssl.client.auth"], "required");
    assert_eq!(settings.warnings, [""; 0]);
}
