//! Sends requests to a realm's KDCs over TCP (RFC 4120, section 7.2.2).

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use ottla_kerberos::kdc::{ErrorCode, Exchange, KdcError};
use ottla_kerberos::{Config, Credential};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::Instant;

use super::discovery::Discovery;
use super::error::TicketError;
use super::{fill_random, now_ms};

/// The size limit for a reply. The largest tickets of Active Directory have 64 KiB.
const REPLY_BYTES_MAX: u32 = 1 << 20;

/// Maximum number of slow KDCs that are asked again.
const RETRIED_KDCS_MAX: usize = 3;

/// How often the timeout doubles. A busy KDC may need longer than `kdc_timeout` for every request.
const DOUBLINGS_MAX: u32 = 2;

/// The system's resolver waits five seconds for a DNS server before it asks the next one. In Active
/// Directory, a domain controller that is down is usually also one of those servers.
const LOOKUP_TIMEOUT_MIN: Duration = Duration::from_secs(7);

/// How long the result of a lookup is used, so that the requests of one login share it.
const LOOKUP_LIFETIME: Duration = Duration::from_secs(30);

/// Connects to KDCs, and remembers which ones did not respond.
#[derive(Debug, Default)]
pub(super) struct Transport {
    /// The addresses whose last request failed. They are tried after the other addresses.
    failed: Vec<SocketAddr>,
    /// The recent lookups of KDCs' names. A lookup that failed has no addresses.
    lookups: BTreeMap<String, (Instant, Vec<SocketAddr>)>,
    discovery: Discovery,
}

/// A request to one KDC that got no reply.
struct Failure {
    /// The KDC's `host:port`.
    name: String,
    description: String,
    is_timeout: bool,
}

impl Failure {
    fn new(name: &str, address: Option<SocketAddr>, error: &io::Error) -> Self {
        let description = match address {
            None => format!("{name}: {error}"),
            Some(address) if name == address.to_string() => format!("{name} (TCP): {error}"),
            Some(address) => format!("{name} at {address} (TCP): {error}"),
        };
        let is_timeout = error.kind() == io::ErrorKind::TimedOut;
        Self { name: name.to_owned(), description, is_timeout }
    }
}

impl Transport {
    /// Runs an exchange to its end. `describe` adds context to an error from the exchange.
    pub(super) async fn run(
        &mut self,
        exchange: &mut dyn Exchange,
        config: &Config,
        describe: impl Fn(KdcError) -> TicketError,
    ) -> Result<Credential, TicketError> {
        loop {
            let reply = self.send(exchange, config).await?;
            if let Some(credential) = exchange.reply(&reply).map_err(&describe)? {
                return Ok(credential);
            }
        }
    }

    /// Sends the next request to the realm's KDCs. Those that time out get more attempts.
    async fn send(
        &mut self,
        exchange: &mut dyn Exchange,
        config: &Config,
    ) -> Result<Vec<u8>, TicketError> {
        let realm = exchange.realm().to_owned();
        let mut names = self.discovery.kdcs(&realm, config).await?;
        let first_timeout = Duration::from_millis(config.kdc_timeout_ms.unsigned_abs());
        let mut attempts = Vec::new();
        for attempt in 0..config.kdc_attempts {
            let timeout = first_timeout * (1 << attempt.min(DOUBLINGS_MAX));
            let failures = match self.send_to_each(exchange, &names, timeout).await {
                Ok(reply) => return Ok(reply),
                Err(failures) => failures,
            };
            names.retain(|name| failures.iter().any(|one| one.is_timeout && one.name == *name));
            names.truncate(RETRIED_KDCS_MAX);
            attempts.extend(failures.into_iter().map(|failure| failure.description));
            if names.is_empty() {
                break;
            }
        }
        self.discovery.forget(&realm);
        Err(TicketError::Unreachable { realm, attempts: attempts.join("; ") })
    }

    /// Sends the next request to each KDC in turn, until one responds.
    async fn send_to_each(
        &mut self,
        exchange: &mut dyn Exchange,
        names: &[String],
        timeout: Duration,
    ) -> Result<Vec<u8>, Vec<Failure>> {
        let mut failures = Vec::new();
        let mut postponed = Vec::new();
        self.lookups.retain(|_, (found_at, _)| found_at.elapsed() < LOOKUP_LIFETIME);
        let mut names: Vec<&String> = names.iter().collect();
        names
            .sort_by_key(|name| self.lookups.get(*name).is_some_and(|(_, found)| found.is_empty()));
        // Each lookup can take seconds, so a name is resolved only when its turn has come.
        for name in names {
            let addresses = self.resolve(name, timeout).await.unwrap_or_else(|error| {
                failures.push(Failure::new(name, None, &error));
                Vec::new()
            });
            for address in addresses {
                if self.failed.contains(&address) {
                    postponed.push((name, address));
                    continue;
                }
                match self.send_to(exchange, address, timeout).await {
                    Ok(reply) => return Ok(reply),
                    Err(error) => failures.push(Failure::new(name, Some(address), &error)),
                }
            }
        }
        for (name, address) in postponed {
            match self.send_to(exchange, address, timeout).await {
                Ok(reply) => return Ok(reply),
                Err(error) => failures.push(Failure::new(name, Some(address), &error)),
            }
        }
        // The KDCs may have moved.
        self.lookups.clear();
        Err(failures)
    }

