//! Delegation tokens (KIP-48): short-lived credentials that act on behalf of a principal.
//!
//! A token's password is its Base64-encoded HMAC. The cluster never stores the HMAC, because it can
//! recompute it from `delegation.token.secret.key`.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ottla_wire::ErrorCode;
use ottla_wire::messages::DelegationTokenRecord;
use ring::hmac;
use subtle::ConstantTimeEq;

use crate::principal::Principal;
use crate::scram::server::{Account, TokenIdentity};
use crate::scram::{ITERATIONS_MIN, ScramCredential, ScramMechanism};

/// The `delegation.token.…` settings for a cluster that has a secret key.
#[derive(Clone)]
pub struct DelegationTokens {
    key: hmac::Key,
    /// `max.lifetime.ms`
    lifetime_max_ms: i64,
    /// `expiry.time.ms`
    renewal_ms: i64,
}

/// A request to create a token.
#[derive(Clone, Copy, Debug)]
pub struct NewToken<'a> {
    pub owner: &'a Principal,
    pub requester: &'a Principal,
    pub renewers: &'a [Principal],
    /// Zero or less selects the cluster's maximum lifetime.
    pub lifetime_max_ms: i64,
}

/// The outcome of ExpireDelegationToken.
#[derive(Clone, Debug, PartialEq)]
pub enum Expiry {
    /// The token is removed immediately.
    Removed,
    /// The token has a new expiration time.
    Changed(DelegationTokenRecord),
}

impl fmt::Debug for DelegationTokens {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("DelegationTokens").finish_non_exhaustive()
    }
}

impl DelegationTokens {
    /// Creates a token manager with this secret key.
    #[must_use]
    pub fn new(secret: &str, lifetime_max_ms: i64, renewal_ms: i64) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA512, secret.as_bytes());
        Self { key, lifetime_max_ms, renewal_ms }
    }

    /// Computes a token's HMAC, which is returned to its owner on creation.
    #[must_use]
    pub fn hmac(&self, token_id: &str) -> Vec<u8> {
        hmac::sign(&self.key, token_id.as_bytes()).as_ref().to_vec()
    }

    /// Finds a token by its HMAC, which is how renew and expire requests identify it.
    pub fn find<'a, Record: AsRef<DelegationTokenRecord>>(
        &self,
        mut tokens: impl Iterator<Item = &'a Record>,
        hmac: &[u8],
    ) -> Option<&'a Record> {
        tokens.find(|token| bool::from(self.hmac(&token.as_ref().token_id).ct_eq(hmac)))
    }

    /// Creates a token.
    ///
    /// # Errors
    /// Fails if a renewer is not a `User` principal.
    pub fn create(
        &self,
        new_token: NewToken<'_>,
        token_id: String,
        now_ms: i64,
    ) -> Result<DelegationTokenRecord, ErrorCode> {
        if !new_token.renewers.iter().all(Principal::is_user) {
            return Err(ErrorCode::InvalidPrincipalType);
        }
        let lifetime = match new_token.lifetime_max_ms {
            ..=0 => self.lifetime_max_ms,
            requested => requested.min(self.lifetime_max_ms),
        };
        let max_timestamp = now_ms.saturating_add(lifetime);
        Ok(DelegationTokenRecord {
            owner: new_token.owner.to_string(),
            requester: new_token.requester.to_string(),
            renewers: new_token.renewers.iter().map(ToString::to_string).collect(),
            issue_timestamp: now_ms,
            max_timestamp,
            expiration_timestamp: max_timestamp.min(now_ms.saturating_add(self.renewal_ms)),
            token_id,
            ..DelegationTokenRecord::default()
        })
    }

    /// Extends a token's expiration time, up to its maximum lifetime.
    ///
    /// # Errors
    /// Fails if the token has expired, or if `caller` is neither its owner nor a renewer.
    pub fn renew(
        &self,
        token: &DelegationTokenRecord,
        caller: &Principal,
        period_ms: i64,
        now_ms: i64,
    ) -> Result<DelegationTokenRecord, ErrorCode> {
        if is_expired(token, now_ms) {
            return Err(ErrorCode::DelegationTokenExpired);
        }
        require_renewer(token, caller)?;
        let period = if period_ms > 0 { period_ms.min(self.renewal_ms) } else { self.renewal_ms };
        Ok(with_expiry(token, now_ms.saturating_add(period)))
    }

    /// Sets a token's expiration time, or removes the token if `period_ms` is negative.
    ///
    /// # Errors
    /// Same as [`renew`](Self::renew), except that an expired token can still be removed.
    pub fn expire(
        &self,
        token: &DelegationTokenRecord,
        caller: &Principal,
        period_ms: i64,
        now_ms: i64,
    ) -> Result<Expiry, ErrorCode> {
        require_renewer(token, caller)?;
        if period_ms < 0 {
            return Ok(Expiry::Removed);
        }
        if is_expired(token, now_ms) {
            return Err(ErrorCode::DelegationTokenExpired);
        }
        Ok(Expiry::Changed(with_expiry(token, now_ms.saturating_add(period_ms))))
    }

    /// Returns the SCRAM account for a token. The username is the token ID, and the password is the
    /// Base64-encoded HMAC. Returns `None` if the owner is not a valid principal.
    ///
    /// The key derivation takes milliseconds of CPU time.
    #[must_use]
    pub fn account(
        &self,
        token: &DelegationTokenRecord,
        mechanism: ScramMechanism,
        salt: &[u8],
    ) -> Option<Account> {
        let password = BASE64.encode(self.hmac(&token.token_id));
        let credential = ScramCredential::from_password(mechanism, &password, salt, ITERATIONS_MIN);
        let principal = token.owner.parse().ok()?;
        let expires_at_ms = Some(token.expiration_timestamp);
        let identity =
            TokenIdentity { id: token.token_id.clone(), requester: token.requester.clone() };
        Some(Account { credential, principal, expires_at_ms, token: Some(identity) })
    }
}

