"""Compares random expressions, over constants and over the columns of a table."""

import random
import re
import time

from grammar import AGGREGATES, CHOICES, COMMON, OPERATIONS, SETS, SORTABLE, TYPES, VALUES, WORDS, ZONES
from session import Session

DEPTH_MAX = 3
ROWS = 24
COLUMNS_PER_KIND = 2
# Each round has its own time zone and table.
QUERIES_PER_ROUND = 300
SORTABLE_KINDS = [kind for kind in TYPES if kind != "json"]
# Values that many types cannot store. Only some tables have them, so that one refusal does not affect all rounds.
EXTREME = re.compile(r"NaN|Infinity|^24:00|^0001-|^9999-")


class Generator:
    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.uses_columns = False
        # The columns that the current query reads.
        self.columns: list[str] = []
        # The constant operands of the current query.
        self.constants: list[str] = []

    def table(self, name: str) -> str:
        """Returns the statements that create and fill a table."""
        has_extremes = self.rng.random() < 0.5
        columns = [(f"{kind}_{number}", kind) for kind in TYPES for number in range(COLUMNS_PER_KIND)]

        def value(kind: str) -> str:
            constant = self.constant(kind)
            # Ottla refuses a NUMERIC that is not a finite number.
            is_refused = kind.startswith("num") and re.search("NaN|Infinity", constant)
            return "NULL" if is_refused or not has_extremes and EXTREME.search(constant.strip("('")) else constant

        rows = ", ".join(f"({row}, {', '.join(value(kind) for _, kind in columns)})" for row in range(ROWS))
        definitions = ", ".join(f"{column} {TYPES[kind]}" for column, kind in columns)
        return f"DROP TABLE IF EXISTS {name}; CREATE TABLE {name} (id INT PRIMARY KEY, {definitions}); INSERT INTO {name} VALUES {rows}"

    def query(self, table: str) -> tuple[str, str]:
        """Returns a query, and the `FROM` and `WHERE` clauses of the rows that it reads, if any."""
        rng = self.rng
        self.uses_columns = rng.random() < 0.5
        self.columns = []
        self.constants = []
        first = rng.randrange(ROWS)
        # One failing row fails the query, so most queries read few rows.
        condition = f"id BETWEEN {first} AND {first + rng.choice([0, 0, 1, 3, 7])}"
        source = f" FROM {table} WHERE {condition}" if self.uses_columns else ""
        form = rng.random()
        if form < 0.1:
            group = rng.choice(list(AGGREGATES))
            kind = rng.choice(SORTABLE_KINDS if group == "same" else CHOICES.get(group, [group]))
            if self.uses_columns:
                rows = f"SELECT id, {self.expression(kind, 1)}{source}"
            else:
                rows = "VALUES " + ", ".join(f"({row}, {self.expression(kind, 1)})" for row in range(rng.randint(1, 4)))
            # Otherwise, PostgreSQL's plan decides whether a row that `FILTER` rejects can fail.
            return f"WITH v (id, x) AS MATERIALIZED ({rows}) SELECT {self.pick(AGGREGATES[group])} FROM v", source
        if form < 0.13:
            call = self.expand(self.pick(SETS), "", 1)
            return (f"SELECT id, s.* FROM {table}, {call} s WHERE {condition}" if self.uses_columns else f"SELECT * FROM {call}"), source
        (kind,) = rng.choices(list(OPERATIONS), [templates.count(";") + 3 for templates in OPERATIONS.values()])
        return f"SELECT {'id, ' if self.uses_columns else ''}{self.operation(kind, rng.randrange(DEPTH_MAX))}{source}", source

    def unfolded(self, sql: str) -> str | None:
        """Returns the current query with each constant in a subquery, which PostgreSQL evaluates only when it needs the value."""
        if not self.constants:
            return None
        constants = "|".join(map(re.escape, self.constants))
        # Without `COALESCE`, an operand of `ANY` would become a set of rows.
        return re.sub(rf"(?<!\w)(?:{constants})", lambda match: f"(COALESCE((SELECT {match[0]})))", sql)

    def pick(self, templates: str) -> str:
        return self.rng.choice(templates.split(";")).strip()

    def operation(self, kind: str, depth: int) -> str:
        common = COMMON if kind == "json" else f"{COMMON}; {SORTABLE}"
        return self.expand(self.pick(common if self.rng.random() < 0.12 else OPERATIONS[kind]), kind, depth)

    def expand(self, template: str, own: str, depth: int) -> str:
        same = self.rng.choice(SORTABLE_KINDS)

        def replace(match: re.Match[str]) -> str:
            match match[1]:
                case "type":
                    return TYPES[own]
                case "own":
                    return self.expression(own, depth)
                case "same":
                    # PostgreSQL does not define which operands of a comparison with several parts are computed.
                    return self.expression(same, 0 if " IN " in template or " BETWEEN " in template else depth)
                case "flag":
                    return self.expression("bool", 0)
                case word if word in WORDS:
                    return self.rng.choice(WORDS[word].split("|"))
                case kind:
                    return self.expression(kind, 0 if " IN (" in template or template.startswith("($") else depth)

        return re.sub(r"\$([a-z]+)", replace, template)

    def expression(self, kind: str, depth: int) -> str:
        kind = self.rng.choice(CHOICES.get(kind, [kind]))
        if kind in OPERATIONS and depth > 0 and self.rng.random() < 0.6:
            return f"({self.operation(kind, depth - 1)})"
        if not self.uses_columns:
            self.constants.append(self.constant(kind))
            return self.constants[-1]
        self.columns.append(f"{kind}_{self.rng.randrange(COLUMNS_PER_KIND)}")
        return self.columns[-1]

    def constant(self, kind: str) -> str:
        rng = self.rng
        if rng.random() < 0.03:
            return f"(NULL::{TYPES[kind]})"
        text = (rng.random() < 0.3 and self.random_value(kind)) or rng.choice(VALUES[kind].split("|"))
        if (kind in ("int", "small") and text != "-2147483648") or (kind == "num" and "." in text) or kind == "bool":
            return f"({text})"
        return f"('{text.replace("'", "''")}'::{TYPES[kind]})"

    def random_value(self, kind: str) -> str | None:
        number = self.rng.randrange
        day = f"{number(1900, 2100)}-{number(1, 13):02}-{number(1, 29):02}"
        clock = f"{number(24):02}:{number(60):02}:{number(60):02}.{number(10**6):06}"
        return {
            "int": str(number(-1000, 1000)),
            "num": f"{number(-(10 ** number(1, 13)), 10 ** number(1, 25))}.{number(10 ** number(1, 10))}",
            "money": f"{number(-1000, 1000)}.{number(100):02}",
            "real": f"{self.rng.uniform(-10, 10)}e{number(-8, 9)}",
            "float": f"{self.rng.uniform(-10, 10)}e{number(-20, 21)}",
            "date": day,
            "time": clock,
            "stamp": f"{day} {clock}",
            "instant": f"{day} {clock}",
            "span": f"{number(-30, 30)} mons {number(-40, 40)} days {clock}",
        }.get(kind)


