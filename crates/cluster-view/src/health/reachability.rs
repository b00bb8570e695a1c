//! Tells a broker that is down from a broker that runs, but does not answer at its advertised
//! address.
//!
//! A broker that has just died is not fenced yet, so the metadata proves nothing. A broker counts as
//! unreachable only if it shows a sign of life between two failed requests.

use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::{DescribeClusterOptions, QuorumInfo};
use ottla_client::{Admin, Error};
use tokio::time::sleep;

use super::facts::Facts;
use super::views;
use crate::timeouts::with_timeout;
use crate::traffic::{NodeReport, ReportError, query_broker};

/// Long enough for every node to fetch from the active controller, which it does twice per second.
const FETCH_WAIT: Duration = Duration::from_secs(1);

/// Marks the brokers that are running although they did not answer.
pub(super) async fn add(admin: &Admin, facts: &mut Facts) {
    let silent = facts.nodes.iter().filter(|(_, node)| node.request_error.is_some());
    let mut silent: Vec<i32> = silent.map(|(id, _)| *id).collect();
    let has_answer = silent.len() < facts.image.nodes.len();
    if silent.is_empty() || (has_answer && !matches!(facts.quorum, Some(Ok(_)))) {
        return;
    }
    // A client without metadata sends its requests to the bootstrap servers.
    let servers = admin.cluster().config().bootstrap_servers.clone();
    let Some(bootstrap) = views::client_for(admin, servers).map(Admin::new) else { return };
    match fetching_nodes(&bootstrap).await {
        Ok((quorum, fetching)) => {
            silent.retain(|id| fetching.contains(id));
            // The first attempt may have timed out on the advertised addresses.
            facts.quorum = Some(Ok(quorum));
        }
        // Without access to the quorum, only a lone broker is known to be the one that answers.
        Err(_) if facts.nodes.len() == 1 && answers(&bootstrap).await => {}
        Err(_) => return,
    }
    let mut retries = Vec::new();
    for id in &silent {
        retries.push(query_broker::<NodeReport>(admin, *id));
    }
    for (id, retry) in silent.iter().zip(join_all(retries).await) {
        let node = facts.nodes.get_mut(id).expect("the ID comes from this map");
        node.is_unreachable = matches!(retry, Err(ReportError::Unavailable(_)));
    }
}

/// Returns the quorum, and the nodes that the active controller has heard from during this call.
async fn fetching_nodes(admin: &Admin) -> Result<(QuorumInfo, Vec<i32>), Error> {
    let describe = || with_timeout("DescribeQuorum", admin.describe_metadata_quorum());
    let before = describe().await?;
    sleep(FETCH_WAIT).await;
    let after = describe().await?;
    let times = before.voters.iter().chain(&before.observers).map(|node| node.last_fetch_ms);
    let since_ms = times.max().flatten();
    let nodes = after.voters.iter().chain(&after.observers);
    let fetching = nodes.filter(|node| node.last_fetch_ms > since_ms).map(|node| node.id).collect();
    Ok((after, fetching))
}

async fn answers(admin: &Admin) -> bool {
    let described = admin.describe_cluster(DescribeClusterOptions::default());
    with_timeout("DescribeCluster", described).await.is_ok()
}
