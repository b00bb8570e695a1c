"""Finds statements and clauses in SQL text, without parsing it."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

TOKEN = re.compile(
    r"""[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|(\$\w*\$).*?\1|--[^\n]*|/\*.*?\*/|^\\[^\n]*|\w+|.""", re.DOTALL | re.MULTILINE
)
# A string while `standard_conforming_strings` is off.
ESCAPED_STRING = re.compile(r"'(?:[^'\\]|\\.|'')*'", re.DOTALL)
LIMITS = re.compile(r"(?:\s*(?:limit\s+(?:(?P<limit>\d+)|all)|offset\s+(?P<offset>\d+)))*\s*", re.IGNORECASE)


@dataclass
class Statement:
    sql: str
    # The rows that follow `COPY ... FROM STDIN`.
    data: str | None = None


@dataclass
class Ending:
    """The outermost `ORDER BY`, `LIMIT` and `OFFSET` of a query."""

    # The query without `LIMIT` and `OFFSET`.
    unlimited: str
    is_ordered: bool
    offset: int
    limit: int | None


def statements(script: str) -> Iterator[Statement]:
    """Splits a psql script, and removes its comments. Of psql's commands, only `\\set` is returned."""
    text = ""
    position = depth = 0
    has_escapes = False
    while match := (has_escapes and ESCAPED_STRING.match(script, position)) or TOKEN.match(script, position):
        token = match.group()
        position = match.end()
        depth += (token == "(") - (token == ")")
        if token.startswith("\\set "):
            yield Statement(token)
        elif token != ";" or depth > 0:
            text += " " if len(token) > 1 and token.startswith(("--", "/*", "\\")) else token
        else:
            statement = Statement(re.sub(r"\A\s+|\s+\Z", "", text))
            text = ""
            depth = 0
            if re.match(r"copy\b.*\bfrom stdin", statement.sql, re.IGNORECASE | re.DOTALL):
                end = script.index("\n\\.", position)
                statement.data = script[script.index("\n", position) + 1 : end + 1]
                position = end + 1
            if "standard_conforming_strings" in statement.sql:
                has_escapes = statement.sql.lower().endswith("off")
            yield statement
    if text.strip():
        yield Statement(text.strip())


def words(sql: str) -> set[str]:
    """Returns the keywords and names of a statement. Unquoted words are in lowercase."""
    tokens = (match.group() for match in TOKEN.finditer(sql))
    return {token.strip('"') if token.startswith('"') else token.lower() for token in tokens if re.fullmatch(r'\w+|".*"', token)}


def is_query(sql: str) -> bool:
    return bool(re.match(r"[(\s]*(select|with|values|table)\b", sql, re.IGNORECASE)) and not words(sql) & {"into", "update", "delete"}


def ending(sql: str) -> Ending | None:
    """Returns None if the query's limits are not plain numbers."""
    depth = 0
    is_ordered = False
    for match in TOKEN.finditer(sql):
        token = match.group().lower()
        depth += (token == "(") - (token == ")")
        is_ordered |= depth == 0 and token == "order"
        if depth == 0 and token in ("limit", "offset", "fetch"):
            limits = LIMITS.fullmatch(sql, match.start())
            if limits is None:
                return None
            return Ending(sql[: match.start()], is_ordered, int(limits["offset"] or 0), int(limits["limit"]) if limits["limit"] else None)
    return Ending(sql, is_ordered, 0, None)
