"""Decides whether the subject's answer is PostgreSQL's. README.md explains the rules."""

import math
import re
from collections import Counter
from enum import StrEnum
from itertools import pairwise
from typing import Any

from servers import Answer, Row, execute
from syntax import ending, words

CLOCK = re.compile(
    r"\b(now|random|gen_random_uuid|\w+_timestamp(?<!to_timestamp)(?<!make_timestamp)|timeofday)\s*\("
    r"|\b(current_date|current_time|current_timestamp|localtime|localtimestamp)\b|'[^',()]*\b(now|today|tomorrow|yesterday)\b[^',()]*'",
    re.IGNORECASE,
)
CORRELATION = re.compile(r"\bCORR\((\w+), (\w+)\)")
FLOAT_AGGREGATE = re.compile(r"\b(sum|avg|var_\w+|variance|stddev\w*|corr|covar_\w+|regr_\w+)\s*\(", re.IGNORECASE)
# The relative error that a sum can have, by the OIDs of `real` and `double precision`.
TOLERANCES = {700: 1e-5, 701: 1e-11}
# The OIDs of `json` and its arrays, which cannot be sorted.
UNSORTABLE = {114, 199}
# An internal error, a lost connection and a timeout.
FAILURES = ("XX", "08", "57")
OUT_OF_RANGE = "22003"
TABLES = "SELECT oid::regclass::text FROM pg_class WHERE relname = ANY (%s) AND relkind = 'r' AND oid >= 16384 AND pg_table_is_visible(oid)"
# The row order, and the kinds of plan to disable, for each repetition of a query in PostgreSQL.
VARIATIONS = [
    ("position DESC", []),
    ("position", ["hashagg", "hashjoin"]),
    ("position", ["sort", "mergejoin", "nestloop"]),
    *[("random()", [])] * 5,
]


class Outcome(StrEnum):
    EQUAL = "equal"
    UNDETERMINED = "undetermined"
    OTHER_ERROR = "other-error"
    REFUSED = "refused"
    DIFFERENT = "different"
    MISSED_ERROR = "missed-error"
    CRASHED = "crashed"


def judge(reference: Any, sql: str, expected: Answer, actual: Answer) -> tuple[Outcome, str]:
    """Returns the outcome and its reason."""
    if actual.state and actual.state.startswith(FAILURES):
        return Outcome.CRASHED, "internal error, lost connection or timeout"
    if expected.state:
        if not actual.state:
            # Whether a sum of floats overflows depends on the order of its terms.
            answers = (repeat(reference, sql, order, disabled) for order, disabled in VARIATIONS)
            is_overflow = expected.state == OUT_OF_RANGE and FLOAT_AGGREGATE.search(sql)
            if is_overflow and any(not answer.state and answer.rows == actual.rows for answer in answers):
                return Outcome.UNDETERMINED, "PostgreSQL gives this answer with another row order or plan"
            return Outcome.MISSED_ERROR, ""
        return (Outcome.EQUAL if actual.state == expected.state else Outcome.OTHER_ERROR), ""
    if actual.state:
        return Outcome.REFUSED, ""
    if actual.types != expected.types:
        return Outcome.DIFFERENT, "types"
    if actual.names != expected.names:
        return Outcome.DIFFERENT, "names"
    if actual.rows == expected.rows or is_valid_order(reference, sql, expected, actual):
        return Outcome.EQUAL, ""
    if CLOCK.search(sql):
        return Outcome.UNDETERMINED, "the query reads the clock or a random number"
    if FLOAT_AGGREGATE.search(sql) and differs_by_rounding(sql, expected, actual):
        return Outcome.UNDETERMINED, "an aggregate of floats differs only by rounding"
    if CORRELATION.search(sql):
        exact = execute(reference, CORRELATION.sub(exact_correlation, sql))
        if not exact.state and differs_by_rounding(sql, exact, actual):
            return Outcome.UNDETERMINED, "PostgreSQL gives this correlation if it computes with NUMERIC"
    if reason := find_variation(reference, sql, expected, actual):
        return Outcome.UNDETERMINED, reason
    return Outcome.DIFFERENT, "order" if Counter(actual.rows) == Counter(expected.rows) else "values"


def is_valid_order(reference: Any, sql: str, expected: Answer, actual: Answer) -> bool:
    """Returns whether the rows result from some order of the tied rows. Without `ORDER BY`, all rows are tied."""
    end = ending(sql)
    if end is None or len(actual.rows) != len(expected.rows):
        return False
    if not end.is_ordered and end.unlimited == sql:
        return Counter(actual.rows) == Counter(expected.rows)
    positions = [index for index, kind in enumerate(expected.types, 1) if end.is_ordered and kind not in UNSORTABLE]
    with reference.transaction(force_rollback=True):
        ascending, descending = (
            execute(reference, end.unlimited + "".join(f", {position} {direction}" for position in positions))
            for direction in ("ASC", "DESC")
        )
    if ascending.state or descending.state or Counter(ascending.rows) != Counter(descending.rows):
        return False
    bounds = tie_bounds(ascending.rows, descending.rows) if end.is_ordered else [0, len(ascending.rows)]
    return all(
        Counter(actual.rows[max(start - end.offset, 0) : max(stop - end.offset, 0)]) <= Counter(ascending.rows[start:stop])
        for start, stop in pairwise(bounds)
    )


