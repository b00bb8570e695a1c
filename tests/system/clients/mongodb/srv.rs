//! Tests `mongodb+srv://` with a loopback DNS server.

use super::{Mongo, SINK};
use crate::clients::dns::{self, Record};
use crate::clients::stores::{Platform, STRING_CONVERTERS, fixture};

#[test]
fn srv_records_name_the_hosts_and_tls_is_the_default() {
    let root = fixture("root.pem");
    let tls =
        ["--tlsMode", "preferTLS", "--tlsCertificateKeyFile", "both.pem", "--tlsCAFile", &root];
    let Some(mongo) = Mongo::start(&tls) else { return };
    mongo.run("users", "{createUser: 'ann', pwd: 'xyzzy', roles: []}");
    let port = mongo.server.port;
    let records = vec![
        Record::loopback("node.db.test"),
        Record::loopback("node.otherdb.test"),
        Record::srv("_mongodb._tcp.cluster.db.test", "node.db.test", port),
        Record::txt("cluster.db.test", &["authSource=", "users"]),
        Record::srv("_mongodb._tcp.forged.db.test", "node.db.test", port),
        Record::srv("_mongodb._tcp.forged.db.test", "node.otherdb.test", port),
    ];
    let dns = dns::serve(&mongo.runtime, records);
    let platform = Platform::start(&["t"]);
    platform.write("t", [("key", "{_id: 1}")]);
    let keys = fixture("keystore.p12");
    let sink = |name: &str, rest: &str| {
        let lines = format!(
            "{SINK}\n{STRING_CONVERTERS}\ntopics=t\ndatabase=d\ncollection={name}\nconnection.dns.servers={dns}
            connection.uri=mongodb+srv://ann:xyzzy@{rest}
            connection.ssl.truststore={root}\nconnection.ssl.keystore={keys}\nconnection.ssl.keystorePassword=secret
            document.id.strategy=com.mongodb.kafka.connect.sink.processor.id.strategy.ProvidedInValueStrategy"
        );
        platform.configure(name, &lines);
    };
    // The server's certificate is for localhost.
    sink("written", "cluster.db.test/?tlsAllowInvalidHostnames=true");
    sink("verified", "cluster.db.test");
    sink("forged", "forged.db.test/?tlsAllowInvalidHostnames=true");
    mongo.expect("d", "written", r#"[{"_id": 1}]"#);
    for (name, reason) in
        [("verified", "TLS with MongoDB at node.db.test"), ("forged", "another domain")]
    {
        let status = platform.worker().wait_for_states(name, "RUNNING,FAILED");
        assert!(status.contains(reason) && !status.contains("xyzzy"), "{status}");
    }
}
