//! The settings in `krb5.conf` that Kafka's clients and servers use.

mod profile;
mod trust_paths;
mod values;

use core::net::Ipv6Addr;
use std::collections::BTreeMap;

pub use profile::{Include, ReadInclude};
pub(crate) use trust_paths::TrustPaths;

use crate::crypto::EncryptionType;
use profile::Profile;

/// The port of a KDC whose address names none.
pub const KDC_PORT: u16 = 88;

/// A Kerberos configuration. The default is that of an empty `krb5.conf`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    pub default_realm: Option<String>,
    /// The `host:port` addresses of each realm's KDCs.
    kdcs: BTreeMap<String, Vec<String>>,
    /// The realms of host names, and of domain names with a leading period.
    domain_realms: BTreeMap<String, String>,
    pub(crate) trust_paths: TrustPaths,
    /// `clockskew`
    pub clock_skew_ms: i64,
    /// `ticket_lifetime`
    pub ticket_lifetime_ms: i64,
    /// `kdc_timeout`: how long the first attempt waits for each KDC.
    pub kdc_timeout_ms: i64,
    /// `max_retries`: how often a slow KDC is asked. As in Java, this includes the first attempt.
    pub kdc_attempts: u32,
    /// `dns_lookup_kdc`: whether to look up the KDCs of a realm for which none are listed.
    pub looks_up_kdcs: bool,
    /// `permitted_enctypes`
    pub permitted_types: Vec<EncryptionType>,
    /// `default_tkt_enctypes`
    pub initial_types: Vec<EncryptionType>,
    /// `default_tgs_enctypes`
    pub service_types: Vec<EncryptionType>,
    /// `dns_canonicalize_hostname`
    pub completes_host_names: bool,
    /// `rdns`
    pub uses_reverse_dns: bool,
    /// `default_ccache_name`
    pub default_ticket_cache: Option<String>,
    /// `default_keytab_name`
    pub default_keytab: Option<String>,
}

/// An error in `krb5.conf`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    #[error("line {line}: {reason}")]
    Syntax { line: usize, reason: &'static str },
    #[error("cannot include {path}: {reason}")]
    Include { path: String, reason: String },
    #[error("{name} = {value}: expected {expected}")]
    Value { name: &'static str, value: String, expected: &'static str },
}

impl Default for Config {
    fn default() -> Self {
        Self {
            default_realm: None,
            kdcs: BTreeMap::new(),
            domain_realms: BTreeMap::new(),
            trust_paths: TrustPaths::default(),
            clock_skew_ms: 300_000,
            ticket_lifetime_ms: 86_400_000,
            kdc_timeout_ms: 3000,
            kdc_attempts: 3,
            looks_up_kdcs: true,
            permitted_types: EncryptionType::ALL.to_vec(),
            initial_types: EncryptionType::ALL.to_vec(),
            service_types: EncryptionType::ALL.to_vec(),
            completes_host_names: true,
            uses_reverse_dns: true,
            default_ticket_cache: None,
            default_keytab: None,
        }
    }
}

impl Config {
    /// Parses the contents of one or more files. The first value of a setting applies.
    ///
    /// # Errors
    /// Fails if a file is malformed, an included file cannot be read, or a value is invalid.
    pub fn parse(files: &[String], read: ReadInclude<'_>) -> Result<Self, ConfigError> {
        let profile = Profile::parse(files, read)?;
        let defaults = Self::default();
        let text = |name| profile.default_value(name).map(str::to_owned);
        let duration = |name| values::read(&profile, name, values::DURATION);
        let types = |name| values::read(&profile, name, values::ENCRYPTION_TYPES);
        let is_enabled = |name| profile.default_value(name).is_none_or(values::is_true);
        let permitted_types = types("permitted_enctypes")?.unwrap_or(defaults.permitted_types);
        let requested_types = |name| {
            let mut requested = types(name)?.unwrap_or_else(|| permitted_types.clone());
            requested.retain(|requested| permitted_types.contains(requested));
            Ok(requested)
        };
        let mut config = Self {
            default_realm: text("default_realm"),
            clock_skew_ms: duration("clockskew")?.unwrap_or(defaults.clock_skew_ms),
            ticket_lifetime_ms: duration("ticket_lifetime")?.unwrap_or(defaults.ticket_lifetime_ms),
            kdc_timeout_ms: values::read(&profile, "kdc_timeout", values::TIMEOUT)?
                .unwrap_or(defaults.kdc_timeout_ms),
            kdc_attempts: values::read(&profile, "max_retries", values::ATTEMPTS)?
                .unwrap_or(defaults.kdc_attempts),
            looks_up_kdcs: profile
                .default_value("dns_lookup_kdc")
                .map_or_else(|| is_enabled("dns_fallback"), values::is_true),
            initial_types: requested_types("default_tkt_enctypes")?,
            service_types: requested_types("default_tgs_enctypes")?,
            permitted_types,
            completes_host_names: is_enabled("dns_canonicalize_hostname"),
            uses_reverse_dns: is_enabled("rdns"),
            default_ticket_cache: text("default_ccache_name"),
            default_keytab: text("default_keytab_name"),
            ..defaults
        };
        for (path, value) in profile.relations() {
            match path.as_slice() {
                ["realms", realm, "kdc"] => {
                    let addresses = values::items(value).map(kdc_address);
                    config.kdcs.entry((*realm).to_owned()).or_default().extend(addresses);
                }
                ["domain_realm", domain] => {
                    let entry = config.domain_realms.entry(domain.to_lowercase());
                    entry.or_insert_with(|| value.to_owned());
                }
                ["capaths", client, service] => config.trust_paths.add(client, service, value),
                _ => {}
            }
        }
        Ok(config)
    }

