"""The random steps of a case, which both source connectors observe in the same database.

Only Ottla's connector is stopped and killed, so Debezium's events show what an uninterrupted reader receives.
"""

import itertools
from collections.abc import Callable
from contextlib import ExitStack

from cases import MARKERS, Case, SourceTable
from connect import Worker
from databases import Database
from workers import Capture
from workload import Workload


class Scenario:
    def __init__(self, case: Case, database: Database, workers: list[Worker], cleanup: ExitStack) -> None:
        """Creates the tables and their first rows. The first worker is Ottla's."""
        self.case = case
        self.random = case.random
        self.database = database
        self.workload = Workload(case.random, case.tables)
        self.captured = list(case.tables)
        self.markers = itertools.count(1)
        # The table that the long transaction has changed. Other sessions avoid it, because they would wait for its locks.
        self.locked: SourceTable | None = None
        self.was_killed = False
        # The action that ends the current outage of Ottla's connector.
        self.recovery: Callable[[], object] | None = None

        database.create_database("shop")
        cleanup.callback(case.teardown, database)
        setup = case.setup()
        # The definitions and steps, for the report of a failure.
        self.history = [str(case.settings), *setup]
        with database.session() as session:
            session.execute(f"CREATE TABLE {MARKERS} (id INT PRIMARY KEY)", *setup)
            for _ in range(6):
                self.workload.insert_everywhere(session)
        self.session = cleanup.enter_context(database.session())
        self.long_session = cleanup.enter_context(database.session())
        self.captures = [Capture(worker, case.name, f"{case.name}.{database.namespace}.{MARKERS}") for worker in workers]
        self.ottla = self.captures[0]
        self.log_start = len(self.ottla.worker.log())
        for capture in self.captures:
            cleanup.callback(capture.close)
        cleanup.callback(self.recover)

    def run(self, step_count: int) -> None:
        self.session.execute(f"INSERT INTO {MARKERS} VALUES (0)")
        for side, capture in enumerate(self.captures):
            self.configure(side)
            capture.wait_for_marker(0)
        self.catch_up()
        # Some tables fail the task only at their first delete.
        key = self.workload.insert_everywhere(self.session)
        self.session.execute(*(f"DELETE FROM {table.name} WHERE id = {key}" for table in self.case.tables))
        steps = {
            self.change: 6,
            self.transaction: 3,
            self.toggle_long_transaction: 6,
            self.write_log_entry: 5,
            self.toggle_connector: 4,
            self.alter: 2,
            self.truncate: 0.5,
            self.kill_worker: 0.4,
            self.remove_from_filter: 0.2,
        }
        # Each case favors different steps, which makes rare sequences more likely than fixed weights do.
        weights = [weight * self.random.uniform(0.1, 1) for weight in steps.values()]
        for step in self.random.choices(list(steps), weights, k=step_count):
            self.history.append(step.__name__)
            step()
        self.end_long_transaction()
        self.catch_up()

    def configure(self, side: int) -> None:
        worker = self.captures[side].worker
        worker.create(self.case.name, self.case.config(self.database, worker.node.bootstrap, side, self.captured))

    def catch_up(self) -> None:
        self.recover()
        self.wait_for_marker(self.captures)

    def wait_for_marker(self, captures: list[Capture]) -> None:
        marker = next(self.markers)
        self.session.execute(f"INSERT INTO {MARKERS} VALUES ({marker})")
        for capture in captures:
            capture.wait_for_marker(marker)

    def ottla_log(self) -> str:
        """Returns what Ottla's worker has logged during this scenario."""
        return self.ottla.worker.log()[self.log_start :]

    def change(self) -> None:
        for table in self.case.tables:
            if table is not self.locked:
                self.workload.change_table(self.session, table)

    def transaction(self) -> None:
        self.session.execute("BEGIN")
        self.change()
        self.session.execute("SAVEPOINT middle")
        self.change()
        self.session.execute(*self.random.choice([["COMMIT"], ["COMMIT"], ["ROLLBACK"], ["ROLLBACK TO middle", "COMMIT"]]))

    def toggle_long_transaction(self) -> None:
        """Opens or commits a transaction that spans other steps."""
        if self.locked:
            self.end_long_transaction()
        else:
            self.long_session.execute("BEGIN")
            self.locked = self.random.choice(self.case.tables)
            self.workload.change_table(self.long_session, self.locked)

    def end_long_transaction(self) -> None:
        if self.locked:
            self.long_session.execute("COMMIT")
            self.locked = None

    def write_log_entry(self) -> None:
        self.session.execute(self.case.log_entry())

    def alter(self) -> None:
        self.end_long_transaction()
        if not self.case.logs_definitions:
            self.catch_up()
        statements = self.case.alter(self.random.choice(self.case.tables))
        self.history += statements
        self.session.execute(*statements)

    def truncate(self) -> None:
        if not self.case.skips("t"):
            self.end_long_transaction()
            self.session.execute(f"TRUNCATE TABLE {self.random.choice(self.case.tables).name}")

    def toggle_connector(self) -> None:
        if self.recovery:
            self.recover()
            if self.case.chance(0.7):
                self.catch_up()
        else:
            self.ottla.check()
            self.ottla.worker.stop_connector(self.case.name)
            self.recovery = lambda: self.ottla.worker.request("PUT", f"{self.case.name}/resume")

    def kill_worker(self) -> None:
        self.recover()
        self.ottla.wait_for_streaming_offset()
        self.ottla.check()
        self.ottla.worker.kill()
        self.was_killed = True
        self.recovery = self.ottla.worker.start

    def recover(self) -> None:
        if self.recovery:
            self.recovery()
            self.recovery = None

    def remove_from_filter(self) -> None:
        if len(self.captured) > 1:
            self.end_long_transaction()
            self.catch_up()
            self.captured.pop()
            for side, capture in enumerate(self.captures):
                capture.worker.stop_connector(self.case.name)
                capture.worker.delete(self.case.name)
                self.configure(side)
                # Ottla removes no tables from its publication while the other slot is inactive.
                self.catch_up()
