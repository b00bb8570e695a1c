"""Events that change many rows, or a table's definition, without a log entry for each row."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace

import changing_tables
import partitions
from databases import Postgres, Session
from pipeline import Pipeline
from tables import Column, Table


@contextmanager
def disrupted(pipeline: Pipeline, table: Table) -> Iterator[Session]:
    """Surrounds an event with ordinary changes of the table. The worker may be down, or a process may be killed afterwards."""
    disruption = pipeline.random.choice(["none", "worker is down", "worker is killed", "node is killed"])
    pipeline.note(f"{table.name}, disruption: {disruption}")
    if disruption == "worker is down":
        pipeline.worker.kill()
    with pipeline.primary.session() as session:
        pipeline.workload.change(session, pipeline.random.choice([0, 4]), [table])
        yield session
        pipeline.workload.change(session, pipeline.random.choice([0, 4]), [table])
    if disruption == "worker is down":
        pipeline.worker.start()
    elif disruption != "none":
        if pipeline.random.random() < 0.5:
            pipeline.wait_for_marker()
        process = pipeline.worker if disruption == "worker is killed" else pipeline.node
        process.kill()
        process.start()


def execute(pipeline: Pipeline, session: Session, *statements: str) -> None:
    pipeline.note("; ".join(statements))
    session.execute(*statements)


def truncate(pipeline: Pipeline) -> None:
    """Truncates tables, and inserts new rows, some of which have the old keys."""
    for table in pipeline.random.sample([table for table in pipeline.tables if not table.is_polled], 2):
        with disrupted(pipeline, table) as session:
            keys = pipeline.workload.keys(session, table)
            # MySQL commits before and after TRUNCATE, so only PostgreSQL can roll it back.
            execute(pipeline, session, "BEGIN", f"TRUNCATE TABLE {table.name}")
            pipeline.workload.fill(session, table, pipeline.random.choice([[], keys[::2]]))
            execute(pipeline, session, pipeline.random.choice(["COMMIT", "COMMIT", "COMMIT", "ROLLBACK"]))


def attach_partition(pipeline: Pipeline) -> None:
    table = pipeline.table("readings")
    number = pipeline.random.choice(partitions.NUMBERS)
    keys = [str(number * partitions.SPAN + next(pipeline.workload.ids)) for _ in range(5)]
    with disrupted(pipeline, table) as session:
        pipeline.note(f"attach {number}")
        pipeline.partitions.attach(session, number, lambda name: pipeline.workload.fill(session, replace(table, name=name), keys))


def remove_partition(pipeline: Pipeline) -> None:
    table = pipeline.table("readings")
    with pipeline.primary.session() as session:
        is_needed = not session.rows(f"SELECT 1 FROM {table.name} WHERE id >= {partitions.SPAN}")
    if is_needed:
        attach_partition(pipeline)
        pipeline.check("attach_partition", [])
    remove = pipeline.random.choice([pipeline.partitions.detach, pipeline.partitions.drop, pipeline.partitions.truncate])
    with disrupted(pipeline, table) as session:
        (last,) = session.values(f"SELECT MAX(id) FROM {table.name}")
        number = max(last // partitions.SPAN, partitions.NUMBERS[0])
        pipeline.note(f"{remove.__name__} {number}")
        remove(session, number)


def rewrite_column(pipeline: Pipeline) -> None:
    """Changes a column's value in all rows, and leaves its name and type as they were."""
    table = pipeline.table("prices")
    primary = pipeline.primary
    rewrites = [
        [primary.change_type.format("prices", "changed", f"{primary.timestamp_type}({digits})") for digits in (4, 6)],
        [f"ALTER TABLE prices DROP amount, ADD amount BIGINT DEFAULT {next(pipeline.workload.ids)}"],
    ]
    if isinstance(primary, Postgres):
        rewrites.append(["ALTER TABLE prices ALTER amount TYPE bigint USING amount % 1000 * 100"])
    with disrupted(pipeline, table) as session:
        execute(pipeline, session, *pipeline.random.choice(rewrites))


def rewrite_keys(pipeline: Pipeline) -> None:
    """Gives every row a new key, which only PostgreSQL can do without logging the rows."""
    if isinstance(pipeline.primary, Postgres):
        with disrupted(pipeline, pipeline.table("prices")) as session:
            execute(pipeline, session, "ALTER TABLE prices ALTER id TYPE int USING -id")


