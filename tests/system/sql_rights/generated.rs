//! Gives two users random ACLs, and compares what SQL allows them with what the broker allows their
//! Kafka clients.
//!
//! `OTTLA_TEST_ROUNDS` sets the number of rounds, and also sends each statement through every
//! interface instead of a random one.

use std::collections::BTreeSet;

use ottla_client::admin::AclOperation::{All, Alter, Create, Delete, Describe, Read, Write};
use ottla_client::admin::{Acl, AclPermission, PatternType, ResourceType};
use ottla_sim_support::{SeedGuard, seeds};
use serde_json::{Value, json};

use super::cases::{
    self, ALPHA, CATALOG, CLUSTER, Case, NEW, Need, RECORDS, SECRETS, TOPICS, TOTALS,
};
use super::deployment::{Deployment, Kind, allow};
use super::interfaces::{Client, Interface};
use super::oracle::rights_of;
use crate::harness::random::Random;
use crate::harness::wait::until;

const USERS: [&str; 2] = ["alice", "bob"];

#[test]
fn embedded_server_allows_what_the_broker_allows() {
    run(Kind::Embedded, 2);
}

#[test]
#[ignore = "takes minutes"]
fn standalone_server_allows_what_the_broker_allows() {
    run(Kind::Standalone, 5);
}

#[test]
#[ignore = "takes minutes, and needs a JDK and Maven"]
fn standalone_server_allows_what_apache_kafka_allows() {
    run(Kind::ApacheKafka, 5);
}

fn run(kind: Kind, rounds: u64) {
    let sql = Deployment::start(kind);
    for (topic, value) in RECORDS {
        sql.create_topic(topic, value);
    }
    let copy = started_query(&sql.as_admin(CATALOG));
    for name in ["totals", "copied"] {
        sql.as_admin(&format!("SUBSCRIBE {name} LIMIT 1;"));
    }
    let is_long = kind != Kind::Embedded || std::env::var_os("OTTLA_TEST_ROUNDS").is_some();
    for (index, seed) in seeds(rounds).map(SeedGuard).enumerate() {
        let mut random = Random::from_seed(seed.0);
        let mut acls: Vec<_> =
            USERS.iter().flat_map(|user| random_acls(&mut random, user)).collect();
        if index == 0 {
            // Random ACLs seldom allow the statements that need many rights.
            acls.retain(|acl| &*acl.principal == "User:bob");
            acls.push(allow("alice", All, ResourceType::Topic, "*"));
            acls.push(allow("alice", Alter, ResourceType::Cluster, CLUSTER));
        } else if index == 1 {
            // `Alter` on the cluster must not stand in for a right on a topic.
            acls.push(allow("bob", Alter, ResourceType::Cluster, CLUSTER));
            let all = allow("bob", All, ResourceType::Topic, TOTALS);
            acls.push(Acl { permission: AclPermission::Deny, ..all });
        }
        println!("seed {}: {:#?}", seed.0, acls.iter().map(Acl::to_string).collect::<Vec<_>>());
        sql.set_acls(acls);
        for user in USERS {
            let trial = Trial { sql: &sql, user, rights: rights_of(&sql, user), copy: &copy };
            trial.run_all(&mut random, is_long);
        }
    }
    revoke_during_subscriptions(&sql);
}

fn random_acls(random: &mut Random, user: &str) -> Vec<Acl> {
    let mut acls = Vec::new();
    for _ in 0..4 + random.below(12) {
        let (pattern, name) = match random.below(10) {
            0 => (PatternType::Literal, "*"),
            1..5 => (PatternType::Prefixed, random.choose(&["in_", "out_", NEW, NEW])),
            _ => (PatternType::Literal, random.choose(&TOPICS)),
        };
        let operation = random.choose(&[All, All, Read, Read, Write, Describe, Create, Delete]);
        let user = if name != "*" && random.one_in(8) { "*" } else { user };
        let mut acl = Acl { pattern, ..allow(user, operation, ResourceType::Topic, name) };
        if random.one_in(6) {
            acl.permission = AclPermission::Deny;
        }
        if random.one_in(10) {
            // No client has this address, which is reserved for documentation.
            acl.host = "192.0.2.1".into();
        }
        acls.push(acl);
    }
    for operation in [Alter, Create] {
        if random.one_in(3) {
            acls.push(allow(user, operation, ResourceType::Cluster, CLUSTER));
        }
    }
    BTreeSet::from_iter(acls).into_iter().collect()
}

/// Returns the ID of the query that the last statement of a request has started, if any.
fn started_query(response: &str) -> String {
    let entities: Vec<Value> = serde_json::from_str(response).expect("a list of entities");
    let id = entities.last().and_then(|entity| entity["commandStatus"]["queryId"].as_str());
    id.unwrap_or_default().to_owned()
}

/// One user's statements under one set of ACLs.
struct Trial<'a> {
    sql: &'a Deployment,
    user: &'a str,
    rights: BTreeSet<Need>,
    copy: &'a str,
}

