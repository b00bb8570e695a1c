//! Serves a connection on a controller listener, one request at a time, which is how nodes send
//! them.

use std::sync::Arc;

use bytes::Bytes;
use ottla_broker::{Broker, Connection};
use tokio::net::TcpStream;

use super::connection::{ConnectionLimits, Disconnect, End, end_after};
use super::halves::{Incoming, Outgoing, write_all};
use super::inbox::Inbox;
use super::listener::Service;
use super::login::Login;
use super::secured::{Channel, Opened};
use crate::controller::apis::ControllerApis;

impl Service for Arc<ControllerApis> {
    fn broker(&self) -> Option<&Broker> {
        self.broker.get().map(|broker| &**broker)
    }

    async fn serve(
        self,
        stream: TcpStream,
        connection: Arc<Connection>,
        limits: ConnectionLimits,
    ) -> End {
        let inbox = Inbox::new(limits.idle, limits.stopping.clone());
        let channel = Channel::Tcp(stream);
        self.serve_secured(Opened { channel, inbox, connection, login: None }, limits).await
    }

    async fn serve_secured(self, opened: Opened, limits: ConnectionLimits) -> End {
        let Opened { channel, inbox, connection, login } = opened;
        let id = connection.id;
        let serving = ControllerConnection { apis: &self, connection, limits, inbox, login };
        let end = match channel {
            Channel::Tcp(mut stream) => serving.run(stream.split()).await,
            Channel::Tls(mut stream) => serving.run(stream.split()).await,
        };
        self.liveness.closed(id);
        end
    }

    async fn answer(&self, connection: &Arc<Connection>, frame: Bytes) -> Result<Bytes, String> {
        let response = ControllerApis::answer(self, connection, frame).await?;
        response.ok_or_else(|| "the controller has shut down".to_owned())
    }
}

struct ControllerConnection<'a> {
    apis: &'a ControllerApis,
    connection: Arc<Connection>,
    limits: ConnectionLimits,
    inbox: Inbox,
    login: Option<Box<Login>>,
}

impl ControllerConnection<'_> {
    async fn run(mut self, (mut reading, writing): (impl Incoming, impl Outgoing)) -> End {
        loop {
            match self.answer_next(&mut reading, &writing).await {
                Ok(()) => {}
                Err(Disconnect::End(end)) => return end,
                Err(Disconnect::Failed(error)) => return end_after(&error),
            }
        }
    }

    async fn answer_next(
        &mut self,
        reading: &mut impl Incoming,
        writing: &impl Outgoing,
    ) -> Result<(), Disconnect> {
        let frame = self.inbox.next_frame(reading, self.limits.request_limit()).await?;
        let idle = self.limits.idle;
        let api = frame.first_chunk().map_or(-1, |number| i16::from_be_bytes(*number));
        if let Some(login) = self.login.as_mut().filter(|login| login.takes(api)) {
            login.serve(&frame, writing, idle).await?;
            self.connection = Arc::clone(login.connection());
            return Ok(());
        }
        let response = self
            .apis
            .answer(&self.connection, frame)
            .await
            .map_err(|reason| Disconnect::End(End::Refused(reason)))?
            .ok_or(Disconnect::End(End::Closed))?;
        Ok(write_all(writing, &response, idle).await?)
    }
}
