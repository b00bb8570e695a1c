//! Requests to the broker in this process, which arrive without a connection task.
//!
//! The crate that awaits a future compiles it. These functions return boxed futures, so that their
//! callers reuse the router that this crate compiles for its connections.

use std::pin::Pin;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_broker::request::InterceptedRequest;
use ottla_broker::{Broker, Completion, Connection, RequestOutcome, ResponseChunk};
use ottla_wire::ApiKey;

use super::request_error::RequestError;

/// Passes a request to the broker, and returns the response with its length prefix.
pub fn call_broker<'a>(
    broker: &'a Broker,
    connection: &'a Arc<Connection>,
    frame: Bytes,
    api: ApiKey,
) -> Pin<Box<dyn Future<Output = Result<Bytes, RequestError>> + Send + 'a>> {
    Box::pin(response_frame(broker, connection, frame, api))
}

/// Passes a frame to the broker's router without calling its interceptor.
pub fn dispatch<'a>(
    broker: &'a Broker,
    connection: &'a Arc<Connection>,
    frame: Bytes,
) -> InterceptedRequest<'a> {
    Box::pin(broker.dispatch(connection, frame))
}

async fn response_frame(
    broker: &Broker,
    connection: &Arc<Connection>,
    frame: Bytes,
    api: ApiKey,
) -> Result<Bytes, RequestError> {
    let Completion::Ready(outcome) = broker.handle(connection, frame).await else {
        return Err(RequestError::WrongListener { api, listener: connection.listener.clone() });
    };
    match outcome {
        RequestOutcome::Reply { size, chunks } => {
            let mut framed = BytesMut::with_capacity(4 + size as usize);
            framed.extend_from_slice(&size.to_be_bytes());
            for chunk in chunks {
                match chunk {
                    ResponseChunk::Bytes(bytes) => framed.extend_from_slice(&bytes),
                    ResponseChunk::File(_) => {
                        return Err(RequestError::ReturnsRecords { api });
                    }
                }
            }
            Ok(framed.freeze())
        }
        RequestOutcome::NoResponse | RequestOutcome::Disconnect => {
            Err(RequestError::NoResponse { api })
        }
        RequestOutcome::Close(reason) => Err(RequestError::ClosedByBroker { reason }),
    }
}
