//! Sends queries to recursive DNS servers, over UDP and then TCP.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::{Message, MessageType, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use crate::srv::SrvRecord;

/// The file that lists the system's DNS servers.
pub const RESOLV_CONF: &str = "/etc/resolv.conf";
const DNS_PORT: u16 = 53;
/// The query timeout and the number of attempts per server. Both match the `resolv.conf` defaults.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
const ATTEMPTS: usize = 2;
/// Without EDNS, responses are limited to 512 bytes, but some servers send more.
const DATAGRAM_BYTES_MAX: usize = 4096;

/// A failed lookup.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LookupError {
    /// The name cannot appear in a query.
    #[error("the name is not a valid DNS name")]
    InvalidName,
    /// No server returned a result. The message omits the name.
    #[error("{0}")]
    Unanswered(String),
    /// The host has no IP address.
    #[error("DNS has no address for {0}")]
    NoAddress(String),
}

/// The DNS servers to query, in order.
#[derive(Clone, Debug)]
pub struct Resolver {
    servers: Vec<SocketAddr>,
}

impl Resolver {
    /// Parses a comma-separated list of `IP` or `IP:PORT` entries.
    #[must_use]
    pub fn parse(list: &str) -> Option<Resolver> {
        let server = |text: &str| {
            let without_port = || Some(SocketAddr::new(text.parse().ok()?, DNS_PORT));
            text.parse().ok().or_else(without_port)
        };
        Some(Resolver {
            servers: list.split(',').map(str::trim).map(server).collect::<Option<_>>()?,
        })
    }

    /// Reads the system's DNS servers. Returns `None` if [`RESOLV_CONF`] names none, as on Windows.
    #[must_use]
    pub fn from_system() -> Option<Resolver> {
        Resolver::from_resolv_conf(&std::fs::read_to_string(RESOLV_CONF).ok()?)
    }

    /// Looks up SRV records. The result is empty if the name does not exist.
    ///
    /// # Errors
    /// The name is invalid, or no server responded.
    pub async fn srv(&self, name: &str) -> Result<Vec<SrvRecord>, LookupError> {
        let convert = |data| {
            let RData::SRV(record) = data else { return None };
            Some(SrvRecord {
                priority: record.priority,
                weight: record.weight,
                host: record.target.to_ascii().trim_end_matches('.').to_ascii_lowercase(),
                port: record.port,
            })
        };
        Ok(self.lookup(name, RecordType::SRV).await?.into_iter().filter_map(convert).collect())
    }

    /// Looks up TXT records. The result is empty if the name does not exist.
    ///
    /// # Errors
    /// The name is invalid, or no server responded.
    pub async fn txt(&self, name: &str) -> Result<Vec<String>, LookupError> {
        let convert = |data| {
            let RData::TXT(record) = data else { return None };
            Some(String::from_utf8_lossy(&record.txt_data.concat()).into_owned())
        };
        Ok(self.lookup(name, RecordType::TXT).await?.into_iter().filter_map(convert).collect())
    }

    async fn lookup(&self, name: &str, kind: RecordType) -> Result<Vec<RData>, LookupError> {
        let mut name = Name::from_ascii(name).map_err(|_| LookupError::InvalidName)?;
        name.set_fqdn(true);
        let mut query = Message::query();
        query.metadata.recursion_desired = true;
        query.add_query(Query::query(name, kind));
        let mut failure = String::new();
        for attempt in 0..ATTEMPTS * self.servers.len() {
            let server = self.servers[attempt % self.servers.len()];
            let response = timeout(QUERY_TIMEOUT, exchange(server, &query)).await;
            let reason = match response.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
                Ok(response) => match response.metadata.response_code {
                    ResponseCode::NoError | ResponseCode::NXDomain => {
                        // The other answer records are aliases that the server followed.
                        let records = response
                            .answers
                            .into_iter()
                            .filter(|record| record.record_type() == kind);
                        return Ok(records.map(|record| record.data).collect());
                    }
                    code => code.to_string(),
                },
                Err(error) => error.to_string(),
            };
            failure = format!("the {kind} query to the DNS server {server} failed: {reason}");
        }
        Err(LookupError::Unanswered(failure))
    }

    /// Looks up a host's IPv4 addresses, or its IPv6 addresses if it has none.
    ///
    /// # Errors
    /// No server responded, or the host has no address.
    pub async fn addresses(&self, host: &str) -> Result<Vec<IpAddr>, LookupError> {
        if let Ok(address) = host.parse() {
            return Ok(vec![address]);
        }
        for kind in [RecordType::A, RecordType::AAAA] {
            let addresses: Vec<IpAddr> =
                self.lookup(host, kind).await?.iter().filter_map(RData::ip_addr).collect();
            if !addresses.is_empty() {
                return Ok(addresses);
            }
        }
        Err(LookupError::NoAddress(host.to_owned()))
    }

    fn from_resolv_conf(text: &str) -> Option<Resolver> {
        let server = |line: &str| {
            let mut words = line.split_whitespace();
            words.next().filter(|word| *word == "nameserver")?;
            Some(SocketAddr::new(words.next()?.parse().ok()?, DNS_PORT))
        };
        let servers: Vec<SocketAddr> = text.lines().filter_map(server).collect();
        (!servers.is_empty()).then_some(Resolver { servers })
    }
}

/// Sends the query over UDP, and retries over TCP if the response is truncated.
async fn exchange(server: SocketAddr, query: &Message) -> io::Result<Message> {
    let request = query.to_vec().map_err(io::Error::other)?;
    let response_in = |bytes: &[u8]| {
        Message::from_vec(bytes).ok().filter(|response| {
            response.metadata.id == query.metadata.id
                && response.metadata.message_type == MessageType::Response
                && response.queries == query.queries
        })
    };
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(&request).await?;
    let mut datagram = vec![0; DATAGRAM_BYTES_MAX];
    let size = socket.recv(&mut datagram).await?;
    // A datagram truncated mid-record cannot be parsed at all.
    if let Some(response) =
        response_in(&datagram[..size]).filter(|response| !response.metadata.truncation)
    {
        return Ok(response);
    }
    let mut stream = TcpStream::connect(server).await?;
    let length = (request.len() as u16).to_be_bytes();
    stream.write_all(&[&length[..], &request].concat()).await?;
    let mut bytes = vec![0; usize::from(stream.read_u16().await?)];
    stream.read_exact(&mut bytes).await?;
    response_in(&bytes).ok_or_else(|| io::Error::other("the response is invalid"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_read_from_the_setting_and_from_resolv_conf() {
        let servers =
            |resolver: Option<Resolver>| resolver.map(|found| format!("{:?}", found.servers));
        let expected = Some("[127.0.0.1:53, [::1]:53]".to_owned());
        assert_eq!(servers(Resolver::parse("127.0.0.1, [::1]:53")), expected);
        assert_eq!(servers(Resolver::parse("dns.test")), None);
        let file =
            "# nameserver 127.0.0.2\nsearch test\nnameserver 127.0.0.1\nnameserver\t::1 # second\n";
        assert_eq!(servers(Resolver::from_resolv_conf(file)), expected);
        assert_eq!(servers(Resolver::from_resolv_conf("search test")), None);
    }
}
