//! Measures a partition's unavailability by producing one record at a time to its leader. An
//! in-flight request is abandoned as soon as any broker reports a new leader.

use std::io;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use ottla_wire::messages::MetadataRequest;
use ottla_wire::messages::metadata_request::MetadataRequestTopic;

use crate::harness::client::Client;
use crate::harness::wait::until;

/// Interval at which each broker is asked for the leader.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Delay between records.
const SEND_INTERVAL: Duration = Duration::from_millis(2);

/// Backoff before retrying a rejected record.
const RETRY: Duration = Duration::from_millis(2);

/// Number of records that must be acknowledged after a fault for the partition to be considered
/// available.
const SETTLED: usize = 50;

/// The load on partition 0 of a topic.
pub struct Probe {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

struct Shared {
    topic: String,
    addresses: Vec<SocketAddr>,
    leader: Mutex<Leader>,
    acknowledged: Mutex<Vec<Instant>>,
    should_stop: AtomicBool,
}

/// The leader with the highest epoch that any broker has reported, and the connection to it.
#[derive(Default)]
struct Leader {
    epoch: i32,
    id: i32,
    stream: Option<TcpStream>,
}

impl Probe {
    /// Starts writing. `addresses` is ordered by broker ID, starting at 1.
    pub fn start(topic: &str, addresses: Vec<SocketAddr>) -> Probe {
        let shared = Arc::new(Shared {
            topic: topic.to_owned(),
            addresses,
            leader: Mutex::new(Leader { epoch: -1, ..Leader::default() }),
            acknowledged: Mutex::default(),
            should_stop: AtomicBool::new(false),
        });
        let mut threads = Vec::new();
        for address in shared.addresses.clone() {
            let shared = Arc::clone(&shared);
            threads.push(thread::spawn(move || shared.watch(address)));
        }
        let writer = Arc::clone(&shared);
        threads.push(thread::spawn(move || writer.write()));
        let probe = Probe { shared, threads };
        probe.settled(Instant::now());
        probe
    }

    /// Returns the longest gap between acknowledgments, from just before `fault` until the
    /// partition is available again.
    #[track_caller]
    pub fn measure_downtime(&self, fault: impl FnOnce()) -> Duration {
        let started_at = Instant::now();
        self.settled(started_at);
        fault();
        self.settled(Instant::now());
        let acknowledged = self.shared.acknowledged.lock().expect("no thread panicked");
        let since: Vec<Instant> =
            acknowledged.iter().filter(|at| **at >= started_at).copied().collect();
        since.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
    }

    #[track_caller]
    fn settled(&self, since: Instant) {
        until("records are acknowledged", || {
            let acknowledged = self.shared.acknowledged.lock().expect("no thread panicked");
            let new = acknowledged.iter().rev().take_while(|at| **at >= since).count();
            (new >= SETTLED).then_some(())
        });
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.shared.should_stop.store(true, Ordering::Relaxed);
        if let Some(stream) = &self.shared.leader.lock().expect("no thread panicked").stream {
            let _ = stream.shutdown(Shutdown::Both);
        }
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn should_stop(&self) -> bool {
        self.should_stop.load(Ordering::Relaxed)
    }

    /// Polls one broker for the leader.
    fn watch(&self, address: SocketAddr) {
        let mut client = None;
        while !self.should_stop() {
            if client.is_none() {
                client = connected(address).ok();
            }
            if let Some(open) = &mut client
                && self.look(open).is_err()
            {
                client = None;
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    fn look(&self, client: &mut Client) -> io::Result<()> {
        let named = MetadataRequestTopic { name: Some(self.topic.clone()), ..Default::default() };
        let request = MetadataRequest { topics: Some(vec![named]), ..MetadataRequest::default() };
        let response = client.call(&request, 7)?;
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        for found in partitions.filter(|found| found.partition_index == 0 && found.leader_id > 0) {
            let mut leader = self.leader.lock().expect("no thread panicked");
            if found.leader_epoch > leader.epoch {
                if let Some(stream) = leader.stream.take() {
                    let _ = stream.shutdown(Shutdown::Both);
                }
                leader.epoch = found.leader_epoch;
                leader.id = found.leader_id;
            }
        }
        Ok(())
    }

    /// Writes records, retrying each until it is acknowledged.
    fn write(&self) {
        let mut client: Option<(i32, Client)> = None;
        while !self.should_stop() {
            let (epoch, id) = {
                let leader = self.leader.lock().expect("no thread panicked");
                (leader.epoch, leader.id)
            };
            if client.as_ref().is_none_or(|(known, _)| *known != epoch) {
                client = self.lead_to(epoch, id).ok().flatten();
            }
            let written = client.as_mut().map(|(_, open)| open.produce(&self.topic, &[b"probe"]));
            match written {
                Some(Ok(Ok(_))) => {
                    self.acknowledged.lock().expect("no thread panicked").push(Instant::now());
                    thread::sleep(SEND_INTERVAL);
                }
                Some(Ok(Err(_))) => thread::sleep(RETRY),
                Some(Err(_)) | None => {
                    client = None;
                    thread::sleep(RETRY);
                }
            }
        }
    }

    /// Connects to the leader. Returns `None` if the leader has changed in the meantime.
    fn lead_to(&self, epoch: i32, id: i32) -> io::Result<Option<(i32, Client)>> {
        let index = usize::try_from(id - 1).ok();
        let Some(address) = index.and_then(|index| self.addresses.get(index)) else {
            return Ok(None);
        };
        let client = connected(*address)?;
        let mut leader = self.leader.lock().expect("no thread panicked");
        if leader.epoch != epoch {
            return Ok(None);
        }
        leader.stream = Some(client.stream.try_clone()?);
        Ok(Some((epoch, client)))
    }
}

/// Connects with a read timeout, so that a paused process cannot block the probe.
fn connected(address: SocketAddr) -> io::Result<Client> {
    let client = Client::open(address)?;
    client.stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    Ok(client)
}
