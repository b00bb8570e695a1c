//! A topic's schema validation and Iceberg table: their settings, and the brokers' figures.

use futures_util::future::join_all;
use ottla_client::admin::ConfigEntry;
use ottla_client::cluster::TopicMetadata;
use ottla_client::wire::additions::Addition as _;
use ottla_client::wire::messages::DescribeConfigsRequest;
use ottla_client::wire::messages::describe_configs_request::DescribeConfigsResource;
use ottla_client::{Admin, Target};
use ottla_metadata::ResourceType;
use ottla_metadata::config::Values;
pub use ottla_metadata::config::schema_validation::{
    SubjectNameStrategy, ValidationMode, ValidationRules,
};
use ottla_metadata::config::topic::{OTTLA_ICEBERG_MODE, has_table};
pub use ottla_metadata::topic_report::{Rejection, TableReport, TopicReport, ValidationReport};

use crate::settings::is_override;
use crate::timeouts::with_timeout;

/// The features that a topic's settings enable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Features {
    pub validation: Option<ValidationRules>,
    pub has_table: bool,
}

/// The sum of the brokers' reports for a topic.
#[derive(Clone, Debug, Default)]
pub struct Figures {
    /// `None` if no broker has reported.
    pub report: Option<TopicReport>,
    /// The brokers with a replica that did not report, because they are down or run Apache Kafka.
    pub missing_brokers: Vec<i32>,
}

impl Features {
    #[must_use]
    pub fn from_settings(topic: &str, entries: &[ConfigEntry]) -> Self {
        let overrides: Values = entries
            .iter()
            .filter(|entry| is_override(entry.source))
            .filter_map(|entry| Some((entry.name.clone(), entry.value.clone()?)))
            .collect();
        Self {
            validation: ValidationRules::for_topic(topic, &overrides),
            has_table: has_table(&overrides),
        }
    }

    /// Returns whether brokers keep [`Figures`] for the topic.
    #[must_use]
    pub fn have_figures(self) -> bool {
        self.validation.is_some() || self.has_table
    }
}

impl Figures {
    /// Queries every broker in the client's cached metadata, because a former leader keeps its
    /// counts. Requires DescribeConfigs on the topic.
    pub async fn fetch(admin: &Admin, topic: &TopicMetadata) -> Self {
        let brokers: Vec<i32> = admin.cluster().metadata().nodes.keys().copied().collect();
        let mut requests = Vec::new();
        for broker in &brokers {
            requests.push(fetch_report(admin, *broker, &topic.name));
        }
        let reports = join_all(requests).await;
        let replicas = topic.partitions.iter().flat_map(|partition| &partition.replicas);
        let mut figures = Self { report: None, missing_brokers: replicas.copied().collect() };
        figures.missing_brokers.sort_unstable();
        figures.missing_brokers.dedup();
        for (broker, report) in brokers.into_iter().zip(reports) {
            let Some(report) = report else { continue };
            figures.report.get_or_insert_default().merge(report);
            figures.missing_brokers.retain(|missing| *missing != broker);
        }
        figures
    }
}

async fn fetch_report(admin: &Admin, broker: i32, topic: &str) -> Option<TopicReport> {
    let resource = DescribeConfigsResource {
        resource_type: ResourceType::Topic.code(),
        resource_name: topic.to_owned(),
        // An empty list would select all settings.
        configuration_keys: Some(vec![OTTLA_ICEBERG_MODE.name().to_owned()]),
        ..DescribeConfigsResource::default()
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        unknown_tagged_fields: vec![TopicReport::question()],
        ..DescribeConfigsRequest::default()
    };
    let target = Target::Node(broker);
    let response = with_timeout("DescribeConfigs", admin.cluster().send(&target, &request)).await;
    TopicReport::find(&response.ok()?.results.first()?.unknown_tagged_fields).ok()?
}
