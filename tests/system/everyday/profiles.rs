//! Profiles with a cluster that requires SASL.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use crate::console::browser::{PASSWORD, with_logins};
use crate::harness::node::Setup;
use crate::harness::wait::until;

/// Runs a shell command in which `ottla` is the binary, and returns its output or its error output.
fn shell(setup: &Setup, script: &str) -> Result<String, String> {
    let mut command = std::process::Command::new("sh");
    command.args(["-c", &format!("ottla() {{ \"$OTTLA\" \"$@\"; }}\n{script}")]);
    command.env("OTTLA", harness::node::program()).current_dir(setup.directory());
    command.env("XDG_CONFIG_HOME", setup.directory()).env_remove("OTTLA_PROFILE");
    let output = command.output().expect("the shell starts");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

fn create_profile(setup: &Setup, name: &str, brokers: &str) {
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let settings = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
         sasl.jaas.config={login} username=\"admin\" password=\"{PASSWORD}\";\n"
    );
    fs::write(setup.directory().join("client.properties"), settings)
        .expect("the directory is writable");
    let options = format!("--bootstrap-server {brokers} --command-config client.properties");
    shell(setup, &format!("ottla profile create {name} {options}")).expect("the profile is new");
}

#[test]
fn each_kind_of_tool_uses_the_profile() {
    let setup = with_logins(Setup::new()).set("group.initial.rebalance.delay.ms", 0);
    let _node = setup.start();
    create_profile(&setup, "p", &setup.address().to_string());
    for (script, expected) in [
        ("ottla topics --create --topic t --profile p", "Created topic t."),
        ("echo first | ottla --profile p console-producer --topic t", ""),
        ("echo '{}' | ottla --profile=p load - --topic t", "Loaded 1 record"),
        ("ottla tail t --profile=p -n 2", "first"),
        ("ottla console-consumer --profile p --topic t --from-beginning --max-messages 1", "first"),
        ("export OTTLA_PROFILE=p OTTLA_TOOLS=apache; ottla get-offsets --topic t", "t:0:2"),
        ("export OTTLA_PROFILE=p OTTLA_TOOLS=apache; ottla features describe", "metadata.version"),
        ("export OTTLA_PROFILE=missing; ottla cluster cluster-id --profile p", "Cluster ID"),
        ("ottla metadata-quorum --profile p describe --status", "LeaderId"),
        ("ottla run-class TopicCommand --list --profile p", "t\n"),
        (
            "ottla producer-perf-test --profile p --topic t --num-records 1 --record-size 1 --throughput -1",
            "1 records sent",
        ),
        (
            "ottla streams-application-reset --profile p --application-id a --input-topics t --dry-run",
            "Topic: t",
        ),
        ("export OTTLA_PROFILE=p; ottla profile list", "p (selected)"),
    ] {
        let output = shell(&setup, script).expect(script);
        assert!(output.contains(expected), "{script}: {output}");
    }
    until("the cluster is healthy", || shell(&setup, "ottla status --profile p").ok());
    let error = shell(&setup, "ottla sql --profile p -e 'SHOW TOPICS'").unwrap_err();
    assert!(error.contains("the profile p has no sql.url"), "{error}");
}

#[test]
fn explicit_settings_override_the_profile() {
    let setup = with_logins(Setup::new());
    let _node = setup.start();
    let address = setup.address();
    create_profile(&setup, "p", &format!("{}:1", address.ip()));
    let list = |options: &str| shell(&setup, &format!("ottla topics --list --profile p {options}"));
    list(&format!("--bootstrap-server {address}")).unwrap();
    let file = setup.directory().join("other.properties");
    fs::write(&file, format!("bootstrap.servers={address}\n")).unwrap();
    list("--command-config other.properties").unwrap();
    let client = fs::read_to_string(setup.directory().join("client.properties")).unwrap();
    fs::write(&file, client.replace(PASSWORD, "wrong")).unwrap();
    let error = list(&format!("--bootstrap-server {address} --command-config other.properties"));
    assert!(error.unwrap_err().to_lowercase().contains("authentication failed"));
}

#[test]
fn variable_sends_no_credentials_to_an_address_outside_the_profile() {
    let setup = with_logins(Setup::new());
    let _node = setup.start();
    let other = setup.address();
    create_profile(&setup, "p", &format!("{}:1", other.ip()));
    create_profile(&setup, "own", &other.to_string());
    let passwords = "printf '%s=ann:secret\\n' basic.auth.user.info sql.basic.auth.user.info";
    shell(&setup, &format!("{passwords} >> ottla/profiles/p.properties")).unwrap();
    fs::write(setup.directory().join("other.properties"), format!("bootstrap.servers={other}\n"))
        .unwrap();
    let run =
        |arguments: &str| shell(&setup, &format!("export OTTLA_PROFILE=p; ottla {arguments}"));
    for arguments in [
        format!("topics --list --bootstrap-server {other}"),
        format!("topics --list --zookeeper {}:2181", other.ip()),
        "topics --list --command-config other.properties".to_owned(),
        format!("console-consumer --topic t --bootstrap-server {other}"),
        format!("console-producer --topic t --command-property bootstrap.servers={other}"),
        format!("cluster cluster-id -b {other}"),
        format!("replica-verification --broker-list {other}"),
        format!("tail t --registry http://{other}"),
        format!("status --sql http://{other}"),
        format!("sql http://{other} -e 'SHOW TOPICS'"),
    ] {
        let error = run(&arguments).expect_err(&arguments);
        assert!(error.contains("add --profile p to use them there"), "{arguments}: {error}");
    }
    let list = format!("topics --list --bootstrap-server {other}");
    run(&format!("{list} --profile p")).expect("the option confirms the profile");
    run(&format!("{list} --command-config client.properties")).expect("the file has credentials");
    shell(&setup, &format!("export OTTLA_PROFILE=own; ottla {list}")).expect("its own address");
}

#[test]
fn profiles_are_private_and_are_not_replaced_by_accident() {
    let setup = Setup::new();
    let fails = |script: &str, expected: &str| {
        let error = shell(&setup, script).expect_err(script);
        assert!(error.contains(expected), "{script}: {error}");
    };
    shell(
        &setup,
        "umask 0; ottla profile create p --command-property ssl.truststore.location=ca.pem",
    )
    .unwrap();
    let path = setup.directory().join("ottla/profiles/p.properties");
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    assert!(fs::read_to_string(&path).unwrap().contains("ssl.truststore.location=/"));
    fails("ottla profile create p", "already exists");
    fails("ottla profile create ../p", "not a valid name");
    fs::set_permissions(&path, Permissions::from_mode(0o640)).unwrap();
    fails("ottla topics --list --profile p", "chmod 600");
    shell(&setup, "ottla profile create p --replace && ottla profile delete p").unwrap();
    fails("export OTTLA_PROFILE=p; ottla topics --list", "the profile p does not exist");
}
