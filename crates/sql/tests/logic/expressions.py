"""Generates queries of random expressions. In a template, `$kind` stands for an expression of that kind."""

import random
import re
from collections.abc import Iterator

DEPTH_MAX = 3

CONSTANTS = {
    "int": "0|1|-1|2|3|7|-12|100|9999|10000|2147483647|(-2147483647 - 1)",
    "small": "0|1|-1|2|-2|3|5|20",
    "big": "0::BIGINT|5::BIGINT|-3000000000|9223372036854775807|(-9223372036854775807 - 1)",
    "num": "0.0|1.0|1.00|-1.5|2.5|0.1|0.5|0.9|1.1|10.0|0.0001|0.00009999|9999.9999|1e3|1.5e-7|123456789012345678901234567890.123456789|1.000000001",
    "float": "0::FLOAT8|2.5::FLOAT8|-3.5::FLOAT8|0.1::FLOAT8|1e308::FLOAT8|1e-308::FLOAT8|'NaN'::FLOAT8|'-Infinity'::FLOAT8|1e15::FLOAT8",
    "text": "''::TEXT|'a'::TEXT|'b'::TEXT|'0'::TEXT|'-1'::TEXT|' 1.50 '::TEXT|'é\"\\'::TEXT|'a,b c'::TEXT|'null'::TEXT|'😀'::TEXT",
    "bool": "TRUE|FALSE",
    "date": "DATE '2024-02-29'|DATE '2021-01-03'|DATE '1969-12-31'|DATE '2000-01-01'|DATE '0001-01-01'",
    "time": "TIMESTAMP '2024-02-29 23:59:59.5'|TIMESTAMP '1969-12-31 01:02:03.004'|TIMESTAMP '2001-01-01 00:00:00'",
    "span": "INTERVAL '1 mon'|INTERVAL '30 days'|INTERVAL '36 hours'|INTERVAL '-1 year 2 days 03:04:05.6'|INTERVAL '0'",
    "uuid": "'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'::UUID|UUID '{00000000000000000000000000000001}'",
    "ints": "ARRAY[1, 2, 2]|ARRAY[NULL, 1]|'{}'::INT[]|'{3, 1}'::INT[]",
    "path": "'{a}'::TEXT[]|'{a,0}'::TEXT[]|'{-1}'::TEXT[]|'{b,c}'::TEXT[]|'{}'::TEXT[]|'{5}'::TEXT[]|'{0,a}'::TEXT[]|ARRAY['a', NULL]",
    "document": (
        "'null'|'1.50'|'1.5'|'\"a\"'|'true'|'[]'|'{}'|'[1, \"a\", null, [2]]'|'[{\"a\": 1}, {\"a\": 1e2, \"b\": null}]'|"
        '\'{"b": {"c": [1, 2], "d": null}, "aa": "\\u00e9\\n", "a": [0.0, {}]}\'|\' {"a":1 , "a" : [2 ]} \''
    ),
}
TYPES = {"int": "INT", "big": "BIGINT", "num": "NUMERIC", "float": "FLOAT8", "text": "TEXT", "bool": "BOOL", "date": "DATE"}
TYPES |= {"time": "TIMESTAMP", "span": "INTERVAL", "uuid": "UUID", "ints": "INT[]", "jsonb": "JSONB", "json": "JSON"}

