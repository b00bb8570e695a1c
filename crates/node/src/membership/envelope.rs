//! Envelopes for forwarding client requests to the controller (KIP-590). An envelope holds the
//! original request, the principal and the client's address. Brokers wrap requests, and controllers
//! unwrap them. Performs no I/O.

use std::net::IpAddr;

use bytes::Bytes;
use ottla_broker::Requester;
use ottla_security::{Groups, Principal};
use ottla_wire::codec::{DecodeError, EncodeError, Message, Reader, Writer};
use ottla_wire::header::{
    HeaderError, decode_request_header, decode_response_header, encode_request_header,
    encode_response_header,
};
use ottla_wire::messages::{DefaultPrincipalData, EnvelopeRequest, RequestBody, ResponseBody};
use ottla_wire::{ApiKey, ErrorCode};

use super::envelope_groups;

/// Per-request memory limit for decoded array elements.
const ELEMENT_BYTES_MAX: usize = 64 << 20;

/// Version of `DefaultPrincipalData`, written as a prefix.
const PRINCIPAL_VERSION: i16 = 0;

/// The client whose request is forwarded.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Sender {
    pub principal: Principal,
    pub groups: Groups,
    /// The client's address as Kafka prints it: `/127.0.0.1`.
    pub host: String,
    /// True if the client authenticated with a delegation token.
    pub is_delegated: bool,
    /// Empty if the client sent no ID.
    pub client_id: String,
}

impl From<Requester<'_>> for Sender {
    fn from(requester: Requester<'_>) -> Self {
        let principal = requester.principal.parse();
        Self {
            principal: principal.unwrap_or_else(|_| Principal::user(requester.principal)),
            groups: requester.groups.clone(),
            host: requester.host.to_owned(),
            is_delegated: requester.is_delegated,
            client_id: requester.client_id.to_owned(),
        }
    }
}

impl Sender {
    /// Returns a borrowed view of the sender.
    pub(crate) fn requester(&self) -> Requester<'_> {
        Requester {
            principal: self.principal.as_str(),
            groups: &self.groups,
            host: &self.host,
            port: None,
            is_delegated: self.is_delegated,
            client_id: &self.client_id,
            is_node: false,
        }
    }
}

/// Wraps a request in an envelope.
pub(crate) fn wrap_request(
    request: &RequestBody,
    version: i16,
    sender: &Sender,
) -> Result<EnvelopeRequest, EncodeError> {
    let mut writer = Writer::contiguous(256);
    let client_id = Some(sender.client_id.as_str()).filter(|id| !id.is_empty());
    encode_request_header(&mut writer, request.api_key(), version, 0, client_id)?;
    request.encode(&mut writer, version)?;
    let principal = DefaultPrincipalData {
        r#type: sender.principal.kind().to_owned(),
        name: sender.principal.name().to_owned(),
        token_authenticated: sender.is_delegated,
        unknown_tagged_fields: envelope_groups::encode(&sender.groups)?,
    };
    let mut prefixed = Writer::contiguous(64);
    prefixed.i16(PRINCIPAL_VERSION);
    principal.encode(&mut prefixed, PRINCIPAL_VERSION)?;
    let host = sender.host.rsplit('/').next().unwrap_or_default();
    let address = match host.parse() {
        Ok(IpAddr::V4(address)) => address.octets().to_vec(),
        Ok(IpAddr::V6(address)) => address.octets().to_vec(),
        Err(_) => vec![0; 4],
    };
    Ok(EnvelopeRequest {
        request_data: writer.into_bytes(),
        request_principal: Some(prefixed.into_bytes()),
        client_host_address: address.into(),
        ..EnvelopeRequest::default()
    })
}

/// Decodes the response inside an envelope response.
pub(crate) fn unwrap_response(
    api: ApiKey,
    version: i16,
    response: &Bytes,
) -> Result<ResponseBody, DecodeError> {
    let mut reader = Reader::new(response);
    decode_response_header(&mut reader, api, version)?;
    ResponseBody::decode(api, &mut reader, version)
}

/// A request received in an envelope.
pub(crate) struct EnvelopedRequest {
    pub body: RequestBody,
    pub version: i16,
    pub sender: Sender,
    correlation_id: i32,
}

