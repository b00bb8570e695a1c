//! Serves a connection on a controller listener, one request at a time, which is how nodes send
//! them.

use std::sync::Arc;

use bytes::Bytes;
use futures_core::future::BoxFuture;
use ottla_broker::audit::Audit;
use ottla_broker::{Broker, Connection};

use super::connection::{CloseReason, ConnectionLimits, Disconnect, close_reason};
use super::halves::{Incoming, Outgoing, write_all};
use super::listener::Service;
use super::read_buffer::ReadBuffer;
use super::request_error::RequestError;
use super::sasl::SaslAuthenticator;
use super::secured::{AuthenticatedConnection, Channel};
use super::socket::Socket;

/// The request handlers of a controller listener.
pub trait ControllerHandler: Send + Sync {
    /// Returns the response frame, or `None` to close the connection without a warning.
    ///
    /// # Errors
    /// Returns the reason for closing the connection.
    fn handle<'a>(
        &'a self,
        connection: &'a Arc<Connection>,
        frame: Bytes,
    ) -> BoxFuture<'a, Result<Option<Bytes>, RequestError>>;

    /// Returns this node's broker, if it has one.
    fn broker(&self) -> Option<&Broker> {
        None
    }

    /// Returns this node's audit log, if auditing is enabled.
    fn audit(&self) -> Option<&Arc<Audit>> {
        None
    }

    /// Reports that a connection has closed.
    fn connection_closed(&self, _id: u64) {}
}

impl Service for Arc<dyn ControllerHandler> {
    fn broker(&self) -> Option<&Broker> {
        self.as_ref().broker()
    }

    fn audit(&self) -> Option<&Arc<Audit>> {
        self.as_ref().audit()
    }

    async fn serve(
        self,
        stream: Socket,
        connection: Arc<Connection>,
        limits: Arc<ConnectionLimits>,
    ) -> CloseReason {
        let read_buffer = ReadBuffer::new(limits.idle_timeout, limits.stopping.clone());
        let channel = Channel::Plain(stream);
        self.serve_secured(
            AuthenticatedConnection { channel, read_buffer, connection, sasl: None },
            limits,
        )
        .await
    }

    async fn serve_secured(
        self,
        opened: AuthenticatedConnection,
        limits: Arc<ConnectionLimits>,
    ) -> CloseReason {
        let AuthenticatedConnection { channel, read_buffer, connection, sasl } = opened;
        let id = connection.id;
        let serving = ControllerConnection { apis: &*self, connection, limits, read_buffer, sasl };
        let end = match channel {
            Channel::Plain(mut stream) => serving.run(stream.split()).await,
            Channel::Tls(mut stream) => serving.run(stream.split()).await,
        };
        self.connection_closed(id);
        end
    }

    async fn handle_one(
        &self,
        connection: &Arc<Connection>,
        frame: Bytes,
    ) -> Result<Bytes, RequestError> {
        let response = self.handle(connection, frame).await?;
        response.ok_or(RequestError::ShutDown)
    }
}

struct ControllerConnection<'a> {
    apis: &'a dyn ControllerHandler,
    connection: Arc<Connection>,
    limits: Arc<ConnectionLimits>,
    read_buffer: ReadBuffer,
    sasl: Option<Box<SaslAuthenticator>>,
}

impl ControllerConnection<'_> {
    async fn run(mut self, (mut reader, writer): (impl Incoming, impl Outgoing)) -> CloseReason {
        loop {
            match self.handle_next(&mut reader, &writer).await {
                Ok(()) => {}
                Err(Disconnect::Close(end)) => return end,
                Err(Disconnect::Failed(error)) => return close_reason(&error),
            }
        }
    }

    async fn handle_next(
        &mut self,
        reader: &mut impl Incoming,
        writer: &impl Outgoing,
    ) -> Result<(), Disconnect> {
        let frame = self.read_buffer.next_frame(reader, self.limits.request_limit()).await?;
        let idle = self.limits.idle_timeout;
        let api = frame.first_chunk().map_or(-1, |number| i16::from_be_bytes(*number));
        if let Some(sasl) = self.sasl.as_mut().filter(|sasl| sasl.intercepts(api)) {
            sasl.serve(&frame, writer, idle).await?;
            self.connection = Arc::clone(sasl.connection());
            return Ok(());
        }
        let response = self
            .apis
            .handle(&self.connection, frame)
            .await
            .map_err(|reason| Disconnect::Close(CloseReason::InvalidRequest(reason.to_string())))?
            .ok_or(Disconnect::Close(CloseReason::Closed))?;
        Ok(write_all(writer, &response, idle).await?)
    }
}
