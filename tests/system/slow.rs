//! A stalled client occupies a connection, but does not affect other clients.

use std::io::{Read, Write};
use std::net::Shutdown;
use std::time::{Duration, Instant};

use ottla_wire::messages::ApiVersionsRequest;
use rustix::process::Signal;

use crate::harness::client::{Client, batch, fetch_request, framed, produce_request};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;

const MEGABYTE: u64 = 1 << 20;

#[test]
fn idle_and_stalled_connections_are_closed() {
    let setup = Setup::new().set("connections.max.idle.ms", 1000);
    let node = setup.start();
    let whole = framed(&ApiVersionsRequest::default(), 0, 1);
    let started_at = Instant::now();
    let mut stalled: Vec<Client> = (0..whole.len())
        .map(|end| {
            let mut client = Client::connect(node.address);
            client.stream.write_all(&whole[..end]).expect("the send succeeds");
            client
        })
        .collect();
    for client in &mut stalled {
        assert!(client.read_to_end().expect("the connection closes").is_empty());
    }
    assert!(started_at.elapsed() >= Duration::from_millis(1000), "{:?}", started_at.elapsed());
    // A connection with occasional requests is not idle, however old it is.
    let mut client = Client::connect(node.address);
    let started_at = Instant::now();
    while started_at.elapsed() < Duration::from_millis(2500) {
        assert!(client.is_responsive());
    }
    node.stop();
}

#[test]
fn half_closed_connection_gets_its_response() {
    let setup = Setup::new();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.send(&ApiVersionsRequest::default(), 0).expect("the send succeeds");
    client.stream.shutdown(Shutdown::Write).expect("the half-close succeeds");
    let response = client.receive::<ApiVersionsRequest>(0).expect("the server responds");
    assert_eq!(response.error_code, 0);
    assert!(client.read_to_end().expect("the connection closes").is_empty());
    node.stop();
}

/// Incomplete requests hold memory from `queued.max.request.bytes` only until another client needs
/// it.
#[test]
fn stalled_requests_do_not_keep_others_out_of_memory() {
    let setup = Setup::new()
        .set("queued.max.request.bytes", 8 << 20)
        .set("socket.request.max.bytes", 4 << 20);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("served", 1, &[]);
    // Some clients send only the length prefix, and some also send part of the request.
    let stalled: Vec<Client> = (0..16)
        .map(|number| {
            let mut stalled = Client::connect(node.address);
            stalled.stream.write_all(&(4u32 << 20).to_be_bytes()).expect("the send succeeds");
            stalled.stream.write_all(&vec![0; (number % 2) * 40_000]).expect("the send succeeds");
            stalled
        })
        .collect();
    let small = client.produce("served", &[b"value"]).expect("the server responds");
    assert_eq!(small, Ok(0));
    assert!(
        !node.output().contains("waiting for memory"),
        "small requests should never wait for memory"
    );
    let value = vec![b'x'; 900_000];
    assert_eq!(client.produce("served", &[&value]).expect("the server responds"), Ok(1));
    node.wait_for_output("while other requests were waiting for memory");
    drop(stalled);
    node.stop();
}

/// A long poll holds a connection, but no request memory.
#[test]
fn long_polls_do_not_keep_others_out_of_memory() {
    // The polls and the produced record do not fit in the memory budget at the same time.
    let setup = Setup::new()
        .set("queued.max.request.bytes", 32 << 10)
        .set("socket.request.max.bytes", 32 << 10);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("polled", 1, &[]);
    let mut polls: Vec<Client> = (0..40).map(|_| Client::connect(node.address)).collect();
    // The polls outlast the client's read timeout, so a request that waits for them fails.
    for poll in &mut polls {
        poll.send(&fetch_request("polled", 0, 600_000), 12).expect("the send succeeds");
    }
    let value = vec![b'x'; 31_500];
    assert_eq!(client.produce("polled", &[&value]).expect("the server responds"), Ok(0));
    for poll in &mut polls {
        let response = poll.receive_frame().expect("the fetch returns");
        assert!(response.len() > 60);
    }
    node.stop();
}

