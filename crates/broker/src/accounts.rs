//! Looks up accounts in the cluster metadata for SCRAM and delegation token authentication.

use std::sync::Arc;

use ottla_metadata::MetadataImage;
use ottla_metadata::config::broker::{
    DELEGATION_TOKEN_EXPIRY_TIME_MS, DELEGATION_TOKEN_MAX_LIFETIME_MS, DELEGATION_TOKEN_SECRET_KEY,
};
use ottla_metadata::config::{BrokerValues, Values};
use ottla_security::delegation_token::{DelegationTokens, is_expired};
use ottla_security::scram::server::Account;
use ottla_security::scram::{ScramCredential, ScramMechanism};
use ottla_wire::messages::DelegationTokenRecord;

/// A point-in-time view of the accounts. It shares the metadata image and copies only the account
/// being looked up.
#[derive(Clone, Debug)]
pub struct Accounts {
    image: Arc<MetadataImage>,
    tokens: Option<DelegationTokens>,
    now_ms: i64,
    /// Random bits used to salt a delegation token's credential.
    seed: [u64; 2],
}

impl Accounts {
    /// Creates a view as of wall-clock time `now_ms`. If `tokens` is `None`, delegation token
    /// authentication is disabled.
    #[must_use]
    pub fn new(
        image: Arc<MetadataImage>,
        tokens: Option<DelegationTokens>,
        now_ms: i64,
        seed: [u64; 2],
    ) -> Self {
        Self { image, tokens, now_ms, seed }
    }

    /// Returns a user's stored SCRAM credential.
    #[must_use]
    pub fn scram_credential(
        &self,
        mechanism: ScramMechanism,
        user: &str,
    ) -> Option<ScramCredential> {
        let record = self.image.security.scram.get(&(mechanism.code(), user.to_owned()))?;
        Some(ScramCredential::from_record(record))
    }

    /// Returns the account for an unexpired delegation token. This takes milliseconds of CPU time.
    #[must_use]
    pub fn delegation_token(&self, mechanism: ScramMechanism, token_id: &str) -> Option<Account> {
        let tokens = self.tokens.as_ref()?;
        let token = self.image.security.delegation_tokens.get(token_id)?;
        if is_expired(token, self.now_ms) {
            return None;
        }
        let salt: Vec<u8> = self.seed.iter().flat_map(|bits| bits.to_be_bytes()).collect();
        tokens.account(token, mechanism, &salt)
    }
}

/// Finds the delegation token that a request identifies by its HMAC.
pub(crate) struct TokenFinder(Option<DelegationTokens>);

impl TokenFinder {
    pub(crate) fn new(properties: &Values) -> Self {
        let secret = properties.get(DELEGATION_TOKEN_SECRET_KEY.name());
        // The lifetimes apply only to new and renewed tokens.
        Self(secret.map(|secret| DelegationTokens::new(secret.trim(), 0, 0)))
    }

    pub(crate) fn find<'a>(
        &self,
        image: &'a MetadataImage,
        hmac: &[u8],
    ) -> Option<&'a DelegationTokenRecord> {
        self.0.as_ref()?.find(image.security.delegation_tokens.values(), hmac).map(AsRef::as_ref)
    }
}

/// Returns the node's delegation token configuration, or `None` if `delegation.token.secret.key` is
/// not set.
#[must_use]
pub fn delegation_tokens(values: &BrokerValues) -> Option<DelegationTokens> {
    let secret = values.text(DELEGATION_TOKEN_SECRET_KEY).filter(|secret| !secret.is_empty())?;
    let number = |setting| values.number(setting).unwrap_or(i64::MAX);
    Some(DelegationTokens::new(
        &secret,
        number(DELEGATION_TOKEN_MAX_LIFETIME_MS),
        number(DELEGATION_TOKEN_EXPIRY_TIME_MS),
    ))
}
