//! Write requests, and the state machine that evaluates them.

use ottla_state_machine::{Answer, Decision, Machine, Offset, Token};
use ottla_time::MonotonicMillis;

use super::content::{Metadata, Reference, RuleSet};
use super::error::RegistryError;
use super::record::Record;
use super::registry::{Registry, VersionNumber};
use super::settings::{Config, ConfigChange, Mode};
use super::subject::Subject;
use crate::schema::SchemaType;
use crate::schema::tags::TagChanges;

/// A schema as sent by a client.
#[derive(Clone, Debug, Default)]
pub struct SchemaRequest {
    pub schema_type: SchemaType,
    pub schema: String,
    pub references: Vec<Reference>,
    pub metadata: Option<Metadata>,
    pub rule_set: Option<RuleSet>,
    /// Whether to normalize the schema. `None` uses the subject's setting.
    pub normalize: Option<bool>,
    /// Registers the schema even if it is incompatible.
    pub force: bool,
    /// Tags to add or remove before the schema is registered.
    pub tags: TagChanges,
    /// Copies the tags of the latest version.
    pub propagate_tags: bool,
}

/// A write request. A `subject` of `None` addresses the global settings.
#[derive(Clone, Debug)]
pub enum Request {
    Register {
        subject: Subject,
        schema: SchemaRequest,
        /// The ID to use. Only allowed in `IMPORT` mode.
        id: Option<i32>,
        /// The new version number, or -1 for the next number. If set, the number is also stored in
        /// the schema's metadata.
        version: Option<i32>,
    },
    DeleteSubject {
        subject: Subject,
        permanent: bool,
    },
    DeleteVersion {
        subject: Subject,
        version: VersionNumber,
        permanent: bool,
    },
    UpdateConfig {
        subject: Option<Subject>,
        change: ConfigChange,
    },
    DeleteConfig {
        subject: Option<Subject>,
    },
    SetMode {
        subject: Option<Subject>,
        mode: Mode,
        force: bool,
    },
    DeleteMode {
        subject: Option<Subject>,
        /// Also deletes the modes of all subjects in the context or, without a `subject`, in the
        /// registry.
        recursive: bool,
    },
    DeleteContext {
        context: String,
    },
}

/// Outcome of a request.
#[derive(Clone, Debug, PartialEq)]
pub enum Response {
    Registered {
        id: i32,
        version: i32,
    },
    SubjectDeleted(Vec<i32>),
    VersionDeleted(i32),
    /// The settings now in effect, or the ones that were deleted.
    Config(Box<Config>),
    Mode(Mode),
    ContextDeleted,
}

impl Registry {
    /// Evaluates a request. Returns the records to write, and the response to send once they are
    /// committed.
    ///
    /// # Errors
    /// Fails with Confluent's error code if Confluent Schema Registry would reject the request.
    pub fn decide_request(
        &self,
        request: Request,
    ) -> Result<(Response, Vec<Record>), RegistryError> {
        Ok(match request {
            Request::Register { subject, schema, id, version } => {
                let (registered, records) = self.register(&subject, schema, id, version)?;
                (Response::Registered { id: registered.id, version: registered.version }, records)
            }
            Request::DeleteSubject { subject, permanent } => {
                let (versions, records) = self.delete_subject(subject, permanent)?;
                (Response::SubjectDeleted(versions), records)
            }
            Request::DeleteVersion { subject, version, permanent } => {
                let (version, records) = self.delete_version(subject, version, permanent)?;
                (Response::VersionDeleted(version), records)
            }
            Request::UpdateConfig { subject, change } => {
                let (config, records) = self.update_config(subject, &change)?;
                (Response::Config(Box::new(config)), records)
            }
            Request::DeleteConfig { subject } => {
                let (config, records) = self.delete_config(subject)?;
                (Response::Config(Box::new(config)), records)
            }
            Request::SetMode { subject, mode, force } => {
                let (mode, records) = self.set_mode(subject, mode, force)?;
                (Response::Mode(mode), records)
            }
            Request::DeleteMode { subject, recursive } => {
                let (mode, records) = self.delete_mode(subject, recursive)?;
                (Response::Mode(mode), records)
            }
            Request::DeleteContext { context } => {
                (Response::ContextDeleted, self.delete_context(&context)?)
            }
        })
    }
}

impl Machine for Registry {
    type Request = Request;
    type Response = Result<Response, RegistryError>;
    type Record = Record;
    /// All state is in the topic.
    type Touch = std::convert::Infallible;

    fn decide(&self, token: Token, request: Request, _: MonotonicMillis) -> Decision<Self> {
        let (response, records) = match self.decide_request(request) {
            Ok((response, records)) => (Ok(response), records),
            Err(error) => (Err(error), Vec::new()),
        };
        Decision { records, touches: Vec::new(), answers: vec![Answer { token, response }] }
    }

    fn expire(&self, _: MonotonicMillis) -> Decision<Self> {
        Decision::nothing()
    }

    fn next_deadline(&self) -> Option<MonotonicMillis> {
        None
    }

    fn apply(&mut self, _: Offset, record: &Record) {
        Self::apply(self, record);
    }

    fn touch(&mut self, touch: Self::Touch) {
        match touch {}
    }
}
