"""The events of a test. After each event, all targets must equal the source."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import kinds
import literals
from databases import Database, MariaDb, Postgres, Session
from harness import eventually
from pipeline import BALLAST, GATE, Pipeline
from servers import PATIENCE
from table_events import TABLE_EVENTS
from tables import Column, Table

Event = Callable[[Pipeline], None]


def snapshot_with_online_schema_change(pipeline: Pipeline) -> None:
    """Swaps `orders` for a shadow table, as gh-ost does, while the initial snapshot reads an earlier table."""
    primary = pipeline.primary
    orders = pipeline.tables[0]
    note = Column("note", "VARCHAR(20)", kinds.text, literals.strings(20))
    copy = "INSERT INTO orders_new (id, status, quantity) SELECT * FROM orders WHERE id % 2 = {}"

    def cut_over() -> None:
        with primary.session() as session:
            session.execute(copy.format(1), primary.cut_over.format("orders"))

    with primary.session() as session, ThreadPoolExecutor() as executor:
        for _ in range(12):
            pipeline.workload.insert_everywhere(session)
        orders.columns.append(note)
        session.execute(*orders.statements("orders_new"), copy.format(0))
        with primary.session() as gate:
            gate.execute(primary.close_gate)
            table = f"{primary.namespace}.{GATE}"
            override = "snapshot.select.statement.overrides"
            pipeline.start_source({override: table, f"{override}.{table}": f"SELECT * FROM {table} WHERE {primary.pass_gate}"})
            pipeline.wait_for(lambda: session.rows(primary.waits_for_gate))
            # The source may make the migration wait for the end of the snapshot.
            migration = executor.submit(cut_over)
            pipeline.wait_for(lambda: migration.done() or session.rows(primary.waits_for_table))
        migration.result(PATIENCE)
        pipeline.workload.insert_everywhere(session)
    pipeline.wait_for_source()
    if pipeline.random.random() < 0.5:
        # The worker has probably not committed an offset yet.
        pipeline.note("the worker is killed")
        pipeline.worker.kill()
        commits(pipeline)
        pipeline.worker.start()
    pipeline.start_source()
    pipeline.start_polling()
    for table in pipeline.tables:
        pipeline.follow(table)


def commits(pipeline: Pipeline) -> None:
    with pipeline.primary.session() as session:
        pipeline.workload.change(session, 3)
        session.execute("BEGIN")
        pipeline.workload.change(session, 5)
        session.execute("COMMIT")


def concurrent_transactions(pipeline: Pipeline) -> None:
    """Transactions end in another order than they took their ids. The first stays open while the targets catch up."""
    tables = pipeline.random.sample(pipeline.tables, len(pipeline.tables))
    with ExitStack() as stack:
        first, *others = sessions = [stack.enter_context(pipeline.primary.session()) for _ in range(3)]
        # No session waits for a lock: they change different tables, and no scan meets another session's new row.
        for index, session in enumerate(sessions):
            session.execute("BEGIN")
            pipeline.workload.change(session, 3, tables[index :: len(sessions)])
        for session in sessions:
            pipeline.workload.insert_everywhere(session)
        for session in reversed(others):
            session.execute(pipeline.random.choice(["COMMIT", "COMMIT", "ROLLBACK"]))
        pipeline.check("concurrent_transactions", [])
        if pipeline.random.random() < 0.5:
            pipeline.note("the worker is restarted")
            pipeline.random.choice([pipeline.worker.kill, pipeline.worker.stop])()
            pipeline.worker.start()
        first.execute("COMMIT")


def rollback(pipeline: Pipeline) -> None:
    with pipeline.primary.session() as session:
        session.execute("BEGIN")
        pipeline.workload.change(session, 2)
        # MariaDB writes a transaction that has created a temporary table to the binary log even if it is rolled back.
        session.execute("CREATE TEMPORARY TABLE scratch (id INT)", "ROLLBACK")


def savepoints(pipeline: Pipeline) -> None:
    change = pipeline.workload.change
    with pipeline.primary.session() as session:
        is_mariadb = isinstance(pipeline.primary, MariaDb)
        if is_mariadb:
            session.execute("CREATE TABLE IF NOT EXISTS audit (id INT) ENGINE=MyISAM")
        session.execute("BEGIN")
        change(session, 1)
        for name in ("first", "second"):
            session.execute(f"SAVEPOINT {name}")
            change(session, 1)
        if is_mariadb:
            # After a write to MyISAM, the rows that are rolled back stay in the binary log.
            session.execute("INSERT INTO audit VALUES (1)")
        session.execute(f"ROLLBACK TO SAVEPOINT {pipeline.random.choice(['first', 'second'])}")
        change(session, 1)
        session.execute("COMMIT")


def two_phase(pipeline: Pipeline, outcome: str) -> None:
    """Prepares a transaction and ends it after other commits, and sometimes after a crash of the worker."""
    primary = pipeline.primary
    name = f"xa{next(pipeline.workload.ids)}"
    with primary.session() as session, primary.session() as other:
        session.execute(*(statement.format(name) for statement in primary.xa_start))
        pipeline.workload.change(session, 2)
        session.execute(*(statement.format(name) for statement in primary.xa_prepare))
        pipeline.workload.insert_everywhere(other)
        pipeline.wait_for_source()
        if pipeline.random.random() < 0.5:
            pipeline.worker.kill()
            pipeline.worker.start()
        session.execute(outcome.format(name))


def xa_commit(pipeline: Pipeline) -> None:
    two_phase(pipeline, pipeline.primary.xa_commit)


def xa_rollback(pipeline: Pipeline) -> None:
    two_phase(pipeline, pipeline.primary.xa_rollback)


def new_column(pipeline: Pipeline) -> None:
    orders = pipeline.tables[0]
    column = Column(f"added_{len(orders.columns)}", "BIGINT", kinds.integer, literals.signed(64))
    with pipeline.primary.session() as session:
        pipeline.workload.change(session, 1)
        session.execute(f"ALTER TABLE orders ADD {column.name} {column.type}")
        orders.columns.append(column)
        pipeline.workload.insert(session, orders)
    pipeline.follow(orders)


def worker_crash(pipeline: Pipeline) -> None:
    commits(pipeline)
    pipeline.worker.kill()
    commits(pipeline)
    pipeline.worker.start()


def node_crash(pipeline: Pipeline) -> None:
    commits(pipeline)
    pipeline.node.kill()
    commits(pipeline)
    pipeline.node.start()


def failover(pipeline: Pipeline) -> None:
    """The primary dies while the source reads a transaction that the replica has."""
    replica = new_replica(pipeline)
    with pipeline.primary.session() as session:
        cut_inside_transaction(pipeline, session, pipeline.tables)
    replica.catch_up(pipeline.primary)
    pipeline.primary.kill()
    replica.promote()
    # A standby of PostgreSQL 15 has no copy of the replication slot.
    resume_on(pipeline, replica, needs_snapshot=isinstance(replica, Postgres))


def failover_that_loses_a_transaction(pipeline: Pipeline) -> None:
    """The primary dies while the source reads a transaction that the replica never receives."""
    replica = new_replica(pipeline)
    replica.promote()
    with pipeline.primary.session() as session:
        # Polling cannot notice that a row has disappeared.
        cut_inside_transaction(pipeline, session, [table for table in pipeline.tables if not table.is_polled])
    pipeline.primary.kill()
    resume_on(pipeline, replica, needs_snapshot=True)


def new_replica(pipeline: Pipeline) -> Database:
    replica = pipeline.start(type(pipeline.primary), pipeline.primary)
    pipeline.wait_for_source()
    replica.catch_up(pipeline.primary)
    return replica


def cut_inside_transaction(pipeline: Pipeline, session: Session, tables: list[Table]) -> None:
    pipeline.proxy.cut_after(pipeline.random.randint(50_000, 250_000))
    session.execute("BEGIN")
    pipeline.workload.change(session, 1, tables)
    for _ in range(10):
        session.execute(f"INSERT INTO {BALLAST} VALUES ({next(pipeline.workload.ids)}, REPEAT('x', 30000))")
    pipeline.workload.change(session, 1, tables)
    session.execute(f"DELETE FROM {BALLAST}", "COMMIT")
    pipeline.wait_for(pipeline.proxy.is_cut.is_set)


def resume_on(pipeline: Pipeline, replica: Database, needs_snapshot: bool) -> None:
    """If the source cannot resume, it fails by default, and the manual says to allow a snapshot."""
    pipeline.primary = replica
    with replica.session() as session:
        pipeline.workload.insert_everywhere(session)
        pipeline.workload.change(session, 2)
    pipeline.proxy.switch(replica.port)
    if needs_snapshot:
        pipeline.start_source({"snapshot.mode": "when_needed"})
        eventually(lambda: not pipeline.worker.failure("source"))
        pipeline.wait_for_source()
        pipeline.start_source()


EVENTS: list[Event] = [
    commits,
    concurrent_transactions,
    rollback,
    savepoints,
    xa_commit,
    xa_rollback,
    new_column,
    worker_crash,
    node_crash,
    failover,
    failover_that_loses_a_transaction,
    *TABLE_EVENTS,
]