    /// Applies the Java system properties `java.security.krb5.realm` and `java.security.krb5.kdc`.
    /// Colons separate the hosts in `kdcs`, and a number is the port of the preceding host.
    pub fn set_default_realm(&mut self, realm: &str, kdcs: &str) {
        let mut hosts: Vec<String> = Vec::new();
        for part in kdcs.split(':') {
            match hosts.last_mut() {
                Some(host) if part.parse::<u16>().is_ok() => *host = format!("{host}:{part}"),
                _ => hosts.push(part.to_owned()),
            }
        }
        self.default_realm = Some(realm.to_owned());
        self.kdcs.insert(realm.to_owned(), hosts.iter().map(|host| kdc_address(host)).collect());
    }

    /// Returns the `host:port` addresses of a realm's KDCs.
    #[must_use]
    pub fn kdcs(&self, realm: &str) -> &[String] {
        self.kdcs.get(realm).map_or(&[], Vec::as_slice)
    }

    /// Returns the realm that `[domain_realm]` assigns to a lowercase host name.
    #[must_use]
    pub fn realm_of_host(&self, host: &str) -> Option<&str> {
        let domains = host.match_indices('.').flat_map(|(dot, _)| [&host[dot..], &host[dot + 1..]]);
        let mut names = std::iter::once(host).chain(domains);
        names.find_map(|name| self.domain_realms.get(name)).map(String::as_str)
    }
}

/// Converts the value of a `kdc` relation to `host:port`.
fn kdc_address(value: &str) -> String {
    // Heimdal allows a transport prefix.
    let value = value.strip_prefix("tcp/").or_else(|| value.strip_prefix("udp/")).unwrap_or(value);
    if value.parse::<Ipv6Addr>().is_ok() {
        format!("[{value}]:{KDC_PORT}")
    } else if value.ends_with(']') || !value.contains(':') {
        format!("{value}:{KDC_PORT}")
    } else {
        value.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "\
        # A comment.\n\
        includedir /etc/krb5.conf.d/\n\
        [libdefaults]\n\
        \tdefault_realm = A.TEST\n\
        \tdefault_realm = IGNORED\n\
        \tclockskew = 60\n\
        \tticket_lifetime = 1h 30m\n\
        \trdns = false\n\
        \tqualify_shortname = \"\"\n\
        \tdefault_tgs_enctypes = rc4-hmac, aes256-cts des3-cbc-sha1\n\
        [realms]\n\
        A.TEST = {\n\
        \tkdc = one.a.test\n\
        \tkdc = two.a.test:750 [::1]\n\
        \tv4_instance_convert = {\n\t\tkdc = nested\n\t}\n\
        }\n\
        B.TEST =\n{\n\tkdc = tcp/b.test\n}*\n\
        [domain_realm]\n\
        .b.test = B.TEST\n\
        Special.b.test = A.TEST\n";

    fn parse(text: &str) -> Result<Config, ConfigError> {
        Config::parse(&[text.to_owned()], &|include| match include {
            Include::Directory("/etc/krb5.conf.d/") => {
                Ok(vec!["[libdefaults]\npermitted_enctypes = DEFAULT -rc4 -aes128-sha2".to_owned()])
            }
            Include::File("/loop") => Ok(vec!["include /loop".to_owned()]),
            _ => Err("not found".to_owned()),
        })
    }

    #[test]
    fn typical_file_is_parsed() {
        let config = parse(FILE).expect("valid");
        assert_eq!(config.default_realm.as_deref(), Some("A.TEST"));
        assert_eq!(config.kdcs("A.TEST"), ["one.a.test:88", "two.a.test:750", "[::1]:88"]);
        assert_eq!(config.kdcs("B.TEST"), ["b.test:88"]);
        assert_eq!((config.clock_skew_ms, config.ticket_lifetime_ms), (60_000, 5_400_000));
        assert!(!config.uses_reverse_dns);
        assert_eq!(config.initial_types, EncryptionType::ALL[..3]);
        assert_eq!(config.service_types, [EncryptionType::Aes256Sha1]);
        assert_eq!(config.realm_of_host("x.y.b.test"), Some("B.TEST"));
        assert_eq!(config.realm_of_host("special.b.test"), Some("A.TEST"));
        assert_eq!(config.realm_of_host("b.test"), None);
    }

    #[test]
    fn kdcs_are_looked_up_in_dns_unless_that_is_disabled() {
        for (settings, expected) in [
            ("", true),
            ("dns_lookup_kdc = false", false),
            ("dns_fallback = no", false),
            ("dns_fallback = no\ndns_lookup_kdc = true", true),
        ] {
            let config = parse(&format!("[libdefaults]\n{settings}")).expect(settings);
            assert_eq!(config.looks_up_kdcs, expected, "{settings}");
        }
    }

    #[test]
    fn errors_name_the_line_or_the_setting() {
        for (text, expected) in [
            ("[realms]\nA = {\nkdc\n}", "line 3: expected NAME = VALUE"),
            ("[realms]\n}", "line 2: this } has no matching {"),
            ("include /absent", "cannot include /absent: not found"),
            ("include /loop", "includes are nested too deeply"),
            ("[libdefaults]\nclockskew = soon", "clockskew = soon: expected a duration"),
            ("[libdefaults]\npermitted_enctypes = des3", "expected an AES or RC4 encryption type"),
        ] {
            let error = parse(text).expect_err(text).to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn java_properties_replace_the_default_realm() {
        let mut config = parse(FILE).expect("valid");
        config.set_default_realm("C.TEST", "one:1088:two");
        assert_eq!(config.default_realm.as_deref(), Some("C.TEST"));
        assert_eq!(config.kdcs("C.TEST"), ["one:1088", "two:88"]);
    }
}
