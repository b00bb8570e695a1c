//! Global transaction identifiers (GTIDs) and GTID sets.

use std::collections::BTreeMap;
use std::fmt;

use bytes::BufMut as _;

use crate::client::MySqlError;
use crate::client::cursor::{Cursor, Malformed, text};

/// Maximum length of a tag.
const TAG_BYTES_MAX: usize = 32;
/// Marker for an encoded set with tags, stored in the highest and lowest bytes of its count.
const TAGGED: u64 = (1 << 56) | 1;

/// A global transaction identifier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gtid {
    /// `UUID:NUMBER` or, since MySQL 8.3, `UUID:TAG:NUMBER`. The tag is usually empty.
    MySql { source: [u8; 16], tag: String, number: u64 },
    /// `DOMAIN-SERVER-SEQUENCE`.
    MariaDb { domain: u32, server: u32, sequence: u64 },
}

/// A MySQL GTID set or a MariaDB GTID position. The latter holds the last transaction of each
/// domain, which implies all earlier transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GtidSet {
    /// Sorted, non-adjacent inclusive ranges of transaction numbers, by source and tag.
    ranges: BTreeMap<([u8; 16], String), Vec<(u64, u64)>>,
    /// Server and sequence number by domain.
    domains: BTreeMap<u32, (u32, u64)>,
}

impl Gtid {
    /// Parses a MySQL or MariaDB GTID.
    ///
    /// # Errors
    /// The string is not a valid GTID.
    pub fn parse(text: &str) -> Result<Gtid, MySqlError> {
        let gtid = || match text.trim().split(':').collect::<Vec<_>>()[..] {
            [whole] => {
                let mut parts = whole.splitn(3, '-');
                let domain = parts.next()?.parse().ok()?;
                let server = parts.next()?.parse().ok()?;
                Some(Gtid::MariaDb { domain, server, sequence: parts.next()?.parse().ok()? })
            }
            [source, number] => {
                let source = uuid(source)?;
                let number = number.parse().ok()?;
                Some(Gtid::MySql { source, tag: String::new(), number })
            }
            [source, name, number] => {
                let source = uuid(source)?;
                let number = number.parse().ok()?;
                Some(Gtid::MySql { source, tag: tag(name)?, number })
            }
            _ => None,
        };
        gtid().ok_or_else(|| invalid(text))
    }
}