/// The reason an envelope cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EnvelopeError {
    #[error(transparent)]
    Header(#[from] HeaderError),
    #[error(transparent)]
    Body(#[from] DecodeError),
    #[error("version {version} of {api} is not supported")]
    Version { api: ApiKey, version: i16 },
    #[error("the client's principal or address is missing or malformed ({0:?})")]
    Sender(ErrorCode),
}

/// Decodes the request inside an envelope.
pub(crate) fn unwrap_request(
    envelope: &EnvelopeRequest,
) -> Result<EnvelopedRequest, EnvelopeError> {
    let mut reader = Reader::bounded(&envelope.request_data, ELEMENT_BYTES_MAX);
    let start = decode_request_header(&mut reader)?;
    let api = start.api_key;
    let version = start.header.request_api_version;
    if !api.versions().contains(&version) {
        return Err(EnvelopeError::Version { api, version });
    }
    let body = RequestBody::decode(api, &mut reader, version)?;
    let principal = principal(envelope)
        .ok_or(EnvelopeError::Sender(ErrorCode::PrincipalDeserializationFailure))?;
    let groups = envelope_groups::decode(&principal.unknown_tagged_fields)
        .map_err(|_| EnvelopeError::Sender(ErrorCode::PrincipalDeserializationFailure))?;
    let address = address(&envelope.client_host_address)
        .ok_or(EnvelopeError::Sender(ErrorCode::InvalidRequest))?;
    let sender = Sender {
        principal: Principal::new(&principal.r#type, &principal.name),
        groups,
        host: format!("/{address}"),
        is_delegated: principal.token_authenticated,
        client_id: start.header.client_id.unwrap_or_default(),
    };
    Ok(EnvelopedRequest { body, version, sender, correlation_id: start.header.correlation_id })
}

fn principal(envelope: &EnvelopeRequest) -> Option<DefaultPrincipalData> {
    let mut reader = Reader::new(envelope.request_principal.as_ref()?);
    let version = reader.i16().ok()?;
    DefaultPrincipalData::decode(&mut reader, version).ok()
}

fn address(octets: &[u8]) -> Option<IpAddr> {
    let ipv4 = || <[u8; 4]>::try_from(octets).ok().map(IpAddr::from);
    ipv4().or_else(|| <[u8; 16]>::try_from(octets).ok().map(IpAddr::from))
}

impl EnvelopedRequest {
    /// Encodes the response to embed in the envelope response.
    pub(crate) fn encode_response(&self, response: &ResponseBody) -> Result<Bytes, EncodeError> {
        let mut writer = Writer::contiguous(256);
        let api = self.body.api_key();
        encode_response_header(&mut writer, api, self.version, self.correlation_id)?;
        response.encode(&mut writer, self.version)?;
        Ok(writer.into_bytes())
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::{DeleteTopicsRequest, DeleteTopicsResponse};

    use super::*;

    #[test]
    fn request_travels_with_its_header_and_sender() {
        let request = DeleteTopicsRequest { timeout_ms: 7, ..DeleteTopicsRequest::default() };
        let body = RequestBody::from(request);
        let sender = Sender {
            principal: Principal::user("alice"),
            groups: Groups::new(["staff"], true),
            host: "/10.0.0.9".to_owned(),
            is_delegated: true,
            client_id: "tool".to_owned(),
        };
        assert_eq!(Sender::from(sender.requester()), sender);
        let envelope = wrap_request(&body, 6, &sender).expect("a small request");
        let inner = unwrap_request(&envelope).expect("a request");
        assert_eq!((&inner.body, inner.version), (&body, 6));
        assert_eq!(inner.sender, sender);
        assert_eq!(&envelope.client_host_address[..], [10, 0, 0, 9]);
        for (broken, expected) in [
            (
                EnvelopeRequest { request_principal: None, ..envelope.clone() },
                ErrorCode::PrincipalDeserializationFailure,
            ),
            (
                EnvelopeRequest { client_host_address: Bytes::new(), ..envelope.clone() },
                ErrorCode::InvalidRequest,
            ),
        ] {
            let error = unwrap_request(&broken).err();
            assert!(matches!(error, Some(EnvelopeError::Sender(code)) if code == expected));
        }

        let response = DeleteTopicsResponse { throttle_time_ms: 3, ..Default::default() };
        let encoded = inner.encode_response(&response.clone().into()).expect("a small response");
        let opened = unwrap_response(ApiKey::DeleteTopics, 6, &encoded);
        assert_eq!(opened, Ok(response.into()));
    }
}