# One of these kinds, chosen at random.
CHOICES = {"exact": ["int", "big", "num", "num"], "any": list(TYPES), "document": ["document"]}
OPERATIONS = {
    "int": """$int + $int; $int * $int; $int / $int; $int % $int; $num::INT; $float::INT; $text::INT; $jsonb::INT; SCALE($num); MIN_SCALE($num);
        JSONB_ARRAY_LENGTH($jsonb); JSON_ARRAY_LENGTH($json); ARRAY_LENGTH($ints, $small); ARRAY_POSITION($ints, $int); $ints[$small];
        CARDINALITY($ints); WIDTH_BUCKET($num, $num, $num, $small); LENGTH($text); $date - $date""",
    "big": "$big + $int; $big * $big; $num::BIGINT; $float::BIGINT; ABS($big)",
    "num": """$num + $exact; $exact - $num; $num * $exact; $num / $exact; $exact / $num; $num % $exact; - $num; ABS($num); SIGN($num);
        ROUND($num); ROUND($exact, $small); TRUNC($num, $small); CEIL($num); FLOOR($num); SQRT($num); LN($num); LOG($num); LOG($exact, $exact);
        EXP($num); POWER($num, $small); POWER($exact, $num); DIV($exact, $exact); MOD($num, $exact); TRIM_SCALE($num); COALESCE($num, $exact);
        GREATEST($num, $exact); NULLIF($num, $exact); CASE WHEN $bool THEN $exact ELSE $num END; $float::NUMERIC; $text::NUMERIC; $big::NUMERIC;
        $num::NUMERIC(8, 3); $jsonb::NUMERIC; EXTRACT($field FROM $time); EXTRACT($field FROM $date); EXTRACT($field FROM $span)""",
    "float": """$float + $float; $float * $exact; $float * $float; $float / $float; $num::FLOAT8; ROUND($float); ROUND($int); SQRT($int);
        POWER($int, $small); LOG($big); DATE_PART('$field', $time); DATE_PART('$field', $span)""",
    "text": """$any::TEXT; $text || $any; $text || $int + $int; $jsonb ->> $text; $jsonb ->> $small; $json ->> $text; $json ->> $small;
        $jsonb #>> $path; $json #>> $path; JSONB_TYPEOF($jsonb); JSON_TYPEOF($json); JSONB_PRETTY($jsonb); UPPER($text); CONCAT($any, $any);
        JSONB_EXTRACT_PATH_TEXT($jsonb, $text, $text); ARRAY_TO_STRING($ints, $text); SUBSTR($text, $small)""",
    "bool": """$exact < $exact; $num = $float; $num IN ($exact, $exact); $jsonb = $jsonb; $jsonb < $jsonb; $jsonb @> $jsonb; $jsonb <@ $document;
        $jsonb ? $text; $jsonb ?| $path; $jsonb ?& $path; $jsonb::BOOL; $ints @> $ints; $ints && $ints; $ints < $ints; $ints = $ints;
        $int = ANY ($ints); $uuid < $uuid; $span = $span; $any IS NULL; $bool AND $bool; NOT $bool""",
    "date": "$date + $small; $time::DATE",
    "time": "$time + $span; $date - $span; DATE_TRUNC('week', $time)",
    "span": "$span + $span; $time - $time; - $span",
    "uuid": "$uuid::TEXT::UUID; COALESCE($uuid, '00000000-0000-0000-0000-000000000002')",
    "ints": """$ints || $ints; $ints || $int; $int || $ints; $ints || '{7}'; $ints[$small:$small]; $ints[:$small]; ARRAY_REMOVE($ints, $int);
        ARRAY_REPLACE($ints, $int, $int); ARRAY_POSITIONS($ints, $int); ARRAY_APPEND($ints, $int)""",
    "jsonb": """$document::JSONB; $json::JSONB; $jsonb -> $text; $jsonb -> $small; $jsonb #> $path; $jsonb[$text]; $jsonb[$small];
        $jsonb || $jsonb; $jsonb || $document; $jsonb - $text; $jsonb - $small; $jsonb - $path; $jsonb #- $path; $jsonb || $jsonb - $text;
        JSONB_SET($jsonb, $path, $jsonb); JSONB_SET($jsonb, $path, $document, $bool); JSONB_INSERT($jsonb, $path, $jsonb, $bool);
        JSONB_STRIP_NULLS($jsonb); TO_JSONB($any); JSONB_BUILD_ARRAY($any, $any); JSONB_BUILD_OBJECT($any, $any, $text, $any)""",
    "json": """$document::JSON; $jsonb::JSON; $json -> $text; $json -> $small; $json #> $path; JSON_STRIP_NULLS($json); TO_JSON($any);
        JSON_BUILD_ARRAY($any, $any); JSON_BUILD_OBJECT($text, $any, $int, $any)""",
}
FIELDS = "MILLENNIUM CENTURY DECADE YEAR ISOYEAR QUARTER MONTH WEEK DAY DOY DOW HOUR MINUTE SECOND MILLISECONDS MICROSECONDS EPOCH"
# Each is called for the rows of a column `x` of a kind.
AGGREGATES = {
    "exact": "SUM(x); AVG(x); VARIANCE(x); VAR_POP(x); STDDEV(x); STDDEV_POP(x); COUNT(DISTINCT x); JSON_AGG(x); JSONB_OBJECT_AGG(x, x)",
    "jsonb": "COUNT(DISTINCT x); JSONB_AGG(x); JSON_AGG(x)",
    "any": "COUNT(x); JSON_AGG(x); JSONB_AGG(x)",
}
SETS = "JSONB_EACH($jsonb); JSON_EACH($json); JSONB_EACH_TEXT($jsonb); JSON_ARRAY_ELEMENTS($json); JSONB_ARRAY_ELEMENTS_TEXT($jsonb); JSON_OBJECT_KEYS($json)"


def pick(rng: random.Random, templates: str) -> str:
    return rng.choice(templates.split(";")).strip()


def expand(rng: random.Random, template: str, depth: int) -> str:
    return re.sub(r"\$([a-z]+)", lambda match: expression(rng, match.group(1), depth), template)


def expression(rng: random.Random, kind: str, depth: int) -> str:
    if kind == "field":
        return rng.choice(FIELDS.split())
    kind = rng.choice(CHOICES.get(kind, [kind]))
    if kind in TYPES and rng.random() < 0.03:
        return f"(NULL::{TYPES[kind]})"
    if kind in OPERATIONS and depth > 0 and rng.random() < 0.7:
        return f"({expand(rng, pick(rng, OPERATIONS[kind]), depth - 1)})"
    if kind not in CONSTANTS:
        return f"({expression(rng, 'document', 0)}::{TYPES[kind]})"
    if kind == "num" and rng.random() < 0.4:
        return f"({rng.randrange(-(10 ** rng.randint(1, 12)), 10 ** rng.randint(1, 24))}.{rng.randrange(10 ** rng.randint(1, 9))})"
    constant = rng.choice(CONSTANTS[kind].split("|"))
    return constant if kind == "document" else f"({constant})"


def generate(seed: int, count: int) -> Iterator[str]:
    rng = random.Random(seed)
    for _ in range(count):
        form = rng.random()
        if form < 0.1:
            kind = rng.choice(list(AGGREGATES))
            column = rng.choice(CHOICES.get(kind, [kind]))
            rows = ", ".join(f"({expression(rng, column, 1)})" for _ in range(rng.randint(1, 4)))
            yield f"SELECT {pick(rng, AGGREGATES[kind])} FROM (VALUES {rows}) v (x)"
        elif form < 0.13:
            yield f"SELECT * FROM {expand(rng, pick(rng, SETS), 1)}"
        else:
            template = pick(rng, OPERATIONS[rng.choice([*OPERATIONS, "num", "num", "jsonb"])])
            yield f"SELECT {expand(rng, template, rng.randrange(DEPTH_MAX))}"