/// Returns whether a token has expired. The cluster removes expired tokens at its next check.
#[must_use]
pub fn is_expired(token: &DelegationTokenRecord, now_ms: i64) -> bool {
    token.max_timestamp < now_ms || token.expiration_timestamp < now_ms
}

fn require_renewer(token: &DelegationTokenRecord, caller: &Principal) -> Result<(), ErrorCode> {
    let is_renewer = token.renewers.iter().any(|renewer| renewer == caller.as_str());
    if is_renewer || token.owner == caller.as_str() {
        Ok(())
    } else {
        Err(ErrorCode::DelegationTokenOwnerMismatch)
    }
}

fn with_expiry(token: &DelegationTokenRecord, at_ms: i64) -> DelegationTokenRecord {
    let expiration_timestamp = at_ms.min(token.max_timestamp);
    DelegationTokenRecord { expiration_timestamp, ..token.clone() }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    const DAY: i64 = 86_400_000;

    fn tokens() -> DelegationTokens {
        DelegationTokens::new("secret", 7 * DAY, DAY)
    }

    fn token(lifetime_max_ms: i64) -> DelegationTokenRecord {
        let owner = Principal::user("alice");
        let requester = Principal::user("admin");
        let renewers = &[Principal::user("bob")];
        let new_token =
            NewToken { owner: &owner, requester: &requester, renewers, lifetime_max_ms };
        tokens().create(new_token, "id".to_owned(), 1000).expect("a token")
    }

    #[test]
    fn ends_are_bounded_by_the_cluster_and_by_the_token() {
        assert_eq!(token(-1).max_timestamp, 7 * DAY + 1000);
        assert_eq!(token(0).expiration_timestamp, DAY + 1000);
        let short = token(5000);
        assert_eq!((short.max_timestamp, short.expiration_timestamp), (6000, 6000));
        assert_eq!(token(i64::MAX).max_timestamp, 7 * DAY + 1000);
        let caller = Principal::user("bob");
        let renewed = |period, now| {
            tokens()
                .renew(&token(2 * DAY), &caller, period, now)
                .map(|token| token.expiration_timestamp)
        };
        assert_eq!(renewed(-1, DAY), Ok(2 * DAY));
        assert_eq!(renewed(500, 2000), Ok(2500));
        assert_eq!(renewed(i64::MAX, DAY), Ok(2 * DAY));
        assert_eq!(renewed(-1, DAY + 1001), Err(ErrorCode::DelegationTokenExpired));
    }

    #[test]
    fn only_owners_and_renewers_can_change_a_token() {
        let token = token(-1);
        let tokens = tokens();
        for (name, allowed) in [("alice", true), ("bob", true), ("admin", false)] {
            let caller = Principal::user(name);
            let renewed = tokens.renew(&token, &caller, -1, 2000);
            let expired = tokens.expire(&token, &caller, -1, 2000);
            assert_eq!((renewed.is_ok(), expired.is_ok()), (allowed, allowed), "{name}");
            if !allowed {
                assert_eq!(renewed, Err(ErrorCode::DelegationTokenOwnerMismatch));
            }
        }
        let alice = Principal::user("alice");
        let late = 2 * DAY;
        assert_eq!(tokens.expire(&token, &alice, -1, late), Ok(Expiry::Removed));
        assert_eq!(tokens.expire(&token, &alice, 5, late), Err(ErrorCode::DelegationTokenExpired));
        let Ok(Expiry::Changed(changed)) = tokens.expire(&token, &alice, 5, 2000) else { panic!() };
        assert_eq!(changed.expiration_timestamp, 2005);
    }

    #[test]
    fn tokens_are_found_by_their_hmac() {
        let tokens = tokens();
        let all = [Arc::new(token(-1))];
        let found = tokens.find(all.iter(), &tokens.hmac("id"));
        assert_eq!(found.map(|token| token.token_id.as_str()), Some("id"));
        assert!(tokens.find(all.iter(), &tokens.hmac("other")).is_none());
        assert!(tokens.find(all.iter(), b"").is_none());
        assert_eq!(tokens.hmac("id").len(), 64);
    }

    #[test]
    fn renewers_are_users() {
        let owner = Principal::user("alice");
        let renewers = &[Principal::new("Group", "g")];
        let new_token = NewToken { owner: &owner, requester: &owner, renewers, lifetime_max_ms: 1 };
        let rejected = tokens().create(new_token, "id".to_owned(), 0);
        assert_eq!(rejected, Err(ErrorCode::InvalidPrincipalType));
    }
}
