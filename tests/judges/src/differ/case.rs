//! The builder API for test cases. A case is a list of steps, and a step is a request.

use super::variables::Variables;
use bytes::{BufMut, Bytes, BytesMut};
use ottla_wire::api::Request;
use ottla_wire::codec::{EncodeError, Writer};
use ottla_wire::header::encode_request_header;
use ottla_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_wire::messages::{CreateTopicsRequest, ListOffsetsRequest};
use ottla_wire::{ApiKey, Uuid};

/// The client ID for every request, unless a step sets its own.
pub const CLIENT_ID: &str = "differ";

/// Encodes a request frame without its length prefix, using values from that server's earlier
/// responses.
type Frame = Box<dyn Fn(&Variables, i32) -> Result<Bytes, EncodeError>>;

/// Requests that build on each other, in order.
pub struct Case {
    pub name: String,
    /// Extra `server.properties` lines for both servers. Cases with the same settings are listed
    /// consecutively.
    pub settings: &'static str,
    pub steps: Vec<Step>,
}

/// How a step uses its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Sends the request and waits for the response.
    Request,
    /// Sends the request. A later [`Mode::Finish`] waits for the response.
    Begin,
    /// Sends the request followed by a second one, to detect whether the first goes unanswered.
    Probe,
    /// Waits for the response to a request sent with [`Mode::Begin`].
    Finish,
    /// Restarts the servers instead of sending a request.
    Restart,
}

/// A single request.
pub struct Step {
    pub name: String,
    pub api: ApiKey,
    pub version: i16,
    pub connection: String,
    pub mode: Mode,
    pub frame: Frame,
    /// Response values to remember, as name and path.
    pub learn: Vec<(String, String)>,
    /// Whether the request may be sent in a version that the other side does not support.
    pub any_version: bool,
    /// Whether the step is skipped if the request cannot be encoded in its version.
    pub may_not_fit: bool,
    /// The correlation ID, if the frame has a fixed one.
    pub correlation_id: Option<i32>,
    /// A field and its expected value. The step is retried until the field has that value.
    pub until: Option<(String, String)>,
    /// Whether the step is retried while a coordinator is busy.
    pub retry_while_busy: bool,
    /// Whether the step is only setup for the case.
    pub is_setup: bool,
    /// Whether the case continues if the response lacks the values in `learn`.
    pub may_learn_nothing: bool,
}

impl Case {
    /// Creates a case without steps.
    pub fn new(name: &str) -> Case {
        Case::with_settings("", name)
    }

    /// Creates a case that needs custom server settings.
    pub fn with_settings(settings: &'static str, name: &str) -> Case {
        Case { name: name.to_owned(), settings, steps: Vec::new() }
    }

    /// Adds a request in the given version.
    pub fn request<R: Request>(
        &mut self,
        version: i16,
        name: &str,
        request: impl Fn(&Variables) -> R + 'static,
    ) -> &mut Step {
        self.request_as(CLIENT_ID, version, name, request)
    }

    /// Adds a request with a custom client ID.
    pub fn request_as<R: Request>(
        &mut self,
        client_id: &'static str,
        version: i16,
        name: &str,
        request: impl Fn(&Variables) -> R + 'static,
    ) -> &mut Step {
        let frame = move |variables: &Variables, correlation_id: i32| {
            let mut writer = Writer::contiguous(256);
            start(&mut writer, R::API_KEY, version, correlation_id, client_id)?;
            request(variables).encode(&mut writer, version)?;
            Ok(writer.into_bytes())
        };
        self.step(R::API_KEY, version, name, Box::new(frame))
    }

    /// Adds a request in every version that can encode it.
    pub fn versions<R: Request>(
        &mut self,
        name: &str,
        request: impl Fn(&Variables, i16) -> R + Clone + 'static,
    ) {
        for version in R::API_KEY.stable_versions() {
            let request = request.clone();
            self.request(version, name, move |variables| request(variables, version)).may_not_fit =
                true;
        }
    }

    /// Adds a request with a raw, possibly malformed body. `bytes` follows the header.
    pub fn raw(&mut self, api: ApiKey, version: i16, name: &str, bytes: Vec<u8>) -> &mut Step {
        let frame = move |_: &Variables, correlation_id: i32| {
            let mut writer = Writer::contiguous(256);
            start(&mut writer, api, version, correlation_id, CLIENT_ID)?;
            let mut frame = BytesMut::from(writer.into_bytes());
            frame.put_slice(&bytes);
            Ok(frame.freeze())
        };
        let step = self.step(api, version, name, Box::new(frame));
        step.any_version = true;
        step
    }

