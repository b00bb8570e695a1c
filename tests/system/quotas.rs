//! Quota enforcement on a running node, and persistence of quotas and credentials.

use std::io;
use std::thread;
use std::time::{Duration, Instant};

use ottla_wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use ottla_wire::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use ottla_wire::messages::create_topics_request::CreatableTopic;
use ottla_wire::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateTopicsRequest,
    DescribeClientQuotasRequest, DescribeUserScramCredentialsRequest, FetchRequest, ProduceRequest,
};

use crate::harness::client::{Client, batch, fetch_request, produce_request};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::wait::until_true;

/// Sets a quota.
#[track_caller]
fn set(client: &mut Client, entity: (&str, Option<&str>), key: &str, value: f64) {
    let part = EntityData {
        entity_type: entity.0.to_owned(),
        entity_name: entity.1.map(str::to_owned),
        ..EntityData::default()
    };
    let change = OpData { key: key.to_owned(), value, remove: false, ..OpData::default() };
    let entry = EntryData { entity: vec![part], ops: vec![change], ..EntryData::default() };
    let request = AlterClientQuotasRequest { entries: vec![entry], ..Default::default() };
    let response = client.call(&request, 1).expect("the server responds");
    assert_eq!(response.entries[0].error_code, 0, "{:?}", response.entries[0].error_message);
}

/// Returns the bytes per second between seconds 2 and 11. `call` returns the bytes that it
/// transferred. A throttled client sends one burst per quota window, so a shorter measurement would
/// be inaccurate.
fn rate(mut call: impl FnMut() -> usize) -> f64 {
    let started_at = Instant::now();
    let settled = Duration::from_secs(2);
    let total = Duration::from_secs(11);
    let mut bytes = 0;
    let mut from = None;
    while started_at.elapsed() < total {
        let moved = call();
        if started_at.elapsed() < settled {
            continue;
        }
        match from {
            None => from = Some(Instant::now()),
            Some(_) => bytes += moved,
        }
    }
    bytes as f64 / from.expect("at least one call should have completed").elapsed().as_secs_f64()
}

#[test]
fn clients_that_ignore_their_delays_keep_to_their_rates() {
    const QUOTA: f64 = 200_000.0;
    // Use only a few quota windows, so that they fill up quickly.
    let setup = Setup::new().set("quota.window.num", 2);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("written", 1, &[]);
    client.create_topic("read", 1, &[]);
    let value = [b'x'; 5_000];
    for _ in 0..200 {
        client
            .produce("read", &[&value, &value])
            .expect("the server responds")
            .expect("the write succeeds");
    }
    set(&mut client, ("client-id", Some("system")), "producer_byte_rate", QUOTA);
    set(&mut client, ("client-id", Some("system")), "consumer_byte_rate", QUOTA);
    let mut producer = Client::connect(node.address);
    let mut consumer = Client::connect(node.address);
    let writing = thread::spawn(move || {
        let request = produce_request("written", batch(&[&value, &value]));
        rate(|| {
            let response =
                producer.call::<ProduceRequest>(&request, 12).expect("the server responds");
            assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
            10_000
        })
    });
    let read = rate(|| {
        let mut request = fetch_request("read", 0, 100);
        request.max_bytes = 50_000;
        let response = consumer.call::<FetchRequest>(&request, 12).expect("the server responds");
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let records = partitions.filter_map(|partition| partition.records.as_ref()?.bytes());
        records.map(|bytes| bytes.len()).sum()
    });
    let written = writing.join().expect("a rate");
    println!("{written:.0} bytes written and {read:.0} read a second, of {QUOTA:.0}");
    assert!((0.8 * QUOTA..=1.2 * QUOTA).contains(&written), "wrote {written} bytes per second");
    assert!((0.5 * QUOTA..=1.2 * QUOTA).contains(&read), "read {read} bytes per second");
    node.stop();
}

#[test]
fn partitions_and_connections_have_quotas() {
    let setup = Setup::new().set("controller.quota.window.num", 2).set("quota.window.num", 3);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    set(&mut client, ("user", None), "controller_mutation_rate", 1.0);
    assert_eq!(create(&mut client, "a", 5, 7), (0, 0));
    let (code, delay_ms) = create(&mut client, "b", 1, 7);
    assert!(code == 89 && (1..=3000).contains(&delay_ms), "{code}, {delay_ms}");
    until_true("there is room for one more", || create(&mut client, "b", 1, 7).0 == 0);

    // Existing connections stay open.
    set(&mut client, ("ip", Some("127.0.0.1")), "connection_creation_rate", 1.0);
    let is_rejected = || -> io::Result<bool> { Ok(!Client::open(node.address)?.is_responsive()) };
    until_true("a connection is refused", || is_rejected().expect("the write is accepted"));
    until_true("another one is served later", || !is_rejected().expect("the write is accepted"));
    node.stop();
}

/// Creates a topic, and returns the error code and the throttle time.
fn create(client: &mut Client, name: &str, num_partitions: i32, version: i16) -> (i16, i32) {
    let topic = CreatableTopic {
        name: name.to_owned(),
        num_partitions,
        replication_factor: 1,
        ..CreatableTopic::default()
    };
    let request =
        CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() };
    let response = client.call(&request, version).expect("the server responds");
    (response.topics[0].error_code, response.throttle_time_ms)
}

#[test]
fn partitions_of_a_client_are_counted_for_the_whole_cluster() {
    let cluster = Cluster::start(3, Voters::Configured, "controller.quota.window.num=2\n");
    let active = cluster.active_controller();
    let [mut first, mut second] = [1, 2].map(|step| cluster.client(1 + (active + step - 1) % 3));
    set(&mut first, ("client-id", Some("system")), "controller_mutation_rate", 1.0);
    assert_eq!(create(&mut first, "a", 5, 7), (0, 0));
    let (code, delay_ms) = create(&mut second, "b", 1, 7);
    assert!(code == 89 && (1..=3000).contains(&delay_ms), "{code}, {delay_ms}");
    // An older client's request succeeds, and its next request is throttled.
    assert!(matches!(create(&mut second, "b", 3, 5), (0, 1..)));
}

#[test]
fn credentials_and_quotas_survive_the_node() {
    let setup = Setup::new();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    let upsertion = ScramCredentialUpsertion {
        name: "alice".to_owned(),
        mechanism: 2,
        iterations: 4096,
        salt: "salt".into(),
        salted_password: "salted".into(),
        ..ScramCredentialUpsertion::default()
    };
    let request =
        AlterUserScramCredentialsRequest { upsertions: vec![upsertion], ..Default::default() };
    assert_eq!(client.call(&request, 0).expect("the server responds").results[0].error_code, 0);
    set(&mut client, ("user", Some("alice")), "request_percentage", 50.0);
    let check = |client: &mut Client| {
        let request = DescribeUserScramCredentialsRequest { users: None, ..Default::default() };
        let users = client.call(&request, 0).expect("the server responds").results;
        let infos = &users[0].credential_infos[0];
        assert_eq!((&*users[0].user, infos.mechanism, infos.iterations), ("alice", 2, 4096));
        let quotas =
            client.call(&DescribeClientQuotasRequest::default(), 1).expect("the server responds");
        let quotas = quotas.entries.expect("no error");
        assert_eq!((quotas.len(), quotas[0].values[0].value), (1, 50.0));
    };
    check(&mut client);
    node.stop();
    let node = setup.start();
    check(&mut Client::connect(node.address));
    node.stop();
}
