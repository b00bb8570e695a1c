//! kcat and the tools as Kerberos clients.

use std::fs;

use rustix::process::Signal;

use super::kdc::{ENCRYPTION_TYPES, Kdc, REALM, outcome};
use super::node::{
    JAAS_KEY, MODULE, assert_fails, kcat, kerberized, keytab_module, list_topics, properties,
    service, tool,
};
use crate::harness::process::Process;
use crate::harness::wait::until_true;

#[test]
fn kcat_and_the_tools_authenticate_with_every_encryption_type() {
    let Some(kdc) = Kdc::start() else { return };
    let setup = kerberized(&kdc);
    let _node = setup.start();
    let service = service(&setup);
    let [node_keytab, alice_keytab] = ["node.keytab", "alice.keytab"].map(|file| kdc.path(file));
    for name in ENCRYPTION_TYPES {
        let commands = format!(
            "ktadd -k {node_keytab} -e {name}:normal {service}\n\
             ktadd -k {alice_keytab} -e {name}:normal alice\n\
             setstr {service} session_enctypes {name}"
        );
        kdc.admin(REALM, &commands);
        kdc.kinit("alice", "alice.keytab", &[]);
        kcat(&kdc, &setup, &["-P", "-t", "orders"], name).expect(name);
        let tickets = kdc.run("klist".into(), &["-e"], "").replace("DEPRECATED:", "");
        assert!(tickets.contains(&format!("{name}, {name}")), "{tickets}");
        let topics = list_topics(&kdc, &setup, &keytab_module(&kdc, "alice", "alice.keytab"));
        assert_eq!(topics.as_deref(), Ok("orders\n"), "{name}");
    }
    let records = kcat(&kdc, &setup, &["-C", "-q", "-e", "-t", "orders"], "").expect("readable");
    assert_eq!(records.lines().collect::<Vec<_>>(), ENCRYPTION_TYPES);
}

#[test]
fn jaas_file_and_krb5_conf_can_be_named_in_kafka_opts() {
    let Some(kdc) = Kdc::start() else { return };
    let mut setup = kerberized(&kdc);
    let server = keytab_module(&kdc, &service(&setup), "node.keytab");
    let cache = kdc.path("tickets");
    let sections = format!(
        "KafkaServer {{ {server} }};\n\
         KafkaClient {{ {MODULE} useTicketCache=true ticketCache=\"{cache}\" serviceName=kafka; }};"
    );
    let options = format!(
        "-Djava.security.auth.login.config={} -Djava.security.krb5.conf={}",
        kdc.write("jaas.conf", &sections),
        kdc.path("krb5.conf")
    );
    setup.unset(JAAS_KEY);
    let setup = setup.shell(&format!("export KAFKA_OPTS='{options}' KRB5_CONFIG=/absent"));
    let _node = setup.start();
    let list = || {
        let mut command =
            tool(&kdc, &setup, "security.protocol=SASL_PLAINTEXT", &["topics", "--list"]);
        command
            .env("KAFKA_OPTS", &options)
            .env("KRB5_CONFIG", "/absent")
            .env("KRB5CCNAME", "/absent");
        outcome(command, "")
    };
    assert_fails(list(), &format!("cannot read the Kerberos ticket cache {cache}"));
    kdc.kinit("alice", "alice.keytab", &[]);
    list().expect("the cache has a ticket");
}

#[test]
fn cached_tickets_work_while_the_kdc_is_down_and_other_logins_fail_with_the_reason() {
    let Some(mut kdc) = Kdc::start_with(&[REALM], "kdc_timeout = 2s", "") else { return };
    let setup = kerberized(&kdc);
    let node = setup.start();
    kdc.kinit("alice", "alice.keytab", &[]);
    kdc.run("kvno".into(), &[&service(&setup)], "");
    let from_keytab = keytab_module(&kdc, "alice", "alice.keytab");

    kdc.process.signal(Signal::STOP);
    let silent = format!("realm {REALM}: {} (TCP): no response within 2000 ms", kdc.address);
    assert_fails(list_topics(&kdc, &setup, &from_keytab), &silent);
    kdc.process.kill();
    assert_fails(list_topics(&kdc, &setup, &from_keytab), "Connection refused");

    node.kill();
    let _node = setup.start();
    list_topics(&kdc, &setup, &format!("{MODULE} useTicketCache=true;")).expect("no KDC is needed");
    kcat(&kdc, &setup, &["-L"], "").expect("no KDC is needed");

    kdc.restart();
    let config = fs::read_to_string(kdc.path("krb5.conf")).expect("the file exists");
    let first = format!("\nkdc = {}:1\nkdc = ", kdc.address.ip());
    kdc.write("krb5.conf", &config.replace("\nkdc = ", &first));
    list_topics(&kdc, &setup, &from_keytab).expect("the second KDC responds");
}

