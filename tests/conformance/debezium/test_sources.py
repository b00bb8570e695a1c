"""Debezium's and Ottla's source connectors produce the same events from generated tables, settings and changes."""

from contextlib import ExitStack
from random import Random

import health
import intended
import pytest
import replay
from connect import JSON, Worker
from differences import Difference, compare_events, compare_trees, first_deliveries
from mysql_case import MySqlCase
from postgres_case import Postgres18Case, PostgresCase
from report import Report
from scenario import Scenario
from servers import Node
from workers import DebeziumWorker, TaskFailed

DATABASES = {
    "source-postgres": (PostgresCase, intended.POSTGRES_SOURCE),
    "source-standby": (Postgres18Case, intended.POSTGRES_SOURCE),
    "source-mysql": (MySqlCase, intended.MYSQL_SOURCE),
}


@pytest.mark.parametrize(("case_type", "rules"), DATABASES.values(), ids=DATABASES)
def test_events_are_equal(case_type, rules, seed, seconds, start):
    database = start(case_type.server)
    if case_type is Postgres18Case:
        database.synchronize_with(start(case_type.server, database))
    # With a node each, the connectors can use the same names for topics and schemas.
    workers = [start(kind, start(Node, None, "store", {}), JSON) for kind in (Worker, DebeziumWorker)]
    report = Report(intended.SOURCES + rules, seed, seconds)
    for current in report.seeds():
        with ExitStack() as cleanup:
            scenario = Scenario(case_type(f"seed-{current}", Random(current)), database, workers, cleanup)
            try:
                scenario.run(step_count=50)
            except TaskFailed as failure:
                report.add([failure.difference(scenario.case, "source")])
            else:
                check_events(scenario, report)
            check_health(scenario, report)
            report.explain(scenario.history)
    report.finish()


def check_health(scenario: Scenario, report: Report) -> None:
    scenario.end_long_transaction()
    scenario.recover()
    health.restart_database(scenario)
    for table in health.unreported_tables(scenario):
        report.fail(f"{table} rejects updates or deletes, and no warning names it")


def check_events(scenario: Scenario, report: Report) -> None:
    case = scenario.case
    for name in case.required_failures():
        report.fail(f"Ottla's task is running despite {name}")
    ottla, debezium = (capture.finish() for capture in scenario.captures)
    ottla = {topic: [event for event in events if not intended.is_automatic_snapshot(event)] for topic, events in ottla.items()}
    report.totals["events"] += sum(map(len, ottla.values()))
    topics = debezium | ottla
    report.add(found for topic in topics for found in compare_events(case, topic, debezium.get(topic, []), ottla.get(topic, [])))
    ottla_state, debezium_state = (case.server_state(scenario.session, side) for side in range(2))
    report.add(Difference(case, "server", *found) for found in compare_trees(debezium_state, ottla_state))
    for topic, events in ottla.items():
        if not scenario.was_killed and len(first_deliveries(events)) < len(events):
            report.fail(f"{topic} has duplicate events, although the worker was not killed")
        sequences = [event.sequence for event in events if event.sequence]
        if not scenario.was_killed and sequences != sorted(sequences):
            report.fail(f"the sequences of {topic} decrease")
    if not case.skips("u") and not case.skips("d"):
        for table in scenario.captured:
            report.totals["replayed tables"] += 1
            for description in replay.check(case, scenario.database, table, ottla):
                report.fail(description)
