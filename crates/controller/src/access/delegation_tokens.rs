//! CreateDelegationToken, RenewDelegationToken and ExpireDelegationToken, and the removal of
//! expired tokens.

use ottla_metadata::config::broker;
use ottla_security::Principal;
use ottla_security::delegation_token::{DelegationTokens, Expiry, NewToken, is_expired};
use ottla_state_machine::{Decision, Millis};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DelegationTokenRecord,
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse, MetadataRecord,
    RemoveDelegationTokenRecord, RenewDelegationTokenRequest, RenewDelegationTokenResponse,
    ResponseBody,
};

use super::DELEGATION_TOKENS_MIN_VERSION;
use crate::controller::{Controller, ControllerResult, RECORDS_PER_REQUEST_MAX, SoftStateUpdate};
use crate::rng::SeededRng;

impl Controller {
    pub(crate) fn create_delegation_token(
        &self,
        request: CreateDelegationTokenRequest,
        requester: &Principal,
        rng: &mut SeededRng,
        now: MonotonicMillis,
    ) -> ControllerResult {
        let kind = request.owner_principal_type.as_deref().unwrap_or_default();
        let owner = match request.owner_principal_name.as_deref() {
            None | Some("") => requester.clone(),
            Some(name) => Principal::new(kind, name),
        };
        let renewers: Vec<Principal> = request
            .renewers
            .iter()
            .map(|renewer| Principal::new(&renewer.principal_type, &renewer.principal_name))
            .collect();
        let response = CreateDelegationTokenResponse {
            principal_type: owner.kind().to_owned(),
            principal_name: owner.name().to_owned(),
            token_requester_principal_type: requester.kind().to_owned(),
            token_requester_principal_name: requester.name().to_owned(),
            ..CreateDelegationTokenResponse::default()
        };
        let created = self.delegation_tokens().and_then(|tokens| {
            let lifetime_max_ms = request.max_lifetime_ms;
            let new_token =
                NewToken { owner: &owner, requester, renewers: &renewers, lifetime_max_ms };
            let token = tokens.create(new_token, rng.uuid().to_string(), self.wall_time(now))?;
            Ok((tokens.hmac(&token.token_id), token))
        });
        match created {
            Err(code) => ControllerResult::build_result(CreateDelegationTokenResponse {
                error_code: code.code(),
                ..response
            }),
            Ok((hmac, token)) => {
                let response = CreateDelegationTokenResponse {
                    issue_timestamp_ms: token.issue_timestamp,
                    expiry_timestamp_ms: token.expiration_timestamp,
                    max_timestamp_ms: token.max_timestamp,
                    token_id: token.token_id.clone(),
                    hmac: hmac.into(),
                    ..response
                };
                ControllerResult::new(vec![MetadataRecord::DelegationToken(token)], response)
            }
        }
    }

    pub(crate) fn renew_delegation_token(
        &self,
        request: &RenewDelegationTokenRequest,
        requester: &Principal,
        now: MonotonicMillis,
    ) -> ControllerResult {
        let now = self.wall_time(now);
        let renewed = self.find_token(&request.hmac).and_then(|(tokens, token)| {
            tokens.renew(token, requester, request.renew_period_ms, now)
        });
        match renewed {
            Err(code) => ControllerResult::build_result(RenewDelegationTokenResponse {
                error_code: code.code(),
                ..RenewDelegationTokenResponse::default()
            }),
            Ok(token) => {
                let response = RenewDelegationTokenResponse {
                    expiry_timestamp_ms: token.expiration_timestamp,
                    ..RenewDelegationTokenResponse::default()
                };
                ControllerResult::new(vec![MetadataRecord::DelegationToken(token)], response)
            }
        }
    }

    pub(crate) fn expire_delegation_token(
        &self,
        request: &ExpireDelegationTokenRequest,
        requester: &Principal,
        now: MonotonicMillis,
    ) -> ControllerResult {
        let now = self.wall_time(now);
        let expired = self.find_token(&request.hmac).and_then(|(tokens, token)| {
            let expiry = tokens.expire(token, requester, request.expiry_time_period_ms, now)?;
            Ok(match expiry {
                Expiry::Removed => (removal(token), now),
                Expiry::Changed(token) => {
                    let at = token.expiration_timestamp;
                    (MetadataRecord::DelegationToken(token), at)
                }
            })
        });
        match expired {
            Err(code) => ControllerResult::build_result(ExpireDelegationTokenResponse {
                error_code: code.code(),
                ..ExpireDelegationTokenResponse::default()
            }),
            Ok((record, expiry_timestamp_ms)) => {
                let response = ExpireDelegationTokenResponse {
                    expiry_timestamp_ms,
                    ..ExpireDelegationTokenResponse::default()
                };
                ControllerResult::new(vec![record], response)
            }
        }
    }

    /// Removes expired tokens every `delegation.token.expiry.check.interval.ms`.
    pub(crate) fn remove_expired_tokens(&self, now: MonotonicMillis) -> Decision<Self> {
        let mut decision = Decision::nothing();
        if self.tokens_due.is_none_or(|at| at > now) {
            return decision;
        }
        let tokens = self.image.security.delegation_tokens.values();
        let wall_time = self.wall_time(now);
        let expired = tokens.filter(|token| is_expired(token, wall_time));
        decision.records.extend(expired.take(RECORDS_PER_REQUEST_MAX).map(|token| removal(token)));
        decision.touches.push(SoftStateUpdate::TokensDue(now + self.token_check_interval_ms()));
        decision
    }

    /// Returns the interval at which expired tokens are removed.
    pub(crate) fn token_check_interval_ms(&self) -> Millis {
        self.settings.server.long(broker::DELEGATION_TOKEN_EXPIRY_CHECK_INTERVAL_MS)
    }

    fn delegation_tokens(&self) -> Result<DelegationTokens, ErrorCode> {
        let server = &self.settings.server;
        let secret = server
            .text(broker::DELEGATION_TOKEN_SECRET_KEY)
            .filter(|secret| !secret.is_empty())
            .ok_or(ErrorCode::DelegationTokenAuthDisabled)?;
        if self.metadata_version() < DELEGATION_TOKENS_MIN_VERSION {
            return Err(ErrorCode::UnsupportedVersion);
        }
        Ok(DelegationTokens::new(
            secret,
            server.long(broker::DELEGATION_TOKEN_MAX_LIFETIME_MS),
            server.long(broker::DELEGATION_TOKEN_EXPIRY_TIME_MS),
        ))
    }

    fn find_token(
        &self,
        hmac: &[u8],
    ) -> Result<(DelegationTokens, &DelegationTokenRecord), ErrorCode> {
        let tokens = self.delegation_tokens()?;
        let found = tokens
            .find(self.image.security.delegation_tokens.values(), hmac)
            .ok_or(ErrorCode::DelegationTokenNotFound)?;
        Ok((tokens, found.as_ref()))
    }
}

/// Clears a new token's requester, because older response versions have no field for it.
pub(crate) fn without_requester_before_v3(
    mut created: ControllerResult,
    version: i16,
) -> ControllerResult {
    if version < 3
        && let ResponseBody::CreateDelegationToken(response) = &mut created.response
    {
        response.token_requester_principal_type.clear();
        response.token_requester_principal_name.clear();
    }
    created
}

fn removal(token: &DelegationTokenRecord) -> MetadataRecord {
    let token_id = token.token_id.clone();
    let record = RemoveDelegationTokenRecord { token_id, ..Default::default() };
    MetadataRecord::RemoveDelegationToken(record)
}
