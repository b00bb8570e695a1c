//! Consumer groups that read the clicks, one per group protocol. Records may be redelivered after a
//! fault, but none may be missing.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use history::{Expect, Guarantee, Violation, check_records};
use ottla_client::{Consumer, ConsumerConfig};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use crate::harness::records::{Settings, text};
use crate::harness::wait::WAIT_TIMEOUT;

/// A group with one member.
pub struct Reader {
    protocol: &'static str,
    settings: Settings,
    seen: Arc<Mutex<BTreeSet<String>>>,
    member: Member,
}

struct Member {
    should_stop: Arc<AtomicBool>,
    task: JoinHandle<()>,
}

impl Reader {
    pub fn start(runtime: &Runtime, protocol: &'static str, settings: &Settings) -> Reader {
        let own = [
            ("group.id", protocol),
            ("group.protocol", protocol),
            ("auto.offset.reset", "earliest"),
            ("auto.commit.interval.ms", "200"),
        ];
        // With the consumer protocol, the broker controls these settings.
        let session = [("session.timeout.ms", "3000"), ("heartbeat.interval.ms", "500")];
        let session = session.into_iter().filter(|_| protocol == "classic");
        let own =
            own.into_iter().chain(session).map(|(key, value)| (key.to_owned(), value.to_owned()));
        let settings: Settings = settings.iter().cloned().chain(own).collect();
        let seen = Arc::default();
        let member = Member::start(runtime, &settings, &seen);
        Reader { protocol, settings, seen, member }
    }

    /// Checks that the group has seen the first `clicks` clicks.
    pub fn check(&self, clicks: usize) -> Result<(), Violation> {
        assert!(!self.member.task.is_finished(), "the {} reader has stopped", self.protocol);
        let seen = self.seen.lock().expect("no thread panicked").clone();
        let sent = (0..clicks).map(|number| (number.to_string(), Expect::Present));
        let name = format!("clicks of the {} group", self.protocol);
        check_records(&name, Guarantee::AtLeastOnce, sent, (0..).zip(seen))
    }

    /// Replaces the member, which leaves the group cleanly.
    pub fn restart(&mut self, runtime: &Runtime) {
        let next = Member::start(runtime, &self.settings, &self.seen);
        std::mem::replace(&mut self.member, next).close(runtime);
    }

    /// Replaces the member, which disappears without leaving the group.
    pub fn kill(&mut self, runtime: &Runtime) {
        self.member.task.abort();
        self.member = Member::start(runtime, &self.settings, &self.seen);
    }

    pub fn close(self, runtime: &Runtime) {
        self.member.close(runtime);
    }
}

impl Member {
    fn start(
        runtime: &Runtime,
        settings: &Settings,
        seen: &Arc<Mutex<BTreeSet<String>>>,
    ) -> Member {
        let config = ConsumerConfig::from_pairs(settings.clone()).expect("the config is valid");
        let should_stop = Arc::new(AtomicBool::new(false));
        let task = runtime.spawn(read(config, Arc::clone(seen), Arc::clone(&should_stop)));
        Member { should_stop, task }
    }

    fn close(self, runtime: &Runtime) {
        self.should_stop.store(true, Ordering::Relaxed);
        runtime.block_on(self.task).expect("close succeeds");
    }
}

async fn read(
    config: ConsumerConfig,
    seen: Arc<Mutex<BTreeSet<String>>>,
    should_stop: Arc<AtomicBool>,
) {
    let mut consumer = Consumer::new(config).expect("the config is valid");
    consumer.subscribe(["clicks"]).await.expect("subscribed");
    while !should_stop.load(Ordering::Relaxed) {
        let records = consumer.poll(Duration::from_millis(100)).await.expect("the poll succeeds");
        let values = records.iter().map(|record| text(record.value.as_ref()));
        seen.lock().expect("no thread panicked").extend(values);
    }
    consumer.close(WAIT_TIMEOUT).await.expect("close succeeds");
}
