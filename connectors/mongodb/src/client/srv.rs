//! Resolves the hosts and options for a `mongodb+srv://` URI, following MongoDB's "Initial DNS
//! Seedlist Discovery" specification.

use std::hash::{BuildHasher as _, RandomState};

use ottla_connect_api::ConnectError;
use ottla_connectors_common::outbound::Address;
use ottla_dns::{LookupError, RESOLV_CONF, Resolver};

use super::uri::{Srv, URI, Uri};

/// Returns the connection string with the hosts from its SRV records and the options from its TXT
/// record.
///
/// # Errors
/// Returns a retriable error if DNS is unavailable or has no SRV record. Also fails if the records
/// violate the specification.
pub async fn resolve(uri: &Uri, srv: &Srv, resolver: &Resolver) -> Result<Uri, ConnectError> {
    let service = format!("_{}._tcp.{}", srv.service_name, srv.host);
    let records = resolver.srv(&service).await.map_err(lookup_error)?;
    let seeds: Vec<Address> = records
        .into_iter()
        .map(|record| Address { host: record.host, port: record.port })
        .collect();
    if seeds.is_empty() {
        return Err(ConnectError::retriable(format!(
            "DNS has no SRV record for the host of {URI}"
        )));
    }
    let texts = resolver.txt(&srv.host).await.map_err(lookup_error)?;
    apply(uri, srv, seeds, &texts).map_err(|reason| {
        ConnectError::connect(format!("the DNS records for {URI} are invalid: {reason}"))
    })
}

/// Returns a resolver for the system's DNS servers.
pub(super) fn system_resolver() -> Result<Resolver, ConnectError> {
    Resolver::from_system().ok_or_else(|| {
        ConnectError::connect(format!(
            "{RESOLV_CONF} names no DNS server; hint: set connection.dns.servers"
        ))
    })
}

pub(super) fn lookup_error(error: LookupError) -> ConnectError {
    match error {
        LookupError::InvalidName => {
            ConnectError::config("the host of MongoDB is not a valid DNS name")
        }
        error => ConnectError::retriable(error.to_string()),
    }
}

fn apply(uri: &Uri, srv: &Srv, mut seeds: Vec<Address>, texts: &[String]) -> Result<Uri, String> {
    if let Some(seed) = seeds.iter().find(|seed| !is_in_domain(&seed.host, &srv.host)) {
        return Err(format!("the SRV record names {}, which is in another domain", seed.host));
    }
    if texts.len() > 1 {
        return Err("there is more than one TXT record".to_owned());
    }
    let mut uri = uri.clone();
    for option in texts.iter().flat_map(|text| text.split('&')).filter(|option| !option.is_empty())
    {
        let known =
            option.split_once('=').map(|(name, value)| (name.to_ascii_lowercase(), value)).filter(
                |(name, _)| ["authsource", "replicaset", "loadbalanced"].contains(&name.as_str()),
            );
        let (name, value) =
            known.ok_or("the TXT record may only set authSource, replicaSet and loadBalanced")?;
        if !srv.explicit_options.contains(&name) {
            uri.set(&name, value)?;
        }
    }
    if srv.hosts_max > 0 {
        if uri.replica_set.is_some() {
            return Err("srvMaxHosts cannot be used with a replicaSet".to_owned());
        }
        let random = RandomState::new();
        seeds.sort_by_cached_key(|seed| random.hash_one((&seed.host, seed.port)));
        seeds.truncate(srv.hosts_max);
    }
    uri.seeds = seeds;
    Ok(uri)
}

/// True if a target is within the host's domain. DNS is not authenticated, and TLS verifies only
/// the target's name, so a forged record could otherwise redirect the credentials to any server. A
/// host with fewer than three labels is its own domain.
fn is_in_domain(target: &str, host: &str) -> bool {
    let parent =
        host.split_once('.').map(|(_, parent)| parent).filter(|parent| parent.contains('.'));
    let labels =
        target.strip_suffix(parent.unwrap_or(host)).and_then(|rest| rest.strip_suffix('.'));
    // A backslash escapes a dot that is part of a label.
    labels.is_some_and(|labels| !labels.is_empty() && !labels.contains('\\'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(text: &str, texts: &[&str]) -> Result<Uri, String> {
        let uri = Uri::parse(text).expect(text);
        let seeds = [1, 2].map(|port| Address { host: "a.db.test".to_owned(), port }).to_vec();
        let texts: Vec<String> = texts.iter().map(|text| (*text).to_owned()).collect();
        apply(&uri, uri.srv.as_ref().expect("an SRV host"), seeds, &texts)
    }

    #[test]
    fn targets_must_be_below_the_domain_of_the_host() {
        for (target, host, expected) in [
            ("a.db.test", "cluster.db.test", true),
            ("a.b.db.test", "cluster.db.test", true),
            ("db.test", "cluster.db.test", false),
            ("a.otherdb.test", "cluster.db.test", false),
            ("a\\.db.test", "cluster.db.test", false),
            ("a.db.test", "db.test", true),
            ("other.test", "db.test", false),
            ("db.test", "db.test", false),
            ("a.test", "test", true),
        ] {
            assert_eq!(is_in_domain(target, host), expected, "{target} of {host}");
        }
    }

    #[test]
    fn the_connection_string_overrides_the_txt_record() {
        let record = ["authSource=users&replicaSet=rs0"];
        let uri = applied("mongodb+srv://c.db.test/shop", &record).unwrap();
        assert_eq!([&uri.auth_source[..], &uri.replica_set.unwrap()], ["users", "rs0"]);
        assert!(uri.is_encrypted);
        let uri = applied("mongodb+srv://C.db.test/?authSource=own&tls=false", &record).unwrap();
        assert_eq!(uri.auth_source, "own");
        assert!(!uri.is_encrypted);
        assert_eq!(applied("mongodb+srv://c.db.test/?srvMaxHosts=1", &[]).unwrap().seeds.len(), 1);
    }

    #[test]
    fn txt_records_cannot_set_other_options() {
        for texts in [
            &["tls=false"][..],
            &["authSource"],
            &["loadBalanced=true"],
            &["authSource=a", "replicaSet=b"],
        ] {
            assert!(applied("mongodb+srv://c.db.test", texts).is_err(), "{texts:?}");
        }
    }
}
