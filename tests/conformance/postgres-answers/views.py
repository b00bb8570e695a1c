"""Compares random materialized views with their queries, while the rows of their tables change."""

import random
import re
import struct
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

from compare import FAILURES, FLOAT_AGGREGATE, TOLERANCES, UNSORTABLE, Outcome, judge
from expressions import COLUMNS_PER_KIND, EXTREME, SORTABLE_KINDS, Generator
from grammar import AGGREGATES, CHOICES, OPERATIONS, TYPES, ZONES
from servers import Answer, Row, execute
from session import WRONG, Session

FORMATS = ["JSON", "AVRO", "PROTOBUF"]
ROWS = 12
CHANGES = 5
LARGE_GROUP_ROWS = 100_000
CATCH_UP_SECONDS = 600
POLL_SECONDS = 0.2
UNSUPPORTED = "0A000"
COLUMNS = {f"{kind}_{number}": kind for kind in TYPES for number in range(COLUMNS_PER_KIND)}
# The keys are kinds, as in `AGGREGATES`.
MORE_AGGREGATES = {
    "float": """COUNT(*); SUM(x); AVG(x); VARIANCE(x); STDDEV_POP(x); CORR(x, id); COVAR_POP(x, id); REGR_SLOPE(x, id);
        PERCENTILE_CONT(0.9) WITHIN GROUP (ORDER BY x)""",
    "text": "STRING_AGG(DISTINCT x, '' ORDER BY x); ARRAY_AGG(DISTINCT x ORDER BY x DESC); JSONB_AGG(DISTINCT x ORDER BY x)",
    "exact": "SUM(DISTINCT x); AVG(DISTINCT x); MAX(x) FILTER (WHERE bool_0)",
    "same": "MODE() WITHIN GROUP (ORDER BY x); PERCENTILE_DISC(0.3) WITHIN GROUP (ORDER BY x)",
}
# PostgreSQL lacks these aggregates, so only Ottla's own `SELECT` judges them.
OWN_AGGREGATES = """ATTR(small_0); CORRELATION(small_0, id); COUNT_DISTINCT(text_0); HISTOGRAM(text_0); MEDIAN(float_0);
    STDDEV_SAMPLE(int_0); SUM_LIST(ARRAY[id, small_0]); TOPK(big_0, 2); TOPKDISTINCT(text_0, 2); ARRAY_SORT(COLLECT_SET(id % 5));
    ARRAY_SORT(COLLECT_LIST(id % 5))"""
# These fail if, and only if, `x` is 0.
FAILING = "100 / x; 1.5 / x; 1::FLOAT8 / x; 2147483647 - x + 1; 9223372036854775807 - x + 1; (32768 - x)::SMALLINT"


@dataclass
class View:
    # The kind of view, which is also its line in the table of outcomes.
    shape: str
    # Its first column is the one to look up.
    query: str
    name: str = ""
    # The values that the first column has had, so that lookups also ask for deleted rows.
    keys: list[str] = field(default_factory=list)


def project(answer: Answer, columns: list[int]) -> Answer:
    rows = [tuple(row[column] for column in columns) for row in answer.rows]
    return Answer([answer.names[column] for column in columns], [answer.types[column] for column in columns], rows)