impl GtidSet {
    /// Parses a set in MySQL's or MariaDB's format. An empty string is the empty set.
    ///
    /// # Errors
    /// The string is not a valid GTID set.
    pub fn parse(text: &str) -> Result<GtidSet, MySqlError> {
        let mut set = GtidSet::default();
        for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            match part.split_once(':') {
                Some((source, rest)) => {
                    set.parse_source(source, rest).ok_or_else(|| invalid(part))?
                }
                None => set.add(&Gtid::parse(part)?),
            }
        }
        Ok(set)
    }

    fn parse_source(&mut self, source: &str, rest: &str) -> Option<()> {
        let mut key = (uuid(source)?, String::new());
        for part in rest.split(':') {
            if let Some(tag) = tag(part) {
                key.1 = tag;
                continue;
            }
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            let range = (first.parse().ok()?, last.parse().ok()?);
            if range.0 > range.1 {
                return None;
            }
            self.add_range(key.clone(), range);
        }
        Some(())
    }

    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty() && self.domains.is_empty()
    }

    /// Adds a transaction. A MariaDB GTID becomes the latest in its domain regardless of its
    /// sequence number.
    pub fn add(&mut self, gtid: &Gtid) {
        match gtid {
            Gtid::MySql { source, tag, number } => {
                self.add_range((*source, tag.clone()), (*number, *number));
            }
            Gtid::MariaDb { domain, server, sequence } => {
                self.domains.insert(*domain, (*server, *sequence));
            }
        }
    }

    /// Adds all transactions from another set, keeping the higher sequence number in each domain.
    pub fn add_all(&mut self, other: &GtidSet) {
        for (key, ranges) in &other.ranges {
            for range in ranges {
                self.add_range(key.clone(), *range);
            }
        }
        for (domain, last) in &other.domains {
            if !self.has_reached(*domain, last.1) {
                self.domains.insert(*domain, *last);
            }
        }
    }

    fn add_range(&mut self, key: ([u8; 16], String), (first, last): (u64, u64)) {
        let ranges = self.ranges.entry(key).or_default();
        // The ranges in `from..to` overlap or adjoin the new range.
        let from = ranges.partition_point(|range| range.1.saturating_add(1) < first);
        let to = ranges.partition_point(|range| range.0 <= last.saturating_add(1));
        if from < to {
            ranges[from] = (first.min(ranges[from].0), last.max(ranges[to - 1].1));
            ranges.drain(from + 1..to);
        } else {
            ranges.insert(from, (first, last));
        }
    }

    pub fn contains(&self, gtid: &Gtid) -> bool {
        match gtid {
            Gtid::MySql { source, tag, number } => {
                self.has_range(&(*source, tag.clone()), (*number, *number))
            }
            Gtid::MariaDb { domain, sequence, .. } => self.has_reached(*domain, *sequence),
        }
    }

    /// Returns true if this set is a superset of `other`.
    pub fn contains_all(&self, other: &GtidSet) -> bool {
        let mut sources = other.ranges.iter();
        sources.all(|(key, ranges)| ranges.iter().all(|range| self.has_range(key, *range)))
            && other.domains.iter().all(|(domain, last)| self.has_reached(*domain, last.1))
    }

    fn has_range(&self, key: &([u8; 16], String), (first, last): (u64, u64)) -> bool {
        let mut ranges = self.ranges.get(key).into_iter().flatten();
        ranges.any(|range| range.0 <= first && last <= range.1)
    }

    fn has_reached(&self, domain: u32, sequence: u64) -> bool {
        self.domains.get(&domain).is_some_and(|last| last.1 >= sequence)
    }

    /// Returns true if the set contains a transaction from the MariaDB domain with this ID.
    pub fn has_domain(&self, domain: &str) -> bool {
        domain.parse().is_ok_and(|domain| self.domains.contains_key(&domain))
    }

    /// Keeps the transactions whose source (a server UUID or domain ID) satisfies the predicate.
    pub fn retain(&mut self, mut is_included: impl FnMut(&str) -> bool) {
        self.ranges.retain(|(source, _), _| is_included(&Uuid(source).to_string()));
        self.domains.retain(|domain, _| is_included(&domain.to_string()));
    }

    /// Decodes MySQL's binary format.
    pub(super) fn read(mut cursor: Cursor<'_>) -> Result<GtidSet, Malformed> {
        let head = cursor.u64()?;
        let has_tags = head >> 56 != 0;
        let mut set = GtidSet::default();
        for _ in 0..if has_tags { (head << 8) >> 16 } else { head } {
            let source = cursor.array()?;
            let tag_bytes = if has_tags { cursor.u8()? >> 1 } else { 0 };
            let tag = text(cursor.take(tag_bytes.into())?);
            for _ in 0..cursor.u64()? {
                let first = cursor.u64()?;
                let end = cursor.u64()?;
                if first >= end {
                    return Err(Malformed);
                }
                set.add_range((source, tag.clone()), (first, end - 1));
            }
        }
        Ok(set)
    }

    /// Encodes the set in MySQL's binary format.
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let has_tags = self.ranges.keys().any(|(_, tag)| !tag.is_empty());
        let count = self.ranges.len() as u64;
        let mut bytes: Vec<u8> = Vec::new();
        bytes.put_u64_le(if has_tags { TAGGED | (count << 8) } else { count });
        for ((source, tag), ranges) in &self.ranges {
            bytes.put_slice(source);
            if has_tags {
                bytes.put_u8((tag.len() << 1) as u8);
                bytes.put_slice(tag.as_bytes());
            }
            bytes.put_u64_le(ranges.len() as u64);
            for (first, last) in ranges {
                bytes.put_u64_le(*first);
                bytes.put_u64_le(last.saturating_add(1));
            }
        }
        bytes
    }

    /// Returns whether the set contains MySQL GTIDs and whether it contains MariaDB GTIDs.
    pub(super) fn kinds(&self) -> (bool, bool) {
        (!self.ranges.is_empty(), !self.domains.is_empty())
    }
}

impl fmt::Display for Gtid {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Gtid::MySql { source, tag, number } => {
                let colon = if tag.is_empty() { "" } else { ":" };
                write!(out, "{}:{tag}{colon}{number}", Uuid(source))
            }
            Gtid::MariaDb { domain, server, sequence } => {
                write!(out, "{domain}-{server}-{sequence}")
            }
        }
    }
}

impl fmt::Display for GtidSet {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut comma = "";
        let mut previous = None;
        for ((source, tag), ranges) in &self.ranges {
            if previous.replace(source) != Some(source) {
                write!(out, "{}{}", std::mem::replace(&mut comma, ","), Uuid(source))?;
            }
            if !tag.is_empty() {
                write!(out, ":{tag}")?;
            }
            for (first, last) in ranges {
                if first == last {
                    write!(out, ":{first}")
                } else {
                    write!(out, ":{first}-{last}")
                }?;
            }
        }
        for (domain, (server, sequence)) in &self.domains {
            write!(out, "{}{domain}-{server}-{sequence}", std::mem::replace(&mut comma, ","))?;
        }
        Ok(())
    }
}

struct Uuid<'a>(&'a [u8; 16]);

impl fmt::Display for Uuid<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = format!("{:032x}", u128::from_be_bytes(*self.0));
        write!(
            out,
            "{}-{}-{}-{}-{}",
            &all[..8],
            &all[8..12],
            &all[12..16],
            &all[16..20],
            &all[20..]
        )
    }
}

fn uuid(text: &str) -> Option<[u8; 16]> {
    let digits = Some(text.replace('-', "")).filter(|digits| digits.len() == 32)?;
    u128::from_str_radix(&digits, 16).ok().map(u128::to_be_bytes)
}

fn tag(text: &str) -> Option<String> {
    let is_tag = text.len() <= TAG_BYTES_MAX
        && text.starts_with(|first: char| !first.is_ascii_digit())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    is_tag.then(|| text.to_ascii_lowercase())
}

fn invalid(text: &str) -> MySqlError {
    MySqlError::protocol(format!("'{text}' is not a valid GTID"))
}
