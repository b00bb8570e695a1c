//! Compares Ottla's and Apache's MirrorMaker on the same seeded input. Runs only with `--ignored`.
//!
//! Each implementation runs as two exactly-once processes on different loopback addresses, between two clusters with
//! authorizers. The source changes in phases, while the second process joins and the first one is killed. After each
//! phase the target must reach the state that `input` predicts. Apache's MirrorMaker runs first, which shows that the
//! prediction is right.

mod input;
mod state;

use std::process::Command;
use std::time::Duration;

use harness::Clients;
use ottla_sim_support::{SeedGuard, seeds};

use self::input::Input;
use self::state::State;
use super::process::{AUTHORIZER, MirrorMaker, SUPER_USER, exactly_once_on, file, within};
use crate::clients::node::Node;

/// The timeout for a process to start, and for the target to catch up.
const PHASE_TIMEOUT: Duration = Duration::from_secs(300);

/// Spares Apache's MirrorMaker a slow scan of its class path.
const FAST_START: &str = "plugin.discovery=service_load\nb.plugin.discovery=service_load\n";

/// Ottla's defaults that differ from Apache's. Only Apache's MirrorMaker is given them.
const OTTLA_DEFAULTS: &str = "a.consumer.isolation.level=read_committed\nreplication.factor=-1\n";

/// The number of attempts to translate a phase's offsets, and the timeout per attempt.
const TRANSLATION_ATTEMPTS: usize = 10;
const TRANSLATION_TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes, and needs a JDK and Maven"]
async fn both_mirror_makers_produce_the_same_target() {
    let cache = harness::cache_directory().expect("a cache");
    let clients = Clients { root: harness::root().to_owned(), cache };
    for seed in seeds(2).map(SeedGuard) {
        println!("seed {}: Apache's MirrorMaker", seed.0);
        replicate(seed.0, OTTLA_DEFAULTS, || clients.mirror_maker().expect("Apache's MirrorMaker"))
            .await;
        println!("seed {}: Ottla's MirrorMaker", seed.0);
        replicate(seed.0, "", MirrorMaker::command).await;
    }
}

async fn replicate(seed: u64, defaults: &str, command: impl Fn() -> Command) {
    let a = Node::start_with(&[AUTHORIZER, SUPER_USER]);
    let b = Node::start_with(&[AUTHORIZER, SUPER_USER]);
    let mut input = Input::new(&a, seed);
    let settings = input.settings();
    let start = |host: &str| {
        let settings = format!("{FAST_START}{defaults}{settings}{}", exactly_once_on(host).0);
        MirrorMaker::run(command(), &file(&a.address, &b.address, &settings))
    };

    input.change().await;
    let first = start("127.0.0.2");
    check_phase(&mut input, &b).await;

    let second = start("127.0.0.3");
    assert!(within(PHASE_TIMEOUT, async || second.log().contains("MirrorMaker started")).await);
    input.change().await;
    check_phase(&mut input, &b).await;

    input.change().await;
    drop(first);
    check_phase(&mut input, &b).await;
}

/// Waits until the target has the source's topics, records and ACLs, and then until it has a new
/// group's offsets.
async fn check_phase(input: &mut Input<'_>, target: &Node) {
    let mut differences = differences_after(PHASE_TIMEOUT, input, target).await;
    assert!(differences.is_empty(), "the target differs:\n{}", differences.join("\n"));
    // A task that restarts loses its last offset syncs, in both implementations. The next record replaces them.
    for _ in 0..TRANSLATION_ATTEMPTS {
        input.append_and_commit().await;
        differences = differences_after(TRANSLATION_TIMEOUT, input, target).await;
        if differences.is_empty() {
            println!("  {}", input.expected.summary());
            return;
        }
        println!("  waiting for {} differences, such as {}", differences.len(), differences[0]);
    }
    panic!("the target differs:\n{}", differences.join("\n"));
}

/// Returns the differences from the expected state that remain after `timeout`.
async fn differences_after(timeout: Duration, input: &Input<'_>, target: &Node) -> Vec<String> {
    let mut differences = Vec::new();
    within(timeout, async || {
        differences = match State::read(target).await {
            Ok(state) => state.differences(&input.expected),
            // A new partition is briefly leaderless.
            Err(error) => vec![error.to_string()],
        };
        differences.is_empty()
    })
    .await;
    differences
}