def run(session: Session, seed: int, seconds: float) -> None:
    """Runs rounds with consecutive seeds, so that the seed in a report repeats its round first."""
    session.report.say(f"\nSeed: {seed}")
    session.report.begin_table("generated")
    session.prepare("SET statement_timeout = '5s'")
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        generator = Generator(random.Random(seed))
        session.prepare(f"SET TIME ZONE '{generator.rng.choice(ZONES.split('|'))}'")
        session.prepare(generator.table("edges"))
        table_failures = session.mirror("edges")
        if table_failures:
            session.report.failed += 1
        for number in range(QUERIES_PER_ROUND):
            if time.monotonic() >= deadline:
                break
            if "edges" not in session.subject.tables:
                table_failures = session.mirror("edges")
            sql, source = generator.query("edges")
            notes: tuple[str, ...] = ()
            if source and generator.columns:
                inputs = session.prepare(f"SELECT {', '.join(dict.fromkeys(['id', *generator.columns]))}{source}")
                notes = tuple(repr(dict(zip(inputs.names, row, strict=True))) for row in inputs.rows)
            failures = [failure for failure in table_failures if source or failure.startswith("SET")]
            session.check(f"seed {seed}:{number}", sql, failures, notes=notes, must_accept_data=True, unfolded=generator.unfolded(sql))
        seed += 1
    session.report.end_line("expressions")
