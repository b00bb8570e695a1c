//! A controller with a log and a clock, for tests.

use ottla_ids::NodeId;
use ottla_metadata::PartitionImage;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{OTTLA_REMOTE_STORAGE_URL, REMOTE_LOG_STORAGE_SYSTEM_ENABLE};
use ottla_metadata::config::properties::parse;
use ottla_metadata::image::VersionRange;
use ottla_metadata::version::{DISKLESS_FEATURE, ELR_VERSION, SUPPORTED_FEATURES};
use ottla_state_machine::{Decision, Machine, Offset, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::Uuid;
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::broker_registration_request::Feature;
use ottla_wire::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use ottla_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use ottla_wire::messages::register_broker_record::{BrokerEndpoint, BrokerFeature};
use ottla_wire::messages::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerRegistrationRequest,
    CreateTopicsRequest, IncrementalAlterConfigsRequest, MetadataRecord, RegisterBrokerRecord,
    RequestBody as WireRequest, ResponseBody,
};

use crate::controller::Controller;
use crate::index::PartitionIndex;
use crate::request::{Request, Response, Settings};

/// Builds the registration record for a broker.
pub(crate) fn broker_record(id: i32, rack: Option<&str>, fenced: bool) -> MetadataRecord {
    let features = SUPPORTED_FEATURES.iter().map(|(name, range)| BrokerFeature {
        name: (*name).to_owned(),
        min_supported_version: range.min,
        max_supported_version: range.max,
        ..Default::default()
    });
    MetadataRecord::RegisterBroker(RegisterBrokerRecord {
        broker_id: id,
        broker_epoch: i64::from(id) * 100,
        incarnation_id: Uuid::from_halves(7, id as u64),
        end_points: vec![BrokerEndpoint {
            name: "PLAINTEXT".to_owned(),
            host: "localhost".to_owned(),
            port: 9092,
            security_protocol: 0,
            ..Default::default()
        }],
        features: features.collect(),
        rack: rack.map(str::to_owned),
        fenced,
        log_dirs: vec![Uuid::from_halves(1_000, id as u64)],
        ..Default::default()
    })
}

/// A controller with its own log and a manual clock.
pub(crate) struct TestController {
    pub controller: Controller,
    pub now: MonotonicMillis,
    pub offset: Offset,
    /// Features that registering brokers advertise in addition to Kafka's.
    pub extra_features: Vec<(&'static str, VersionRange)>,
    seed: u64,
}

impl TestController {
    /// Creates an active controller on a new log.
    pub fn new() -> Self {
        Self::with_settings(Settings::new("cluster", NodeId(1), ServerConfig::default()))
    }

    pub fn with_settings(settings: Settings) -> Self {
        let controller = Controller::new(settings);
        let mut fixture = Self {
            controller,
            now: MonotonicMillis(1_000),
            offset: 0,
            extra_features: Vec::new(),
            seed: 0,
        };
        fixture.run(Request::activate([0, 0]));
        fixture
    }

    /// Creates a controller with unfenced brokers.
    pub fn with_brokers(brokers: &[i32]) -> Self {
        let mut fixture = Self::new();
        fixture.add_brokers(brokers);
        fixture
    }

    /// Creates a controller with unfenced brokers and eligible leader replicas disabled.
    pub fn without_elr(brokers: &[i32]) -> Self {
        let mut settings = Settings::new("cluster", NodeId(1), ServerConfig::default());
        settings.bootstrap_features.retain(|(name, _)| name != ELR_VERSION);
        let mut fixture = Self::with_settings(settings);
        fixture.add_brokers(brokers);
        fixture
    }

    /// Creates a controller with unfenced brokers that all have object storage.
    pub fn with_store(brokers: &[i32], has_elr: bool) -> Self {
        let file = format!(
            "{REMOTE_LOG_STORAGE_SYSTEM_ENABLE}=true\n{OTTLA_REMOTE_STORAGE_URL}=file:///a\ndefault.replication.factor=2"
        );
        let (server, _) = ServerConfig::new(parse(&file)).expect("valid");
        let mut settings = Settings::new("cluster", NodeId(1), server);
        settings.bootstrap_features.retain(|(name, _)| has_elr || name != ELR_VERSION);
        let mut fixture = Self::with_settings(settings);
        fixture.extra_features.push(DISKLESS_FEATURE);
        fixture.add_brokers(brokers);
        fixture
    }

    pub fn add_brokers(&mut self, brokers: &[i32]) {
        for broker in brokers {
            self.register(*broker, 1, -1);
            self.heartbeat(*broker, false);
        }
    }

    /// Processes a request, applies its records, and returns them with the response.
    pub fn run(&mut self, request: Request) -> (Vec<MetadataRecord>, Response) {
        let mut decision = self.controller.decide(Token(1), request, self.now);
        let response = decision.answers.pop().expect("every request gets an immediate response");
        (self.apply(decision), response.response)
    }