    /// Adds a raw frame, including its header. Its correlation ID must be 1.
    pub fn frame(&mut self, api: ApiKey, version: i16, name: &str, bytes: Vec<u8>) -> &mut Step {
        let bytes = Bytes::from(bytes);
        let step = self.step(api, version, name, Box::new(move |_, _| Ok(bytes.clone())));
        step.any_version = true;
        step.correlation_id = Some(1);
        step
    }

    /// Waits for the pending response on a connection.
    pub fn finish(&mut self, api: ApiKey, version: i16, connection: &str) -> &mut Step {
        let name = format!("the answer on {connection}");
        let step = self.step(api, version, &name, Box::new(|_, _| Ok(Bytes::new())));
        step.mode = Mode::Finish;
        step.on(connection)
    }

    /// Restarts both servers with their existing data.
    pub fn restart(&mut self) {
        let frame = |_: &Variables, _| Ok(Bytes::new());
        self.step(ApiKey::ApiVersions, 0, "the servers start again", Box::new(frame)).mode =
            Mode::Restart;
    }

    /// Creates a topic on both sides and waits until it is available. Its ID is remembered under
    /// the topic's name.
    pub fn topic(&mut self, name: &'static str, partitions: i32, configs: &[(&str, &str)]) {
        let configs: Vec<CreatableTopicConfig> = configs
            .iter()
            .map(|(name, value)| CreatableTopicConfig {
                name: (*name).to_owned(),
                value: Some((*value).to_owned()),
                ..Default::default()
            })
            .collect();
        self.request(7, "set up the topic", move |_| CreateTopicsRequest {
            topics: vec![CreatableTopic {
                name: name.to_owned(),
                num_partitions: partitions,
                replication_factor: 1,
                configs: configs.clone(),
                ..Default::default()
            }],
            timeout_ms: 10_000,
            ..Default::default()
        })
        .learn(name, "topics[0].topicId")
        .is_setup = true;
        let served = self.request(7, "every partition is served", move |_| ListOffsetsRequest {
            replica_id: -1,
            topics: vec![ListOffsetsTopic {
                name: name.to_owned(),
                partitions: (0..partitions)
                    .map(|partition_index| ListOffsetsPartition {
                        partition_index,
                        timestamp: -1,
                        ..Default::default()
                    })
                    .collect(),
                ..Default::default()
            }],
            ..Default::default()
        });
        served.is_setup = true;
    }

    /// Converts the case to run as `user` on servers that require authentication. The super user
    /// still creates the topics.
    pub fn run_as(mut self, user: &str, settings: &'static str) -> Case {
        self.name = format!("{}, by {user}", self.name);
        self.settings = settings;
        for step in self.steps.iter_mut().filter(|step| !step.is_setup) {
            step.connection = format!("{user}@{}", step.connection);
            // A denied request returns no values to remember, and has no effect to wait for.
            step.may_learn_nothing = true;
            step.until = None;
            step.retry_while_busy = false;
        }
        self
    }

    fn step(&mut self, api: ApiKey, version: i16, name: &str, frame: Frame) -> &mut Step {
        self.steps.push(Step {
            name: name.to_owned(),
            api,
            version,
            connection: "main".to_owned(),
            mode: Mode::Request,
            frame,
            learn: Vec::new(),
            any_version: false,
            may_not_fit: false,
            correlation_id: None,
            until: None,
            retry_while_busy: false,
            is_setup: false,
            may_learn_nothing: false,
        });
        self.steps.last_mut().expect("a step was just added")
    }
}

impl Step {
    /// Sends the request on the named connection.
    pub fn on(&mut self, connection: &str) -> &mut Step {
        connection.clone_into(&mut self.connection);
        self
    }

    /// Does not wait for the response.
    pub fn begin(&mut self) -> &mut Step {
        self.mode = Mode::Begin;
        self
    }

    /// Allows the request to get no response.
    pub fn probe(&mut self) -> &mut Step {
        self.mode = Mode::Probe;
        self
    }

    /// Retries until the string, number or boolean at `path` equals `text`.
    pub fn until(&mut self, path: &str, text: &str) -> &mut Step {
        self.until = Some((path.to_owned(), text.to_owned()));
        self
    }

    /// Retries while a coordinator is loading or completing a transaction.
    pub fn retry_while_busy(&mut self) -> &mut Step {
        self.retry_while_busy = true;
        self
    }

    /// Remembers the response value at `path` under `name`.
    pub fn learn(&mut self, name: &str, path: &str) -> &mut Step {
        self.learn.push((name.to_owned(), path.to_owned()));
        self
    }
}

fn start(
    writer: &mut Writer,
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    client_id: &str,
) -> Result<(), EncodeError> {
    encode_request_header(writer, api, version, correlation_id, Some(client_id))
}

/// Returns an ID that matches no resource.
pub fn unknown_id() -> Uuid {
    Uuid::from_bytes([7; 16])
}
