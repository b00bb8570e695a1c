//! Keytabs: files with the long-term keys of principals, in the format that `kadmin`, `ktutil` and
//! `ktpass` write.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bytes::Buf as _;

use crate::binary::{FormatError, take, text};
use crate::crypto::Key;
use crate::name::PrincipalName;

const MAGIC: [u8; 2] = [5, 2];

/// Maximum number of principals that a description of a keytab lists.
const LISTED_PRINCIPALS_MAX: usize = 10;

/// The contents of a keytab. `Display` lists its principals and key versions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keytab {
    /// Sorted by key version, newest first.
    entries: Vec<Entry>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    principal: PrincipalName,
    version: u32,
    /// `None` if the encryption type is not supported.
    key: Option<Key>,
}

impl Keytab {
    /// The size limit for a keytab file.
    pub const BYTES_MAX: u64 = 4 << 20;

    /// Parses a keytab file.
    ///
    /// # Errors
    /// Fails if the file is not a keytab or is truncated.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        let mut input = bytes.strip_prefix(&MAGIC).ok_or(FormatError::WrongType("a keytab"))?;
        let mut entries = Vec::new();
        while !input.is_empty() {
            // A negative length marks a deleted entry, and zero marks the end of the entries.
            let len = input.try_get_i32()?;
            let record = take(&mut input, len.unsigned_abs())?;
            match len {
                ..0 => {}
                0 => break,
                _ => entries.push(Entry::parse(record)?),
            }
        }
        entries.sort_by_key(|entry| Reverse(entry.version));
        Ok(Self { entries })
    }

    /// Creates a keytab with one key.
    pub(crate) fn with_key(principal: PrincipalName, key: Key) -> Self {
        Self { entries: vec![Entry { principal, version: 1, key: Some(key) }] }
    }

    /// Returns whether the keytab has a key of a supported type for the principal.
    #[must_use]
    pub fn contains(&self, principal: &PrincipalName) -> bool {
        self.keys(principal).next().is_some()
    }

    /// Returns the principal of the newest key of a supported type.
    #[must_use]
    pub fn any_principal(&self) -> Option<&PrincipalName> {
        self.entries.iter().find(|entry| entry.key.is_some()).map(|entry| &entry.principal)
    }

    /// Returns a principal's keys with their versions, newest first. Case is ignored unless the
    /// keytab has the exact name, because Active Directory ignores case.
    pub(crate) fn keys(&self, principal: &PrincipalName) -> impl Iterator<Item = (u32, &Key)> {
        let has_exact_name = self.entries.iter().any(|entry| entry.principal == *principal);
        let is_match = move |entry: &&Entry| {
            if has_exact_name {
                entry.principal == *principal
            } else {
                entry.principal.eq_ignore_case(principal)
            }
        };
        let entries = self.entries.iter().filter(is_match);
        entries.filter_map(|entry| Some((entry.version, entry.key.as_ref()?)))
    }
}

impl Entry {
    fn parse(mut input: &[u8]) -> Result<Self, FormatError> {
        let component_count = input.try_get_u16()?;
        let realm = text(counted(&mut input)?);
        let components: Result<_, _> =
            (0..component_count).map(|_| counted(&mut input).map(text)).collect();
        let principal = PrincipalName::new(components?, realm);
        let _name_type = input.try_get_u32()?;
        let _written_at = input.try_get_u32()?;
        let short_version = input.try_get_u8()?;
        let encryption_type = input.try_get_i16()?;
        let key = Key::new(encryption_type.into(), counted(&mut input)?);
        let long_version = input.try_get_u32().ok().filter(|version| *version != 0);
        Ok(Self { principal, version: long_version.unwrap_or(short_version.into()), key })
    }
}

fn counted<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], FormatError> {
    let len = input.try_get_u16()?;
    take(input, len.into())
}

impl fmt::Display for Keytab {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut versions = BTreeMap::<_, BTreeSet<u32>>::new();
        for entry in &self.entries {
            let supported = versions.entry(&entry.principal).or_default();
            supported.extend(entry.key.as_ref().map(|_| entry.version));
        }
        if versions.is_empty() {
            return formatter.write_str("no keys");
        }
        let describe = |(principal, versions): (&&PrincipalName, &BTreeSet<u32>)| {
            let versions: Vec<String> = versions.iter().map(u32::to_string).collect();
            if versions.is_empty() {
                format!("{principal} (no supported encryption type)")
            } else {
                format!("{principal} (key version {})", versions.join(", "))
            }
        };
        let listed: Vec<_> = versions.iter().take(LISTED_PRINCIPALS_MAX).map(describe).collect();
        formatter.write_str(&listed.join(", "))?;
        if versions.len() > listed.len() {
            write!(formatter, " and {} more", versions.len() - listed.len())?;
        }
        Ok(())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use bytes::BufMut as _;

    use super::*;

    /// Encodes a keytab from principals, key versions, encryption type numbers and keys.
    pub(crate) fn file(entries: &[(&str, u32, i16, &[u8])]) -> Vec<u8> {
        let mut file = MAGIC.to_vec();
        for (principal, version, encryption_type, key) in entries {
            let principal = PrincipalName::parse(principal, None).expect("valid");
            let mut record = Vec::new();
            record.put_u16(principal.components().len() as u16);
            let components = principal.components().iter().map(String::as_str);
            for part in std::iter::once(principal.realm()).chain(components) {
                record.put_u16(part.len() as u16);
                record.put_slice(part.as_bytes());
            }
            record.put_u64(0);
            record.put_u8(*version as u8);
            record.put_i16(*encryption_type);
            record.put_u16(key.len() as u16);
            record.put_slice(key);
            record.put_u32(*version);
            file.put_u32(record.len() as u32);
            file.extend(record);
        }
        file
    }

    #[test]
    fn deleted_entries_and_unsupported_keys_are_skipped() {
        let mut bytes = file(&[
            ("a/h@R", 1, 17, &[1; 16]),
            ("a/h@R", 300, 18, &[2; 32]),
            ("b@R", 1, 3, &[3; 8]),
        ]);
        bytes.put_i32(-3);
        bytes.put_slice(&[9, 9, 9, 0, 0, 0, 0, 9]);
        let keytab = Keytab::parse(&bytes).expect("valid");
        assert_eq!(
            keytab.to_string(),
            "a/h@R (key version 1, 300), b@R (no supported encryption type)"
        );
        let name = PrincipalName::service("A", "H", "R");
        assert_eq!(keytab.keys(&name).map(|(version, _)| version).collect::<Vec<_>>(), [300, 1]);
    }

    #[test]
    fn partly_written_file_is_rejected() {
        let bytes = file(&[("a/h@R", 1, 17, &[1; 16])]);
        for len in MAGIC.len() + 1..bytes.len() {
            assert_eq!(Keytab::parse(&bytes[..len]), Err(FormatError::Truncated), "{len}");
        }
        assert_eq!(Keytab::parse(b""), Err(FormatError::WrongType("a keytab")));
    }
}
