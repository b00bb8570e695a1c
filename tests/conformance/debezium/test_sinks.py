"""Debezium's and Ottla's JDBC sinks write the same tables from the same topics, with generated settings."""

from collections.abc import Iterator
from contextlib import ExitStack
from random import Random

import intended
import pytest
import sinks
from connect import JSON, Worker
from differences import Difference, compare_trees
from report import Report
from scenario import Scenario
from servers import Node
from workers import DebeziumWorker, TaskFailed

DATABASES = {"sink-postgres": (sinks.PostgresSinkCase, intended.POSTGRES_SINK), "sink-mysql": (sinks.MySqlSinkCase, intended.MYSQL_SINK)}


@pytest.mark.parametrize(("case_type", "rules"), DATABASES.values(), ids=DATABASES)
def test_tables_are_equal(case_type, rules, seed, seconds, start):
    database = start(case_type.server)
    database.create_database("target")
    with database.session("target") as session:
        session.execute(*sinks.queries(database).create_user)
    node = start(Node, None, "store", {})
    workers = [start(kind, node, JSON) for kind in (Worker, DebeziumWorker)]
    report = Report(intended.SINKS + rules, seed, seconds)
    for current in report.seeds():
        random = Random(current)
        while (case := case_type(f"seed{current}", random)).required_failures():
            pass
        with ExitStack() as cleanup:
            # Ottla's source writes the topics.
            scenario = Scenario(case, database, workers[:1], cleanup)
            scenario.run(step_count=20)
            report.add(compare_topics(scenario, workers, report))
            report.explain(scenario.history)
    report.finish()


def compare_topics(scenario: Scenario, workers: list[Worker], report: Report) -> Iterator[Difference]:
    case = scenario.case
    for topic, events in scenario.ottla.finish().items():
        # The topic of an empty partition can begin with a truncate event, from which no table can be created.
        if not (table := case.table_of(topic)) or events[0].operation == "t":
            continue
        settings = sinks.draw_settings(case, table, events)
        scenario.history.append(f"sink of {topic}: {settings}")
        try:
            # Ottla runs first, so that its failure is reported even if Debezium's would be an intended difference.
            ottla, debezium = (sinks.write(worker, scenario.database, events, settings) for worker in workers)
        except TaskFailed as failure:
            yield failure.difference(case, topic)
            continue
        report.totals.update(tables=1, rows=len(ottla["rows"]))
        last_write = next(event for event in reversed(events) if event.operation in ("r", "c", "u"))
        rows = zip(debezium.pop("rows"), ottla.pop("rows"), strict=True)
        yield from (Difference(case, topic, *found, last_write, tuple(events)) for found in compare_trees(debezium, ottla))
        if debezium["ids"] == ottla["ids"]:
            yield from (Difference(case, topic, *found, last_write) for pair in rows for found in compare_trees(*pair, ("row",)))