def swap_labels(pipeline: Pipeline) -> None:
    """Renames the labels of PostgreSQL's enum so that the targets' enums still have all of them."""
    if isinstance(pipeline.primary, Postgres):
        renames = [("sad", "interim"), ("so, so", "sad"), ("interim", "so, so")]
        with disrupted(pipeline, pipeline.table("prices")) as session:
            execute(pipeline, session, "; ".join(f"ALTER TYPE mood RENAME VALUE '{old}' TO '{new}'" for old, new in renames))


def rebuild_table(pipeline: Pipeline) -> None:
    """Compacts a table, or replaces it with a table that has some of its keys."""
    table = pipeline.table("prices")
    with disrupted(pipeline, table) as session:
        keys = pipeline.workload.keys(session, table)[::2]
        match pipeline.random.choice(["compact", "recreate", "swap"]):
            case "compact":
                execute(pipeline, session, pipeline.primary.compact.format(table.name))
            case "recreate":
                execute(pipeline, session, f"DROP TABLE {table.name}", *table.statements())
                pipeline.workload.fill(session, table, keys)
            case "swap":
                shadow = replace(table, name=f"{table.name}_new")
                session.execute(*shadow.statements())
                pipeline.workload.fill(session, shadow, keys)
                execute(pipeline, session, pipeline.primary.cut_over.format(table.name), f"DROP TABLE {table.name}_old")


def list_table(pipeline: Pipeline) -> None:
    """Adds a table with rows to `table.include.list`. If it is already listed, it first misses some changes."""
    table = pipeline.table("latecomers")
    if table.is_listed:
        table.is_listed = False
        pipeline.start_source()
        pipeline.wait_for_source()
        with pipeline.primary.session() as session:
            pipeline.workload.change(session, 10, [table])
    with disrupted(pipeline, table):
        table.is_listed = True
        pipeline.start_source()
    pipeline.follow(table)


def migration(change: Callable[[Pipeline, Session, Table], None]) -> Callable[[Pipeline], None]:
    """Returns an event that changes the definition of `accounts`. Nobody repeats the change in the targets."""

    def event(pipeline: Pipeline) -> None:
        table = pipeline.table("accounts")
        with disrupted(pipeline, table) as session:
            change(pipeline, session, table)
        pipeline.follow(table)

    event.__name__ = change.__name__
    return event


def replace_column(table: Table, old: Column, *new: Column) -> None:
    table.columns = [*(column for column in table.columns if column is not old), *new]
    table.former_columns.add(old.name)


@migration
def set_not_null(pipeline: Pipeline, session: Session, table: Table) -> None:
    """Makes a column required, or nullable again."""
    column = table.column("amount")
    if column.is_nullable:
        session.execute("UPDATE accounts SET amount = 0 WHERE amount IS NULL")
    template = pipeline.primary.set_not_null if column.is_nullable else pipeline.primary.drop_not_null
    execute(pipeline, session, template.format("accounts", column.name, column.type))
    replace_column(table, column, replace(column, is_nullable=not column.is_nullable))


@migration
def rename_column(pipeline: Pipeline, session: Session, table: Table) -> None:
    prefix = pipeline.random.choice(["title", "note"])
    old = next(column for column in table.columns if column.name.startswith(prefix))
    new = replace(old, name=f"{prefix}_{next(pipeline.workload.ids)}")
    execute(pipeline, session, f"ALTER TABLE accounts RENAME COLUMN {old.name} TO {new.name}")
    replace_column(table, old, new)


@migration
def add_required_column(pipeline: Pipeline, session: Session, table: Table) -> None:
    """Gives the existing rows a default, which Django then drops and Rails keeps."""
    column = replace(changing_tables.number(f"added_{next(pipeline.workload.ids)}"), is_nullable=False)
    execute(pipeline, session, f"ALTER TABLE accounts ADD {column.name} {column.type} DEFAULT 7 NOT NULL")
    if pipeline.random.random() < 0.7:
        execute(pipeline, session, f"ALTER TABLE accounts ALTER {column.name} DROP DEFAULT")
    table.columns.append(column)


@migration
def drop_column(pipeline: Pipeline, session: Session, table: Table) -> None:
    for column in [column for column in table.columns if column.name.startswith("added")][:1]:
        execute(pipeline, session, f"ALTER TABLE accounts DROP {column.name}")
        replace_column(table, column)


TABLE_EVENTS = [
    truncate,
    attach_partition,
    remove_partition,
    rewrite_column,
    rewrite_keys,
    swap_labels,
    rebuild_table,
    list_table,
    set_not_null,
    rename_column,
    add_required_column,
    drop_column,
]
