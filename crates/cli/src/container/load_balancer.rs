//! Looks up the address of a pod's load balancer, which Kubernetes assigns only after the Helm chart
//! is installed. An init container runs this step, and the node advertises the result.

use std::path::Path;
use std::time::{Duration, Instant};
use std::{env, fs};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bytes::Bytes;
use ottla_http_client::{HttpClient, Request, authority, escaped, header};
use ottla_tls::ClientTls;
use serde_json::Value;

use crate::start::signals::Signals;

/// The directory in which Kubernetes provides a pod's credentials.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// How long to wait before failing, which shows in the pod's status. Kubernetes then retries.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(300);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Waits until a service in the pod's namespace has an external address, and writes it to `file`.
pub(super) fn write_address(service: &str, file: &Path) -> Result<()> {
    let url = service_url(service).map_err(|error| {
        anyhow!("{error:#}\n  hint: run this step in a pod with a service account")
    })?;
    let tls = ClientTls::load(&|key| match key {
        "ssl.truststore.type" => Some("PEM".to_owned()),
        "ssl.truststore.location" => Some(format!("{SERVICE_ACCOUNT}/ca.crt")),
        _ => None,
    })?;
    let client = HttpClient::new(Some(tls));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let address = runtime.block_on(async {
        // The kernel does not apply a signal's default action to a container's first process.
        let mut signals = Signals::listen()?;
        let outcome = signals.unless_stopped(wait_for_address(&client, &url, service)).await;
        outcome.context("stopped before the load balancer had an address")?
    })?;
    println!("service {service} has the address {address}");
    fs::write(file, address).with_context(|| format!("cannot write {}", file.display()))
}

fn service_url(service: &str) -> Result<String> {
    let variable = |name: &str| env::var(name).with_context(|| format!("{name} is not set"));
    let host = variable("KUBERNETES_SERVICE_HOST")?;
    let server = authority(&host, variable("KUBERNETES_SERVICE_PORT")?);
    let namespace = read_service_account("namespace")?;
    let path = format!("namespaces/{}/services/{}", escaped(&namespace), escaped(service));
    Ok(format!("https://{server}/api/v1/{path}"))
}

fn read_service_account(name: &str) -> Result<String> {
    let path = format!("{SERVICE_ACCOUNT}/{name}");
    let text = fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
    Ok(text.trim().to_owned())
}

async fn wait_for_address(client: &HttpClient, url: &str, service: &str) -> Result<String> {
    let started_at = Instant::now();
    let mut printed = String::new();
    loop {
        // Every error is retried, because the service and its role may not have been created yet.
        let reason = match fetch_address(client, url).await {
            Ok(address) => return Ok(address),
            Err(error) => format!("{error:#}"),
        };
        if started_at.elapsed() >= ADDRESS_TIMEOUT {
            bail!(
                "cannot find the address of service {service}: {reason}\n  hint: `kubectl describe \
                 service {service}` shows whether the cluster provides load balancers"
            );
        }
        if reason != printed {
            println!("waiting for the address of service {service}: {reason}");
            printed = reason;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn fetch_address(client: &HttpClient, url: &str) -> Result<String> {
    let token = read_service_account("token")?;
    let request = Request::get(url).header(header::AUTHORIZATION, format!("Bearer {token}"));
    let response = client.exchange(request.body(Bytes::new())?, REQUEST_TIMEOUT).await?;
    ensure!(response.status().is_success(), "the API server responds with {}", response.status());
    let service: Value = serde_json::from_slice(response.body())?;
    // A host name is preferred, because the addresses behind it can change.
    let ingress = &service["status"]["loadBalancer"]["ingress"][0];
    let mut addresses = ["hostname", "ip"].into_iter().filter_map(|field| ingress[field].as_str());
    let address = addresses.find(|address| !address.is_empty());
    Ok(address.context("no load balancer is assigned yet")?.to_owned())
}
