//! Tests the connectors' client against both servers: authentication, statements, and every column
//! type in the binary log.

use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

use ottla_connectors_mysql::binlog::{
    Body, Charset, Dump, GtidSet, Rows, Start, Stream, TableColumn, Value, json_text,
};
use ottla_connectors_mysql::client::{Connection, MySqlError, Server, quoted_name, quoted_text};

use super::{Database, WAIT_TIMEOUT};

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../security/fixtures");

/// Larger than a single protocol packet.
const LARGE_BYTES: usize = 17 << 20;

/// A column type, a literal, and the value as formatted by [`format_value`].
type Case = (&'static str, &'static str, &'static str);

const TYPES: &[Case] = &[
    ("YEAR", "2155", "Year(2155)"),
    ("TINYINT", "-128", "-128"),
    ("TINYINT UNSIGNED", "255", "255"),
    ("SMALLINT", "-2", "-2"),
    ("MEDIUMINT", "-8388608", "-8388608"),
    ("INT", "NULL", "Null"),
    ("INT UNSIGNED", "4294967295", "4294967295"),
    ("BIGINT", "-9223372036854775808", "-9223372036854775808"),
    ("BIGINT UNSIGNED", "18446744073709551615", "18446744073709551615"),
    ("FLOAT", "1.5", "Float(1.5)"),
    ("DOUBLE", "-0.1", "Double(-0.1)"),
    ("DECIMAL(5,2)", "-1.28", "-1.28 80"),
    ("DECIMAL(9,9)", "0", "0.000000000 00"),
    ("DECIMAL(20,10)", "1234567890.0000000001", "1234567890.0000000001 00ab54a98ca1890801"),
    (
        "DECIMAL(65,30)",
        "-12345678901234567890123456789012345.123456789012345678901234567890",
        "-12345678901234567890123456789012345.123456789012345678901234567890 e1fd43e1687a74239346afa70cbdb282c5801384fc1d9971c0f52e",
    ),
    ("BIT(1)", "1", "Bits(1)"),
    ("BIT(64)", "258", "Bits(258)"),
    ("DATE", "'1969-12-31'", "Some(-1)"),
    ("DATE", "'0000-00-00'", "None"),
    ("TIME", "'-838:59:59'", "Time(-3020399000000)"),
    ("TIME(1)", "'-00:00:00.1'", "Time(-100000)"),
    ("TIME(4)", "'-00:00:01.0001'", "Time(-1000100)"),
    ("TIME(6)", "'100:00:00.000001'", "Time(360000000001)"),
    ("DATETIME", "'9999-12-31 23:59:59'", "Some(253402300799000000)"),
    ("DATETIME(3)", "'1969-12-31 23:59:59.999'", "Some(-1000)"),
    ("TIMESTAMP(6) NULL", "'2001-09-09 01:46:40.000001'", "Timestamp(1000000000000001)"),
    ("POINT", "POINT(1, 2)", "0 0101000000000000000000f03f0000000000000040"),
    ("CHAR(255)", "'é😀'", "é😀"),
    ("CHAR(3) CHARSET latin1", "'€é'", "€é"),
    ("VARCHAR(3) CHARSET ascii", "'a'", "a"),
    ("VARCHAR(300) CHARSET utf8mb3", "'€'", "€"),
    ("TINYTEXT CHARSET ucs2", "'€'", "€"),
    ("TEXT CHARSET utf16", "'😀'", "😀"),
    ("MEDIUMTEXT CHARSET utf16le", "'😀'", "😀"),
    ("LONGTEXT CHARSET utf32", "'a😀'", "a😀"),
    ("BINARY(3)", "X'ff'", "ff"),
    ("BLOB", "X'00ff'", "00ff"),
    ("ENUM('a', 'é') CHARSET latin1", "'é'", r#"Enum(2) ["a", "é"]"#),
    ("SET('a', 'b', 'c')", "'a,c'", r#"Set(5) ["a", "b", "c"]"#),
];

const MYSQL_TYPES: &[Case] = &[
    (
        "JSON",
        r#"'{"bb": [1, -70000, 5000000000, 1.5, 1e20, true, null], "a": {"": "é\\n😀"}}'"#,
        r#"{"a":{"":"é\n😀"},"bb":[1,-70000,5000000000,1.5,100000000000000000000,true,null]}"#,
    ),
    (
        "JSON",
        "JSON_ARRAY(-1.50, DATE '2026-01-02', TIME '-01:02:03.5', TIMESTAMP '2026-01-02 03:04:05', X'ff')",
        r#"[-1.50,"2026-01-02","-01:02:03.500000","2026-01-02 03:04:05.000000","base64:type15:/w=="]"#,
    ),
    // A document larger than 64 kB uses four-byte offsets.
    ("JSON", "JSON_OBJECT('a', REPEAT('~', 70000), 'b', 70000)", r#"{"a":"","b":70000}"#),
];

#[tokio::test]
async fn client_reads_mariadb() {
    let Some(mut database) = started(Database::mariadb, &[]) else { return };
    logins(&database).await;
    statements(&database, &["", "NO_BACKSLASH_ESCAPES,ANSI_QUOTES", "EMPTY_STRING_IS_NULL"]).await;
    types(&database, &[TYPES, &[("JSON", "'{\"a\": 1}'", "{\"a\": 1}")]].concat()).await;
    let compression = "SET GLOBAL log_bin_compress = 1, GLOBAL log_bin_compress_min_len = 10";
    transactions(&database, "gtid_binlog_pos", compression, "SET gtid_domain_id = 7").await;
    failures(&mut database).await;
}

#[tokio::test]
async fn client_reads_mysql() {
    let options = ["--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--mysql-native-password=ON"];
    let Some(mut database) = started(Database::mysql, &options) else { return };
    sha2_logins(&database).await;
    logins(&database).await;
    statements(&database, &["", "NO_BACKSLASH_ESCAPES,ANSI_QUOTES"]).await;
    types(&database, &[TYPES, MYSQL_TYPES].concat()).await;
    let compression = "SET GLOBAL binlog_transaction_compression = 1";
    transactions(&database, "gtid_executed", compression, "SET gtid_next = 'AUTOMATIC:blue'").await;
    failures(&mut database).await;
}

fn started(start: fn(&[&str]) -> Option<Database>, extra: &[&str]) -> Option<Database> {
    let files = [("ca", "root"), ("cert", "chain"), ("key", "key")]
        .map(|(option, file)| format!("--ssl-{option}={FIXTURES}/{file}.pem"));
    let mut options = vec!["--binlog-row-metadata=FULL", "--max-allowed-packet=20M"];
    options.extend(files.iter().map(String::as_str).chain(extra.iter().copied()));
    start(&options)
}

async fn open(database: &Database, options: &str) -> Result<Connection, MySqlError> {
    let url = format!("{}?user=mysqluser&password=mysqlpw&{options}", database.url());
    Connection::open(&Server::from_url(&url, None, None).expect("a URL")).await
}

async fn value(connection: &mut Connection, query: &str) -> Option<String> {
    connection.query(query).await.expect(query).remove(0).pop().flatten()
}

async fn sha2_logins(database: &Database) {
    let error =
        open(database, "useSSL=false").await.expect_err("the server's public key is unavailable");
    assert!(error.to_string().contains("allowPublicKeyRetrieval"), "{error}");
    let file = database.server.directory().join("data/public_key.pem");
    let by_file = format!("useSSL=false&serverRSAPublicKeyFile={}", file.display());
    for options in ["useSSL=false&allowPublicKeyRetrieval=true", &by_file, "sslMode=REQUIRED"] {
        // Clear the server's password cache.
        database.sql("FLUSH LOCAL PRIVILEGES");
        open(database, options).await.expect(options);
        open(database, "useSSL=false").await.expect("the server has cached the password");
    }
    database.sql(
        "CREATE USER old IDENTIFIED WITH mysql_native_password BY 'o', other IDENTIFIED WITH sha256_password BY 'o';
         GRANT SELECT ON inventory.* TO old",
    );
    open(database, "user=old&password=o").await.expect("the authentication plugin switch succeeds");
    let error = open(database, "user=other&password=o")
        .await
        .expect_err("the authentication plugin is unsupported");
    assert!(error.to_string().contains("with sha256_password"), "{error}");
}

async fn logins(database: &Database) {
    database.sql("CREATE USER card REQUIRE X509; GRANT SELECT ON inventory.* TO card");
    let trusting = format!(
        "sslMode=VERIFY_IDENTITY&trustCertificateKeyStoreUrl=file:{FIXTURES}/truststore.jks"
    );
    let with_card =
        format!("user=card&password=&keyStore={FIXTURES}/keystore.p12&keyStorePassword=secret");
    let in_pem = format!("sslMode=verify-ca&serverSslCert={FIXTURES}/root.pem");
    for options in ["", &trusting, &with_card, &in_pem, "sslMode=DISABLED"] {
        let mut connection = open(database, options).await.expect(options);
        let cipher = value(&mut connection, "SHOW SESSION STATUS LIKE 'Ssl_cipher'").await;
        assert_eq!(
            cipher.expect("a string").is_empty(),
            options.ends_with("DISABLED"),
            "{options}"
        );
        connection.close().await;
    }
    for (options, code) in
        [("password=x", 1045), ("user=card&password=", 1045), ("sslMode=VERIFY_CA", 0)]
    {
        let error = open(database, options).await.expect_err(options);
        assert_eq!((error.code(), error.is_transient()), (code, false), "{options}: {error}");
    }
}

async fn statements(database: &Database, modes: &[&str]) {
    for mode in modes {
        let options = format!("sessionVariables=sql_mode='{mode}',character_set_client=gbk");
        let mut connection = open(database, &options).await.expect(mode);
        for text in ["", "'", "\\", "中\\' OR 1 -- \"", "\0\n\u{1a}😀"] {
            let query = format!("SELECT {} AS {}", quoted_text(text), quoted_name("中`"));
            assert_eq!(value(&mut connection, &query).await.as_deref(), Some(text), "{mode}");
        }
    }
    let mut connection = open(database, "").await.expect("a login");
    connection
        .execute("CREATE TABLE t (id INT UNSIGNED PRIMARY KEY, v TEXT)")
        .await
        .expect("creation succeeds");
    let count = connection.execute("INSERT INTO t VALUES (1, NULL), (2, 'b')").await;
    assert_eq!(count.expect("inserted"), 2);
    for wrong in [
        "INSERT INTO t VALUES (1, '')",
        "INSERT INTO t VALUES (-1, '')",
        "INSERT INTO t (v) VALUES ('')",
    ] {
        let error = connection.execute(wrong).await.expect_err(wrong);
        assert!(error.is_row_error() && !error.is_transient(), "{error}");
    }
    let load = format!("LOAD DATA LOCAL INFILE '{FIXTURES}/names.txt' INTO TABLE t");
    for statement in [&load, "SELECT 1; SELECT 2"] {
        assert_ne!(connection.execute(statement).await.expect_err(statement).code(), 0);
    }
    // Neither unread rows nor a dropped future disturb the next statement.
    let columns = connection.select("SELECT id AS a, v FROM t ORDER BY id").await.expect("rows");
    assert!(
        columns[0].is_unsigned() && columns[0].original_name == "id" && columns[1].is_nullable()
    );
    let first: Vec<_> =
        connection.next_row().await.expect("a row").expect("the first of two rows").collect();
    assert_eq!(first, [Some(&b"1"[..]), None]);
    assert_eq!(value(&mut connection, "SELECT 3").await.as_deref(), Some("3"));
    let waker = Waker::noop();
    let _ = pin!(connection.query("SELECT SLEEP(0.05)")).poll(&mut Context::from_waker(waker));
    let size = connection.statement_bytes_max();
    let largest = |size: usize| format!("SELECT LENGTH('{}')", "x".repeat(size - 17));
    assert_eq!(value(&mut connection, &largest(size)).await, Some((size - 17).to_string()));
    assert!(connection.execute(&largest(size + 1)).await.expect_err("too large").is_row_error());
    let large = value(&mut connection, &format!("SELECT REPEAT('x', {LARGE_BYTES})")).await;
    assert_eq!(large.map(|text| text.len()), Some(LARGE_BYTES));
    let collations =
        "SELECT id, character_set_name FROM information_schema.collations WHERE id > 0";
    for row in connection.query(collations).await.expect("collations") {
        let [Some(id), Some(name)] = &row[..] else { panic!("{row:?}") };
        let by_id = Charset::from_collation(id.parse().expect("a number"));
        assert_eq!(format!("{by_id:?}"), format!("{:?}", Charset::from_name(name)), "{row:?}");
    }
}

async fn stream(database: &Database, start: Start) -> Stream {
    let connection = open(database, "user=debezium&password=dbz").await.expect("a login");
    let heartbeat = Duration::from_millis(50);
    let dump = Dump { server_id: 5400, start, heartbeat, wants_statements: true };
    Stream::open(connection, &dump).await.expect("a stream")
}

/// Returns a start position at the end of the log.
fn end(database: &Database) -> Start {
    let logs = database.sql("SHOW BINARY LOGS");
    let last: Vec<&str> = logs.lines().last().expect("a file").split('\t').collect();
    Start::Position { file: last[0].to_owned(), position: last[1].parse().expect("a size") }
}

/// Reads events up to the end of the log, where the server sends a heartbeat.
async fn events(database: &Database, start: Start) -> Vec<Body> {
    let end = end(database);
    let mut stream = stream(database, start).await;
    let mut bodies = Vec::new();
    let reading = async {
        loop {
            match stream.next().await.expect("an event").body {
                Body::Heartbeat { file, position } => {
                    let Start::Position { file: last, position: size } = &end else { return };
                    if file == *last && position >= *size {
                        return;
                    }
                }
                body => bodies.push(body),
            }
        }
    };
    let is_in_time = tokio::time::timeout(WAIT_TIMEOUT, reading).await.is_ok();
    assert!(is_in_time, "no heartbeat at {end:?} after {} events", bodies.len());
    bodies
}

/// Returns all row images in the events.
fn images(events: &[Body]) -> Vec<Vec<String>> {
    let mut all = Vec::new();
    let mut add = |rows: &Rows| {
        let mut images = rows.images();
        let mut values = Vec::new();
        while images.read(&mut values).expect("an image") {
            all.push(values.iter().zip(&rows.table.columns).map(format_value).collect());
        }
    };
    for event in events {
        if let Body::Rows(rows) = event {
            add(rows);
        }
    }
    all
}

fn format_value((value, column): (&Value<'_>, &TableColumn)) -> String {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    match *value {
        Value::Integer { unsigned, .. } if column.is_unsigned == Some(true) => unsigned.to_string(),
        Value::Integer { signed, .. } => signed.to_string(),
        Value::Decimal(number) => format!("{} {}", number.text(), hex(&number.unscaled_bytes())),
        Value::Date(date) => format!("{:?}", date.days()),
        Value::DateTime(moment) => format!("{:?}", moment.epoch_us()),
        Value::Bytes(bytes) => match Charset::from_collation(column.collation.expect("logged")) {
            Ok(Charset::Binary) => hex(bytes),
            charset => charset.expect("the charset is supported").decode(bytes).into_owned(),
        },
        Value::Json(json) => json_text(json).expect("valid JSON").replace('~', ""),
        Value::Geometry { srid, wkb } => format!("{srid} {}", hex(wkb)),
        Value::Enum(_) | Value::Set(_) => format!("{value:?} {:?}", column.labels),
        _ => format!("{value:?}"),
    }
}

async fn types(database: &Database, cases: &[Case]) {
    let start = end(database);
    let columns = cases
        .iter()
        .enumerate()
        .map(|(index, case)| format!("c{index} {}", case.0))
        .collect::<Vec<_>>()
        .join(", ");
    let literals = cases.iter().map(|case| case.1).collect::<Vec<_>>().join(", ");
    database.sql(&format!(
        "SET sql_mode = '', time_zone = '+00:00';
         CREATE TABLE each_type ({columns}); INSERT INTO each_type VALUES ({literals});
         UPDATE each_type SET c1 = 1; DELETE FROM each_type;
         CREATE TABLE large (v LONGTEXT); INSERT INTO large VALUES (REPEAT('x', {LARGE_BYTES}))"
    ));
    let mut images = images(&events(database, start).await);
    assert_eq!(images.pop().map(|large| large[0].len()), Some(LARGE_BYTES));
    let before: Vec<&str> = cases.iter().map(|case| case.2).collect();
    let mut after = before.clone();
    after[1] = "1";
    assert_eq!(images.len(), 4);
    for (image, expected) in images.iter().zip([&before, &before, &after, &after]) {
        assert_eq!(image, expected);
    }
}

/// Reads by GTID across files with and without checksums, including compressed and XA transactions.
async fn transactions(database: &Database, variable: &str, compression: &str, other_source: &str) {
    let executed = || {
        let text = database.sql(&format!("SELECT @@GLOBAL.{variable}"));
        GtidSet::parse(&text).expect("a set")
    };
    database.sql(&format!("{other_source}; INSERT INTO t VALUES (3, 'before')"));
    let mut set = executed();
    database.sql(&format!("SET GLOBAL binlog_checksum = NONE; {compression}"));
    database.sql(&format!(
        "{other_source}; SET binlog_row_image = MINIMAL; UPDATE t SET v = REPEAT('c', 99) WHERE id = 3;
         SET GLOBAL binlog_checksum = CRC32;
         SET NAMES latin1, sql_mode = ANSI_QUOTES; ALTER TABLE t COMMENT 'é'"
    ));
    let switch = if database.is_mariadb { "annotate_row" } else { "rows_query_log" };
    database.sql(&format!(
        "SET binlog_{switch}_events = 1;
         XA START 'ab'; DELETE FROM t WHERE id = 2; XA END 'ab'; XA PREPARE 'ab'; XA COMMIT 'ab'"
    ));
    let events = events(database, Start::Gtids(set.clone())).await;
    assert_eq!(images(&events), [["3", "Absent"], ["Absent", &"c".repeat(99)], ["2", "b"]]);
    let mut seen = Vec::new();
    for event in &events {
        match event {
            Body::Gtid(transaction) => {
                let gtid = transaction.gtid.as_ref().expect("a GTID");
                assert!(!set.contains(gtid), "{gtid} in {set}");
                assert_eq!(transaction.commit_time_us.is_none(), database.is_mariadb);
                set.add(gtid);
            }
            Body::Query(query) if query.has_ansi_quotes() => seen.push(query.text().into_owned()),
            Body::Statement(text) => seen.push(String::from_utf8_lossy(text).into_owned()),
            Body::XaPrepare { xid, .. } => seen.push(xid.clone()),
            _ => {}
        }
    }
    let expected = ["ALTER TABLE t COMMENT 'Ã©'", "DELETE FROM t WHERE id = 2", "X'6162',X'',1"];
    assert_eq!(seen[seen.len().saturating_sub(3)..], expected);
    assert_eq!(set, executed());
}

async fn failures(database: &mut Database) {
    let lost = Start::Position { file: "mysql-bin.999999".to_owned(), position: 4 };
    let error = stream(database, lost).await.next().await.expect_err("no such file");
    assert!(error.is_position_lost() && !error.is_transient(), "{error}");
    let mut connection = open(database, "").await.expect("a login");
    database.sql("SET GLOBAL read_only = 1");
    let mut errors = vec![connection.execute("DELETE FROM t").await.expect_err("read only")];
    let mut stream = stream(database, end(database)).await;
    database.kill();
    errors.push(connection.execute("SELECT 1").await.expect_err("the connection is gone"));
    errors.push(loop {
        if let Err(error) = stream.next().await {
            break error;
        }
    });
    assert!(errors.iter().all(MySqlError::is_transient), "{errors:?}");
    database.restart();
    let mut connection = open(database, "").await.expect("a login");
    assert_eq!(value(&mut connection, "SELECT COUNT(*) FROM t").await.as_deref(), Some("2"));
}
