//! Rejects unexpected SaslHandshake and SaslAuthenticate requests. A SASL listener handles
//! authentication before requests reach the router, so any that arrive here are out of place.

use ottla_wire::ErrorCode;
use ottla_wire::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};

pub(crate) fn unexpected_handshake() -> SaslHandshakeResponse {
    SaslHandshakeResponse {
        error_code: ErrorCode::IllegalSaslState.code(),
        ..SaslHandshakeResponse::default()
    }
}

pub(crate) fn unexpected_authentication() -> SaslAuthenticateResponse {
    SaslAuthenticateResponse {
        error_code: ErrorCode::IllegalSaslState.code(),
        error_message: Some(
            "SaslAuthenticate request received after successful authentication".to_owned(),
        ),
        ..SaslAuthenticateResponse::default()
    }
}
