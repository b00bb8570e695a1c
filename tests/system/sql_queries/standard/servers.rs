//! A node and the SQL server processes that run the generated queries.

use std::net::SocketAddrV4;

use ottla_http_client::Method;
use ottla_sim_support::SimRng;
use ottla_sql_generator::{Case, Source};
use serde_json::{Map, Value, json};
use tokio::task::block_in_place;

use super::deployment::Outcome;
use crate::harness::node::Setup;
use crate::harness::service::Service;
use crate::sql_queries::server::{ResultStream, SQL_PORT, SqlNode, until};

/// The node's own SQL server belongs to another service, and runs none of the queries.
const SERVICE_ID: &str = "generated_";
const DAY_MS: i64 = 86_400_000;

pub struct Servers {
    processes: Vec<Service>,
    pub node: SqlNode,
}

impl Servers {
    pub async fn start(count: u16, threads: u32) -> Self {
        println!("{count} servers with {threads} threads per query");
        // The timestamps are older than the retention time of a windowed table's topics.
        let setup = Setup::new()
            .set("log.retention.check.interval.ms", DAY_MS)
            .set("log.initial.task.delay.ms", DAY_MS);
        let root = setup.directory().to_owned();
        let node = SqlNode::start_on(setup, "").await;
        let broker = node.node.address;
        let start = |number: u16| {
            let settings = format!(
                "bootstrap.servers={broker}
                 ksql.service.id={SERVICE_ID}
                 ksql.server.command.response.timeout.ms=60000
                 ksql.query.retry.backoff.initial.ms=500
                 ksql.query.retry.backoff.max.ms=2000
                 ksql.streams.state.dir=state
                 ksql.streams.num.stream.threads={threads}
                 ksql.streams.consumer.heartbeat.interval.ms=500"
            );
            let address = format!("{}:{}", broker.ip(), SQL_PORT + number)
                .parse::<SocketAddrV4>()
                .expect("an IPv4 address");
            let mut server = Service::sql(&root.join(format!("sql-{number}")), address, &settings);
            block_in_place(|| server.start());
            server
        };
        Self { processes: (1..=count).map(start).collect(), node }
    }

    pub async fn create_sources(&self, case: &Case) -> Outcome<()> {
        let sources: String = case.query.sources.iter().map(Source::create_statement).collect();
        self.node.request(Method::POST, self.port(case), "/ksql", &request(&sources, &[])).await?;
        Ok(())
    }

    /// Creates a case's materialized view, and returns the ID of its query.
    pub async fn create_view(&self, case: &Case) -> Outcome<String> {
        let body = request(&case.view_statement(), &case.settings);
        let responses = self.node.request(Method::POST, self.port(case), "/ksql", &body).await?;
        let id = responses[0]["commandStatus"]["queryId"].as_str();
        Ok(id.ok_or_else(|| format!("no query was started: {responses}"))?.to_owned())
    }

    /// Waits until a query has committed its first offset.
    pub async fn wait_for_commit(&self, query_id: &str) -> Outcome<()> {
        let group = format!("_confluent-ksql-{SERVICE_ID}query_{query_id}");
        let has_committed = || async {
            let offsets = self.node.admin.list_group_offsets(&group, None).await;
            Ok(offsets.is_ok_and(|offsets| !offsets.is_empty()).then_some(()))
        };
        Ok(until("the query commits", has_committed).await?)
    }

    pub fn kill_and_restart(&mut self, rng: &SimRng) {
        let index = rng.below(self.processes.len() as u64) as usize;
        let server = &mut self.processes[index];
        server.process.kill();
        block_in_place(|| server.start());
    }

    pub async fn select(&self, case: &Case, statement: &str) -> Outcome<ResultStream> {
        Ok(self.node.select_at(self.port(case), &request(statement, &case.settings)).await?)
    }

    /// Returns the port of the server that receives a case's requests.
    fn port(&self, case: &Case) -> u16 {
        self.processes[case.seed as usize % self.processes.len()].address.port()
    }
}

/// Returns the body of a request with generated statements. Without the language, a simple `SELECT`
/// from a stream would be a pull query, with ksqlDB's rules.
pub fn request(statements: &str, settings: &[(&str, String)]) -> Value {
    let mut settings: Map<_, _> =
        settings.iter().map(|(name, value)| ((*name).to_owned(), json!(value))).collect();
    settings.insert("ottla.sql.language".to_owned(), json!("postgresql"));
    json!({ "ksql": statements, "streamsProperties": settings })
}