def tie_bounds(ascending: list[Row], descending: list[Row]) -> list[int]:
    """Returns where groups of tied rows begin and end: the positions up to which both ways to break ties give the same rows."""
    bounds = [0]
    balance: Counter[Row] = Counter()
    for index, (first, second) in enumerate(zip(ascending, descending, strict=True), 1):
        for row, change in ((first, 1), (second, -1)):
            balance[row] += change
            if balance[row] == 0:
                del balance[row]
        if not balance:
            bounds.append(index)
    return bounds


def differs_by_rounding(sql: str, expected: Answer, actual: Answer) -> bool:
    def is_close(kind: int, left: str | None, right: str | None) -> bool:
        if left == right or kind not in TOLERANCES or left is None or right is None:
            return left == right
        # Two notations of one number are a difference.
        return float(left) != float(right) and math.isclose(float(left), float(right), rel_tol=TOLERANCES[kind])

    end = ending(sql)
    left, right = (answer.rows if end and end.is_ordered else sorted(answer.rows, key=repr) for answer in (expected, actual))
    return len(left) == len(right) and all(all(map(is_close, expected.types, *pair)) for pair in zip(left, right, strict=True))


def exact_correlation(call: re.Match[str]) -> str:
    """Returns an expression for a call of `CORR` whose squares cannot underflow. A NULL in one argument omits the row."""
    x, y = (f"({one}::FLOAT8::TEXT::NUMERIC + 0 * {other}::FLOAT8::TEXT::NUMERIC)" for one, other in (call.group(1, 2), call.group(2, 1)))

    def moment(left: str, right: str) -> str:
        return f"(COUNT({x}) * SUM({left} * {right}) - SUM({left}) * SUM({right}))"

    return f"({moment(x, y)} / NULLIF(SQRT({moment(x, x)} * {moment(y, y)}), 0))::FLOAT8"


def find_variation(reference: Any, sql: str, expected: Answer, actual: Answer) -> str | None:
    """Returns a reason if PostgreSQL's own answer varies in each column in which the subject's answer differs."""
    answers = [answer for order, disabled in VARIATIONS if not (answer := repeat(reference, sql, order, disabled)).state]
    end = ending(sql)
    is_ordered = end is None or end.is_ordered

    def project(answer: Answer, columns: list[int]) -> Counter[Row]:
        return Counter(tuple(row[column] for column in columns) for row in answer.rows)

    def is_stable(columns: list[int]) -> bool:
        return all(project(answer, columns) == project(expected, columns) for answer in answers)

    if any(answer.rows == actual.rows or (not is_ordered and Counter(answer.rows) == Counter(actual.rows)) for answer in answers):
        return "PostgreSQL gives this answer with another row order or plan"
    if end and end.unlimited != sql:
        unlimited = [Counter(repeat(reference, end.unlimited, order, disabled).rows) for order, disabled in VARIATIONS]
        if unlimited[0] and all(rows == unlimited[0] for rows in unlimited):
            # Only the choice among tied rows varies, and `is_valid_order` has rejected this choice.
            return None
    for column in range(len(expected.names)) if is_ordered else []:
        sequence = [row[column] for row in expected.rows]
        is_fixed = all([row[column] for row in answer.rows] == sequence for answer in answers)
        if is_fixed and [row[column] for row in actual.rows] != sequence:
            return None
    if not is_stable([]):
        return "the number of PostgreSQL's rows depends on the row order or plan"
    # A column can have the same values each time, and assign them to other rows, as ROW_NUMBER does for ties.
    stable: list[int] = []
    for column in range(len(expected.names)):
        if is_stable([*stable, column]):
            stable.append(column)
    varying = [name for column, name in enumerate(expected.names) if column not in stable]
    checks = [stable, *([column] for column in range(len(expected.names)) if is_stable([column]))]
    if varying and all(project(actual, columns) == project(expected, columns) for columns in checks):
        return f"PostgreSQL's values of {', '.join(varying)} depend on the row order or plan, and the other columns are equal"
    return None


def repeat(reference: Any, sql: str, order: str, disabled: list[str]) -> Answer:
    """Runs a query after rewriting its tables in another order, and undoes the change."""
    with reference.transaction(force_rollback=True):
        # Triggers and rules must not fire, and an index would restore the order.
        reference.execute("SET LOCAL session_replication_role = replica")
        for plan in ["indexscan", "indexonlyscan", *disabled]:
            reference.execute(f"SET LOCAL enable_{plan} = off")
        for (table,) in reference.execute(TABLES, [list(words(sql))]).fetchall():
            deletion = f"DELETE FROM ONLY {table} original RETURNING ctid AS position, original"
            execute(reference, f"WITH deleted AS ({deletion}) INSERT INTO {table} SELECT (original).* FROM deleted ORDER BY {order}")
        return execute(reference, sql)
