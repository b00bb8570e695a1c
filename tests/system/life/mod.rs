//! A long-running test of a small company's workload on three nodes, with a hundred days' worth of
//! production failures and changes.
//!
//! Clients write orders. A Streams application, a SQL table and a file connector process the input,
//! and consumer groups of both protocols read it. Events are injected in a seeded order. After each
//! event the input pauses and every result is checked against it, so a failure identifies the event
//! that preceded it.
//!
//! Run it with `cargo xtask life --minutes 60`. `OTTLA_TEST_EVENT=StreamsKilled` selects one event,
//! and `Streams,Sql` selects all events with those prefixes. `OTTLA_TEST_BEFORE` names the binary
//! of an earlier release to upgrade from first.

mod application;
mod company;
mod events;
mod expected;
mod logins;
mod readers;
mod results;
mod writer;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use company::Company;

use crate::harness::private_network::{NetworkMode, PrivateNetwork};
use crate::harness::random::Random;

/// The last event. A failed run prints it after the output of all processes.
struct FailureReporter {
    event: String,
    seed: u64,
}

impl Drop for FailureReporter {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("failed after {}; repeat with OTTLA_TEST_SEED={}", self.event, self.seed);
        }
    }
}

#[test]
fn results_are_those_of_the_input_whatever_happens() {
    let minutes =
        std::env::var("OTTLA_TEST_MINUTES").ok().and_then(|text| text.parse::<f64>().ok());
    let Some(minutes) = minutes else {
        println!("skipped: it takes minutes (cargo xtask clients life)");
        return;
    };
    let name = "life::results_are_those_of_the_input_whatever_happens";
    let network = match PrivateNetwork::enter(name) {
        NetworkMode::Own(network) => Some(network),
        NetworkMode::Shared => None,
        NetworkMode::Elsewhere => return,
    };
    let duration = Duration::from_secs_f64(minutes * 60.0);
    let only = std::env::var("OTTLA_TEST_EVENT").ok();
    let mut random = Random::new();
    let mut last = FailureReporter { event: "the start".to_owned(), seed: random.seed };
    let own = Path::new(env!("CARGO_BIN_EXE_ottla"));
    let before = std::env::var_os("OTTLA_TEST_BEFORE").map(PathBuf::from);
    let mut company = Company::start(network, before.as_deref().unwrap_or(own));
    let started_at = Instant::now();
    company.verify(&last.event);
    if before.is_some() {
        last.event = "the upgrade".to_owned();
        events::upgrade(&mut company, own);
        company.verify(&last.event);
        println!("{:6.1} s: upgraded, all right", started_at.elapsed().as_secs_f64());
    }
    let mut planned = Vec::new();
    loop {
        if planned.is_empty() {
            planned = events::shuffled(&company, &mut random, only.as_deref());
        }
        let event = planned.pop().expect("at least one event is possible");
        let at = started_at.elapsed();
        last.event = format!("{event:?}");
        event.inject(&mut company, &mut random);
        company.verify(&last.event);
        let took = (started_at.elapsed() - at).as_secs_f64();
        println!("{:6.1} s: {event:?}, all right after {took:.1} s", at.as_secs_f64());
        if started_at.elapsed() >= duration {
            break;
        }
    }
    company.close();
}
