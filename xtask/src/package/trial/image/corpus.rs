//! Starts the configurations in `corpus.txt`, and uses each from a client container, which has its
//! own network namespace. A check inside a node's container would pass even if the node advertised
//! an address that no other container can reach.
//!
//! Each paragraph of the file has a name, followed by these steps:
//!
//! | Line | Step |
//! |---|---|
//! | `NAME=VALUE` | Sets a variable for all nodes. |
//! | `certificates PATH` | Mounts a keystore, a truststore and their password file. |
//! | `node HOST [NAME=VALUE]...` | Starts the node `kafka` or `other`. |
//! | `accepts PROTOCOL [MECHANISM USER PASSWORD]` | Produces and consumes through `kafka:9092`. |
//! | `rejects PROTOCOL MECHANISM USER PASSWORD` | Expects authentication to fail. |
//! | `run COMMAND` | Runs a command in the client container. |
//! | `fails TEXT` | Expects the last node to exit with this error. |

use anyhow::{Context as _, Result, bail, ensure};

use super::container::{Container, Options};
use super::containerfile::Image;
use super::credentials::{self, client_options};
use super::network::Network;

const ADDRESS: &str = "kafka:9092";

/// Settings that only shorten the consumer's wait for its group.
const QUICK_GROUPS: &str = "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0
    KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1";

/// Returns the name and the steps of each configuration.
pub fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
    let paragraphs = include_str!("corpus.txt").split("\n\n").filter(|text| !text.starts_with('#'));
    paragraphs.map(|text| text.split_once('\n').expect("steps follow each name"))
}

/// Runs the steps of one configuration.
pub fn test(image: &Image, steps: &str) -> Result<()> {
    let network = Network::new(image, &["kafka", "other", "client"])?;
    let client = Container::start_client(&network)?;
    let mut options = Options::default().variables(QUICK_GROUPS);
    let mut nodes = Vec::new();
    for step in steps.lines() {
        match step.split_once(' ') {
            None if step.contains('=') => options = options.variables(step),
            Some(("certificates", path)) => {
                options = options.volume(&credentials::certificates(image)?, path);
            }
            Some(("node", rest)) => {
                let (host, own) = rest.split_once(' ').unwrap_or((rest, ""));
                let options = options.clone().host_name(host).variables(&own.replace(' ', "\n"));
                nodes.push(Container::start(&network, options)?);
            }
            Some(("accepts", login)) => {
                nodes.iter_mut().try_for_each(Container::wait_until_ready)?;
                client.produce_and_consume(&client_options(image, &client, ADDRESS, login)?)?;
            }
            Some(("rejects", login)) => {
                let connection = client_options(image, &client, ADDRESS, login)?;
                let output = client.exec(&format!("! kafka-topics {connection} --list 2>&1"))?;
                ensure!(output.contains("Authentication failed"), "{step}: {output}");
            }
            Some(("run", command)) => {
                client.exec(command)?;
            }
            Some(("fails", text)) => {
                nodes.pop().context("no node was started")?.wait_for_error(text)?
            }
            _ => bail!("unknown step in corpus.txt: {step}"),
        }
    }
    Ok(())
}
