//! Host name verification, following the rules of Java clients.

use core::net::IpAddr;

use super::details::Details;
use super::name;

/// Tags for the subject alternative name types.
const DNS_NAME: u8 = 0x82;
const IP_ADDRESS: u8 = 0x87;

/// A host name mismatch, with Java's error message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct WrongHost(String);

impl Details<'_> {
    /// Checks that the certificate is valid for `host`, which is a name or an IP address. If the
    /// certificate has no DNS alternative names, a name is matched against the subject's common
    /// name.
    ///
    /// # Errors
    /// Fails if the certificate does not match the host.
    pub fn check_host(&self, host: &str) -> Result<(), WrongHost> {
        match host.parse() {
            Ok(address) => self.check_address(address),
            Err(_) => self.check_name(host.trim_end_matches('.')),
        }
    }

    fn check_address(&self, address: IpAddr) -> Result<(), WrongHost> {
        let bytes = match address {
            IpAddr::V4(address) => address.octets().to_vec(),
            IpAddr::V6(address) => address.octets().to_vec(),
        };
        let mut names = self.alternative_names().peekable();
        if names.peek().is_none() {
            return Err(WrongHost("No subject alternative names present".to_owned()));
        }
        if names.any(|name| name.tag == IP_ADDRESS && name.content == bytes) {
            return Ok(());
        }
        Err(WrongHost(format!("No subject alternative names matching IP address {address} found")))
    }

    fn check_name(&self, host: &str) -> Result<(), WrongHost> {
        let mut names = self
            .alternative_names()
            .filter(|name| name.tag == DNS_NAME)
            .map(|name| String::from_utf8_lossy(name.content))
            .peekable();
        if names.peek().is_some() {
            return if names.any(|pattern| matches(&pattern, host)) {
                Ok(())
            } else {
                Err(WrongHost(format!("No subject alternative DNS name matching {host} found.")))
            };
        }
        if name::common_name(self.subject).is_some_and(|pattern| matches(&pattern, host)) {
            Ok(())
        } else {
            Err(WrongHost(format!("No name matching {host} found")))
        }
    }
}

/// Matches a host name. An asterisk matches only within the first label, and must be followed by a
/// domain.
fn matches(pattern: &str, host: &str) -> bool {
    let pattern = pattern.to_ascii_lowercase();
    let host = host.to_ascii_lowercase();
    let Some((before, after)) = pattern.split_once('*') else { return pattern == host };
    let (Some((after, domain)), Some((label, host_domain))) =
        (after.split_once('.'), host.split_once('.'))
    else {
        return false;
    };
    !domain.is_empty()
        && domain == host_domain
        && label.len() >= before.len() + after.len()
        && label.starts_with(before)
        && label.ends_with(after)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn asterisks_stand_for_one_label() {
        let cases = [
            ("kafka.example", "KAFKA.example", true),
            ("*.example", "kafka.example", true),
            ("kafka-*.example", "kafka-1.example", true),
            ("*.example", "a.b.example", false),
            ("*.example", "example", false),
            ("*", "localhost", false),
            ("*.", "localhost.", false),
            ("a.*.example", "a.b.example", false),
            ("ab*ba.example", "aba.example", false),
            ("*.*.example", "a.b.example", false),
        ];
        for (pattern, host, expected) in cases {
            assert_eq!(matches(pattern, host), expected, "{pattern} {host}");
        }
    }
}
