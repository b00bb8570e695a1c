//! The events of cluster mirrors.

use std::fs;

use super::{FAILURE, SUCCESS, assert_absent, await_request, secured};
use crate::console::browser::{PASSWORD, tools_for};
use crate::harness::wait::until_true;

#[test]
fn changes_to_a_mirror_are_recorded_without_its_settings() {
    let (source, _) = secured();
    let (setup, open) = secured();
    let _nodes = [source.start(), setup.start()];
    tools_for(&source, "admin").create_topic("orders").expect("creation succeeds");
    let file = setup.directory().join("mirror.properties");
    let settings = format!(
        "bootstrap.servers={}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
         sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
         username=\"admin\" password=\"{PASSWORD}\";\n",
        source.address()
    );
    fs::write(&file, settings).expect("the directory is writable");
    let run = |user: &str, action: &str, rest: &[&str]| {
        let action = format!("--{action}");
        tools_for(&setup, user)
            .run("cluster-mirrors", &[&[&action, "--mirror", "m"], rest].concat())
    };
    let change = |action: &str, rest: &[&str]| {
        let refusal = run("alice", action, rest).expect_err("alice has no ACL");
        assert!(refusal.contains("authorization failed"), "{refusal}");
        run("admin", action, rest).expect("the change succeeds");
    };
    let with_file = ["--mirror-config", file.to_str().expect("a UTF-8 path")];
    change("create", &with_file);
    change("alter", &with_file);
    until_true("the topic is mirrored", || {
        run("admin", "describe", &[]).is_ok_and(|table| table.contains("MIRRORING"))
    });
    change("promote", &["--topics", "ord.*"]);
    change("stop", &["--topics", "orders"]);
    change("delete", &[]);

    let brokers = [open];
    for action in ["create", "alter", "stop", "delete"] {
        let operation = format!("{action}_cluster_mirror");
        assert_eq!(
            await_request(&brokers, &operation, "m", SUCCESS)["actor"]["user"]["name"],
            "admin"
        );
        let denied = await_request(&brokers, &operation, "m", FAILURE);
        assert_eq!(denied["unmapped"]["missing_permission"], "ALTER");
    }
    let promoted = await_request(&brokers, "promote_cluster_mirror", "m", SUCCESS);
    assert_eq!(promoted["resources"][0]["data"]["change"], "promote mirror m, topics: orders");
    assert_absent(&brokers, PASSWORD);
}
