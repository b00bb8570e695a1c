//! A short description of each built-in function, for `DESCRIBE FUNCTION`.

/// Function names and descriptions, sorted by name.
const DESCRIPTIONS: [(&str, &str); 287] = [
    ("ABS", "Absolute value."),
    ("ACOS", "Arc cosine, in radians."),
    (
        "AGE",
        "The first timestamp minus the second, in years, months, days and time. Not in ksqlDB statements.",
    ),
    ("ARRAY_AGG", "All values of the group, as an array. Accepts DISTINCT and ORDER BY."),
    ("ARRAY_APPEND", "The array with a value at its end. Not in ksqlDB statements."),
    ("ARRAY_CAT", "The concatenation of two arrays. Not in ksqlDB statements."),
    ("ARRAY_CONCAT", "The concatenation of two arrays."),
    ("ARRAY_CONTAINS", "True if an element equals the value."),
    ("ARRAY_DISTINCT", "The distinct elements, in order of first occurrence."),
    ("ARRAY_EXCEPT", "Distinct elements of the first array that are not in the second."),
    ("ARRAY_INTERSECT", "Distinct elements that are in both arrays."),
    (
        "ARRAY_JOIN",
        "The elements joined into a string with a delimiter, which defaults to a comma.",
    ),
    (
        "ARRAY_LENGTH",
        "Number of elements. With the dimension 1 as the second argument, it is null for an empty array.",
    ),
    (
        "ARRAY_LOWER",
        "The first position in a dimension, which is 1. Null for an empty array. Not in ksqlDB statements.",
    ),
    ("ARRAY_MAX", "The greatest element."),
    ("ARRAY_MIN", "The smallest element."),
    (
        "ARRAY_POSITION",
        "The first position of a value, from an optional start. Not in ksqlDB statements.",
    ),
    ("ARRAY_POSITIONS", "All positions of a value. Not in ksqlDB statements."),
    ("ARRAY_PREPEND", "The array with a value at its start. Not in ksqlDB statements."),
    ("ARRAY_REMOVE", "The array without the elements that equal the value."),
    (
        "ARRAY_REPLACE",
        "The array with each occurrence of a value replaced. Not in ksqlDB statements.",
    ),
    (
        "ARRAY_SERIES",
        "An array of the numbers from a start to an end. It is empty if the step, which defaults to 1, leads away from the end.",
    ),
    ("ARRAY_SORT", "The sorted array, with nulls last. The second argument is 'ASC' or 'DESC'."),
    ("ARRAY_TO_JSON", "Converts an array to JSON. Not in ksqlDB statements."),
    (
        "ARRAY_TO_STRING",
        "Joins the elements with a delimiter. Nulls are skipped, or replaced by the third argument. Not in ksqlDB statements.",
    ),
    ("ARRAY_UNION", "Distinct elements of both arrays."),
    (
        "ARRAY_UPPER",
        "The last position in a dimension. Null for an empty array. Not in ksqlDB statements.",
    ),
    ("ASCII", "The code point of the first character. Not in ksqlDB statements."),
    ("ASIN", "Arc sine, in radians."),
    ("AS_MAP", "A map of the keys in one array and the values in the other."),
    ("AS_VALUE", "Copies a key column into the value of the result."),
    ("ATAN", "Arc tangent, in radians."),
    ("ATAN2", "Polar angle of the point with coordinates y and x, in radians."),
    ("ATTR", "The value that all rows in the group share, or null if they differ."),
    ("AVG", "Mean of the numbers that are not null."),
    (
        "BIGINT_FROM_BYTES",
        "Converts 8 bytes to a BIGINT. The byte order is 'BIG_ENDIAN' or 'LITTLE_ENDIAN'.",
    ),
    ("BOOL_AND", "True if all values that are not null are true."),
    ("BOOL_OR", "True if any value is true."),
    ("BTRIM", "Removes spaces, or the given characters, from both ends."),
    ("CARDINALITY", "Same as ARRAY_LENGTH."),
    ("CBRT", "Cube root."),
    ("CEIL", "The smallest integer greater than or equal to the argument."),
    ("CEILING", "Same as CEIL."),
    ("CHARACTER_LENGTH", "Same as CHAR_LENGTH."),
    ("CHAR_LENGTH", "Number of Unicode characters."),
    (
        "CHR",
        "The character for a code point. A ksqlDB statement also accepts an escape sequence such as '\\u0041'.",
    ),
    ("CLOCK_TIMESTAMP", "The time at which the function is called. Not in ksqlDB statements."),
    ("COALESCE", "The first argument that is not null."),
    ("COLLECT_LIST", "All values of the group, as an array."),
    ("COLLECT_SET", "The distinct values of the group, as an array."),
    ("CONCAT", "The concatenation of the arguments. Nulls are skipped."),
    (
        "CONCAT_WS",
        "Joins the remaining arguments, using the first as the separator. Nulls are skipped.",
    ),
    ("CONVERT_TZ", "Converts a timestamp from one time zone to another."),
    ("CORR", "Correlation coefficient. Not in ksqlDB statements."),
    ("CORRELATION", "Pearson's correlation of two columns."),
    ("COS", "Cosine of an angle in radians."),
    ("COSH", "Hyperbolic cosine."),
    ("COT", "Cotangent of an angle in radians."),
    ("COUNT", "Number of rows, or number of non-null values if a column is given."),
    ("COUNT_DISTINCT", "Number of distinct values. Large counts are approximate."),
    ("COVAR_POP", "Covariance of a population. Not in ksqlDB statements."),
    ("COVAR_SAMP", "Covariance of a sample. Not in ksqlDB statements."),
    (
        "CUBE_EXPLODE",
        "A row for each combination of the elements, with nulls for the omitted elements.",
    ),
    (
        "CURRENT_DATE",
        "Today's date in the session's time zone, or in UTC in a ksqlDB statement. The parentheses are optional.",
    ),
    (
        "CURRENT_TIME",
        "The time of day in UTC, in a ksqlDB statement. Other queries have LOCALTIME.",
    ),
    (
        "DATE",
        "The date of a timestamp in the session's time zone, or in UTC in a ksqlDB statement.",
    ),
    ("DATEADD", "Adds a number of units, such as DAYS, to a date."),
    ("DATESUB", "Subtracts a number of units, such as DAYS, from a date."),
    ("DATETOSTRING", "Formats days since the Unix epoch as a string. Superseded by FORMAT_DATE."),
    ("DATE_BIN", "Rounds a time down to an origin plus a multiple of an interval."),
    ("DATE_PART", "Like EXTRACT, with fractions of a second, as in DATE_PART('hour', ts)."),
    (
        "DATE_TRUNC",
        "The start of a unit, such as 'month', 'week', 'day' or 'hour'. The time zone defaults to the session's, or to UTC in a ksqlDB statement.",
    ),
    ("DECODE", "The bytes of a text in 'hex', 'base64' or 'escape'. Not in ksqlDB statements."),
    ("DEGREES", "Converts radians to degrees."),
    ("DIV", "The integer part of a quotient. Not in ksqlDB statements."),
    (
        "DOUBLE_FROM_BYTES",
        "Converts 8 bytes to a DOUBLE. The byte order is 'BIG_ENDIAN' or 'LITTLE_ENDIAN'.",
    ),
    (
        "EARLIEST_BY_OFFSET",
        "The first value in the group, or the first N values. Nulls are included if the last \
         argument is false.",
    ),
    ("ELT", "The Nth of the remaining arguments, counting from 1."),
    ("ENCODE", "Converts a string between encodings: 'hex', 'utf8', 'ascii' or 'base64'."),
    (
        "ENTRIES",
        "The entries of a map as an array of structs with fields K and V, sorted by key if the \
         second argument is true.",
    ),
    ("EVERY", "Same as BOOL_AND."),
    ("EXP", "The number e raised to the argument."),
    ("EXPLODE", "A row for each element."),
    (
        "EXTRACT",
        "A field of a date, time or interval, as in EXTRACT(HOUR FROM ts). An instant has the session's time zone, or UTC in a ksqlDB statement.",
    ),
    ("EXTRACTJSONFIELD", "The value at a path, such as '$.address.city', in a JSON string."),
    ("FIELD", "Position of the first argument among the remaining arguments, or 0 if not found."),
    ("FILTER", "Elements or entries for which a lambda is true."),
    ("FLOOR", "The largest integer less than or equal to the argument."),
    (
        "FORMAT",
        "Replaces each %s in a template with an argument, each %L with a quoted argument, and each %I with a quoted name. Not in ksqlDB statements.",
    ),
    ("FORMAT_DATE", "Formats a date with a Java DateTimeFormatter pattern."),
    ("FORMAT_TIME", "Formats a time with a Java DateTimeFormatter pattern."),
    (
        "FORMAT_TIMESTAMP",
        "Formats a timestamp with a Java DateTimeFormatter pattern. The time zone defaults to \
         UTC.",
    ),
    (
        "FROM_BYTES",
        "Converts bytes to a string in the encoding 'hex', 'utf8', 'ascii' or 'base64'.",
    ),
    ("FROM_DAYS", "Converts days since the Unix epoch to a date."),
    ("FROM_UNIXTIME", "Converts milliseconds since the Unix epoch to a timestamp."),
    ("GCD", "Greatest common divisor. Not in ksqlDB statements."),
    (
        "GENERATE_SERIES",
        "A row for each number or timestamp from a start to an end, with an optional step. In a ksqlDB statement, an array of integers.",
    ),
    ("GEN_RANDOM_UUID", "A random value of the type UUID. Not in ksqlDB statements."),
    (
        "GEO_DISTANCE",
        "Great-circle distance between two points given as latitude and longitude, in 'KM' or \
         'MI'.",
    ),
    ("GREATEST", "The greatest argument. Nulls are ignored."),
    ("HISTOGRAM", "Number of rows for each value, as a map."),
    ("IFNULL", "The first argument, or the second if the first is null."),
    ("INITCAP", "Capitalizes the first letter of each word and converts the rest to lowercase."),
    (
        "INSTR",
        "Position of a substring, or 0 if not found. Optionally takes a start position and an \
         occurrence number.",
    ),
    (
        "INT_FROM_BYTES",
        "Converts 4 bytes to an INTEGER. The byte order is 'BIG_ENDIAN' or 'LITTLE_ENDIAN'.",
    ),
    (
        "IN_ARRAY",
        "The same as value = ANY (array). Unlike ARRAY_CONTAINS, it treats NULL as unknown.",
    ),
    (
        "ISFINITE",
        "False for a date or timestamp that is 'infinity' or '-infinity'. Not in ksqlDB statements.",
    ),
    ("IS_JSON_STRING", "True if the string is valid JSON."),
    (
        "JSONB_AGG",
        "All values of the group, as a JSON array. Accepts DISTINCT and ORDER BY. Not in ksqlDB statements.",
    ),
    (
        "JSONB_ARRAY_ELEMENTS",
        "A row for each element of a JSON array. It can also be a source in FROM. Not in ksqlDB statements.",
    ),
    (
        "JSONB_ARRAY_ELEMENTS_TEXT",
        "A row with the text of each element of a JSON array. It can also be a source in FROM. Not in ksqlDB statements.",
    ),
    ("JSONB_ARRAY_LENGTH", "Number of elements in a JSON array. Not in ksqlDB statements."),
    ("JSONB_BUILD_ARRAY", "A JSON array of the arguments. Not in ksqlDB statements."),
    (
        "JSONB_BUILD_OBJECT",
        "A JSON object of alternating keys and values. Not in ksqlDB statements.",
    ),
    ("JSONB_DELETE", "The operator `-` as a function. Not in ksqlDB statements."),
    ("JSONB_DELETE_PATH", "The operator `#-` as a function. Not in ksqlDB statements."),
    ("JSONB_EXISTS", "The operator `?` as a function. Not in ksqlDB statements."),
    ("JSONB_EXISTS_ALL", "The operator `?&` as a function. Not in ksqlDB statements."),
    (
        "JSONB_EXISTS_ANY",
        "The operator for any of several keys as a function. Not in ksqlDB statements.",
    ),
    ("JSONB_EXTRACT_PATH", "The value at a path of keys and indexes. Not in ksqlDB statements."),
    (
        "JSONB_EXTRACT_PATH_TEXT",
        "The text at a path of keys and indexes. Not in ksqlDB statements.",
    ),
    (
        "JSONB_INSERT",
        "The document with a value inserted at a path, or after it if the fourth argument is true. Not in ksqlDB statements.",
    ),
    (
        "JSONB_OBJECT_AGG",
        "The keys and values of the group, as a JSON object. Not in ksqlDB statements.",
    ),
    (
        "JSONB_OBJECT_KEYS",
        "A row for each key of a JSON object. It can also be a source in FROM. Not in ksqlDB statements.",
    ),
    ("JSONB_PRETTY", "The document as indented text. Not in ksqlDB statements."),
    (
        "JSONB_SET",
        "The document with the value at a path replaced, or added unless the fourth argument is false. Not in ksqlDB statements.",
    ),
    (
        "JSONB_STRIP_NULLS",
        "The document without the members that are null. Not in ksqlDB statements.",
    ),
    ("JSONB_TYPEOF", "The JSON type, such as 'object' or 'string'. Not in ksqlDB statements."),
    (
        "JSON_AGG",
        "All values of the group, as a JSON array. Accepts DISTINCT and ORDER BY. Not in ksqlDB statements.",
    ),
    ("JSON_ARRAY_CONTAINS", "True if a JSON array contains the value."),
    (
        "JSON_ARRAY_ELEMENTS",
        "A row for each element of a JSON array. It can also be a source in FROM. Not in ksqlDB statements.",
    ),
    (
        "JSON_ARRAY_ELEMENTS_TEXT",
        "A row with the text of each element of a JSON array. It can also be a source in FROM. Not in ksqlDB statements.",
    ),
    ("JSON_ARRAY_LENGTH", "Number of elements in a JSON array."),
    ("JSON_BUILD_ARRAY", "A JSON array of the arguments. Not in ksqlDB statements."),
    (
        "JSON_BUILD_OBJECT",
        "A JSON object of alternating keys and values. Not in ksqlDB statements.",
    ),
    ("JSON_CONCAT", "Combines JSON strings by merging objects or concatenating arrays."),
    ("JSON_EXTRACT_PATH", "The value at a path of keys and indexes. Not in ksqlDB statements."),
    ("JSON_EXTRACT_PATH_TEXT", "The text at a path of keys and indexes. Not in ksqlDB statements."),
    ("JSON_ITEMS", "Elements of a JSON array, each as a JSON string."),
    ("JSON_KEYS", "Keys of a JSON object."),
    (
        "JSON_OBJECT_AGG",
        "The keys and values of the group, as a JSON object. Not in ksqlDB statements.",
    ),
    (
        "JSON_OBJECT_KEYS",
        "A row for each key of a JSON object. It can also be a source in FROM. Not in ksqlDB statements.",
    ),
    ("JSON_RECORDS", "Keys and values of a JSON object, as a map of strings."),
    (
        "JSON_STRIP_NULLS",
        "The document without the members that are null. Not in ksqlDB statements.",
    ),
    ("JSON_TYPEOF", "The JSON type, such as 'object' or 'string'. Not in ksqlDB statements."),
    ("JUSTIFY_DAYS", "The interval with each 30 days as a month. Not in ksqlDB statements."),
    ("JUSTIFY_HOURS", "The interval with each 24 hours as a day. Not in ksqlDB statements."),
    (
        "JUSTIFY_INTERVAL",
        "Applies JUSTIFY_HOURS and JUSTIFY_DAYS, and gives all parts the same sign. Not in ksqlDB statements.",
    ),
    (
        "LATEST_BY_OFFSET",
        "The last value in the group, or the last N values. Nulls are included if the last \
         argument is false.",
    ),
    ("LCASE", "Converts a string to lowercase."),
    ("LCM", "Least common multiple. Not in ksqlDB statements."),
    ("LEAST", "The smallest argument. Nulls are ignored."),
    ("LEFT", "The first N characters, or all but the last -N."),
    ("LEN", "Number of characters, or of bytes."),
    ("LENGTH", "Number of Unicode characters, or of bytes."),
    ("LN", "Natural logarithm."),
    ("LOCALTIME", "The time of day of NOW() in the session's time zone. Not in ksqlDB statements."),
    (
        "LOCALTIMESTAMP",
        "The date and time of NOW() in the session's time zone, as a timestamp without a zone. Not in ksqlDB statements.",
    ),
    (
        "LOG",
        "Logarithm to base 10, or the natural logarithm in a ksqlDB statement. With two arguments, the first is the base.",
    ),
    ("LOG10", "Logarithm to base 10."),
    ("LOWER", "Converts a string to lowercase."),
    ("LPAD", "Pads a string on the left to the given length."),
    ("LTRIM", "Removes spaces, or the given characters, from the start."),
    ("MAKE_DATE", "A date from its year, month and day. Not in ksqlDB statements."),
    (
        "MAKE_INTERVAL",
        "An interval from years, months, weeks, days, hours, minutes and seconds, which default to 0. Not in ksqlDB statements.",
    ),
    ("MAKE_TIME", "A time from its hour, minute and second. Not in ksqlDB statements."),
    (
        "MAKE_TIMESTAMP",
        "A timestamp from its year, month, day, hour, minute and second. Not in ksqlDB statements.",
    ),
    (
        "MAKE_TIMESTAMPTZ",
        "Like MAKE_TIMESTAMP, as an instant in an optional time zone, which defaults to the session's. Not in ksqlDB statements.",
    ),
    ("MAP_KEYS", "Keys of the map."),
    ("MAP_UNION", "Entries of both maps. For duplicate keys, the second map takes precedence."),
    ("MAP_VALUES", "Values of the map."),
    ("MASK", "Masks the characters of a string."),
    ("MASK_KEEP_LEFT", "Masks all but the first N characters of a string."),
    ("MASK_KEEP_RIGHT", "Masks all but the last N characters of a string."),
    ("MASK_LEFT", "Masks the first N characters of a string."),
    ("MASK_RIGHT", "Masks the last N characters of a string."),
    ("MAX", "The greatest value."),
    ("MD5", "MD5 hash of a string, in hexadecimal."),
    ("MEDIAN", "Same as the continuous percentile 0.5."),
    ("MIN", "The smallest value."),
    (
        "MIN_SCALE",
        "Number of digits after the decimal point, without trailing zeros. Not in ksqlDB statements.",
    ),
    ("MOD", "Remainder of a division."),
    ("MODE", "The most frequent value, as in MODE() WITHIN GROUP (ORDER BY x)."),
    (
        "NOW",
        "The time at which a SELECT started, or at which a continuous query processes a row. Also written CURRENT_TIMESTAMP.",
    ),
    ("NULLIF", "Null if both arguments are equal, else the first one."),
    (
        "NUMERIC",
        "Converts a value to a decimal, as x::numeric does. A DOUBLE or a string gets 20 decimal places.",
    ),
    ("OCTET_LENGTH", "Number of bytes, in UTF-8 for a string."),
    (
        "OVERLAPS",
        "True if two periods share an instant, as in (start, end) OVERLAPS (start, length). Not in ksqlDB statements.",
    ),
    (
        "OVERLAY",
        "Replaces a substring, as in OVERLAY(s PLACING 'new' FROM 2 FOR 3). Not in ksqlDB statements.",
    ),
    ("PARSE_DATE", "Parses a date with a Java DateTimeFormatter pattern."),
    ("PARSE_TIME", "Parses a time with a Java DateTimeFormatter pattern."),
    (
        "PARSE_TIMESTAMP",
        "Parses a timestamp with a Java DateTimeFormatter pattern. The time zone defaults to UTC.",
    ),
    (
        "PERCENTILE_CONT",
        "An interpolated percentile, as in PERCENTILE_CONT(0.95) WITHIN GROUP (ORDER BY x).",
    ),
    (
        "PERCENTILE_DISC",
        "The first value that reaches a percentile, as in PERCENTILE_DISC(0.95) WITHIN GROUP (ORDER BY x).",
    ),
    ("PI", "The number pi."),
    ("POSITION", "Position of a substring from 1, or 0, as in POSITION('b' IN 'abc')."),
    ("POW", "Same as POWER."),
    ("POWER", "The first argument raised to the power of the second."),
    ("RADIANS", "Converts degrees to radians."),
    ("RANDOM", "A random number from 0 to 1."),
    (
        "REDUCE",
        "Reduces an array or map to one value with a lambda, starting from an initial state.",
    ),
    (
        "REGEXP_COUNT",
        "Number of matches of a pattern, with an optional start position and flags. Not in ksqlDB statements.",
    ),
    ("REGEXP_EXTRACT", "The first match of a pattern, or a capture group of that match."),
    ("REGEXP_EXTRACT_ALL", "All matches of a pattern, or a capture group of each match."),
    (
        "REGEXP_LIKE",
        "True if a string contains a match of a pattern, as with the operator ~. The flag 'i' ignores case.",
    ),
    (
        "REGEXP_MATCH",
        "The groups of the first match of a pattern, or the match if it has no groups. Not in ksqlDB statements.",
    ),
    (
        "REGEXP_REPLACE",
        "Replaces the first match of a pattern, or all matches with the flag 'g'. A ksqlDB statement always replaces all.",
    ),
    ("REGEXP_SPLIT_TO_ARRAY", "Splits a string at the matches of a pattern."),
    (
        "REGEXP_SUBSTR",
        "A match of a pattern, with an optional start position, match number, flags and group. Not in ksqlDB statements.",
    ),
    (
        "REGR_INTERCEPT",
        "Intercept of the line that best predicts the first argument from the second. Not in ksqlDB statements.",
    ),
    (
        "REGR_SLOPE",
        "Slope of the line that best predicts the first argument from the second. Not in ksqlDB statements.",
    ),
    ("REPEAT", "A string repeated N times."),
    ("REPLACE", "Replaces all occurrences of a substring."),
    ("REVERSE", "The characters in reverse order."),
    ("RIGHT", "The last N characters, or all but the first -N."),
    ("ROUND", "Rounds to a number of decimal places, which defaults to 0."),
    ("RPAD", "Pads a string on the right to the given length."),
    ("RTRIM", "Removes spaces, or the given characters, from the end."),
    ("SCALE", "Number of digits after the decimal point. Not in ksqlDB statements."),
    ("SIGN", "1, 0 or -1 for a number above, at or below 0."),
    (
        "SIMILAR_TO_ESCAPE",
        "The regular expression for a pattern of SIMILAR TO. Not in ksqlDB statements.",
    ),
    ("SIN", "Sine of an angle in radians."),
    ("SINH", "Hyperbolic sine."),
    ("SLICE", "The elements between two positions, inclusive, counting from 1."),
    ("SPLIT", "Splits a string at a delimiter, or into characters if the delimiter is empty."),
    (
        "SPLIT_PART",
        "The Nth part of a string that is split at a delimiter. Position -1 is the last part.",
    ),
    (
        "SPLIT_TO_MAP",
        "Splits a string into a map, using an entry delimiter and a key-value delimiter.",
    ),
    ("SQRT", "Square root."),
    ("STARTS_WITH", "True if the first string starts with the second."),
    ("STATEMENT_TIMESTAMP", "Same as NOW. Not in ksqlDB statements."),
    ("STDDEV", "Standard deviation of a sample."),
    ("STDDEV_POP", "Standard deviation of a population."),
    ("STDDEV_SAMP", "Standard deviation of a sample. In a ksqlDB statement, it is the variance."),
    ("STDDEV_SAMPLE", "Standard deviation of a sample."),
    ("STRINGTODATE", "Parses a date into days since the Unix epoch. Superseded by PARSE_DATE."),
    (
        "STRINGTOTIMESTAMP",
        "Parses a timestamp into milliseconds since the Unix epoch. Superseded by \
         PARSE_TIMESTAMP.",
    ),
    (
        "STRING_AGG",
        "Joins the strings that are not null with a constant separator. Accepts DISTINCT and ORDER BY.",
    ),
    (
        "STRING_TO_ARRAY",
        "Splits a string at a delimiter. Parts that equal the third argument become null. Not in ksqlDB statements.",
    ),
    ("STRPOS", "Position of the second string in the first from 1, or 0."),
    (
        "SUBSTR",
        "The characters from a position, with an optional length, or the match of a pattern. Also written SUBSTRING(s FROM 2 FOR 3).",
    ),
    (
        "SUBSTRING",
        "The substring from a position, with an optional length. Position 1 is the first character. In a ksqlDB statement, -1 is the last.",
    ),
    (
        "SUM",
        "Sum of the numbers that are not null. In a SELECT without EMIT, the result has a wider type.",
    ),
    ("SUM_LIST", "Sum of the numbers in all lists of the group."),
    ("TAN", "Tangent of an angle in radians."),
    ("TANH", "Hyperbolic tangent."),
    ("TEXTCAT", "The same as the operator ||."),
    ("TIMEADD", "Adds a number of units, such as MINUTES, to a time."),
    ("TIMESTAMPADD", "Adds a number of units, such as HOURS, to a timestamp."),
    ("TIMESTAMPSUB", "Subtracts a number of units, such as HOURS, from a timestamp."),
    (
        "TIMESTAMPTOSTRING",
        "Formats milliseconds since the Unix epoch as a string. Superseded by FORMAT_TIMESTAMP.",
    ),
    ("TIMESUB", "Subtracts a number of units, such as MINUTES, from a time."),
    (
        "TIMEZONE",
        "The local time of an instant in a time zone, or the instant of a local time. Also written ts AT TIME ZONE zone. Not in ksqlDB statements.",
    ),
    (
        "TOPK",
        "The N greatest values in the group, together with any additional columns from their rows.",
    ),
    ("TOPKDISTINCT", "The N greatest distinct values of the group."),
    ("TO_BYTES", "Converts a string in the encoding 'hex', 'utf8', 'ascii' or 'base64' to bytes."),
    (
        "TO_CHAR",
        "Formats a time or a number with a PostgreSQL template, such as 'YYYY-MM-DD HH24:MI' or 'FM9,990.00'.",
    ),
    ("TO_DATE", "Parses a date with a PostgreSQL template."),
    ("TO_HEX", "An integer in hexadecimal. Not in ksqlDB statements."),
    (
        "TO_JSON",
        "Converts a value or a row to JSON, also as ROW_TO_JSON. Not in ksqlDB statements.",
    ),
    ("TO_JSONB", "Converts a value to JSONB. Not in ksqlDB statements."),
    ("TO_JSON_STRING", "The value as JSON."),
    (
        "TO_TIMESTAMP",
        "Converts seconds since the Unix epoch to a timestamp, or parses one with a PostgreSQL template.",
    ),
    ("TRANSACTION_TIMESTAMP", "Same as NOW. Not in ksqlDB statements."),
    (
        "TRANSFORM",
        "Applies a lambda to each element of an array, or to each key and value of a map.",
    ),
    (
        "TRANSLATE",
        "Replaces each character of the second string with the corresponding one of the third, or removes it. Not in ksqlDB statements.",
    ),
    (
        "TRIM",
        "Same as BTRIM. In a ksqlDB statement, it removes all leading and trailing whitespace.",
    ),
    (
        "TRIM_SCALE",
        "The number without trailing zeros after the decimal point. Not in ksqlDB statements.",
    ),
    ("TRUNC", "Truncates to a number of decimal places, which defaults to 0."),
    ("UCASE", "Converts a string to uppercase."),
    ("UNIX_DATE", "Days since the Unix epoch for a date, or for today."),
    (
        "UNIX_TIMESTAMP",
        "Milliseconds since the Unix epoch for a timestamp, or for the current time.",
    ),
    ("UNNEST", "Same as EXPLODE. It can also be a source in FROM."),
    ("UPPER", "Converts a string to uppercase."),
    ("URL_DECODE_PARAM", "Decodes a URL-encoded string."),
    ("URL_ENCODE_PARAM", "Encodes a string for use as a URL parameter."),
    ("URL_EXTRACT_FRAGMENT", "Part of the URL after #."),
    ("URL_EXTRACT_HOST", "Host of the URL."),
    ("URL_EXTRACT_PARAMETER", "Value of a parameter of the URL."),
    ("URL_EXTRACT_PATH", "Path of the URL."),
    ("URL_EXTRACT_PORT", "Port of the URL, if specified."),
    ("URL_EXTRACT_PROTOCOL", "Protocol of the URL."),
    ("URL_EXTRACT_QUERY", "Part of the URL between ? and #."),
    ("UUID", "A random UUID, or the UUID for the given 16 bytes."),
    ("VARIANCE", "Variance of a sample."),
    ("VAR_POP", "Variance of a population."),
    ("VAR_SAMP", "Variance of a sample."),
    (
        "WIDTH_BUCKET",
        "The number of a value's bucket, given two bounds and the number of equal buckets between them. Not in ksqlDB statements.",
    ),
];

/// Returns the description of a built-in function, or an empty string for any other name.
pub fn description(name: &str) -> &'static str {
    let found = DESCRIPTIONS.binary_search_by_key(&name, |(known, _)| known);
    found.map_or("", |index| DESCRIPTIONS[index].1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::functions::{FunctionContext, FunctionRegistry};

    #[test]
    fn each_function_is_described() {
        assert!(DESCRIPTIONS.is_sorted_by_key(|(name, _)| *name));
        let functions = FunctionRegistry::new(&FunctionContext::default());
        let mut names: Vec<&str> = functions.names().collect();
        names.sort_unstable();
        names.dedup();
        let described: Vec<&str> = DESCRIPTIONS.iter().map(|(name, _)| *name).collect();
        assert_eq!(names, described);
    }
}