class Round:
    def __init__(self, session: Session, seed: int, counts: dict[str, Counter[str]]) -> None:
        self.session = session
        self.seed = seed
        self.counts = counts
        self.rng = random.Random(seed)
        # Lookups have their own generator, so that a refused view does not affect the changes.
        self.lookup_rng = random.Random(seed)
        self.generator = Generator(self.rng)
        self.zone = self.rng.choice(ZONES.split("|"))
        self.format = self.rng.choice(FORMATS)
        self.has_extremes = self.rng.random() < 0.5
        self.table = f"facts_{seed}"
        self.is_self_check = session.subject.binary is None
        self.views: list[View] = []
        self.step = 0

    def run(self) -> None:
        rng = self.rng
        definitions = ", ".join(f"{column} {TYPES[kind]}" for column, kind in COLUMNS.items())
        self.create_table(f"divisor INT, {definitions}")
        # From the first of these steps until the second, a row has the divisor 0. Step 0 precedes the views.
        start, end = sorted(rng.sample(range(CHANGES + 1), 2))
        failing = rng.randrange(ROWS)
        columns = ["divisor", *COLUMNS]
        self.upsert(columns, [self.row(number) for number in range(ROWS)])
        views = [self.projection(), self.groups(), self.groups(), self.distinct(), self.top(), self.join(), self.failing(), self.own()]
        if start == 0:
            self.upsert(columns, [self.row(failing, divisor=0)])
        self.create_views(views)
        for self.step in range(CHANGES + 1):
            if self.step:
                numbers = {*rng.sample(range(ROWS + 3), rng.choice([1, 2, 4, ROWS])), *([failing] if self.step in (start, end) else [])}
                is_failing = start <= self.step < end
                self.upsert(columns, [self.row(number, 0 if is_failing and number == failing else None) for number in sorted(numbers)])
            self.check_views()
        self.drop()

    def run_large(self, value_format: str) -> None:
        """Retracts the extremes of one large group, and moves rows out of it."""
        self.format = value_format
        self.create_table("k INT, n NUMERIC, f FLOAT8, t TEXT")
        self.session.prepare(f"SELECT SETSEED({self.rng.random()})")
        values = "i, 0, (RANDOM() * 1e6)::NUMERIC(12, 3), EXP(RANDOM() * 40), MD5(RANDOM()::TEXT)"
        insert = f"INSERT INTO {self.table} SELECT {values} FROM GENERATE_SERIES(1, {LARGE_GROUP_ROWS}) i RETURNING *"
        rows = self.session.prepare(insert).rows
        self.require(f"COPY {self.table} FROM STDIN", "".join("\t".join(map(str, row)) + "\n" for row in rows).encode())
        aggregates = "COUNT(*), SUM(n), AVG(f), STDDEV(n), MIN(f), MAX(t), COUNT(DISTINCT n) AS kinds"
        queries = [
            f"SELECT k, {aggregates} FROM {self.table} GROUP BY k",
            f"SELECT k, PERCENTILE_DISC(0.5) WITHIN GROUP (ORDER BY n) FROM {self.table} GROUP BY k",
            f"SELECT id, f FROM {self.table} ORDER BY f, id LIMIT 5",
        ]
        self.create_views([View("large", query) for query in queries])
        # A read would wait too, but its time is limited.
        deadline = time.monotonic() + CATCH_UP_SECONDS
        while not self.is_self_check and self.has_lag() and time.monotonic() < deadline:
            time.sleep(POLL_SECONDS)
        self.check_views()
        for self.step, order in enumerate(["f", "t DESC"], 1):
            numbers = self.session.prepare(f"SELECT id FROM {self.table} WHERE k = 0 ORDER BY {order} LIMIT 20").rows
            self.upsert(["k", "n", "f", "t"], [f"({number}, {self.rng.randrange(2)}, 1.5, 1000, '5')" for (number,) in numbers])
            self.check_views()
        self.drop()

    def require(self, sql: str, data: bytes | None = None) -> None:
        """Runs a statement in the subject that must succeed."""
        answer = self.session.subject.execute(sql, data)
        if answer.state:
            self.record("statements", sql, Outcome.CRASHED, "the round cannot continue", Answer(), answer)
            raise RoundError

    def create_table(self, definitions: str) -> None:
        for sql in (f"SET TIME ZONE '{self.zone}'", f"CREATE TABLE {self.table} (id INT PRIMARY KEY, {definitions})"):
            self.session.prepare(sql)
            self.require(sql)

    def upsert(self, columns: list[str], rows: list[str]) -> None:
        insert = f"INSERT INTO {self.table} VALUES {', '.join(rows)}"
        upsert = f"{insert} ON CONFLICT (id) DO UPDATE SET {', '.join(f'{column} = EXCLUDED.{column}' for column in columns)}"
        self.session.prepare(upsert)
        self.require(upsert if self.is_self_check else insert)

    def drop(self) -> None:
        for view in self.views:
            self.require(f"DROP VIEW {view.name}")
        self.require(f"DROP TABLE {self.table}")

    def row(self, number: int, divisor: int | None = None) -> str:
        divisor = self.rng.randint(1, 5) if divisor is None else divisor
        return f"({number}, {divisor}, {', '.join(self.value(column) for column in COLUMNS)})"

    def value(self, column: str) -> str:
        kind = COLUMNS[column]
        if column in ("real_1", "float_1") and self.rng.random() < 0.7:
            code = "f" if kind == "real" else "d"
            return f"'{struct.unpack(f'<{code}', self.rng.randbytes(struct.calcsize(code)))[0]!r}'::{TYPES[kind]}"
        constant = self.generator.constant(kind)
        # Ottla refuses a NUMERIC that is not a finite number.
        is_refused = kind.startswith("num") and re.search("NaN|Infinity", constant)
        return "NULL" if is_refused or (not self.has_extremes and EXTREME.search(constant.strip("('"))) else constant

    def column(self, kind: str) -> str:
        kinds = SORTABLE_KINDS if kind == "same" else CHOICES.get(kind, [kind])
        return f"{self.rng.choice(kinds)}_{self.rng.randrange(COLUMNS_PER_KIND)}"

    def outputs(self, count: int, generate: Callable[[], str], clauses: str = "") -> str:
        """Returns output columns that PostgreSQL can compute for the first rows. Later rows can still make them fail."""
        outputs: list[str] = []
        while len(outputs) < count:
            output = f"{generate()} AS c{len(outputs)}"
            if not execute(self.session.reference, f"SELECT {output} FROM {self.table} {clauses}").state:
                outputs.append(output)
        return ", ".join(outputs)

    def expression(self) -> str:
        self.generator.uses_columns = True
        expression = self.generator.operation(self.rng.choice(list(OPERATIONS)), self.rng.randrange(2))
        self.generator.uses_columns = False
        return expression

    def aggregate(self) -> str:
        kind, templates = self.rng.choice([*AGGREGATES.items(), *MORE_AGGREGATES.items()])
        template, column = self.generator.pick(templates), self.column(kind)
        return re.sub(r"\bx\b", column, template)

    def projection(self) -> View:
        columns = ", ".join(self.rng.sample(list(COLUMNS), 12))
        condition = self.rng.choice(["", "", " WHERE bool_0", " WHERE small_0 > 0"])
        return View("projection", f"SELECT id, {columns}, {self.outputs(3, self.expression)} FROM {self.table}{condition}")

    def groups(self) -> View:
        keys = ", ".join(dict.fromkeys(self.column("same") for _ in range(self.rng.choice([1, 1, 2]))))
        # Few keys give larger groups.
        keys = self.rng.choice([keys, keys, keys, "bool_0", "divisor", ""])
        clauses = f" GROUP BY {keys}{self.rng.choice(['', '', '', ' HAVING COUNT(*) > 1'])}" if keys else ""
        return View("groups", f"SELECT {keys or 'COUNT(*)'}, {self.outputs(5, self.aggregate, clauses)} FROM {self.table}{clauses}")

    def distinct(self) -> View:
        columns = dict.fromkeys(self.column("same") for _ in range(self.rng.randint(1, 2)))
        return View("distinct", f"SELECT DISTINCT {', '.join(columns)} FROM {self.table}")

    def top(self) -> View:
        key, column, limit = self.column("same"), self.column("same"), self.rng.randint(1, 4)
        order = f"ORDER BY {column}{self.rng.choice(['', ' DESC', ' NULLS FIRST', ' DESC NULLS LAST'])}, id"
        numbered = f"SELECT id, {column}, ROW_NUMBER() OVER (PARTITION BY {key} {order}) AS rn FROM {self.table}"
        queries = [
            f"SELECT id, {column} FROM {self.table} {order} LIMIT {limit}{self.rng.choice(['', ' OFFSET 2'])}",
            f"SELECT * FROM ({numbered}) numbered WHERE rn <= {limit}",
            f"SELECT DISTINCT ON ({key}) id, {column} FROM {self.table} {order.replace('BY', f'BY {key},')}",
        ]
        return View("top", self.rng.choice(queries))

    def join(self) -> View:
        kind = self.rng.choice([*SORTABLE_KINDS, "number", "exact", "moment"])
        left, right = self.column(kind), self.column(kind)
        join = f"{self.table} a {self.rng.choice(['INNER', 'LEFT', 'RIGHT', 'FULL'])} JOIN {self.table} b ON a.{left} = b.{right}"
        return View("join", f"SELECT a.id, b.id AS other, a.{left} AS x, b.{right} AS y, b.{self.column('any')} AS z FROM {join}")

    def failing(self) -> View:
        template = self.generator.pick(FAILING)
        before, after = (re.sub(r"\bx\b", operand, template) for operand in ("divisor", "MIN(divisor)"))
        queries = [
            f"SELECT id, {before} AS c FROM {self.table}",
            f"SELECT id FROM {self.table} WHERE {before} > 1",
            f"SELECT bool_0, MAX({before}) AS c FROM {self.table} GROUP BY bool_0",
            f"SELECT bool_0, {after} AS c FROM {self.table} GROUP BY bool_0",
            f"SELECT DISTINCT {before} AS c FROM {self.table}",
        ]
        return View("failing", self.rng.choice(queries))

    def own(self) -> View:
        outputs = ", ".join(f"{self.generator.pick(OWN_AGGREGATES)} AS c{number}" for number in range(3))
        return View("own", f"SELECT divisor, {outputs} FROM {self.table} GROUP BY divisor")

    def type_name(self, oid: int) -> str:
        return str(self.session.prepare(f"SELECT format_type({oid}, -1)").rows[0][0])

    def create_views(self, views: list[View]) -> None:
        for number, view in enumerate(views):
            if self.is_self_check and view.shape == "own":
                continue
            view.name = f"view_{self.seed}_{number}"
            if self.is_self_check:
                sql = f"CREATE VIEW {view.name} AS WITH v AS MATERIALIZED ({view.query}) SELECT * FROM v"
            else:
                sql = f"CREATE MATERIALIZED VIEW {view.name} WITH (FORMAT='{self.format}') AS {view.query}"
            answer = self.session.subject.execute(sql)
            if not answer.state:
                self.views.append(view)
            elif answer.state.startswith(FAILURES):
                self.record(view.shape, sql, Outcome.CRASHED, "", Answer(), answer)
                raise RoundError
            else:
                is_refusal = answer.state == UNSUPPORTED or self.session.subject.execute(view.query).state == answer.state
                self.record(view.shape, sql, Outcome.REFUSED if is_refusal else Outcome.DIFFERENT, "no view", Answer(), answer)

    def check_views(self) -> None:
        for view in self.views.copy():
            answer = self.check(view, f"SELECT * FROM {view.name}", view.query, view.query)
            view.keys = sorted({*view.keys, *(row[0] for row in answer.rows if row[0] is not None)})
            if view.keys and view in self.views:
                # An error has no columns.
                columns = answer if answer.names else execute(self.session.reference, f"SELECT * FROM ({view.query}) v LIMIT 0")
                if not columns.names:
                    continue
                key = self.lookup_rng.choice(view.keys).replace("'", "''")
                where = f"WHERE {columns.names[0]} = '{key}'::{self.type_name(columns.types[0])}"
                # A failed row also fails the lookups of other keys, so PostgreSQL must compute all rows.
                reference = f"WITH v AS MATERIALIZED ({view.query}) SELECT * FROM v {where}"
                own = view.query if answer.state else f"SELECT * FROM ({view.query}) v {where}"
                self.check(view, f"SELECT * FROM {view.name} {where}", reference, own)

    def has_lag(self) -> bool:
        answer = self.session.subject.execute("SHOW VIEWS")
        return any(row[[name.lower() for name in answer.names].index("lag")] != "0" for row in answer.rows)

    def check(self, view: View, read: str, reference_sql: str, own_sql: str) -> Answer:
        """Compares what `read` returns with the answers of PostgreSQL and of Ottla's own `SELECT`, and returns it."""
        reference, subject = self.session.reference, self.session.subject
        own = subject.execute(own_sql)
        expected = own if view.shape == "own" else execute(reference, reference_sql)
        actual = subject.execute(read)
        is_same = self.is_same(actual, own)
        if view.shape == "own":
            outcome, reason = (Outcome.REFUSED if own.state else Outcome.EQUAL), ""
        else:
            outcome, reason = self.judge(reference_sql, expected, actual)
        if outcome == Outcome.REFUSED and actual.is_data_error() and view.shape != "own":
            outcome, reason = Outcome.DIFFERENT, "a data error instead of a value"
        if outcome == Outcome.OTHER_ERROR and view.shape == "failing":
            outcome, reason = Outcome.DIFFERENT, "another SQLSTATE"
        notes = [f"{view.name} is {view.query}"]
        if not is_same:
            notes.append(f"Ottla's SELECT: {own.state} {own.message}" if own.state else f"Ottla's SELECT: {own.rows}")
            if outcome not in WRONG:
                outcome, reason = Outcome.DIFFERENT, "the view differs from Ottla's SELECT"
        self.record(view.shape, read, outcome, reason, expected, actual, notes)
        if outcome == Outcome.CRASHED:
            raise RoundError
        if not is_same:
            # Each further check would repeat the difference.
            self.views.remove(view)
            self.require(f"DROP VIEW {view.name}")
        return actual

    def judge(self, sql: str, expected: Answer, actual: Answer) -> tuple[Outcome, str]:
        """Judges rows without an order. One answer can have both rounded floats and a choice among equal values."""
        reference = self.session.reference
        outcome, reason = judge(reference, f"SELECT * FROM ({sql}) v", expected, actual)
        if outcome == Outcome.MISSED_ERROR and self.overflows_in_aggregate(sql, expected):
            return Outcome.UNDETERMINED, "an intermediate result of one of PostgreSQL's aggregates overflows"
        if reason != "values" or not FLOAT_AGGREGATE.search(sql):
            return outcome, reason
        floats = [index for index, kind in enumerate(expected.types) if kind in TOLERANCES and re.fullmatch(r"c\d", expected.names[index])]
        others = [index for index in range(len(expected.types)) if index not in floats]
        for columns in [others, *([index] for index in floats)]:
            left, right = (project(answer, columns) for answer in (expected, actual))
            if judge(reference, f"SELECT {', '.join(left.names)} FROM ({sql}) v", left, right)[0] in WRONG:
                return outcome, reason
        return Outcome.UNDETERMINED, "a rule allows the differences in each aggregate of floats, and in the other columns"

    def overflows_in_aggregate(self, sql: str, expected: Answer) -> bool:
        """Returns true if PostgreSQL's error disappears when the aggregates that add up squares only count their arguments."""
        counting = re.sub(r"\b(AVG|VARIANCE|VAR_\w+|STDDEV\w*)\(", "COUNT(", sql)
        counting = re.sub(r"\b(CORR|COVAR_\w+|REGR_\w+)\(", "REGR_COUNT(", counting)
        return expected.message.endswith("out of range: overflow") and not execute(self.session.reference, counting).state

    def is_same(self, view: Answer, own: Answer) -> bool:
        """Allows another of several errors, and another notation of an equal value, such as 1.0 for 1.00. `judge` checks both."""
        if self.is_self_check:
            # PostgreSQL's sums of floats depend on the plan.
            return True
        if view.state or own.state:
            return bool(view.state and own.state)
        if (view.names, view.types, len(view.rows)) != (own.names, own.types, len(own.rows)):
            return False
        if Counter(view.rows) == Counter(own.rows):
            return True
        types = ["TEXT" if kind in UNSORTABLE else self.type_name(kind) for kind in view.types]

        def values(rows: list[Row]) -> str:
            literals = (["NULL" if value is None else f"'{value.replace("'", "''")}'" for value in row] for row in rows)
            return ", ".join(f"({', '.join(f'{value}::{kind}' for value, kind in zip(row, types, strict=True))})" for row in literals)

        difference = execute(self.session.reference, f"VALUES {values(view.rows)} EXCEPT ALL VALUES {values(own.rows)}")
        return not difference.state and not difference.rows

    def record(
        self, shape: str, sql: str, outcome: Outcome, reason: str, expected: Answer, actual: Answer, notes: list[str] | None = None
    ) -> None:
        report = self.session.report
        counts = self.counts.setdefault(shape, Counter())
        counts[outcome] += 1
        report.failed += outcome in WRONG
        if outcome == Outcome.EQUAL:
            report.passed += 1
            counts["empty"] += not expected.state and all(value in (None, "0") for row in expected.rows for value in row)
            return
        heading = f"{outcome} seed {self.seed}:{self.step} ({self.zone}, {self.format}){': ' if reason else ''}{reason}"
        report.describe(heading, sql, notes or [], expected, actual)


class RoundError(Exception):
    """Ends a round after its failure has been recorded."""


def run(session: Session, seed: int, seconds: float, *, has_large_group: bool) -> None:
    """Runs whole rounds with consecutive seeds, so that the seed in a report repeats its round first."""
    report = session.report
    report.say(f"\nSeed: {seed}")
    counts: dict[str, Counter[str]] = {}
    deadline = time.monotonic() + seconds
    rounds = 0
    large_formats = FORMATS if has_large_group else []
    while rounds <= len(large_formats) or time.monotonic() < deadline:
        current = Round(session, seed + rounds, counts)
        try:
            if rounds < len(large_formats):
                current.run_large(large_formats[rounds])
            else:
                current.run()
        except RoundError:
            session.subject.start()
        rounds += 1
    report.say(f"\nRounds: {rounds}")
    report.begin_table("views")
    for shape, count in counts.items():
        report.counts += count
        report.end_line(shape)
    report.end_table()
