//! Request and response headers.

use crate::api::ApiKey;
use crate::codec::{DecodeError, EncodeError, Message, Reader, Writer};
use crate::messages::{RequestHeader, ResponseHeader};

/// A decoded request header and its API.
#[derive(Clone, Debug, PartialEq)]
pub struct RequestStart {
    /// The request's API.
    pub api_key: ApiKey,
    /// The header. Its API version has not been validated.
    pub header: RequestHeader,
}

/// An error in a request header.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HeaderError {
    /// The API key is unknown, so the header version cannot be determined.
    #[error("unknown API key {key} with version {version}")]
    UnknownApi {
        /// The key.
        key: i16,
        /// The API version.
        version: i16,
    },
    /// The header is malformed.
    #[error("request header of {api}: {error}")]
    Malformed {
        /// The API specified in the header.
        api: ApiKey,
        /// The error in the header.
        error: DecodeError,
    },
    /// The input is shorter than four bytes.
    #[error("request header is too short: {0}")]
    TooShort(DecodeError),
}

/// Decodes a request header and advances the reader to the body.
pub fn decode_request_header(reader: &mut Reader<'_>) -> Result<RequestStart, HeaderError> {
    let mut ahead = reader.clone();
    let key = ahead.i16().map_err(HeaderError::TooShort)?;
    let version = ahead.i16().map_err(HeaderError::TooShort)?;
    let Ok(api_key) = ApiKey::try_from(key) else {
        return Err(HeaderError::UnknownApi { key, version });
    };
    match RequestHeader::decode(reader, api_key.request_header_version(version)) {
        Ok(header) => Ok(RequestStart { api_key, header }),
        Err(error) => Err(HeaderError::Malformed { api: api_key, error }),
    }
}

/// Writes a request header.
pub fn encode_request_header(
    writer: &mut Writer,
    api_key: ApiKey,
    version: i16,
    correlation_id: i32,
    client_id: Option<&str>,
) -> Result<(), EncodeError> {
    let header = RequestHeader {
        request_api_key: api_key.number(),
        request_api_version: version,
        correlation_id,
        client_id: client_id.map(str::to_owned),
        ..RequestHeader::default()
    };
    header.encode(writer, api_key.request_header_version(version))
}

/// Decodes the response header for a request with `version` and advances the reader to the body.
pub fn decode_response_header(
    reader: &mut Reader<'_>,
    api_key: ApiKey,
    version: i16,
) -> Result<ResponseHeader, DecodeError> {
    ResponseHeader::decode(reader, api_key.response_header_version(version))
}

/// Writes the response header for a request with `version`.
pub fn encode_response_header(
    writer: &mut Writer,
    api_key: ApiKey,
    version: i16,
    correlation_id: i32,
) -> Result<(), EncodeError> {
    let header = ResponseHeader { correlation_id, ..ResponseHeader::default() };
    header.encode(writer, api_key.response_header_version(version))
}
