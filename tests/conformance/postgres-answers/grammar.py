"""The values and the templates of generated expressions. In a template, `$kind` stands for an expression of that kind."""

TYPES = {
    "short": "SMALLINT",
    "int": "INT",
    "big": "BIGINT",
    "small": "INT",
    "real": "REAL",
    "float": "FLOAT8",
    "num": "NUMERIC",
    "money": "NUMERIC(12, 2)",
    "text": "TEXT",
    "char": "CHAR(5)",
    "varchar": "VARCHAR(5)",
    "bytes": "BYTEA",
    "bool": "BOOL",
    "uuid": "UUID",
    "date": "DATE",
    "time": "TIME",
    "stamp": "TIMESTAMP",
    "instant": "TIMESTAMPTZ",
    "span": "INTERVAL",
    "json": "JSON",
    "jsonb": "JSONB",
    "ints": "INT[]",
    "nums": "NUMERIC[]",
    "path": "TEXT[]",
    "instants": "TIMESTAMPTZ[]",
}
DOCUMENTS = (
    r'null|1.50|1.5|"a"|true|[]|{}|[1, "a", null, [2]]|[{"a": 1}, {"a": 1e2, "b": null}]|12345678901234567890.5|'
    r'{"b": {"c": [1, 2], "d": null}, "aa": "\u00e9\n", "a": [0.0, {}]}| {"a":1 , "a" : [2 ]} '
)
# These include the hours that are skipped or repeated in the zones below.
STAMPS = (
    "2024-02-29 23:59:59.5|1969-12-31 01:02:03.004|2001-01-01 00:00:00|2023-01-31 12:00:00.000001|1999-12-31 23:59:59.999999|"
    "2024-03-10 02:30:00|2024-11-03 01:30:00|2026-10-25 02:30:00|2026-03-28 02:30:00|1883-01-01 12:00:00|2100-07-01 12:00:00|"
    "0001-01-01 00:00:00|9999-12-31 23:59:59"
)
# The text of the values of each kind.
VALUES = {
    "short": "0|1|-1|2|7|181|182|32767|-32768",
    "int": "0|1|-1|2|3|7|-12|100|9999|10000|65536|2147483647|-2147483648",
    "big": "0|1|-1|5|-3000000000|9007199254740993|9223372036854775807|-9223372036854775808",
    "small": "0|1|-1|2|-2|3|5|20",
    "real": "0|-0|1|0.1|2.5|-3.5|16777216|1234567|1e6|3.4e38|1e-38|NaN|Infinity",
    "float": "0|-0|1|2.5|-3.5|0.1|0.5|1e308|1e-308|5e-324|NaN|Infinity|-Infinity|1e15|0.00001|2147483647.5|1700000000.1234565",
    "num": "0|0.0|1.0|1.00|-1.5|2.5|0.1|0.5|0.9|1.1|10.0|0.0001|0.00009999|9999.9999|1e3|1.5e-7|1.000000001|NaN|Infinity|"
    "123456789012345678901234567890.123456789|170141183460469231731687303715884105727",
    "money": "0|0.01|-0.05|19.5|-19.5|100|9999999999.99",
    "text": "|a|b|0|-1| 1.50 |é\"\\|a,b c|null|😀|abcabc|It's ÉTÉ ß|a  |t|1e2|2024-02-29|12:34:56.789|1 day|{1,2}|a%_",
    "char": "|a|ab | a|abcde|é|12",
    "varchar": "|a|ab | a|abcde|é|12",
    "bytes": r"\x|\x00|\x61|\x616263|\xff005c27|\xc3a9",
    "bool": "true|false",
    "uuid": "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11|{00000000000000000000000000000001}|ffffffff-ffff-ffff-ffff-ffffffffffff",
    "date": "2024-02-29|2021-01-03|1969-12-31|2000-01-01|2023-01-31|2024-03-10|0001-01-01|9999-12-31",
    "time": "00:00:00|12:00:00|01:02:03.004|23:59:59.999999|13:30:00.5|24:00:00",
    "stamp": STAMPS,
    "instant": f"{STAMPS}|2024-11-03 05:30:00+00|2024-11-03T06:30:00Z|2020-06-01 00:00:00+05:45|2026-10-25 02:30 Europe/Vienna",
    "span": "0|1 mon|30 days|1 day|24 hours|36 hours|15 minutes|-1 year 2 days 03:04:05.6|1 mon -1 day|0.000001 sec|-00:00:01.5|1.5 weeks|P1Y2M3DT4H",
    "json": DOCUMENTS,
    "jsonb": DOCUMENTS,
    "ints": "{1,2,2}|{NULL,1}|{}|{3, 1}",
    "nums": "{1.0,1.00}|{NULL,-2.5}|{}",
    "path": '{a}|{a,0}|{-1}|{b,c}|{}|{5}|{0,a}|{a,NULL}|{"a b","","null"}',
    "instants": '{"2024-02-29 23:59:59.5+00",NULL}|{}',
}
ZONES = "UTC|America/New_York|Europe/Vienna|Asia/Kathmandu|Australia/Lord_Howe|America/Sao_Paulo|Pacific/Apia"
# Text that is inserted as it is.
WORDS = {
    "zone": ZONES,
    "document": DOCUMENTS,
    "field": "MILLENNIUM|CENTURY|DECADE|YEAR|ISOYEAR|QUARTER|MONTH|WEEK|DAY|DOY|DOW|ISODOW|HOUR|MINUTE|SECOND|MILLISECONDS|MICROSECONDS|EPOCH|"
    "TIMEZONE|TIMEZONE_HOUR|JULIAN",
    "unit": "millennium|century|decade|year|quarter|month|week|day|hour|minute|second|milliseconds|microseconds",
    "timeformat": "YYYY-MM-DD HH24:MI:SS.US|FMDay, FMDDth FMMonth YYYY|Dy Mon DD HH12:MI AM|IYYY-IW-ID|Q DDD D WW W CC J|MONTH day YY|HH24:MI:SS.MS|"
    'SSSS "at" FF2|TZ OF|TZH:TZM',
    "numberformat": "999|FM9,990.00|0000.000|S999D9|999.99MI|999PR|9.99EEEE|FM999.999|RN|999th|9G999G999|99V9|"
    'FM999.99PR|9 9 9S|FMS0999.90|SG999|PL99.9|L990D00|"No. "99TH|FMrn|.9',
    "pattern": r"a|^a|b$|(a)(b)?|[a-c]+|\d+|\s*|.|a*?|(.)\1|\w+\M|[[:upper:]]|(",
    "like": r"%|a%|_|%b_|a\%\_|%É%||a__",
    "similar": "%|a%|_+|[a-c]*|(ab)+c%|a{2}",
    "flags": "i|c|n",
    "encoding": "hex|base64|escape",
    "compare": "=|<>|<|<=|>|>=",
    "arithmetic": "+|-|*|/",
    "side": "LEADING|TRAILING|BOTH",
    "digits": "0|1|3|6",
}
# One of these kinds, chosen at random. In a template, each `$same` has the same kind, which can be sorted.
CHOICES = {
    "whole": ["short", "int", "big"],
    "exact": ["short", "int", "big", "num", "num", "money"],
    "number": ["short", "int", "big", "num", "money", "real", "float"],
    "string": ["text", "text", "char", "varchar"],
    "moment": ["date", "stamp", "instant"],
    "any": list(TYPES),
}
# Templates for each kind, where `$own` is that kind.
COMMON = (
    "COALESCE($own, $own); CASE WHEN $bool THEN $own ELSE $own END; CASE $small WHEN 1 THEN $own END; $own::TEXT::$type; (ARRAY[$own])[1]"
)
SORTABLE = "GREATEST($own, $own); LEAST($own, $own); NULLIF($own, $own)"
OPERATIONS = {
    "short": "$short $arithmetic $short; $short % $short; - $short; ABS($short); $number::SMALLINT; $string::SMALLINT; MOD($short, $short)",
    "int": """$int $arithmetic $int; $short $arithmetic $int; $int % $int; - $int; ABS($int); MOD($int, $int); GCD($int, $int); LCM($int, $int);
        $number::INT; $string::INT; $jsonb::INT; $bool::INT; SCALE($num); MIN_SCALE($num); JSONB_ARRAY_LENGTH($jsonb); JSON_ARRAY_LENGTH($json);
        ARRAY_LENGTH($ints, $small); ARRAY_LOWER($ints, $small); ARRAY_UPPER($path, $small); ARRAY_POSITION($ints, $int);
        ARRAY_POSITION($path, $text, $small); $ints[$small]; CARDINALITY($ints); WIDTH_BUCKET($num, $num, $num, $small);
        WIDTH_BUCKET($float, $float, $float, $small); LENGTH($string); LENGTH($bytes); CHAR_LENGTH($string); CHARACTER_LENGTH($string);
        OCTET_LENGTH($string); OCTET_LENGTH($bytes); ASCII($string); POSITION($string IN $string); STRPOS($string, $string);
        REGEXP_COUNT($string, '$pattern'); REGEXP_COUNT($text, '$pattern', $small, '$flags'); $date - $date""",
    "big": """$big $arithmetic $whole; $whole $arithmetic $big; $big % $whole; - $big; $number::BIGINT; $string::BIGINT; ABS($big);
        GCD($big, $big); LCM($big, $big); MOD($big, $big)""",
    "real": "$real $arithmetic $real; - $real; ABS($real); $number::REAL; $string::REAL; COALESCE($real, $exact)",
    "float": """$float $arithmetic $number; $number $arithmetic $float; $real $arithmetic $exact; - $float; $number::FLOAT8; $string::FLOAT8;
        ABS($float); ROUND($float); ROUND($whole); ROUND($real); TRUNC($float); CEIL($float); CEILING($whole); FLOOR($float); SIGN($float);
        SIGN($whole); SQRT($float); SQRT($whole); CBRT($number)::REAL::FLOAT8; EXP($float); LN($float); LOG($float); LOG($big); LOG10($float);
        POWER($int, $small); POW($float, $float); $float ^ $small; SIN($number); COS($float); TAN($float); COT($float); ASIN($float);
        ACOS($float); ATAN($float); ATAN2($float, $float); SINH($float); COSH($float); TANH($float); DEGREES($float); RADIANS($float); PI();
        DATE_PART('$field', $moment); DATE_PART('$field', $span); DATE_PART('$field', $time)""",
    "num": """$num $arithmetic $exact; $exact $arithmetic $num; $money $arithmetic $exact; $num % $exact; - $num; ABS($num); SIGN($num);
        ROUND($num); ROUND($exact, $small); TRUNC($num); TRUNC($num, $small); CEIL($num); CEILING($money); FLOOR($num); SQRT($num); LN($num);
        LOG($num); LOG10($num); LOG($exact, $num); EXP($num); POWER($num, $small); POWER($exact, $num); $money ^ $small; DIV($exact, $num);
        MOD($num, $exact); TRIM_SCALE($num); COALESCE($num, $exact); GREATEST($num, $exact); NULLIF($num, $exact); NULLIF($number, $number)::NUMERIC;
        CASE WHEN $bool THEN $exact ELSE $num END; $number::NUMERIC; $string::NUMERIC; $num::NUMERIC(8, 3); $jsonb::NUMERIC;
        EXTRACT($field FROM $moment); EXTRACT($field FROM $time); EXTRACT($field FROM $span)""",
    "money": "$number::NUMERIC(12, 2); $string::NUMERIC(12, 2)",
    "text": """$any::TEXT; $string || $string; $text || $number; $text || $moment; $text || $int + $int; UPPER($string); LOWER($string);
        INITCAP($string); CONCAT($any, $any); CONCAT_WS($text, $any, $any); TEXTCAT($text, $text); FORMAT('%s and %L', $any, $any);
        FORMAT('%I %5s %%', $text, $any); SUBSTR($string, $small); SUBSTR($string, $small, $small); SUBSTRING($string FROM $small FOR $small);
        SUBSTRING($text FROM '$pattern'); LEFT($string, $small); RIGHT($string, $small); LPAD($string, $small); LPAD($text, $small, $text);
        RPAD($string, $small, $text); BTRIM($string); BTRIM($text, $text); LTRIM($string, $text); RTRIM($string); TRIM($side $text FROM $string);
        REPEAT($string, $small); REPLACE($string, $text, $text); REVERSE($string); TRANSLATE($string, $text, $text); CHR($short); MD5($string);
        MD5($bytes); OVERLAY($text PLACING $text FROM $small FOR $small); SPLIT_PART($string, $text, $small); TO_HEX($int); TO_HEX($big);
        REGEXP_REPLACE($string, '$pattern', $text); REGEXP_REPLACE($text, '$pattern', '<\\&\\1>', 'g$flags'); REGEXP_SUBSTR($text, '$pattern');
        REGEXP_SUBSTR($text, '$pattern', $small, $small); SIMILAR_TO_ESCAPE('$similar'); ENCODE($bytes, '$encoding');
        TO_CHAR($moment, '$timeformat'); TO_CHAR($instant, '$timeformat'); TO_CHAR($span, '$timeformat'); TO_CHAR($time, 'HH12:MI:SS.US AM');
        TO_CHAR($number, '$numberformat'); TO_CHAR($num, '$numberformat'); ARRAY_TO_STRING($ints, $text); ARRAY_TO_STRING($path, $text, $text);
        $path[$small]; $jsonb ->> $text; $jsonb ->> $small; $json ->> $text; $json ->> $small; $jsonb #>> $path; $json #>> $path;
        JSONB_TYPEOF($jsonb); JSON_TYPEOF($json); JSONB_PRETTY($jsonb); JSONB_EXTRACT_PATH_TEXT($jsonb, $text, $text);
        JSON_EXTRACT_PATH_TEXT($json, $text)""",
    "char": "$any::CHAR(5); $string::CHAR; COALESCE($char, $varchar)",
    "varchar": "$any::VARCHAR(5); $string::VARCHAR(2); $char::VARCHAR",
    "bytes": """$bytes || $bytes; $text::BYTEA; SUBSTR($bytes, $small, $small); SUBSTRING($bytes FROM $small); BTRIM($bytes, $bytes);
        DECODE($text, '$encoding'); OVERLAY($bytes PLACING $bytes FROM $small)""",
    "bool": """$same $compare $same; $same IS DISTINCT FROM $same; $number $compare $number; $string $compare $string; $moment $compare $moment;
        $char $compare 'ab'; $same IN ($same, $same); $num NOT IN ($exact, $exact); $same BETWEEN $same AND $same;
        ($small, $text) $compare ($small, $text); $any IS NULL; $flag AND $flag; $flag OR $flag; NOT $bool; $bool IS NOT TRUE; $string::BOOL;
        $int::BOOL; $jsonb::BOOL; $string LIKE '$like'; $string ILIKE '$like'; $text NOT LIKE $text; $string SIMILAR TO '$similar';
        $string ~ '$pattern'; $text !~* '$pattern'; REGEXP_LIKE($text, '$pattern', '$flags'); STARTS_WITH($string, $text); $jsonb @> $jsonb;
        $jsonb <@ '$document'; $jsonb ? $text; $jsonb ?| $path; $jsonb ?& $path; $ints @> $ints; $nums <@ $nums; $path && $path;
        $int $compare ANY ($ints); $num $compare ALL ($nums); - $float $compare ANY (ARRAY[$float, $float]);
        ARRAY[$float, $float] @> ARRAY[- $float]; ARRAY_POSITION(ARRAY[$float, $float], - $float) IS NULL;
        ARRAY_REMOVE(ARRAY[$float, $float], - $float) $compare ARRAY[$float]""",
    "uuid": "$text::UUID; MD5($text)::UUID; COALESCE($uuid, '00000000-0000-0000-0000-000000000002')",
    "date": """$date + $small; $date - $short; $moment::DATE; $text::DATE; DATE($instant); MAKE_DATE($short, $small, $small);
        TO_DATE(TO_CHAR($date, 'DD Mon YYYY'), 'DD Mon YYYY'); TO_DATE($text, 'YYYY-MM-DD')""",
    "time": """$time + $span; $time - $span; $stamp::TIME; $instant::TIME; $span::TIME; $text::TIME; $time::TIME($digits);
        MAKE_TIME($small, $small, $float)""",
    "stamp": """$stamp + $span; $span + $stamp; $stamp - $span; $date - $span; $date + $time; $moment::TIMESTAMP; $text::TIMESTAMP;
        $stamp::TIMESTAMP($digits); $instant AT TIME ZONE '$zone'; DATE_TRUNC('$unit', $stamp); DATE_BIN($span, $stamp, $stamp);
        MAKE_TIMESTAMP($short, $small, $small, $small, $small, $float); COALESCE($date, $stamp)""",
    "instant": """$instant + $span; $instant - $span; $moment::TIMESTAMPTZ; $text::TIMESTAMPTZ; $instant::TIMESTAMPTZ($digits);
        $stamp AT TIME ZONE '$zone'; DATE_TRUNC('$unit', $instant); DATE_TRUNC('$unit', $date); DATE_TRUNC('$unit', $instant, '$zone');
        DATE_BIN($span, $instant, $instant); TO_TIMESTAMP($number); TO_TIMESTAMP($stamp::TEXT, 'YYYY-MM-DD HH24:MI:SS.US');
        MAKE_TIMESTAMPTZ(2024, $small, $small, $small, 30, $float); MAKE_TIMESTAMPTZ(2024, 3, 10, $small, 30, 0, '$zone');
        COALESCE($moment, $instant); $instants[$small]""",
    "span": """$span + $span; $span - $span; - $span; $span * $number; $small * $span; $span / $number; $stamp - $stamp; $instant - $moment;
        $time - $time; $time::INTERVAL; $text::INTERVAL; AGE($stamp, $stamp); AGE($instant, $moment); JUSTIFY_DAYS($span); JUSTIFY_HOURS($span);
        JUSTIFY_INTERVAL($span); DATE_TRUNC('$unit', $span); MAKE_INTERVAL($small, $small, $small, $small, $small, $small, $money);
        MAKE_INTERVAL(days => $small)""",
    "ints": """ARRAY[$int, $short]; $ints || $ints; $ints || $int; $int || $ints; $ints || '{7}'; $ints[$small:$small]; $ints[:$small];
        ARRAY_REMOVE($ints, $int); ARRAY_REPLACE($ints, $int, $int); ARRAY_POSITIONS($ints, $int); ARRAY_APPEND($ints, $int);
        ARRAY_PREPEND($int, $ints); ARRAY_CAT($ints, $ints); $nums::INT[]; $text::INT[]""",
    "nums": "ARRAY[$num, $exact]; $nums || $num; $ints::NUMERIC[]; ARRAY_REMOVE($nums, $num)",
    "path": """ARRAY[$text, $text]; $path || $path; STRING_TO_ARRAY($text, $text); STRING_TO_ARRAY($text, $text, $text);
        REGEXP_MATCH($text, '$pattern'); REGEXP_SPLIT_TO_ARRAY($text, '$pattern'); $instants::TEXT[]; ARRAY[$any]::TEXT[]""",
    "instants": "ARRAY[$instant, $moment]; $instants || $instant",
    "jsonb": """$json::JSONB; $text::JSONB; $jsonb -> $text; $jsonb -> $small; $jsonb #> $path; $jsonb[$text]; $jsonb[$small]; $jsonb || $jsonb;
        $jsonb || '$document'; $jsonb - $text; $jsonb - $small; $jsonb - $path; $jsonb #- $path; $jsonb || $jsonb - $text;
        JSONB_SET($jsonb, $path, $jsonb); JSONB_SET($jsonb, $path, '$document', $bool); JSONB_INSERT($jsonb, $path, $jsonb, $bool);
        JSONB_STRIP_NULLS($jsonb); JSONB_EXTRACT_PATH($jsonb, $text); TO_JSONB($any); JSONB_BUILD_ARRAY($any, $any);
        JSONB_BUILD_OBJECT($any, $any, $text, $any)""",
    "json": """$jsonb::JSON; $text::JSON; $json -> $text; $json -> $small; $json #> $path; JSON_STRIP_NULLS($json); JSON_EXTRACT_PATH($json, $text);
        TO_JSON($any); ARRAY_TO_JSON($instants); ARRAY_TO_JSON($nums); JSON_BUILD_ARRAY($any, $any); JSON_BUILD_OBJECT($text, $any, $int, $any)""",
}
# Each aggregate reads a column `x` of this kind, and a unique column `id`.
AGGREGATES = {
    "number": "SUM(x); AVG(x); MIN(x); MAX(x); COUNT(DISTINCT x); SUM(x) FILTER (WHERE id % 2 = 0)",
    "exact": "VARIANCE(x); VAR_POP(x); VAR_SAMP(x); STDDEV(x); STDDEV_POP(x); STDDEV_SAMP(x); JSONB_OBJECT_AGG(x, x ORDER BY id)",
    "small": """CORR(x, id); COVAR_POP(x, id); COVAR_SAMP(x, id); REGR_SLOPE(x, id); REGR_INTERCEPT(x, id); MODE() WITHIN GROUP (ORDER BY x);
        PERCENTILE_CONT(0.25) WITHIN GROUP (ORDER BY x); PERCENTILE_DISC(0.5) WITHIN GROUP (ORDER BY x DESC)""",
    "span": "SUM(x); AVG(x); MIN(x); MAX(x); COUNT(DISTINCT x); PERCENTILE_CONT(0.5) WITHIN GROUP (ORDER BY x)",
    "string": "MIN(x); MAX(x); COUNT(DISTINCT x); STRING_AGG(x, ',' ORDER BY id); JSON_OBJECT_AGG(x, id ORDER BY id)",
    "moment": "MIN(x); MAX(x); PERCENTILE_DISC(0.5) WITHIN GROUP (ORDER BY x)",
    "bool": "BOOL_AND(x); BOOL_OR(x); EVERY(x)",
    "same": "COUNT(DISTINCT x); ARRAY_AGG(id ORDER BY x, id)",
    "any": "COUNT(x); JSON_AGG(x ORDER BY id); JSONB_AGG(x ORDER BY id); ARRAY_AGG(x ORDER BY id)",
}
SETS = """JSONB_EACH($jsonb); JSON_EACH($json); JSONB_EACH_TEXT($jsonb); JSON_EACH_TEXT($json); JSON_ARRAY_ELEMENTS($json);
    JSONB_ARRAY_ELEMENTS($jsonb); JSON_ARRAY_ELEMENTS_TEXT($json); JSONB_ARRAY_ELEMENTS_TEXT($jsonb); JSON_OBJECT_KEYS($json);
    JSONB_OBJECT_KEYS($jsonb); UNNEST($ints); UNNEST($instants); GENERATE_SERIES($small, $small, $small); GENERATE_SERIES($small, 3.5, 0.75);
    GENERATE_SERIES(TIMESTAMPTZ '2024-03-09 02:30', '2024-03-12', INTERVAL '12 hours' * $small);
    GENERATE_SERIES(TIMESTAMP '2024-01-31', '2024-06-01', INTERVAL '1 mon' * $small); REGEXP_SPLIT_TO_TABLE($text, '$pattern');
    REGEXP_MATCHES($text, '$pattern', 'g')"""
