//! Parses container URLs in the format of Hadoop's Azure drivers.

use crate::bucket::endpoint::check_name;
use crate::open_error::OpenError;

pub(crate) struct Container {
    pub name: String,
    pub account: String,
    /// The cloud's domain, such as `core.windows.net`.
    suffix: String,
}

impl Container {
    /// Parses `CONTAINER@ACCOUNT.dfs.SUFFIX` or `CONTAINER@ACCOUNT.blob.SUFFIX`.
    pub(crate) fn parse(authority: &str) -> Result<Self, OpenError> {
        let (name, host) = authority.split_once('@').ok_or(OpenError::InvalidContainerUrl)?;
        let (account, domain) = host.split_once('.').ok_or(OpenError::InvalidContainerUrl)?;
        let suffix = domain.strip_prefix("dfs.").or_else(|| domain.strip_prefix("blob."));
        let suffix = suffix
            .filter(|suffix| check_name("domain", suffix).is_ok())
            .ok_or(OpenError::InvalidContainerUrl)?;
        let is_plain =
            |character: char| character.is_ascii_lowercase() || character.is_ascii_digit();
        if !(3..=24).contains(&account.len()) || !account.chars().all(is_plain) {
            return Err(OpenError::InvalidAccountName);
        }
        let is_word = |word: &str| !word.is_empty() && word.chars().all(is_plain);
        if !(3..=63).contains(&name.len()) || !name.split('-').all(is_word) {
            return Err(OpenError::InvalidContainerName);
        }
        Ok(Self { name: name.to_owned(), account: account.to_owned(), suffix: suffix.to_owned() })
    }

    /// Returns the URL in the only form that Spark, pyiceberg and DuckDB all accept. Iceberg tables
    /// store it.
    pub(super) fn url(&self) -> String {
        format!("abfss://{}@{}.dfs.{}", self.name, self.account, self.suffix)
    }

    pub(super) fn public_endpoint(&self) -> String {
        format!("https://{}.blob.{}", self.account, self.suffix)
    }
}
