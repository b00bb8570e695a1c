//! The tools with `--bootstrap-controller`, against a node that has no broker (KIP-919).

use crate::harness::cluster::format;
use crate::harness::node::Setup;
use crate::harness::wait::until_true;

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

fn controller(settings: &str) -> Setup {
    let setup = Setup::new();
    let address = setup.address();
    let file = format!(
        "process.roles=controller\nnode.id=7\ncontroller.listener.names=CONTROLLER\n\
         listeners=CONTROLLER://{address}\ncontroller.quorum.voters=7@{address}\nlog.dirs={}\n\
         {settings}",
        setup.data.display()
    );
    let setup = setup.file(&file);
    format(&setup, &[]);
    setup
}

/// Runs a tool, and returns its output or its error output.
fn run(setup: &Setup, arguments: &str) -> Result<String, String> {
    let mut command = setup.command();
    command.args(arguments.split(' '));
    command.args(["--bootstrap-controller", &setup.address().to_string()]);
    let output = command.output().expect("the tool starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() { Ok(text) } else { Err(text) }
}

#[track_caller]
fn assert_shows(setup: &Setup, arguments: &str, expected: &str) {
    let output = run(setup, arguments).expect(arguments);
    assert!(output.contains(expected), "{output}");
}

#[test]
fn settings_and_log_levels_can_be_described_and_changed() {
    let setup = controller("num.io.threads=3\nssl.key.password=opensesame\n");
    let _node = setup.start();
    assert_shows(&setup, "configs --describe --all --broker 7", "num.io.threads=3 ");
    assert_shows(&setup, "configs --describe --all --broker 7", "ssl.key.password=null");

    run(&setup, "configs --alter --broker-defaults --add-config log.retention.ms=1234567")
        .expect("the change is valid");
    until_true("the default is described", || {
        let described = run(&setup, "configs --describe --broker-defaults");
        described.expect("a description").contains("log.retention.ms=1234567")
    });

    run(&setup, "configs --alter --broker-logger 7 --add-config ottla_node=ERROR")
        .expect("the logger exists");
    assert_shows(&setup, "configs --describe --broker-logger 7", "ottla_node=ERROR");
}

#[test]
fn settings_and_log_levels_need_permissions() {
    let settings =
        format!("authorizer.class.name={AUTHORIZER}\nallow.everyone.if.no.acl.found=true\n");
    let setup = controller(&settings);
    let _node = setup.start();
    let describe = "configs --describe --broker-logger 7";
    let alter = "configs --alter --broker-logger 7 --add-config ottla_node=ERROR";
    let acl = "acls --add --cluster --allow-principal User:ANONYMOUS --operation All";
    run(&setup, acl).expect("the ACLs are created");
    let deny = "acls --add --cluster --deny-principal User:ANONYMOUS --operation";

    run(&setup, &format!("{deny} AlterConfigs")).expect("the ACL is created");
    let error = run(&setup, alter).expect_err("the change is denied");
    assert!(error.contains("Cluster authorization failed"), "{error}");
    assert_shows(&setup, describe, "ottla_node=INFO");

    run(&setup, &format!("{deny} DescribeConfigs")).expect("the ACL is created");
    let error = run(&setup, describe).expect_err("the description is denied");
    assert!(error.contains("Cluster authorization failed"), "{error}");
}
