//! Tiered storage on one node, with a bucket on a real server.

use ottla_object_store::list_all;

use super::fixture::{
    EARLIEST_LOCAL, TIERED, TOPIC, node_with, offset_at, read, wait_until_offloaded, write,
};
use crate::harness::bucket::{Bucket, KEY_ID, NAME, SECRET};
use crate::harness::client::Client;
use crate::harness::tools::Tools;
use crate::harness::wait::{until, until_true};

#[test]
fn segments_stay_on_disk_while_the_bucket_is_unavailable() {
    let Some(mut bucket) = Bucket::start() else { return };
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    let store = bucket.store("");
    let objects =
        || until("a listing", || runtime.block_on(list_all(store.as_ref(), "east/archive-")).ok());
    assert_eq!(objects(), []);
    let setup = node_with(&format!(
        "rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.s3.S3Storage\n\
         rsm.config.storage.s3.bucket.name={NAME}\nrsm.config.key.prefix=east/\n\
         rsm.config.storage.s3.endpoint.url={}\nrsm.config.storage.s3.region=us-east-1\n\
         rsm.config.storage.s3.path.style.access.enabled=true\n\
         rsm.config.storage.aws.access.key.id={KEY_ID}\nrsm.config.storage.aws.secret.access.key={SECRET}",
        bucket.endpoint()
    ));
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic(TOPIC, 1, &TIERED);
    write(&mut client, 0..100);
    wait_until_offloaded(&mut client, 100);
    bucket.server.kill();
    write(&mut client, 100..200);
    node.wait_for_output("cannot copy");
    assert!(offset_at(&mut client, EARLIEST_LOCAL) <= 100);
    read(&mut client, 100..200);
    bucket.server.restart();
    wait_until_offloaded(&mut client, 200);
    read(&mut client, 0..200);
    assert!(objects().len() >= 21);
    let tools = Tools::at(&setup, setup.address().port(), "");
    tools.run("topics", &["--delete", "--topic", TOPIC]).expect("deleted");
    until_true("the bucket is empty", || objects().is_empty());
    assert!(!node.stop().output.contains(SECRET));
}
