//! Handles the requests of tools, which the broker has authorized.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_mirror::command::{Action, Change, Command, Lineage};
use ottla_mirror::config::{MirrorConfig, Patterns, Properties};
use ottla_mirror::protocol::{
    Call, Finding, Freshness, Part, PartitionStatus, Preview, Request, RequestError, Response,
};
use ottla_mirror::state::{InheritedAcl, Mirror, Stored};
use tokio::time::timeout;

use crate::host::HostParts;
use crate::link::Link;
use crate::service::Service;
use crate::source::{MirrorError, Source, SourceMetadata};
use crate::{compare, copying, describe, preview, rounds, schemas};

/// How long a change waits for the source. The change is made even if the source is down.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn handle(service: &Service, call: Call) -> Result<Response, RequestError> {
    let host = &service.host;
    host.wait_for_metadata(call.min_offset).await?;
    Ok(match call.request {
        Request::List => Response::Mirrors(
            service.links()?.iter().filter_map(|link| describe::listing(link)).collect(),
        ),
        Request::Describe { mirror, freshness } => {
            let links = match mirror {
                Some(name) => vec![service.link(&name)?],
                None => service.links()?,
            };
            let described: Vec<_> =
                links.into_iter().map(|link| partitions(link, freshness)).collect();
            Response::Partitions(join_all(described).await.concat())
        }
        Request::Lineage { topics } => Response::Lineage(lineage(host, topics)),
        Request::InheritedAcls { cluster_id } => {
            let image = host.image();
            let entries = InheritedAcl::all(&image).into_iter().map(|(_, entry)| entry);
            let inherited = entries.filter(|entry| entry.cluster_id == cluster_id);
            Response::Acls(inherited.map(|entry| entry.acl).collect())
        }
        Request::Preview { mirror, properties, patterns } => {
            Response::Preview(Box::pin(preview(host, &mirror, properties, patterns)).await?)
        }
        Request::Create { mirror, id, properties } => {
            let warnings = check(host, &mirror, &properties).await?;
            host.execute(&Command {
                mirror: mirror.clone(),
                id,
                change: Change::Create(properties),
            })
            .await?;
            find_topics(service, &mirror).await;
            Response::Findings(warnings)
        }
        Request::Alter { mirror, properties } => {
            let link = service.link(&mirror)?;
            let mut warnings = check(host, &mirror, &properties).await?;
            link.change(Change::Alter(properties)).await?;
            warnings.extend(schemas::release(host, &link.source.properties).await);
            find_topics(service, &mirror).await;
            Response::Findings(warnings)
        }
        Request::Delete { mirror } => {
            let link = service.link(&mirror)?;
            link.change(Change::Delete).await?;
            Response::Findings(Vec::from_iter(
                schemas::release(host, &link.source.properties).await,
            ))
        }
        Request::Apply { mirror, action, patterns } => {
            let outcome = service.link(&mirror)?.change(Change::Apply { action, patterns }).await?;
            if matches!(action, Action::Start | Action::Recover) {
                find_topics(service, &mirror).await;
            }
            Response::Topics(outcome.topics)
        }
        Request::Sync { mirror, part } => {
            Response::Findings(rounds::sync(&*service.link(&mirror)?, part).await?)
        }
        Request::Verify { mirror, part } => {
            Response::Findings(rounds::verify(&*service.link(&mirror)?, part).await?)
        }
        Request::VerifyRecords { mirror, topic, partition, from } => {
            Box::pin(compare::records(&*service.link(&mirror)?, &topic, partition, from)).await?
        }
    })
}

async fn partitions(link: Arc<Link>, freshness: Freshness) -> Vec<PartitionStatus> {
    describe::partitions(&link, &copying::probe(&link, freshness).await)
}

fn lineage(host: &HostParts, topics: Vec<String>) -> BTreeMap<String, Lineage> {
    let image = host.image();
    topics
        .into_iter()
        .filter_map(|name| Some((name.clone(), Lineage::find(&image, &name)?)))
        .collect()
}

