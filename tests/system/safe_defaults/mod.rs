//! Defaults that keep data from other users and other machines, and that keep clients working.

mod addresses;
mod logins;

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use ottla_wire::ErrorCode;
use ottla_wire::messages::MetadataRequest;
use ottla_wire::messages::metadata_request::MetadataRequestTopic;

use crate::harness::client::Client;
use crate::harness::node::Setup;

/// Returns the paths at and below `path` that other users have access to.
fn open_to_others(path: &Path) -> Vec<PathBuf> {
    let mode = fs::metadata(path).expect("the path exists").permissions().mode();
    let mut found: Vec<PathBuf> =
        (mode & 0o007 != 0).then(|| path.to_owned()).into_iter().collect();
    for entry in fs::read_dir(path).into_iter().flatten() {
        found.extend(open_to_others(&entry.expect("a readable directory").path()));
    }
    found
}

#[test]
fn new_files_are_closed_to_other_users_and_old_files_are_reported() {
    const WARNING: &str = "can read the records and credentials";
    let setup = Setup::new().shell("umask 000");
    fs::set_permissions(setup.directory(), Permissions::from_mode(0o755)).unwrap();
    let bucket = setup.directory().join("bucket");
    let setup = setup
        .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .set("super.users", "User:ANONYMOUS")
        .set("ottla.audit.enable", true)
        .set("ottla.remote.storage.url", format!("file://{}", bucket.display()));
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("private", 1, &[]);
    client.produce("private", &[b"secret"]).expect("a response").expect("the write succeeds");
    assert!(!node.stop().output.contains(WARNING));
    assert_eq!(open_to_others(&setup.data), [""; 0].map(PathBuf::from));
    if bucket.exists() {
        assert_eq!(open_to_others(&bucket), [""; 0].map(PathBuf::from));
    }

    let old = [setup.data.clone(), setup.data.join("meta.properties")];
    for path in &old {
        fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
    }
    let output = setup.start().stop().output;
    let is_reachable = |path: &Path| path.metadata().unwrap().permissions().mode() & 1 != 0;
    assert_eq!(output.contains(WARNING), setup.data.ancestors().all(is_reachable), "{output}");
    assert_eq!(open_to_others(&setup.data), old);
}

#[test]
fn only_the_metadata_request_that_creates_a_topic_gets_leader_not_available() {
    let setup = Setup::new();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    for (name, allow_auto_topic_creation, expected) in [
        ("new.topic", false, ErrorCode::UnknownTopicOrPartition),
        ("new.topic", true, ErrorCode::LeaderNotAvailable),
        ("new.topic", true, ErrorCode::None),
        // This name collides with the first one.
        ("new_topic", true, ErrorCode::UnknownTopicOrPartition),
        ("new/topic", true, ErrorCode::InvalidTopicException),
    ] {
        let topic = MetadataRequestTopic { name: Some(name.to_owned()), ..Default::default() };
        let topics = Some(vec![topic]);
        let request = MetadataRequest { topics, allow_auto_topic_creation, ..Default::default() };
        let response = client.call(&request, 6).expect("a response");
        assert_eq!(ErrorCode::from_code(response.topics[0].error_code), expected, "{name}");
    }
}
