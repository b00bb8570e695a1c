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
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// The corresponding timeout when only the per-network limit is reached, so other networks can
/// still authenticate.
const SILENCE_MAX_IN_SHARE: Duration = Duration::from_secs(10);

/// Slots for authenticating connections.
#[derive(Debug, Default)]
pub(super) struct LoginSlots {
    state: Mutex<State>,
    /// Notified when a slot is free.
    freed: Notify,
}

#[derive(Debug, Default)]
struct State {
    next_id: u64,
    taken: HashMap<u64, Taken>,
    by_network: HashMap<IpAddr, usize>,
}

#[derive(Debug)]
struct Taken {
    network: IpAddr,
    /// Time of the last message from the client.
    heard_at: Instant,
    /// Notified when another connection gets the slot.
    lost: Arc<Notify>,
}

/// A slot, released on drop.
#[derive(Debug)]
pub(super) struct LoginSlot<'a> {
    slots: &'a LoginSlots,
    id: u64,
    lost: Arc<Notify>,
}

impl LoginSlots {
    /// Waits for a slot.
    pub(super) async fn enter(&self, address: IpAddr) -> LoginSlot<'_> {
        let network = network_of(address);
        loop {
            let retry_at = match self.state.lock().take(network, Instant::now()) {
                Ok((id, lost)) => return LoginSlot { slots: self, id, lost },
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
        let is_share_taken = self.by_network.get(&network) >= Some(&SLOTS_PER_NETWORK);
        if is_share_taken || self.taken.len() >= SLOTS {
            let silence_max = if is_share_taken { SILENCE_MAX_IN_SHARE } else { SILENCE_MAX };
            let rivals =
                self.taken.iter().filter(|(_, taken)| !is_share_taken || taken.network == network);
            let silent = rivals.min_by_key(|(_, taken)| taken.heard_at);
            let Some((id, heard_at)) = silent.map(|(id, taken)| (*id, taken.heard_at)) else {
                return Err(now + silence_max);
            };
            if heard_at + silence_max > now {
                return Err(heard_at + silence_max);
            }
            self.leave(id);
        }
        let id = self.next_id;
        self.next_id += 1;
        let lost = Arc::<Notify>::default();
        self.taken.insert(id, Taken { network, heard_at: now, lost: Arc::clone(&lost) });
        *self.by_network.entry(network).or_default() += 1;
        Ok((id, lost))
    }

    fn leave(&mut self, id: u64) {
        let Some(Taken { network, lost, .. }) = self.taken.remove(&id) else { return };
        lost.notify_one();
        if let Some(count) = self.by_network.get_mut(&network) {
            *count -= 1;
            if *count == 0 {
                self.by_network.remove(&network);
            }
        }
    }
}

impl LoginSlot<'_> {
    /// Records that the client sent a message.
    pub(super) fn heard(&self) {
        if let Some(taken) = self.slots.state.lock().taken.get_mut(&self.id) {
            taken.heard_at = Instant::now();
        }
    }

    /// Waits until this connection is evicted for being silent while other connections wait.
    pub(super) async fn lost(&self) {
        self.lost.notified().await;
    }
}

impl Drop for LoginSlot<'_> {
    fn drop(&mut self) {
        self.slots.state.lock().leave(self.id);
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

    use super::super::inbox::poll_once;
    use super::*;

    fn address(last: u8) -> IpAddr {
        IpAddr::from([127, 0, 0, last])
    }

    #[tokio::test(start_paused = true)]
    async fn one_address_leaves_places_for_others() {
        let slots = LoginSlots::default();
        let mut taken = Vec::new();
        for _ in 0..SLOTS_PER_NETWORK {
            taken.push(slots.enter(address(1)).await);
        }
        let mut next = pin!(slots.enter(address(1)));
        assert!(poll_once(next.as_mut()).await.is_pending());
        drop(slots.enter(address(2)).await);
        taken.pop();
        let next = next.await;
        let begun = Instant::now();
        drop(slots.enter(address(1)).await);
        assert!(begun.elapsed() <= SILENCE_MAX_IN_SHARE, "silent ones give way here too");
        drop(next);
        drop(taken);
        assert!(slots.state.lock().by_network.is_empty(), "idle addresses are forgotten");
    }

    #[tokio::test(start_paused = true)]
    async fn silent_connections_of_many_addresses_give_way() {
        let slots = LoginSlots::default();
        let mut taken = Vec::new();
        for last in 1..=4 {
            for _ in 0..SLOTS_PER_NETWORK {
                taken.push(slots.enter(address(last)).await);
            }
        }
        taken[0].heard();
        tokio::time::advance(SILENCE_MAX / 2).await;
        taken[0].heard();
        let mut next = pin!(slots.enter(address(5)));
        assert!(poll_once(next.as_mut()).await.is_pending(), "they may be about to log in");
        let next = timeout(SILENCE_MAX, next).await.expect("a slot");
        let mut lost = Vec::new();
        for (index, slot) in taken.iter().enumerate() {
            if poll_once(pin!(slot.lost())).await.is_ready() {
                lost.push(index);
            }
        }
        assert!(matches!(&lost[..], [index] if *index != 0), "one that was silent, not {lost:?}");
        assert_eq!(slots.state.lock().taken.len(), SLOTS);
        drop((taken, next));
        assert!(slots.state.lock().taken.is_empty());
    }

    #[test]
    fn host_has_one_network_whatever_its_addresses() {
        let of = |text: &str| network_of(text.parse().expect("an address"));
        assert_eq!(of("2001:db8:1:2:3::4"), of("2001:db8:1:2:ffff::1"));
        assert_ne!(of("2001:db8:1:2::1"), of("2001:db8:1:3::1"));
        assert_ne!(of("10.0.0.1"), of("10.0.0.2"));
    }
}