    /// Runs the next step that is due.
    pub fn expire(&mut self) -> Vec<MetadataRecord> {
        let decision = self.controller.expire(self.now);
        self.apply(decision)
    }

    fn apply(&mut self, decision: Decision<Controller>) -> Vec<MetadataRecord> {
        for record in &decision.records {
            let version = self.controller.metadata_version().record_version(record);
            record.encode(version).expect("the controller's records should encode");
            self.controller.apply(self.offset, record);
            self.offset += 1;
        }
        for update in decision.touches {
            self.controller.touch(update);
        }
        assert_eq!(self.controller.apply_error(), None);
        assert_eq!(self.controller.index, PartitionIndex::from_image(&self.controller.image));
        decision.records
    }

    /// Runs a protocol request with the given version.
    pub fn call(
        &mut self,
        body: impl Into<WireRequest>,
        version: i16,
    ) -> (Vec<MetadataRecord>, ResponseBody) {
        self.seed += 1;
        let (records, response) = self.run(Request::call(body, version, [self.seed, !self.seed]));
        (records, response.into_body().expect("the controller handles this request"))
    }

    pub fn register(&mut self, broker: i32, incarnation: u64, previous_epoch: i64) -> i16 {
        let features =
            SUPPORTED_FEATURES.iter().chain(&self.extra_features).map(|(name, range)| Feature {
                name: (*name).to_owned(),
                min_supported_version: range.min,
                max_supported_version: range.max,
                ..Default::default()
            });
        let request = BrokerRegistrationRequest {
            broker_id: broker,
            cluster_id: "cluster".to_owned(),
            incarnation_id: Uuid::from_halves(incarnation, broker as u64),
            features: features.collect(),
            log_dirs: vec![Uuid::from_halves(1_000, broker as u64)],
            previous_broker_epoch: previous_epoch,
            ..Default::default()
        };
        match self.call(request, 4).1 {
            ResponseBody::BrokerRegistration(response) => response.error_code,
            other => panic!("expected a registration response, got {other:?}"),
        }
    }

    pub fn heartbeat(&mut self, broker: i32, leave: bool) -> BrokerHeartbeatResponse {
        let request = BrokerHeartbeatRequest {
            broker_id: broker,
            broker_epoch: self.epoch(broker),
            current_metadata_offset: self.offset - 1,
            want_shut_down: leave,
            ..Default::default()
        };
        self.send_heartbeat(request)
    }

    /// Sends a heartbeat that reports a stall, but does not ask for fencing.
    pub fn report_stall(&mut self, broker: i32) -> BrokerHeartbeatResponse {
        let stall = RawTaggedField { tag: crate::STALL_TAG, data: Default::default() };
        self.send_heartbeat(BrokerHeartbeatRequest {
            broker_id: broker,
            broker_epoch: self.epoch(broker),
            unknown_tagged_fields: vec![stall],
            ..Default::default()
        })
    }

    pub fn send_heartbeat(&mut self, request: BrokerHeartbeatRequest) -> BrokerHeartbeatResponse {
        match self.call(request, 1).1 {
            ResponseBody::BrokerHeartbeat(response) => *response,
            other => panic!("expected a heartbeat response, got {other:?}"),
        }
    }

    pub fn epoch(&self, broker: i32) -> i64 {
        self.controller.image.broker(NodeId(broker)).map_or(-1, |broker| broker.epoch.0)
    }

    /// Creates a topic whose partitions have these replicas.
    pub fn topic(&mut self, name: &str, replicas: &[&[i32]]) -> Uuid {
        let assignments =
            (0..).zip(replicas).map(|(partition_index, broker_ids)| CreatableReplicaAssignment {
                partition_index,
                broker_ids: broker_ids.to_vec(),
                ..Default::default()
            });
        let topic = CreatableTopic {
            name: name.to_owned(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: assignments.collect(),
            ..Default::default()
        };
        self.call(CreateTopicsRequest { topics: vec![topic], ..Default::default() }, 7);
        self.controller.image.topics.id_of(name).expect("the topic was created")
    }

    pub fn partition(&self, topic: &str, index: i32) -> PartitionImage {
        let topic = self.controller.image.topics.by_name(topic).expect("the topic exists");
        topic.partition(index).expect("the partition exists").clone()
    }

    pub fn set_topic_config(&mut self, topic: &str, name: &str, value: &str) {
        let config = AlterableConfig {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            ..Default::default()
        };
        let resource = AlterConfigsResource {
            resource_type: 2,
            resource_name: topic.to_owned(),
            configs: vec![config],
            ..Default::default()
        };
        let request =
            IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
        self.call(request, 1);
    }
}
