//! Limits the number of connections that are authenticating at once. Further connections wait and
//! consume only their socket.
//!
//! Silent connections cannot block authentication for other clients: when a connection is waiting,
//! the connection that has been silent the longest is closed.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// Maximum number of connections in a TLS or SASL handshake at once.
const SLOTS: usize = 1024;

/// Limit per source network, so that one network cannot lock out all others.
const SLOTS_PER_NETWORK: usize = 256;

/// When all slots are taken, a connection that is silent this long loses its slot to a waiting
/// connection. Real clients respond faster, even when they all reconnect to a restarted broker.
const IDLE_MAX: Duration = Duration::from_secs(2);

/// The corresponding timeout when only the per-network limit is reached, so other networks can
/// still authenticate.
const IDLE_MAX_PER_NETWORK: Duration = Duration::from_secs(10);

/// Slots for authenticating connections.
#[derive(Debug, Default)]
pub(super) struct HandshakeSlots {
    state: Mutex<State>,
    /// Notified when a slot is free.
    freed: Notify,
}

#[derive(Debug, Default)]
struct State {
    next_id: u64,
    taken: HashMap<u64, Occupant>,
    by_network: HashMap<IpAddr, usize>,
}

#[derive(Debug)]
struct Occupant {
    network: IpAddr,
    /// Time of the last message from the client.
    last_message_at: Instant,
    /// Notified when another connection gets the slot.
    evicted: Arc<Notify>,
}

/// A slot, released on drop.
#[derive(Debug)]
pub(super) struct HandshakeSlot<'a> {
    slots: &'a HandshakeSlots,
    id: u64,
    evicted: Arc<Notify>,
}

impl HandshakeSlots {
    /// Waits for a slot.
    pub(super) async fn acquire(&self, address: IpAddr) -> HandshakeSlot<'_> {
        let network = network_of(address);
        loop {
            let retry_at = match self.state.lock().take(network, Instant::now()) {
                Ok((id, evicted)) => return HandshakeSlot { slots: self, id, evicted },
                Err(retry_at) => retry_at,
            };
            let _ = timeout_at(retry_at, self.freed.notified()).await;
        }
    }
}

impl State {
    /// Takes a free slot or evicts a silent connection.
    ///
    /// # Errors
    /// Returns the earliest time at which a connection can be evicted.
    fn take(&mut self, network: IpAddr, now: Instant) -> Result<(u64, Arc<Notify>), Instant> {
        let is_network_full = self.by_network.get(&network) >= Some(&SLOTS_PER_NETWORK);
        if is_network_full || self.taken.len() >= SLOTS {
            let idle_max = if is_network_full { IDLE_MAX_PER_NETWORK } else { IDLE_MAX };
            let candidates =
                self.taken.iter().filter(|(_, taken)| !is_network_full || taken.network == network);
            let silent = candidates.min_by_key(|(_, taken)| taken.last_message_at);
            let Some((id, last_message_at)) =
                silent.map(|(id, taken)| (*id, taken.last_message_at))
            else {
                return Err(now + idle_max);
            };
            if last_message_at + idle_max > now {
                return Err(last_message_at + idle_max);
            }
            self.release(id);
        }
        let id = self.next_id;
        self.next_id += 1;
        let evicted = Arc::<Notify>::default();
        self.taken
            .insert(id, Occupant { network, last_message_at: now, evicted: Arc::clone(&evicted) });
        *self.by_network.entry(network).or_default() += 1;
        Ok((id, evicted))
    }

    fn release(&mut self, id: u64) {
        let Some(Occupant { network, evicted, .. }) = self.taken.remove(&id) else { return };
        evicted.notify_one();
        if let Some(count) = self.by_network.get_mut(&network) {
            *count -= 1;
            if *count == 0 {
                self.by_network.remove(&network);
            }
        }
    }
}

impl HandshakeSlot<'_> {
    /// Records that the client sent a message.
    pub(super) fn record_activity(&self) {
        if let Some(taken) = self.slots.state.lock().taken.get_mut(&self.id) {
            taken.last_message_at = Instant::now();
        }
    }

    /// Waits until this connection is evicted for being silent while other connections wait.
    pub(super) async fn evicted(&self) {
        self.evicted.notified().await;
    }
}

impl Drop for HandshakeSlot<'_> {
    fn drop(&mut self) {
        self.slots.state.lock().release(self.id);
        self.slots.freed.notify_one();
    }
}

/// Maps an address to the range that one host may control. For IPv6, this is the /64 prefix.
fn network_of(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => {
            Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)).into()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use tokio::time::timeout;

    use super::super::read_buffer::poll_once;
    use super::*;

    fn address(last: u8) -> IpAddr {
        IpAddr::from([127, 0, 0, last])
    }

    #[tokio::test(start_paused = true)]
    async fn one_address_leaves_slots_for_others() {
        let slots = HandshakeSlots::default();
        let mut taken = Vec::new();
        for _ in 0..SLOTS_PER_NETWORK {
            taken.push(slots.acquire(address(1)).await);
        }
        let mut next = pin!(slots.acquire(address(1)));
        assert!(poll_once(next.as_mut()).await.is_pending());
        drop(slots.acquire(address(2)).await);
        taken.pop();
        let next = next.await;
        let started_at = Instant::now();
        drop(slots.acquire(address(1)).await);
        assert!(
            started_at.elapsed() <= IDLE_MAX_PER_NETWORK,
            "silent connections are evicted here too"
        );
        drop(next);
        drop(taken);
        assert!(slots.state.lock().by_network.is_empty(), "idle addresses are forgotten");
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connections_from_many_addresses_are_evicted() {
        let slots = HandshakeSlots::default();
        let mut taken = Vec::new();
        for last in 1..=4 {
            for _ in 0..SLOTS_PER_NETWORK {
                taken.push(slots.acquire(address(last)).await);
            }
        }
        taken[0].record_activity();
        tokio::time::advance(IDLE_MAX / 2).await;
        taken[0].record_activity();
        let mut next = pin!(slots.acquire(address(5)));
        assert!(
            poll_once(next.as_mut()).await.is_pending(),
            "the slot holders may be about to authenticate"
        );
        let next = timeout(IDLE_MAX, next).await.expect("a slot");
        let mut evicted = Vec::new();
        for (index, slot) in taken.iter().enumerate() {
            if poll_once(pin!(slot.evicted())).await.is_ready() {
                evicted.push(index);
            }
        }
        assert!(
            matches!(&evicted[..], [index] if *index != 0),
            "one that was silent, not {evicted:?}"
        );
        assert_eq!(slots.state.lock().taken.len(), SLOTS);
        drop((taken, next));
        assert!(slots.state.lock().taken.is_empty());
    }

    #[test]
    fn host_has_one_network_whatever_its_addresses() {
        let network = |text: &str| network_of(text.parse().expect("an address"));
        assert_eq!(network("2001:db8:1:2:3::4"), network("2001:db8:1:2:ffff::1"));
        assert_ne!(network("2001:db8:1:2::1"), network("2001:db8:1:3::1"));
        assert_ne!(network("10.0.0.1"), network("10.0.0.2"));
    }
}
