"""psql, with one process for each case."""

import csv
import io
import os
import subprocess
import tempfile
from pathlib import Path

from program import ADDRESS, CASES, report


def psql(script: str, *options: str) -> str:
    command = [os.environ["PSQL"], f"postgresql://{ADDRESS}", "--no-psqlrc", "--set=ON_ERROR_STOP=1", *options]
    result = subprocess.run(command, input=script, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise RuntimeError(result.stderr)
    return result.stdout


def lines(script: str, *options: str) -> list[str]:
    """Returns the aligned output, in which a column's type determines its alignment."""
    return psql(script, "--pset=null=(null)", *options).splitlines()


def rows(script: str) -> list[list[str]]:
    return list(csv.reader(io.StringIO(psql(script, "--csv"))))


def copy() -> list[object]:
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory) / "rows.csv"
        file.write_text(CASES["csv"])
        loaded = lines(f"\\copy {CASES['table']} FROM '{file}' CSV HEADER")
        exported = lines(f"\\copy ({CASES['written']}) TO '{file}' CSV HEADER")
        return [loaded, exported, file.read_text().splitlines()]


for query in CASES["queries"]:
    if not query["parameters"]:
        report(query["name"], lines, query["sql"])
for state, sql in CASES["errors"].items():
    report(f"error {state}", lines, f"{sql};\n\\echo :SQLSTATE\nSELECT 1 AS one;", "--set=ON_ERROR_STOP=0")
for number, text in enumerate(CASES["hostile"]):
    report(f"variable {number}", lines, "SELECT :'text' AS v", f"--set=text={text}")
report("several statements", lines, "", "--command=SELECT 1 AS a; SELECT 2 AS b")
report("transaction", lines, f"BEGIN; {CASES['orders']}; COMMIT; BEGIN; ROLLBACK;")
report("insert", lines, f"INSERT INTO {CASES['table']} (id, label, seen) VALUES (1, 'a', '2026-01-31 12:00:00'), (2, NULL, NULL)")
report("copy", copy)
report("copy a table", lambda: sorted(lines("\\copy customers TO STDOUT CSV")))
report("written", lines, CASES["written"])
for command in ["\\d", "\\dt", "\\dv", "\\dm", "\\dt cust*"]:
    report(f"list relations {command}", rows, command)
report("list schemas", rows, "\\dn")
report("list databases", rows, "\\l")
for relation in CASES["relations"]:
    report(f"describe {relation}", rows, f"\\d {relation}")
