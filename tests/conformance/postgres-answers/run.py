#!/usr/bin/env python3
"""Sends the same queries to PostgreSQL 15 and to Ottla, and compares the answers. README.md describes the parts and their inputs."""

import argparse
import logging
import os
import random
import signal
import sys
from pathlib import Path

import benchmarks
import expressions
import regression
import views
from report import Report
from servers import Subject, connect, running_postgres
from session import Session

PARTS = ["regression", "tpcds", "tpch", "clickbench", "job", "expressions"]
GENERATED_PARTS = ["expressions", "views"]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", choices=[*PARTS, "views"], help="default: all but `views`, or `expressions` without --inputs")
    parser.add_argument("--binary", type=Path, default=os.environ.get("OTTLA_BINARY"), help="Ottla's binary")
    parser.add_argument("--self-check", action="store_true", help="compare PostgreSQL with a second PostgreSQL server")
    parser.add_argument("--inputs", type=Path, default=os.environ.get("OTTLA_TEST_SQL_INPUTS"), help="the directory with the queries")
    parser.add_argument("--report", type=Path, default=Path("target/postgres-answers.txt"), help="default: %(default)s")
    parser.add_argument("--only", action="append", default=[], help="a regression file, or a benchmark's query; can be repeated")
    parser.add_argument("--seconds", type=float, default=180, help="how long to generate queries; default: %(default)s")
    parser.add_argument("--large-group", action="store_true", help="begin `views` with a group of 100,000 rows in each format")
    parser.add_argument("--seed", type=int, default=os.environ.get("OTTLA_TEST_SEED", random.randrange(1 << 32)))
    parser.add_argument("--timeout", type=float, default=60, help="seconds for one of Ottla's statements; default: %(default)s")
    arguments = parser.parse_args()
    if not arguments.binary and not arguments.self_check:
        parser.error("--binary or --self-check is required")
    if not arguments.parts and not arguments.inputs:
        print("Without --inputs or OTTLA_TEST_SQL_INPUTS, only the part `expressions` runs.")
    arguments.parts = arguments.parts or (PARTS if arguments.inputs else ["expressions"])
    for part in arguments.parts:
        if part not in GENERATED_PARTS and not (arguments.inputs and (arguments.inputs / part).is_dir()):
            parser.error(f"--inputs must name a directory that contains `{part}`")
    return arguments


def run_part(part: str, arguments: argparse.Namespace, subject: Subject, report: Report) -> None:
    with running_postgres() as options, connect(**options) as reference:
        subject.start()
        session = Session(reference, subject, report)
        if part == "regression":
            regression.run(session, arguments.inputs / part, arguments.only)
        elif part == "expressions":
            expressions.run(session, arguments.seed, arguments.seconds)
        elif part == "views":
            views.run(session, arguments.seed, arguments.seconds, has_large_group=arguments.large_group)
        else:
            benchmarks.run(session, part, arguments.inputs / part, arguments.only)


def main() -> None:
    arguments = parse_arguments()
    # psycopg warns about each time zone that Python does not know, although values stay text here.
    logging.getLogger("psycopg").setLevel(logging.ERROR)
    # The servers must also stop when the script is terminated.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    arguments.report.parent.mkdir(parents=True, exist_ok=True)
    log = arguments.report.with_suffix(".node.log")
    log.unlink(missing_ok=True)
    subject = Subject(None if arguments.self_check else arguments.binary.resolve(), arguments.timeout, log)
    with arguments.report.open("w", encoding="utf-8") as file:
        report = Report(file)
        try:
            for part in arguments.parts:
                run_part(part, arguments, subject, report)
        finally:
            subject.stop()
    print(f"\nThe report is {arguments.report}.\n{report.passed} passed, {report.failed} failed")
    sys.exit(1 if report.failed or not report.passed else 0)


if __name__ == "__main__":
    main()
