//! A Kerberos listener's configuration: startup errors, mapping rules, key rotation and the embedded
//! services.

use std::fs;

use super::kdc::{Kdc, REALM, outcome};
use super::node::{
    JAAS_KEY, MODULE, assert_fails, kcat, kerberized, keytab_module, list_topics, properties,
    service, tool,
};
use crate::harness::server;

const RULES: &str = "sasl.kerberos.principal.to.local.rules";

#[test]
fn node_does_not_start_with_an_unusable_kerberos_configuration() {
    let Some(kdc) = Kdc::start() else { return };
    let mut setup = kerberized(&kdc);
    let own = service(&setup);
    for (key, value, expected) in [
        (RULES, "RULE:[1:$2]".to_owned(), "Invalid rule: `RULE:[1:$2]`".to_owned()),
        (
            JAAS_KEY,
            keytab_module(&kdc, "kafka/other", "node.keytab"),
            format!("has no key for kafka/other@{REALM}; it has {own}@{REALM} (key version 2)"),
        ),
        (JAAS_KEY, keytab_module(&kdc, &own, "krb5.conf"), "the file is not a keytab".to_owned()),
        (JAAS_KEY, format!("{MODULE} useTicketCache=true;"), "set useKeyTab=true".to_owned()),
    ] {
        setup.unset(key);
        setup.change(key, value);
        let output = setup.fail().output;
        assert!(output.contains(&expected), "{output}");
    }
}

#[test]
fn rules_choose_the_user_for_acls_and_can_be_changed_while_the_node_runs() {
    let Some(kdc) = Kdc::start() else { return };
    let setup = kerberized(&kdc)
        .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .set("super.users", "User:admin")
        .set(RULES, format!("RULE:[2:$2@$0](.*@{REALM})s/@.*///L,DEFAULT"));
    let _node = setup.start();
    kdc.add("bob/ADMIN", "bob.keytab");
    let run_as = |principal: &str, keytab: &str, arguments: &[&str]| {
        let properties = properties(&keytab_module(&kdc, principal, keytab));
        outcome(tool(&kdc, &setup, &properties, arguments), "")
    };
    let create = ["topics", "--create", "--topic", "orders"];
    assert_fails(run_as("alice", "alice.keytab", &create), "uthorization failed");
    let alter = |change: &str| {
        let file = kdc.write("change.properties", change);
        let arguments = ["configs", "--alter", "--broker", "1", "--add-config-file", &file];
        run_as("bob/ADMIN", "bob.keytab", &arguments)
    };
    assert_fails(alter(&format!("{RULES}=RULE:x")), "Invalid rule");
    assert_fails(alter("sasl.kerberos.service.name=other"), "cannot be updated dynamically");
    alter(&format!("{RULES}=RULE:[1:admin]")).expect("the rule is valid");
    run_as("alice", "alice.keytab", &create).expect("alice is now a super user");
    assert_fails(run_as("bob/ADMIN", "bob.keytab", &create), "No rules apply to bob/ADMIN@");
}

#[test]
fn keys_are_rotated_without_a_restart() {
    let Some(kdc) = Kdc::start() else { return };
    let setup = kerberized(&kdc);
    let node = setup.start();
    let own = service(&setup);
    let alice = keytab_module(&kdc, "alice", "alice.keytab");
    kdc.kinit("alice", "alice.keytab", &[]);
    kdc.run("kvno".into(), &[&own], "");

    fs::copy(kdc.path("node.keytab"), kdc.path("next.keytab")).expect("the copy succeeds");
    kdc.rotate(&own, "next.keytab");
    assert_fails(list_topics(&kdc, &setup, &alice), &format!("{own}@{REALM} (key version 3, aes"));
    node.wait_for_output(&format!("has {own}@{REALM} (key version 2)"));
    fs::rename(kdc.path("next.keytab"), kdc.path("node.keytab")).expect("the rename succeeds");
    list_topics(&kdc, &setup, &alice).expect("the new key is in use");
    kcat(&kdc, &setup, &["-L"], "").expect("the old ticket is still valid");

    kdc.admin(REALM, &format!("ktremove -k {} {own} old", kdc.path("node.keytab")));
    let from_cache = format!("{MODULE} useTicketCache=true;");
    list_topics(&kdc, &setup, &from_cache).expect("the client replaces its rejected ticket");
    node.wait_for_output(&format!("{own}@{REALM} (key version 2, aes"));

    kdc.write("node.keytab", "");
    list_topics(&kdc, &setup, &alice).expect("the previous keys stay in use");
}

#[test]
fn schema_tools_read_the_jaas_file_in_schema_registry_opts() {
    let Some(kdc) = Kdc::start() else { return };
    let setup = kerberized(&kdc);
    let _node = setup.start();
    let alice = keytab_module(&kdc, "alice", "alice.keytab");
    let file = kdc.write("jaas.conf", &format!("KafkaClient {{ {alice} }};"));
    let registry = format!("schema.registry.url=http://{}:8081", setup.address().ip());
    let properties = "security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka";
    for arguments in [
        ["avro-console-producer", "--property", r#"value.schema="string""#],
        ["avro-console-consumer", "--timeout-ms", "100"],
    ] {
        let mut command = tool(&kdc, &setup, properties, &arguments);
        command.args(["--topic", "orders", "--property", &registry]);
        command.env("SCHEMA_REGISTRY_OPTS", format!("-Djava.security.auth.login.config={file}"));
        outcome(command, "").expect(arguments[0]);
    }
}

#[test]
fn embedded_registry_logs_in_with_kerberos() {
    if server::program("curl", "curl").is_none() {
        return;
    }
    let Some(kdc) = Kdc::start() else { return };
    let setup = kerberized(&kdc);
    let alice = keytab_module(&kdc, "alice", "alice.keytab");
    let users = kdc.write("users", "caller=secret\n");
    let class = "org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule";
    let logins = kdc.write("logins", &format!("Users {{ {class} required file=\"{users}\"; }};"));
    let config = format!(
        "kafkastore.security.protocol=SASL_PLAINTEXT\nkafkastore.sasl.jaas.config={alice}\n\
         authentication.method=BASIC\nauthentication.realm=Users\nauthentication.roles=**\n\
         java.security.auth.login.config={logins}\n"
    );
    let listener = format!("{}:8081", setup.address().ip());
    let setup = setup
        .set("ottla.registry.listener", &listener)
        .set("ottla.registry.config", kdc.write("registry.properties", &config));
    let _node = setup.start();
    let url = format!("http://{listener}/subjects/orders-value/versions");
    let arguments = ["-s", "-u", "caller:secret", "--json", r#"{"schema":"\"string\""}"#, &url];
    let response = kdc.run("curl".into(), &arguments, "");
    assert!(response.contains(r#""id":1"#), "{response}");
    assert_eq!(kdc.issued("alice", &service(&setup)), 1, "the registry's clients share a ticket");
}