async fn preview(
    host: &Arc<HostParts>,
    mirror: &str,
    properties: Option<Properties>,
    patterns: Vec<String>,
) -> Result<Preview, RequestError> {
    let known = Mirror::get(&host.image(), mirror);
    let revisited = Patterns::new(&patterns).map_err(RequestError::Rejected)?;
    let mut started = BTreeSet::from_iter(patterns);
    started.extend(known.iter().flat_map(|known| known.started.clone()));
    let is_new = properties.is_some();
    let properties = properties
        .or(known.map(|known| known.properties))
        .ok_or_else(|| RequestError::Rejected(format!("Mirror '{mirror}' does not exist.")))?;
    let source = Source::new(Arc::clone(host), mirror, properties.clone());
    let warnings = check_settings(host, &source, &properties).map_err(RequestError::Rejected)?;
    let config = MirrorConfig::new(&properties, &started).map_err(RequestError::Rejected)?;
    let finding = preview::run(host, mirror, &source, &config, |topic| revisited.matches(topic));
    let mut preview = timeout(SOURCE_TIMEOUT, finding).await.unwrap_or_else(|_| Err(late()))?;
    preview.warnings.extend(warnings.into_iter().filter(|_| is_new).map(|warning| warning.text));
    Ok(preview)
}

fn late() -> MirrorError {
    MirrorError::Unavailable("The source did not respond in time.".to_owned())
}

/// Rejects settings that cannot work, and returns warnings about the others.
async fn check(
    host: &Arc<HostParts>,
    mirror: &str,
    properties: &Properties,
) -> Result<Vec<Finding>, RequestError> {
    let source = Source::new(Arc::clone(host), mirror, properties.clone());
    let mut warnings = check_settings(host, &source, properties).map_err(RequestError::Rejected)?;
    match timeout(SOURCE_TIMEOUT, source.metadata(Some(&[]))).await.unwrap_or_else(|_| Err(late()))
    {
        Ok(metadata) if is_this_cluster(host, &metadata) => {
            return Err(RequestError::Rejected(
                "A cluster cannot mirror itself. Set bootstrap.servers to the source, and \
                 --bootstrap-server to the destination."
                    .to_owned(),
            ));
        }
        Ok(_) => {}
        Err(MirrorError::Unavailable(error)) => {
            warnings.push(Finding::note(format!("The mirror is waiting for its source. {error}")));
        }
        Err(error) => return Err(error.into()),
    }
    Ok(warnings)
}

fn check_settings(
    host: &HostParts,
    source: &Source,
    properties: &Properties,
) -> Result<Vec<Finding>, String> {
    if !properties.0.contains_key("bootstrap.servers") {
        return Err("The mirror's settings must include the source's bootstrap.servers.".to_owned());
    }
    if let Some(name) = properties.0.keys().find(|name| name.starts_with("config.providers")) {
        return Err(format!(
            "{name} cannot be set for a mirror. Only the brokers' own providers apply."
        ));
    }
    // Each line of a private key would otherwise be quoted as an unknown setting.
    if properties.0.keys().any(|name| name.starts_with("-----END")) {
        return Err("A PEM value spans several lines. End all but its last line with a backslash."
            .to_owned());
    }
    MirrorConfig::new(properties, &BTreeSet::new())?;
    let resolved = source.resolved_properties()?;
    schemas::check_settings(host, &resolved)?;
    let (_, warnings) = source.new_client()?;
    let mut warnings: Vec<_> =
        warnings.iter().map(ToString::to_string).map(Finding::note).collect();
    warnings.extend(properties.warnings().into_iter().map(Finding::note));
    warnings.extend(schemas::warning(&resolved));
    for (name, value) in &resolved.0 {
        if value.contains("${") && properties.0.get(name) == Some(value) {
            let text = format!(
                "The value of {name} contains '${{', but the broker's config.providers do not resolve it."
            );
            warnings.push(Finding::note(text));
        }
    }
    Ok(warnings)
}

/// Compares addresses too, because unrelated clusters are often formatted with one example ID.
fn is_this_cluster(host: &HostParts, source: &SourceMetadata) -> bool {
    let image = host.image();
    let mut endpoints = image.brokers.values().flat_map(|broker| &broker.endpoints);
    source.cluster_id == host.broker.cluster_id()
        && endpoints.any(|own| {
            let address = format!("{}:{}", own.host, own.port);
            source.brokers.values().any(|other| other.replace(['[', ']'], "") == address)
        })
}

/// Looks for topics now instead of in the next round, which also reports any failure.
async fn find_topics(service: &Service, mirror: &str) {
    if let Ok(link) = service.link(mirror) {
        let _ = timeout(SOURCE_TIMEOUT, rounds::sync(&link, Part::Topics)).await;
    }
}