    /// Resolves a name, which can stand for several KDCs, as a domain name does in Active Directory.
    async fn resolve(&mut self, name: &str, timeout: Duration) -> io::Result<Vec<SocketAddr>> {
        if let Some((_, known)) = self.lookups.get(name).filter(|(_, known)| !known.is_empty()) {
            return Ok(known.clone());
        }
        let found = within(timeout.max(LOOKUP_TIMEOUT_MIN), lookup_host(name)).await;
        let found = found.map(Vec::from_iter);
        let addresses = found.as_ref().cloned().unwrap_or_default();
        self.lookups.insert(name.to_owned(), (Instant::now(), addresses));
        found
    }

    async fn send_to(
        &mut self,
        exchange: &mut dyn Exchange,
        address: SocketAddr,
        timeout: Duration,
    ) -> io::Result<Vec<u8>> {
        let request = exchange.request(now_ms(), &fill_random);
        let outcome = within(timeout, call(address, &request)).await;
        self.failed.retain(|failed| *failed != address);
        if outcome.is_err() {
            self.failed.push(address);
        }
        outcome
    }
}

async fn within<T>(
    timeout: Duration,
    operation: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    tokio::time::timeout(timeout, operation).await.unwrap_or_else(|_| {
        let reason = format!("no response within {} ms", timeout.as_millis());
        Err(io::Error::new(io::ErrorKind::TimedOut, reason))
    })
}

async fn call(address: SocketAddr, request: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(address).await?;
    let len = u32::try_from(request.len()).map_err(io::Error::other)?;
    stream.write_all(&[&len.to_be_bytes(), request].concat()).await?;
    let len = stream.read_u32().await?;
    if len > REPLY_BYTES_MAX {
        return Err(io::Error::other("the response is not a Kerberos message"));
    }
    let mut reply = vec![0; len as usize];
    stream.read_exact(&mut reply).await?;
    match ErrorCode::of_reply(&reply) {
        Some(code @ ErrorCode::UNAVAILABLE) => Err(io::Error::other(code.to_string())),
        _ => Ok(reply),
    }
}

#[cfg(test)]
mod tests {
    use ottla_kerberos::Random;
    use tokio::net::TcpListener;

    use super::*;

    struct Ping;

    impl Exchange for Ping {
        fn realm(&self) -> &'static str {
            "SLOW.TEST"
        }

        fn request(&mut self, _: i64, _: Random<'_>) -> Vec<u8> {
            b"ping".to_vec()
        }

        fn reply(&mut self, _: &[u8]) -> Result<Option<Credential>, KdcError> {
            Ok(None)
        }
    }

    #[tokio::test]
    async fn slow_kdc_is_asked_again_with_a_longer_timeout() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let mut config = Config::default();
        config.set_default_realm("SLOW.TEST", &listener.local_addr().expect("bound").to_string());
        config.kdc_timeout_ms = 10;
        let error = Transport::default().send(&mut Ping, &config).await.expect_err("no reply");
        let message = error.to_string();
        assert!(message.contains("within 20 ms") && message.ends_with("within 40 ms"), "{message}");

        // This KDC ignores its first connection.
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        config.set_default_realm("SLOW.TEST", &listener.local_addr().expect("bound").to_string());
        config.kdc_timeout_ms = 1000;
        let _kdc = tokio::spawn(async move {
            let ignored = listener.accept().await.expect("a connection");
            let (mut stream, _) = listener.accept().await.expect("a connection");
            stream.write_all(b"\0\0\0\x04pong").await.expect("the write succeeds");
            (ignored, stream)
        });
        assert_eq!(Transport::default().send(&mut Ping, &config).await, Ok(b"pong".to_vec()));
    }

    #[tokio::test]
    async fn names_are_resolved_once_and_only_until_a_kdc_responds() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let address = listener.local_addr().expect("bound");
        let _kdc = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("a connection");
            stream.write_all(b"\0\0\0\x04pong").await.expect("the write succeeds");
            stream
        });
        // Without a port, a lookup fails before it reaches DNS.
        let names = ["unknown", "known", "spare"].map(str::to_owned);
        let mut transport = Transport::default();
        transport.lookups.insert("known".to_owned(), (Instant::now(), vec![address]));
        let reply = transport.send_to_each(&mut Ping, &names, Duration::from_secs(30)).await;
        assert_eq!(reply.ok(), Some(b"pong".to_vec()));
        assert_eq!(Vec::from_iter(transport.lookups.keys()), ["known", "unknown"]);
    }
}
