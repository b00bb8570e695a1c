"""Sends one query to both servers, and records the outcome."""

from dataclasses import dataclass
from typing import Any

from compare import OUT_OF_RANGE, Outcome, judge
from mirror import mirror_tables, mirror_zone
from report import Report
from servers import Answer, Subject, execute

WRONG = {Outcome.DIFFERENT, Outcome.MISSED_ERROR, Outcome.CRASHED}
AVERAGE = "SELECT AVG(x) FROM v"
# The regression queries whose answers differ for a reason that no general rule detects.
ALLOWED = {
    "case:21": "PostgreSQL evaluates a constant in a branch that no row takes",
    "window:125": "two rows tie in the order of a window",
    "window:278": "two rows tie in the order of a window",
}


@dataclass
class Session:
    # A connection to PostgreSQL.
    reference: Any
    subject: Subject
    report: Report

    def prepare(self, sql: str, data: bytes | None = None) -> Answer:
        """Runs a statement in PostgreSQL that must succeed."""
        answer = execute(self.reference, sql, data)
        if answer.state:
            raise RuntimeError(f"{sql}: {answer.state} {answer.message}")
        return answer

    def mirror(self, sql: str) -> list[str]:
        """Copies the tables that `sql` names, and the time zone. Returns a description of each failure."""
        return mirror_tables(self.reference, self.subject, sql) + mirror_zone(self.reference, self.subject)

    def check(
        self,
        place: str,
        sql: str,
        failures: list[str],
        *,
        must_answer: bool = False,
        must_accept_data: bool = False,
        notes: tuple[str, ...] = (),
        unfolded: str | None = None,
    ) -> Outcome | None:
        """Returns None if PostgreSQL rejects the query, except with a data error.

        `failures` is the result of `mirror`. With `must_answer`, a refusal fails the suite. With `must_accept_data`, a data error
        that PostgreSQL does not raise is a difference. `unfolded` is the same query with constants that the planner cannot see.
        """
        zone = self.reference.info.parameter_status("TimeZone")
        expected = execute(self.reference, sql)
        if expected.state and not expected.is_data_error():
            self.report.counts["invalid"] += 1
            if must_answer:
                self.report.failed += 1
                self.report.describe(f"invalid {place}", sql, [], expected, Answer())
            return None
        has_zone = self.subject.zone == zone
        actual = self.subject.execute(sql)
        outcome, reason = judge(self.reference, sql, expected, actual)
        if must_accept_data and outcome == Outcome.REFUSED and actual.is_data_error():
            outcome, reason = Outcome.DIFFERENT, "a data error instead of a value"
        if outcome == Outcome.MISSED_ERROR and expected.state == OUT_OF_RANGE and sql.endswith(AVERAGE):
            quotient = sql.removesuffix(AVERAGE) + "SELECT SUM(x::FLOAT8) / COUNT(x) AS avg FROM v"
            if judge(self.reference, quotient, execute(self.reference, quotient), actual)[0] not in WRONG:
                outcome, reason = Outcome.UNDETERMINED, "PostgreSQL's average overflows in a sum of squares that it does not use"
        if unfolded and outcome in (Outcome.DIFFERENT, Outcome.MISSED_ERROR) and (expected.state or actual.state):
            lazy = execute(self.reference, unfolded)
            if (lazy.state, lazy.rows) == (actual.state, actual.rows):
                outcome, reason = Outcome.UNDETERMINED, "PostgreSQL gives this result unless it evaluates constants while planning"
        if not has_zone and outcome in (Outcome.DIFFERENT, Outcome.MISSED_ERROR) and reason not in ("names", "types"):
            outcome, reason = Outcome.REFUSED, "the answer differs after a refused time zone"
        if outcome in WRONG and (allowed := ALLOWED.get(place.split()[0])):
            outcome, reason = Outcome.UNDETERMINED, allowed
        self.report.counts[outcome] += 1
        if outcome == Outcome.EQUAL and not expected.state and all(value in (None, "0") for row in expected.rows for value in row):
            self.report.counts["empty"] += 1
        if outcome in WRONG or (must_answer and outcome == Outcome.REFUSED):
            self.report.failed += 1
        elif outcome == Outcome.EQUAL:
            self.report.passed += 1
        if outcome != Outcome.EQUAL:
            heading = f"{outcome} {place} ({zone}){': ' if reason else ''}{reason}"
            self.report.describe(heading, sql, [*notes, *failures], expected, actual)
        return outcome