/// Requests that wait for a follower, and the requests queued after them, hold no request memory.
#[test]
fn waiting_for_followers_does_not_keep_others_out_of_memory() {
    let settings = "queued.max.request.bytes=1000000\nsocket.request.max.bytes=1000000\n\
                    broker.session.timeout.ms=600000\nreplica.lag.time.max.ms=600000\n";
    let mut cluster = Cluster::start(1, Voters::InLog, settings);
    let follower = cluster.join();
    for (topic, replicas) in [("stalled", "1:2"), ("served", "1")] {
        cluster.tool("topics", &["--create", "--topic", topic, "--replica-assignment", replicas]);
        cluster.client(1).end_offset(topic);
    }
    cluster.signal(follower, Signal::STOP);
    let value = vec![b'x'; 900_000];
    let mut request = produce_request("stalled", batch(&[&value]));
    request.timeout_ms = 600_000;
    let mut waiting = cluster.client(1);
    // With five requests in flight, the connection accepts no more.
    for _ in 0..5 {
        waiting.send(&request, 9).expect("the send succeeds");
    }
    waiting.stream.write_all(&framed(&request, 9, 1)[..40_000]).expect("the send succeeds");
    for offset in 0..10 {
        let produced = cluster.client(1).produce("served", &[&value]);
        assert_eq!(produced.expect("the server responds"), Ok(offset));
    }
    cluster.signal(follower, Signal::CONT);
    for _ in 0..5 {
        waiting.receive_frame().expect("the server responds");
    }
}

/// A client that requests a lot of data and never reads it.
#[test]
fn unread_responses_time_out() {
    let setup = Setup::new().set("connections.max.idle.ms", 2000);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("large", 1, &[]);
    let value = vec![b'x'; 900_000];
    for _ in 0..4 {
        client
            .produce("large", &[&value])
            .expect("the server responds")
            .expect("the write succeeds");
    }
    let before = (node.memory(), node.descriptors());
    let mut greedy: Vec<Client> = (0..20).map(|_| Client::connect(node.address)).collect();
    for client in &mut greedy {
        // Until the node has accepted the connections, its descriptor count is low too.
        assert!(client.is_responsive());
        for _ in 0..20 {
            client.send(&fetch_request("large", 0, 0), 12).expect("the send succeeds");
        }
    }
    crate::harness::wait::until_true("greedy connections are given up", || {
        assert!(client.is_responsive());
        node.descriptors() <= before.1
    });
    let grown = node.memory_peak().saturating_sub(before.0);
    assert!(grown < 64 * MEGABYTE, "{grown} bytes");
    for client in &mut greedy {
        let mut bytes = Vec::new();
        // Buffered data still arrives, and then the connection closes.
        let _ = client.stream.read_to_end(&mut bytes);
        assert!(bytes.len() < 20 * 4 * value.len());
    }
    node.stop();
}

/// With many concurrent maximum-size requests, memory stays within the configured limit.
#[test]
fn large_requests_wait_for_room() {
    const BUDGET: u64 = 16 * MEGABYTE;
    let setup = Setup::new()
        .set("queued.max.request.bytes", BUDGET)
        .set("socket.request.max.bytes", 4 << 20);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("crowded", 1, &[("max.message.bytes", "4194304")]);
    let value = vec![b'x'; 4_000_000];
    let request = framed(&produce_request("crowded", batch(&[&value])), 9, 1);
    let before = node.memory();
    std::thread::scope(|scope| {
        let senders: Vec<_> = (0..60)
            .map(|_| {
                scope.spawn(|| {
                    let mut client = Client::connect(node.address);
                    client.stream.write_all(&request).expect("the send succeeds");
                    client.receive_frame().expect("the server responds")
                })
            })
            .collect();
        for sender in senders {
            let response = sender.join().expect("no thread panicked");
            assert!(response.len() > 20);
        }
    });
    assert_eq!(client.end_offset("crowded"), 60);
    let grown = node.memory_peak().saturating_sub(before);
    // Allow twice the budget, because buffers grow by doubling and the allocator retains some
    // memory.
    assert!(grown < 2 * BUDGET + 32 * MEGABYTE, "{grown} bytes");
    node.stop();
}
