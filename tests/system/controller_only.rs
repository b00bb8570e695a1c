//! The tools with `--bootstrap-controller`, against a node that has no broker (KIP-919).

use crate::harness::cluster::format;
use crate::harness::node::Setup;
use crate::harness::wait::until_true;

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// Returns formatted controllers with the IDs 7, 8 and so on.
fn controllers<const COUNT: usize>(settings: &str) -> [Setup; COUNT] {
    let setups: [Setup; COUNT] = std::array::from_fn(|_| Setup::new());
    let voters = (7..).zip(&setups).map(|(id, setup)| format!("{id}@{}", setup.address()));
    let voters = voters.collect::<Vec<_>>().join(",");
    let mut id = 6;
    setups.map(|setup| {
        id += 1;
        let file = format!(
            "process.roles=controller\nnode.id={id}\ncontroller.listener.names=CONTROLLER\n\
             listeners=CONTROLLER://{}\ncontroller.quorum.voters={voters}\nlog.dirs={}\n{settings}",
            setup.address(),
            setup.data.display()
        );
        let setup = setup.file(&file);
        format(&setup, &[]);
        setup
    })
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
    let [setup] = controllers("num.io.threads=3\nssl.key.password=opensesame\n");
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
    let [setup] = controllers(&settings);
    let _node = setup.start();
    let describe = "configs --describe --broker-logger 7";
    let alter = "configs --alter --broker-logger 7 --add-config ottla_node=ERROR";
    let acl = "acls --add --cluster --allow-principal User:ANONYMOUS --operation All";
    run(&setup, acl).expect("the ACLs are created");
    let deny = "acls --add --cluster --deny-principal User:ANONYMOUS --operation";

    run(&setup, &format!("{deny} ClusterAction")).expect("the ACL is created");
    let error = run(&setup, alter).expect_err("the change is denied");
    assert!(error.contains("Cluster authorization failed"), "{error}");
    assert_shows(&setup, describe, "ottla_node=INFO");

    run(&setup, &format!("{deny} DescribeConfigs")).expect("the ACL is created");
    let error = run(&setup, describe).expect_err("the description is denied");
    assert!(error.contains("Cluster authorization failed"), "{error}");
}

#[test]
fn log_levels_of_active_and_standby_controllers_can_be_changed() {
    let setups: [Setup; 2] = controllers("");
    let _nodes = setups.each_ref().map(Setup::spawn);
    for (id, level) in [(7, "ERROR"), (8, "WARN")] {
        let describe = format!("configs --describe --broker-logger {id}");
        until_true("the controller is registered", || run(&setups[0], &describe).is_ok());
        let alter = format!("configs --alter --broker-logger {id} --add-config ottla_node={level}");
        run(&setups[0], &alter).expect("the logger exists");
        assert_shows(&setups[0], &describe, &format!("ottla_node={level}"));
    }
}