impl Trial<'_> {
    fn run_all(&self, random: &mut Random, is_long: bool) {
        let mut clients =
            Interface::ALL.map(|interface| self.sql.endpoints.connect(interface, self.user));
        for case in cases::all() {
            let accepting = clients.iter_mut().filter(|it| it.interface.accepts(case.statement));
            let count = if is_long { usize::MAX } else { 1 };
            for client in random.shuffled(accepting.collect()).into_iter().take(count) {
                self.run(client, case);
            }
        }
        let [http, _, _, postgres, _] = &mut clients;
        for statement in [
            "SELECT table_name FROM information_schema.tables;",
            "SELECT table_name, column_name FROM information_schema.columns;",
        ] {
            self.run(postgres, Case { statement, ..Case::default() });
        }
        self.run(postgres, Case { statement: "SELECT * FROM pg_matviews;", ..Case::default() });
        for path in ["/metrics", "/clusterStatus", "/status"] {
            let response = http.request("GET", path, String::new());
            let is_administrator = self.has(&[(Alter, CLUSTER)]);
            assert_eq!(response.is_ok, is_administrator || path != "/clusterStatus", "{path}");
            if !is_administrator {
                self.check_secrets(path, "", &response.text.to_lowercase());
            }
        }
    }

    fn has(&self, needs: &[Need]) -> bool {
        needs.iter().all(|need| self.rights.contains(need))
    }

    fn run(&self, client: &mut Client, case: Case) {
        let number = self.sql.next_number().to_string();
        let fill = |text: &str| text.replace('#', &number).replace("{copy}", self.copy);
        let mut statement = fill(case.statement);
        if !case.before.is_empty() {
            let started = started_query(&self.sql.as_admin(&fill(case.before)));
            statement = statement.replace("{started}", &started);
        }
        let response = client.run(&statement);
        let context = format!(
            "{} through {:?} with {:?}: {statement}\n{}",
            self.user, client.interface, self.rights, response.text
        );
        let is_allowed = self.has(case.needs);
        assert_eq!(response.is_denied(), !is_allowed, "{context}");
        // The stand-in for the Connect worker fails every request.
        assert_eq!(response.is_ok, is_allowed && !statement.contains("CONNECTOR"), "{context}");
        let mut text = response.text.to_lowercase();
        if statement.contains("ALL TOPICS") {
            // A wildcard also shows a Kafka client the internal topics, whose names have query IDs.
            text = text.replace("query_view_totals", "").replace("query_csas_copied", "");
        }
        self.check_secrets(&context, &statement.to_lowercase(), &text);
        if let Some((word, needs)) = case.lists {
            assert!(text.contains(word) || !self.has(needs), "{word} is missing for {context}");
        }
        if !case.after.is_empty() && (is_allowed || !case.before.is_empty()) {
            self.sql.as_admin(&fill(case.after));
        }
    }

    fn check_secrets(&self, context: &str, statement: &str, text: &str) {
        for (secret, needs) in SECRETS {
            let may_appear = self.has(needs) || statement.contains(secret);
            assert!(may_appear || !text.contains(secret), "{secret} is revealed to {context}");
        }
    }
}

/// Checks that each kind of continuous query belongs to its caller, and ends with its caller's right.
fn revoke_during_subscriptions(sql: &Deployment) {
    let grant = |user, operation| allow(user, operation, ResourceType::Topic, ALPHA);
    sql.set_acls(vec![grant("alice", Read), grant("bob", Read)]);
    let statements = ["SUBSCRIBE alpha;", "SELECT * FROM alpha EMIT CHANGES;", "PRINT in_alpha;"];
    let push_queries = |user| -> Vec<String> {
        let listed = sql.run(Interface::Http, user, "SHOW QUERIES;").text;
        let listed: Value = serde_json::from_str(&listed).expect("a list of entities");
        let queries = listed[0]["queries"].as_array().expect("a list of queries").iter();
        let push = queries.filter(|query| query["queryType"] == "PUSH");
        push.filter_map(|query| Some(query["id"].as_str()?.to_owned())).collect()
    };
    until("the earlier queries have ended", || push_queries("admin").is_empty().then_some(()));
    let mut readers = Vec::new();
    for interface in Interface::ALL {
        for statement in statements {
            let mut client = sql.endpoints.connect(interface, "alice");
            readers.push((interface, statement, std::thread::spawn(move || client.run(statement))));
        }
    }
    let ids = until("all queries run", || {
        Some(push_queries("alice")).filter(|ids| ids.len() == readers.len())
    });

    assert_eq!(push_queries("bob"), Vec::<String>::new());
    let mut bob = sql.endpoints.connect(Interface::Http, "bob");
    assert!(!bob.run(&format!("TERMINATE {};", ids[0])).is_ok);
    assert!(!bob.request("POST", "/close-query", json!({ "queryId": ids[0] }).to_string()).is_ok);
    assert_eq!(push_queries("alice"), ids);

    sql.set_acls(vec![grant("alice", Describe)]);
    sql.produce(ALPHA, r#"{"id":2,"note":"after-revocation"}"#);
    for (interface, statement, reader) in readers {
        let response = reader.join().expect("the query ends");
        let is_revoked = response.is_denied() && !response.text.contains("after-revocation");
        assert!(is_revoked, "{statement} through {interface:?}: {}", response.text);
        let is_http = matches!(interface, Interface::Http | Interface::QueryStream);
        if is_http && !statement.starts_with("PRINT") {
            assert!(response.text.contains(r#""error_code":40301"#), "{}", response.text);
        }
    }
}
