//! The source's MQTT session. It runs in the background, so pings continue while the task is paused
//! or waiting for Kafka.

use std::convert::Infallible;

use ottla_connect_api::ConnectError;
use ottla_connect_warnings::{resolve, retrying, skipped, warn};
use ottla_connectors_common::tolerance::Tolerance;
use tokio::sync::{mpsc, watch};
use tokio::time::{MissedTickBehavior, interval};

use super::config::ClientConfig;
use super::connection::Connection;
use super::packet::{self, AckKind, Message, PACKET_BYTES_MAX, PINGREQ, Packet};
use super::pending_acks::PendingAcks;
use super::retries::Retries;

/// The subject of warnings about the connection.
const CONNECTION: &str = "MQTT connection";

/// An event that the session sends to the task.
pub enum Event {
    /// A message and its record's sequence number, starting at 1.
    Message(i64, Message),
    /// The server has accepted the subscriptions. Sent only once.
    Subscribed,
    /// The session has ended.
    Failed(ConnectError),
}

/// A client that subscribes, and reconnects after transient failures.
pub struct Session {
    /// The connector name, for logging.
    pub connector: String,
    pub config: ClientConfig,
    pub filters: Vec<String>,
    /// Filters from a previous configuration that a persistent session is still subscribed to.
    pub stale_filters: Vec<String>,
    /// Whether the server is expected to have a persistent session for this client.
    pub expects_session: bool,
    pub has_subscribed: bool,
    pub tolerance: Tolerance,
    pub retries: Retries,
    /// This also bounds `events`, because every message in that channel is tracked here.
    pub pending_acks: PendingAcks,
    pub events: mpsc::UnboundedSender<Event>,
    /// The number of records that Kafka has acknowledged, and the number acknowledged to the
    /// server.
    pub written: watch::Receiver<i64>,
    pub acked: watch::Sender<i64>,
}

impl Session {
    /// Runs until a permanent failure occurs or the session is aborted.
    pub async fn run(mut self) {
        loop {
            self.retries.backoff.wait().await;
            let Err(error) = self.serve().await;
            self.pending_acks.disconnected();
            let error = self.retries.failed(error);
            if !error.is_retriable() {
                return self.send_event(Event::Failed(error));
            }
            retrying(CONNECTION, format!("no connection to the MQTT server, will retry: {error}"));
        }
    }

    async fn serve(&mut self) -> Result<Infallible, ConnectError> {
        let mut connection = self.subscribe().await?;
        let mut pings = interval(self.config.ping_interval());
        pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut out = Vec::new();
        loop {
            let has_capacity = self.pending_acks.has_capacity();
            tokio::select! {
                packet = connection.receive(), if has_capacity => self.handle_packet(&connection, packet?, &mut out)?,
                changed = self.written.changed() => {
                    changed.map_err(|_| ConnectError::connect("the task has ended"))?;
                }
                _ = pings.tick() => out.extend(PINGREQ),
            }
            let written = *self.written.borrow_and_update();
            self.pending_acks.ack(written, &mut out);
            if !has_capacity {
                // Time spent not reading must not count toward the read timeout.
                connection.send_request(&out).await?;
            } else if !out.is_empty() {
                connection.send(&out).await?;
            }
            out.clear();
            self.acked.send_if_modified(|acked| std::mem::replace(acked, written) != written);
        }
    }

    async fn subscribe(&mut self) -> Result<Connection, ConnectError> {
        let mut connection = Connection::open(&self.config).await?;
        if self.expects_session && !connection.has_session {
            let message = format!(
                "the MQTT server has no session for client {}: messages since its last \
                 connection are lost; hint: enable persistence on the server",
                self.config.client_id
            );
            skipped(CONNECTION, message);
        } else if self.has_subscribed && (self.config.is_clean || self.config.qos == 0) {
            skipped(
                CONNECTION,
                "messages that were published while the task was disconnected are lost; hint: \
                 set mqtt.qos=1 and mqtt.clean.session.enabled=false",
            );
        }
        self.expects_session = !self.config.is_clean;
        let mut out = Vec::new();
        if connection.has_session && !self.stale_filters.is_empty() {
            packet::unsubscribe(&mut out, &self.stale_filters);
        }
        packet::subscribe(&mut out, &self.filters, self.config.qos);
        connection.send_request(&out).await?;
        Ok(connection)
    }

    /// Handles a packet, and appends any immediate response to `out`.
    fn handle_packet(
        &mut self,
        connection: &Connection,
        packet: Packet,
        out: &mut Vec<u8>,
    ) -> Result<(), ConnectError> {
        match packet {
            Packet::Publish(message) | Packet::Oversized(message)
                if self.pending_acks.is_redelivery(&message) => {}
            Packet::Publish(message) => {
                let number = self.pending_acks.hold(&message, true);
                self.send_event(Event::Message(number, message));
            }
            Packet::Oversized(message) => {
                let reason = format!(
                    "it is on {} and has more than {PACKET_BYTES_MAX} bytes",
                    message.topic
                );
                self.tolerance.skip("an MQTT message", ConnectError::data(reason))?;
                self.pending_acks.hold(&message, false);
            }
            // PUBREC is sent only after the record is written, possibly before a restart.
            Packet::Ack(AckKind::Released, id) => packet::ack(out, AckKind::Completed, id),
            Packet::Subscribed(granted) if granted.len() == self.filters.len() => {
                self.subscribed(&connection.name, &granted)?
            }
            Packet::Unsubscribed | Packet::Pong => {}
            _ => return Err(connection.malformed()),
        }
        Ok(())
    }

    fn subscribed(&mut self, server: &str, granted: &[u8]) -> Result<(), ConnectError> {
        for (filter, &qos) in self.filters.iter().zip(granted) {
            if qos > 2 {
                return Err(ConnectError::connect(format!(
                    "{server} refused the subscription to {filter}"
                )));
            }
            let subject = format!("QoS of {filter}");
            if qos < self.config.qos {
                warn(
                    &subject,
                    format!("{server} granted QoS {qos} for {filter}, which is below mqtt.qos"),
                );
            } else {
                resolve(&subject);
            }
        }
        tracing::info!(
            connector = self.connector,
            server,
            client_id = self.config.client_id,
            "subscribed"
        );
        resolve(CONNECTION);
        self.retries.succeeded();
        if !std::mem::replace(&mut self.has_subscribed, true) {
            self.send_event(Event::Subscribed);
        }
        Ok(())
    }

    fn send_event(&self, event: Event) {
        // If the task is gone, it is about to abort this session.
        let _ = self.events.send(event);
    }
}
