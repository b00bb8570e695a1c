"""Changes of a database reach a JDBC sink, a SQL table and an Iceberg table unchanged, through each converter.

The connectors have default settings, apart from the connection, the converter, the write mode, the key and deletes.

To run it without xtask, install ../iceberg/requirements.txt, set OTTLA_SPARK_CLASSPATH to the jars of pom.xml, and run
`python -m pytest` in this directory.
"""

import itertools
import time
from random import Random

import pytest
from connect import AVRO, JSON, JSON_SCHEMA, PROTOBUF
from databases import MariaDb, MySql, Postgres
from events import EVENTS, snapshot_with_online_schema_change
from pipeline import Pipeline
from targets import SqlTable

DATABASES = {"postgres": Postgres, "mysql": MySql, "mariadb": MariaDb}
CONVERTERS = {"avro": AVRO, "protobuf": PROTOBUF, "json_schema": JSON_SCHEMA, "json_with_schemas": JSON}


@pytest.mark.parametrize("converter", CONVERTERS)
@pytest.mark.parametrize("database", DATABASES)
def test_targets_equal_the_source(database, converter, request, seed, seconds, start, duck, spark):
    deadline = time.monotonic() + seconds
    random = Random(f"{seed} {database} {converter}")
    by_name = {event.__name__: event for event in EVENTS}
    names = request.config.option.events
    events = [by_name[name] for name in names.split(",")] if names else EVENTS
    pipeline = Pipeline(start, DATABASES[database], CONVERTERS[converter], random, request.config.option.settle)
    if request.config.option.without_sql:
        pipeline.targets = [target for target in pipeline.targets if not isinstance(target, SqlTable)]
    print(f"topics have {pipeline.partition_count} partitions; partitioned table: {pipeline.partitions.relations()}")

    def run(event):
        begun = time.monotonic()
        print(event.__name__, flush=True)
        event(pipeline)
        pipeline.check(event.__name__, [])
        pipeline.note(f"{time.monotonic() - begun:.1f} s")

    try:
        run(snapshot_with_online_schema_change)
        for round_index in itertools.count():
            for event in random.sample(events, len(events)):
                # The first round is always complete.
                if round_index == 0 or time.monotonic() < deadline:
                    run(event)
            pipeline.check("the round", pipeline.other_engines(duck, spark))
            if pipeline.differences.seen or time.monotonic() > deadline:
                break
    finally:
        pipeline.close()
        print(f"compared {pipeline.compared_values} values", *pipeline.differences.lines(), sep="\n")
    if pipeline.differences.seen:
        pytest.fail("the targets differ from the source; see the lines that start with DIFF", pytrace=False)
