//! Tests the installed crate. `OTTLA_BINARY` is `fake-ottla`.

use std::fmt::Debug;
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use ottla_test::{Cluster, Error, Fault, Service};

#[track_caller]
fn assert_error<T: Debug>(result: Result<T, Error>, parts: &[&str]) {
    let message = result.unwrap_err().to_string();
    assert!(parts.iter().all(|part| message.contains(part)), "{message}");
}

#[tokio::test]
async fn options_reach_the_cluster() -> Result<(), Error> {
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let builder = Cluster::builder().port(address.port()).service(Service::Registry);
    let cluster = builder.service(Service::Sql).service(Service::Console).start().await?;
    assert_eq!(cluster.bootstrap_servers(), address.to_string());
    assert!(!cluster.cluster_id().is_empty());
    assert!(cluster.postgres_url().unwrap().starts_with("postgresql://"));
    for url in [cluster.schema_registry_url(), cluster.sql_url(), cluster.console_url()] {
        assert!(url.unwrap().starts_with("http://"));
    }
    cluster.stop().await
}

#[tokio::test]
async fn dropping_stops_the_cluster() -> Result<(), Error> {
    let cluster = Cluster::start().await?;
    let address = cluster.bootstrap_servers().to_owned();
    let fault = cluster.add_fault(Fault::disconnect().api("Fetch")).await?;
    drop(cluster);
    assert!(TcpStream::connect(address).is_err());
    assert_error(fault.hits().await, &["still running"]);
    Ok(())
}

#[tokio::test]
async fn nodes_leaders_groups_and_the_clock_can_be_controlled() -> Result<(), Error> {
    let cluster = Cluster::builder().nodes(3).topic("orders", 2).start().await?;
    let running = async || -> Result<Vec<bool>, Error> {
        Ok(cluster.nodes().await?.iter().map(|node| node.running).collect())
    };
    cluster.move_leader("orders", 1, 3).await?;
    cluster.stop_node(2).await?;
    assert_eq!(running().await?, [true, false, true]);
    cluster.start_node(2).await?;
    cluster.kill_node(3).await?;
    assert_eq!(running().await?, [true, true, false]);
    cluster.start_node(3).await?;
    assert_error(cluster.rebalance_group("no such/group").await, &["unknown group no such/group"]);
    assert_error(cluster.expire_group("no such/group").await, &["unknown group no such/group"]);
    cluster.advance_clock(Duration::from_secs(3600)).await?;
    cluster.reset().await?;
    assert_error(cluster.move_leader("orders", 1, 3).await, &["unknown topic orders"]);
    Ok(())
}

#[tokio::test]
async fn faults_can_be_added_and_removed() -> Result<(), Error> {
    let cluster = Cluster::start().await?;
    let delay = Fault::delay(Duration::from_millis(5)).api("OffsetCommit").topic("t").partition(0);
    let first = cluster.add_fault(delay.group("g").client_id("c").node(1).count(2)).await?;
    let second = cluster.add_fault(Fault::lose_response().api("Fetch").until_removed()).await?;
    first.clone().remove().await?;
    assert!(matches!(first.hits().await, Err(Error::Rejected { status: 404, .. })));
    assert_eq!(second.hits().await?, 0);
    cluster.clear_faults().await?;
    assert_error(second.hits().await, &["404"]);
    assert_error(cluster.add_fault(Fault::disconnect().api("Prodcue")).await, &["Prodcue"]);
    Ok(())
}

#[tokio::test]
async fn a_failed_start_reports_the_cause() {
    let invalid = Cluster::builder().setting("num.partitions", "many");
    assert_error(invalid.start().await, &["error: ", "num.partitions"]);
    let wrong_output = Cluster::builder().topic("wrong-output", 1);
    assert_error(wrong_output.start().await, &["hello", "instead of its addresses"]);
}

#[tokio::test]
async fn startup_and_shutdown_time_out() -> Result<(), Error> {
    let builder = Cluster::builder().timeout(Duration::from_secs(3));
    let never_starts = builder.clone().topic("never-starts", 1);
    assert_error(never_starts.start().await, &["did not start", "still starting"]);
    let cluster = builder.topic("never-stops", 1).start().await?;
    assert_error(cluster.stop().await, &["did not stop"]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn timeouts_ignore_a_paused_clock() -> Result<(), Error> {
    let cluster = Cluster::start().await?;
    assert_eq!(cluster.nodes().await?.len(), 1);
    cluster.stop().await?;
    let never_starts = Cluster::builder().timeout(Duration::from_secs(1)).topic("never-starts", 1);
    assert_error(never_starts.start().await, &["did not start"]);
    Ok(())
}
