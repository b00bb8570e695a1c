"""Checks that a source connector leaves its database healthy: tables accept changes, and the server can shut down."""

import psycopg
from cases import MARKERS
from databases import Postgres
from harness import eventually
from scenario import Scenario


def unreported_tables(scenario: Scenario) -> list[str]:
    """Returns the tables that reject updates or deletes because of Ottla's publication, without a warning that has a remedy."""
    if not isinstance(scenario.database, Postgres):
        return []
    warnings = [line for line in scenario.ottla_log().splitlines() if "rejects" in line and "hint: " in line]
    unreported = []
    with scenario.database.session() as session:
        # The test itself creates the publications of a user who may only read, even if the connector never starts.
        is_unused = scenario.case.is_reader and scenario.ottla.worker.failure(scenario.case.name)
        session.execute(f"DROP PUBLICATION IF EXISTS side_1{', side_0' if is_unused else ''}")
        for table in session.values("SELECT relname FROM pg_class WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace"):
            try:
                session.execute(f"UPDATE {table} SET id = id WHERE false", f"DELETE FROM {table} WHERE false")
            except (psycopg.errors.ObjectNotInPrerequisiteState, psycopg.errors.InvalidColumnReference):
                if not any(f"public.{table}" in line for line in warnings):
                    unreported.append(table)
    return unreported


def restart_database(scenario: Scenario) -> None:
    """Shuts the database down while Ottla's connector is paused and behind, and starts it again."""
    name, worker = scenario.case.name, scenario.ottla.worker
    for capture in scenario.captures[1:]:
        if name in capture.worker.configs:
            capture.worker.stop_connector(name)
    if not worker.failure(name):
        worker.request("PUT", f"{name}/resume")
        scenario.wait_for_marker([scenario.ottla])
        worker.request("PUT", f"{name}/pause")
        eventually(lambda: worker.request("GET", f"{name}/status")["tasks"][0]["state"] == "PAUSED")
    # Some cases fill the connector's queue.
    rows = (f"({next(scenario.markers)})" for _ in range(scenario.random.choice([1, 20_000])))
    scenario.session.execute(f"INSERT INTO {MARKERS} VALUES {', '.join(rows)}")
    scenario.database.stop()
    scenario.database.start()
