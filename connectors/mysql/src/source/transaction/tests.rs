use super::*;
use crate::source::config::config;

/// Assembles statements. An `INSERT` stands for an event with rows.
fn assemble(statements: &[&str], buffered_bytes_max: usize) -> Vec<EndedTransaction> {
    let config = config(&[]).expect("valid");
    let mut assembler = Assembler::new(Dialect::default(), buffered_bytes_max);
    let push = |sql: &&str| {
        let body = match *sql {
            "rotate" => Body::Rotate { file: "b.2".to_owned(), position: 4 },
            sql => Body::Query(Query { statement: sql.to_owned().into(), ..Query::default() }),
        };
        assembler.push(&Event { header: Header::default(), body }, &config, &Catalog::default())
    };
    statements.iter().filter_map(push).collect()
}

/// Returns the indexes of the items that take effect.
fn effective(transaction: &mut Transaction) -> Vec<u64> {
    let items = transaction.take_items().expect("the items should be buffered");
    items
        .iter()
        .map(|item| item.index)
        .filter(|index| !transaction.is_rolled_back(*index))
        .collect()
}

#[test]
fn rollback_to_a_savepoint_undoes_the_events_since_its_latest_definition() {
    for (script, expected) in [
        ("INSERT;SAVEPOINT a;INSERT;ROLLBACK TO A;INSERT;COMMIT", &[1, 5][..]),
        ("SAVEPOINT a;INSERT;SAVEPOINT a;INSERT;ROLLBACK TO a;COMMIT", &[2]),
        (
            "INSERT;SAVEPOINT a;INSERT;SAVEPOINT b;INSERT;ROLLBACK TO b;INSERT;ROLLBACK TO a;COMMIT",
            &[1],
        ),
        ("SAVEPOINT a;INSERT;ROLLBACK TO a;INSERT;SAVEPOINT b;INSERT;ROLLBACK TO b;COMMIT", &[4]),
        ("INSERT;SAVEPOINT a;INSERT;ROLLBACK TO a;INSERT;ROLLBACK", &[]),
    ] {
        let statements: Vec<&str> = ["BEGIN"].into_iter().chain(script.split(';')).collect();
        let mut ended = assemble(&statements, BUFFERED_BYTES_MAX);
        assert_eq!(ended.len(), 1, "{script}");
        assert_eq!(effective(&mut ended[0].transaction), expected, "{script}");
    }
}

#[test]
fn large_transaction_releases_its_items_and_keeps_its_rollbacks() {
    let statements = ["BEGIN", "INSERT", "SAVEPOINT a", "INSERT", "ROLLBACK TO a", "COMMIT"];
    let mut transaction = assemble(&statements, 1).remove(0).transaction;
    assert!(transaction.take_items().is_none());
    assert!(!transaction.is_rolled_back(1) && transaction.is_rolled_back(3));
}

#[test]
fn transaction_that_a_crash_cut_off_is_dropped() {
    let mut ended = assemble(&["BEGIN", "INSERT", "rotate", "BEGIN", "COMMIT"], BUFFERED_BYTES_MAX);
    assert_eq!(ended.len(), 1);
    assert!(effective(&mut ended[0].transaction).is_empty());
}

#[test]
fn outcomes_of_xa_transactions_name_the_xid_as_the_prepare_event_does() {
    let ended =
        assemble(&["XA COMMIT X'6A',X'',1", "XA ROLLBACK X'61',X'62',7"], BUFFERED_BYTES_MAX);
    assert_eq!(ended[0].outcome, TransactionOutcome::CommitPrepared("X'6a',X'',1".to_owned()));
    assert_eq!(ended[1].outcome, TransactionOutcome::RollBackPrepared("X'61',X'62',7".to_owned()));
}

#[test]
fn prepared_transactions_share_one_memory_bound() {
    let half = || Transaction { buffered_bytes: BUFFERED_BYTES_MAX / 2, ..Transaction::default() };
    let mut prepared = PreparedTransactions::default();
    for xid in ["a", "b", "c"] {
        prepared.insert(xid.to_owned(), half());
    }
    let is_held = ["a", "b", "c"]
        .map(|xid| prepared.remove(xid).expect("a known XID").take_items().is_some());
    assert_eq!(is_held, [true, true, false]);
    assert_eq!(prepared.buffered_bytes, 0);
}
