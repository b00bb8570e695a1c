"""Decides from PostgreSQL's parse tree whether a query needs only the types and constructs that Ottla means to support."""

import re
from pathlib import Path
from typing import Any

from servers import FIRST_USER_OID, execute
from syntax import words

REFERENCE = Path(__file__).resolve().parents[3] / "docs/sql-reference.md"
TYPES = "int2 int4 int8 float4 float8 numeric text varchar bpchar name bytea bool uuid date time timestamp timestamptz interval json jsonb"
# These count whether or not the reference lists them. The last line has the functions that stand for syntax.
FUNCTIONS = re.compile(
    r"""jsonb?_(?!path|populate|to_)\w+|(row|array)_to_json|to_jsonb?|regexp_\w+|make_\w+|justify_\w+|age|format|translate|to_char|generate_series
    |row_number|rank|dense_rank|percent_rank|cume_dist|ntile|lag|lead|first_value|last_value|nth_value
    |timezone|like_escape|similar_to_escape""",
    re.VERBOSE,
)
OTHER_CONSTRUCTS = {"collate", "tablesample", "only", "search", "cycle", "share", "ctid", "tableoid"}
RECORD = 2249
UNKNOWN = 705


class Scope:
    def __init__(self, reference: Any) -> None:
        documented = {name.lower() for name in re.findall(r"^\| `(\w+)` \|", REFERENCE.read_text(encoding="utf-8"), re.MULTILINE)}
        documented |= set(TYPES.split())
        types = reference.execute("SELECT oid, typarray FROM pg_type WHERE typname = ANY (%s)", [TYPES.split()])
        self.types = {0, UNKNOWN, *(oid for pair in types for oid in pair)}
        functions = reference.execute(f"SELECT oid, proname FROM pg_proc WHERE oid < {FIRST_USER_OID}")
        self.functions = {oid for oid, name in functions if name in documented or FUNCTIONS.fullmatch(name)}

    def contains(self, reference: Any, sql: str) -> bool:
        if words(sql) & OTHER_CONSTRUCTS:
            return False
        with reference.transaction(force_rollback=True):
            execute(reference, f"CREATE TEMP VIEW parsed AS SELECT FROM ({sql}) query")
            answer = execute(reference, "SELECT ev_action FROM pg_rewrite WHERE ev_class = 'parsed'::regclass")
        if answer.state:
            return False
        tree = answer.rows[0][0] or ""

        def oids(fields: str, suffix: str = "") -> set[int]:
            return {int(oid) for oid in re.findall(rf":(?:{fields}) (\d+){suffix}", tree)}

        # The format 0 marks a call, as opposed to a cast or special syntax.
        calls = oids("funcid", r" :funcresulttype \d+ :funcretset \w+ :funcvariadic \w+ :funcformat 0") | oids("aggfnoid|winfnoid")
        types = oids("consttype|vartype|resulttype|opresulttype|aggtype|wintype|array_typeid") | (oids("funcresulttype") - {RECORD})
        relations = list(oids("relid"))
        columns = reference.execute("SELECT atttypid FROM pg_attribute WHERE attrelid = ANY (%s::oid[]) AND attnum > 0", [relations])
        return (
            calls <= self.functions
            and types | {oid for (oid,) in columns} <= self.types
            and all(oid >= FIRST_USER_OID for oid in relations)
            and all(oid < FIRST_USER_OID for oid in oids("opno|funcid"))
        )
