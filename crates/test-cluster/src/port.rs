//! Ports that stay reserved while their server is stopped.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use socket2::{Domain, Socket, Type};

/// Linux lets a server listen on a port that is bound by another socket with `SO_REUSEADDR`, as
/// long as that socket does not listen. Other systems need the port to be released first.
const CAN_SHARE_WITH_SERVER: bool = cfg!(target_os = "linux");

/// A port on 127.0.0.1. It is held by a socket that does not listen, so the operating system does
/// not assign it to another program, and clients are refused while the server is stopped.
#[derive(Debug)]
pub struct ReservedPort {
    address: SocketAddr,
    socket: Option<Socket>,
}

impl ReservedPort {
    /// Reserves `port`, or a free port if it is 0.
    ///
    /// # Errors
    /// The port is in use or requires privileges.
    pub fn new(port: u16) -> io::Result<Self> {
        let socket = bind(SocketAddr::from((Ipv4Addr::LOCALHOST, port)))?;
        let address = socket.local_addr()?.as_socket().expect("the socket is an IPv4 socket");
        Ok(Self { address, socket: Some(socket) })
    }

    /// Returns the address, with the actual port.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Lets a server bind the port.
    pub fn before_start(&mut self) {
        if !CAN_SHARE_WITH_SERVER {
            self.socket = None;
        }
        self.set_shared(true);
    }

    /// Reserves the port exclusively after its server has stopped.
    pub fn after_stop(&mut self) {
        if self.socket.is_none() {
            // If another program has taken the port, the next start reports that.
            self.socket = bind(self.address).ok();
        }
        self.set_shared(false);
    }

    fn set_shared(&self, is_shared: bool) {
        if let Some(socket) = &self.socket {
            socket.set_reuse_address(is_shared).expect("an open TCP socket has this option");
        }
    }
}

fn bind(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}
