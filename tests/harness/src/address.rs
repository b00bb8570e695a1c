//! Loopback addresses and ports that no other test takes, even while their server is down.
//!
//! A process claims a block of addresses or ports by binding a UDP socket to the first one, and
//! keeps the claim until it exits. It returns each value only once, so a lingering client of one
//! test cannot reach the server of another.

use std::hash::{BuildHasher as _, RandomState};
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::ops::Range;
use std::sync::Mutex;

use rustix::net::{AddressFamily, SocketType, bind, socket, sockopt};

const BLOCK_SIZE: u32 = 64;
/// Ports below the ephemeral range, which the kernel never assigns to an outgoing connection.
const PORTS: Range<u32> = 20_000..29_984;
/// Tests that need a fixed address choose one below this range.
const HOSTS: Range<u32> =
    Ipv4Addr::new(127, 128, 0, 0).to_bits()..Ipv4Addr::new(127, 255, 0, 0).to_bits();
const HOST_CLAIM_PORT: u16 = 19_999;

/// Returns a loopback address on which the caller may use any port. This works only on Linux.
pub fn unique_host() -> Ipv4Addr {
    static BLOCK: Mutex<Range<u32>> = Mutex::new(0..0);
    next(&BLOCK, HOSTS, |host| SocketAddrV4::new(host.into(), HOST_CLAIM_PORT)).into()
}

/// Returns a free TCP port on 127.0.0.1.
pub fn free_port() -> u16 {
    free_address().port()
}

/// Returns 127.0.0.1 with a free TCP port.
pub fn free_address() -> SocketAddrV4 {
    static BLOCK: Mutex<Range<u32>> = Mutex::new(0..0);
    let to_address = |port| SocketAddrV4::new(Ipv4Addr::LOCALHOST, port as u16);
    loop {
        let address = to_address(next(&BLOCK, PORTS, to_address));
        // The probe does not listen, so a child process that inherits it cannot block the port.
        let probe = socket(AddressFamily::INET, SocketType::STREAM, None).expect("a TCP socket");
        if sockopt::set_socket_reuseaddr(&probe, true).and_then(|()| bind(&probe, &address)).is_ok()
        {
            return address;
        }
    }
}

/// Takes the next value from `block`. If it is used up, claims another block of `all` first.
fn next(block: &Mutex<Range<u32>>, all: Range<u32>, claim_address: fn(u32) -> SocketAddrV4) -> u32 {
    let mut block = block.lock().expect("no earlier claim failed");
    if block.is_empty() {
        let starts = all.step_by(BLOCK_SIZE as usize);
        let count = starts.len();
        let skipped = RandomState::new().hash_one(0) as usize % count;
        let claim =
            |start: &u32| UdpSocket::bind(claim_address(*start)).map(std::mem::forget).is_ok();
        let start =
            starts.cycle().skip(skipped).take(count).find(claim).expect("an unclaimed block");
        // Without the first and the last value, no address ends in 0 or 255.
        *block = start + 1..start + BLOCK_SIZE - 1;
    }
    block.next().expect("the block is not empty")
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn hosts_and_ports_do_not_repeat() {
        assert_eq!((0..300).map(|_| unique_host()).collect::<BTreeSet<_>>().len(), 300);
        assert_eq!((0..300).map(|_| free_port()).collect::<BTreeSet<_>>().len(), 300);
    }
}
