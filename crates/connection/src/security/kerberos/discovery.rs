//! Finds a realm's KDCs in `krb5.conf`, or else through DNS SRV records (RFC 4120, section 7.2.3).
//!
//! DNS is not authenticated, but a false KDC cannot produce a reply that the client's key decrypts.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_clock::{OsRandom, Random as _};
use ottla_dns::{Resolver, sort_by_preference};
use ottla_kerberos::Config;
use ottla_kerberos::config::KDC_PORT;
use tokio::time::Instant;

use super::error::TicketError;

/// How long the result of a lookup is used. Its random order then stays the same, so the requests
/// of one login go to the same KDC.
const LOOKUP_LIFETIME: Duration = Duration::from_mins(1);

/// Maximum number of KDCs from DNS that one request tries. A large domain has hundreds.
const KDCS_MAX: usize = 10;

const HINT: &str = "hint: add `kdc = HOST` to the realm under [realms], and name the file with \
                    KRB5_CONFIG or with -Djava.security.krb5.conf in KAFKA_OPTS";

/// The recent results from DNS, by realm.
#[derive(Debug, Default)]
pub(super) struct Discovery(BTreeMap<String, (Instant, Vec<String>)>);

impl Discovery {
    /// Returns the `host:port` addresses of a realm's KDCs, in the order in which to try them.
    pub(super) async fn kdcs(
        &mut self,
        realm: &str,
        config: &Config,
    ) -> Result<Vec<String>, TicketError> {
        let listed = config.kdcs(realm);
        if !listed.is_empty() {
            return Ok(listed.to_vec());
        }
        if !config.looks_up_kdcs {
            return Err(TicketError::Local(format!(
                "krb5.conf lists no KDC for the realm {realm}, and dns_lookup_kdc is false; {HINT}"
            )));
        }
        self.0.retain(|_, (found_at, _)| found_at.elapsed() < LOOKUP_LIFETIME);
        if let Some((_, kdcs)) = self.0.get(realm) {
            return Ok(kdcs.clone());
        }
        // Windows has no resolv.conf. In Active Directory, the name of a domain also resolves to its
        // domain controllers.
        let Some(resolver) = Resolver::from_system() else {
            return Ok(vec![format!("{realm}:{KDC_PORT}")]);
        };
        let kdcs = look_up(&resolver, realm).await.map_err(|reason| TicketError::Unreachable {
            realm: realm.to_owned(),
            attempts: format!("krb5.conf lists no KDC, and {reason}; {HINT}"),
        })?;
        self.0.insert(realm.to_owned(), (Instant::now(), kdcs.clone()));
        Ok(kdcs)
    }

    /// Makes the next request look up the realm again, which may select other KDCs.
    pub(super) fn forget(&mut self, realm: &str) {
        self.0.remove(realm);
    }
}

async fn look_up(resolver: &Resolver, realm: &str) -> Result<Vec<String>, String> {
    // Some realms announce only UDP, although every KDC must also accept TCP.
    for protocol in ["tcp", "udp"] {
        let name = format!("_kerberos._{protocol}.{realm}");
        let mut records = resolver.srv(&name).await.map_err(|error| error.to_string())?;
        records.retain(|record| !record.host.is_empty());
        if !records.is_empty() {
            sort_by_preference(&mut records, |bound| OsRandom.below(bound));
            let records = records.iter().take(KDCS_MAX);
            return Ok(records.map(|record| format!("{}:{}", record.host, record.port)).collect());
        }
    }
    Err(format!("DNS has no SRV record for _kerberos._tcp.{realm}"))
}