#[test]
fn errors_name_the_requested_principal_and_the_keytabs_principals() {
    let Some(kdc) = Kdc::start() else { return };
    let setup = kerberized(&kdc);
    let node = setup.start();
    let host = *setup.address().ip();
    let alice = keytab_module(&kdc, "alice", "alice.keytab");
    let as_service = |name: &str| {
        let properties = properties(&alice).replace("name=kafka", &format!("name={name}"));
        outcome(tool(&kdc, &setup, &properties, &["topics", "--list"]), "")
    };
    let unknown = format!("other/{host}@{REALM}: Server not found in Kerberos database (7)");
    assert_fails(as_service("other"), &unknown);

    kdc.add(&format!("HTTP/{host}"), "node.keytab");
    let mismatch = format!("for HTTP/{host}@{REALM}, but the server's principal is kafka/{host}@");
    assert_fails(as_service("HTTP"), &mismatch);
    node.wait_for_output(&format!("has HTTP/{host}@{REALM} (key version 2), kafka/{host}@"));

    let bob = keytab_module(&kdc, "bob", "alice.keytab");
    let missing = format!("has no key for bob@{REALM}; it has alice@{REALM} (key version 2)");
    assert_fails(list_topics(&kdc, &setup, &bob), &missing);
    kdc.rotate("alice", "newer.keytab");
    assert_fails(list_topics(&kdc, &setup, &alice), "Preauthentication failed (24); hint:");
}

#[test]
fn users_of_other_realms_need_a_path_and_a_rule() {
    const RULES: &str = "RULE:[1:$1@$0](.*@FAR.TEST)s/@.*//,DEFAULT";
    let paths = format!("[capaths]\nFAR.TEST = {{\n{REALM} = NEAR.TEST\n}}\n");
    let Some(kdc) = Kdc::start_with(&[REALM, "NEAR.TEST", "FAR.TEST"], "", &paths) else { return };
    let setup = kerberized(&kdc).set("sasl.kerberos.principal.to.local.rules", RULES);
    let _node = setup.start();
    for (from, to) in [("FAR.TEST", "NEAR.TEST"), ("NEAR.TEST", REALM)] {
        for realm in [from, to] {
            kdc.admin(realm, &format!("addprinc -pw trust krbtgt/{to}@{from}"));
        }
    }
    let list_as = |user: &str| {
        kdc.add(user, "users.keytab");
        list_topics(&kdc, &setup, &keytab_module(&kdc, user, "users.keytab"))
    };
    list_as("carol@FAR.TEST").expect("the path leads through NEAR.TEST");
    assert_fails(list_as("eve@NEAR.TEST"), "No rules apply to eve@NEAR.TEST");
}

#[test]
fn client_follows_a_path_that_the_kdc_does_not_know() {
    let unchecked = format!("[realms]\n{REALM} = {{\nreject_bad_transit = false\n}}\n");
    let realms = [REALM, "NEAR.TEST", "FAR.TEST"];
    let Some(kdc) = Kdc::start_with(&realms, "", &unchecked) else { return };
    let setup =
        kerberized(&kdc).set("sasl.kerberos.principal.to.local.rules", "RULE:[1:$1],DEFAULT");
    let _node = setup.start();
    for (from, to) in [("FAR.TEST", "NEAR.TEST"), ("NEAR.TEST", REALM)] {
        for realm in [from, to] {
            kdc.admin(realm, &format!("addprinc -pw trust krbtgt/{to}@{from}"));
        }
    }
    kdc.add("carol@FAR.TEST", "users.keytab");
    let carol = keytab_module(&kdc, "carol@FAR.TEST", "users.keytab");
    assert_fails(list_topics(&kdc, &setup, &carol), "Server not found in Kerberos database");

    let common = kdc.path("krb5.conf");
    let config = format!("include {common}\n[capaths]\nFAR.TEST = {{\n{REALM} = NEAR.TEST\n}}\n");
    let mut command = tool(&kdc, &setup, &properties(&carol), &["topics", "--list"]);
    command.env("KRB5_CONFIG", kdc.write("client.conf", &config));
    outcome(command, "").expect("the path leads through NEAR.TEST");
}

#[test]
fn running_client_renews_the_ticket_from_its_cache_and_survives_a_key_replacement() {
    let Some(kdc) = Kdc::start() else { return };
    let setup = kerberized(&kdc);
    let node = setup.start();
    kdc.kinit("alice", "alice.keytab", &["-l", "10m", "-r", "1h"]);
    kcat(&kdc, &setup, &["-P", "-t", "orders"], "before").expect("the record is written");
    let properties = properties(&format!("{MODULE} useTicketCache=true renewTGT=true;"))
        + "sasl.kerberos.ticket.renew.window.factor=0\nsasl.kerberos.ticket.renew.jitter=0\n\
           sasl.kerberos.min.time.before.relogin=0\n";
    let arguments = ["console-consumer", "--topic", "orders", "--from-beginning"];
    let command = tool(&kdc, &setup, &properties, &arguments);
    let directory = setup.directory().join("consumer");
    let mut consumer = Process::new("the consumer", &directory, command.get_program().into());
    consumer.arguments = command.get_args().map(|one| one.display().to_string()).collect();
    consumer.environment = kdc.environment();
    consumer.start(|consumer| consumer.output().contains("before"));
    let granting = format!("krbtgt/{REALM}");
    until_true("the ticket is renewed", || kdc.issued("alice", &granting) > 1);

    // The consumer's tickets are now for a key that the node no longer has.
    node.kill();
    fs::remove_file(kdc.path("node.keytab")).expect("the file exists");
    kdc.rotate(&service(&setup), "node.keytab");
    let _node = setup.start();
    kdc.kinit("alice", "alice.keytab", &[]);
    kcat(&kdc, &setup, &["-P", "-t", "orders"], "after").expect("the record is written");
    until_true("the consumer continues", || consumer.output().contains("after"));
}
