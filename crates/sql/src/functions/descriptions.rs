//! A short description of each built-in function, for `DESCRIBE FUNCTION`.

/// Function names and descriptions, sorted by name.
const DESCRIPTIONS: [(&str, &str); 154] = [
    ("ABS", "Absolute value."),
    ("ACOS", "Arc cosine, in radians."),
    ("ARRAY_CONCAT", "The concatenation of two arrays."),
    ("ARRAY_CONTAINS", "True if an element equals the value."),
    ("ARRAY_DISTINCT", "The distinct elements, in order of first occurrence."),
    ("ARRAY_EXCEPT", "Distinct elements of the first array that are not in the second."),
    ("ARRAY_INTERSECT", "Distinct elements that are in both arrays."),
    (
        "ARRAY_JOIN",
        "The elements joined into a string with a delimiter, which defaults to a comma.",
    ),
    ("ARRAY_LENGTH", "Number of elements."),
    ("ARRAY_MAX", "The greatest element."),
    ("ARRAY_MIN", "The smallest element."),
    ("ARRAY_REMOVE", "The array without the elements that equal the value."),
    ("ARRAY_SORT", "The sorted array, with nulls last. The second argument is 'ASC' or 'DESC'."),
    ("ARRAY_UNION", "Distinct elements of both arrays."),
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
    ("CBRT", "Cube root."),
    ("CEIL", "The smallest integer greater than or equal to the argument."),
    ("CHAR_LENGTH", "Number of Unicode characters."),
    ("CHR", "The character for a code point or an escape sequence such as '\\u0041'."),
    ("COALESCE", "The first argument that is not null."),
    ("COLLECT_LIST", "All values of the group, as an array."),
    ("COLLECT_SET", "The distinct values of the group, as an array."),
    ("CONCAT", "The concatenation of the arguments. Nulls are skipped."),
    (
        "CONCAT_WS",
        "Joins the remaining arguments, using the first as the separator. Nulls are skipped.",
    ),
    ("CONVERT_TZ", "Converts a timestamp from one time zone to another."),
    ("CORRELATION", "Pearson's correlation of two columns."),
    ("COS", "Cosine of an angle in radians."),
    ("COSH", "Hyperbolic cosine."),
    ("COT", "Cotangent of an angle in radians."),
    ("COUNT", "Number of rows, or number of non-null values if a column is given."),
    ("COUNT_DISTINCT", "Number of distinct values. Large counts are approximate."),
    (
        "CUBE_EXPLODE",
        "A row for each combination of the elements, with nulls for the omitted elements.",
    ),
    ("DATEADD", "Adds a number of units, such as DAYS, to a date."),
    ("DATESUB", "Subtracts a number of units, such as DAYS, from a date."),
    ("DATETOSTRING", "Formats days since the Unix epoch as a string. Superseded by FORMAT_DATE."),
    ("DEGREES", "Converts radians to degrees."),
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
    ("EXP", "The number e raised to the argument."),
    ("EXPLODE", "A row for each element."),
    ("EXTRACT", "A field of a date or time in UTC, as in EXTRACT(HOUR FROM ts)."),
    ("EXTRACTJSONFIELD", "The value at a path, such as '$.address.city', in a JSON string."),
    ("FIELD", "Position of the first argument among the remaining arguments, or 0 if not found."),
    ("FILTER", "Elements or entries for which a lambda is true."),
    ("FLOOR", "The largest integer less than or equal to the argument."),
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
    ("GENERATE_SERIES", "The integers from a start value to an end value, with an optional step."),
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
    ("IS_JSON_STRING", "True if the string is valid JSON."),
    ("JSON_ARRAY_CONTAINS", "True if a JSON array contains the value."),
    ("JSON_ARRAY_LENGTH", "Number of elements in a JSON array."),
    ("JSON_CONCAT", "Combines JSON strings by merging objects or concatenating arrays."),
    ("JSON_ITEMS", "Elements of a JSON array, each as a JSON string."),
    ("JSON_KEYS", "Keys of a JSON object."),
    ("JSON_RECORDS", "Keys and values of a JSON object, as a map of strings."),
    (
        "LATEST_BY_OFFSET",
        "The last value in the group, or the last N values. Nulls are included if the last \
         argument is false.",
    ),
    ("LCASE", "Converts a string to lowercase."),
    ("LEAST", "The smallest argument. Nulls are ignored."),
    ("LEN", "Number of characters, or of bytes."),
    ("LN", "Natural logarithm."),
    ("LOG", "Natural logarithm. With two arguments, the first argument is the base."),
    ("LOWER", "Converts a string to lowercase."),
    ("LPAD", "Pads a string on the left to the given length."),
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
    ("MIN", "The smallest value."),
    ("NULLIF", "Null if both arguments are equal, else the first one."),
    ("PARSE_DATE", "Parses a date with a Java DateTimeFormatter pattern."),
    ("PARSE_TIME", "Parses a time with a Java DateTimeFormatter pattern."),
    (
        "PARSE_TIMESTAMP",
        "Parses a timestamp with a Java DateTimeFormatter pattern. The time zone defaults to UTC.",
    ),
    ("PI", "The number pi."),
    ("POSITION", "Position of a substring from 1, or 0, as in POSITION('b' IN 'abc')."),
    ("POWER", "The first argument raised to the power of the second."),
    ("RADIANS", "Converts degrees to radians."),
    ("RANDOM", "A random number from 0 to 1."),
    (
        "REDUCE",
        "Reduces an array or map to one value with a lambda, starting from an initial state.",
    ),
    ("REGEXP_EXTRACT", "The first match of a pattern, or a capture group of that match."),
    ("REGEXP_EXTRACT_ALL", "All matches of a pattern, or a capture group of each match."),
    ("REGEXP_REPLACE", "Replaces all matches of a pattern in a string."),
    ("REGEXP_SPLIT_TO_ARRAY", "Splits a string at the matches of a pattern."),
    ("REPLACE", "Replaces all occurrences of a substring."),
    ("ROUND", "Rounds to a number of decimal places, which defaults to 0."),
    ("RPAD", "Pads a string on the right to the given length."),
    ("SIGN", "1, 0 or -1 for a number above, at or below 0."),
    ("SIN", "Sine of an angle in radians."),
    ("SINH", "Hyperbolic sine."),
    ("SLICE", "The elements between two positions, inclusive, counting from 1."),
    ("SPLIT", "Splits a string at a delimiter, or into characters if the delimiter is empty."),
    (
        "SPLIT_TO_MAP",
        "Splits a string into a map, using an entry delimiter and a key-value delimiter.",
    ),
    ("SQRT", "Square root."),
    (
        "STDDEV_SAMP",
        "Variance of a sample, in spite of the name. STDDEV_SAMPLE is the standard deviation.",
    ),
    ("STDDEV_SAMPLE", "Standard deviation of a sample."),
    ("STRINGTODATE", "Parses a date into days since the Unix epoch. Superseded by PARSE_DATE."),
    (
        "STRINGTOTIMESTAMP",
        "Parses a timestamp into milliseconds since the Unix epoch. Superseded by \
         PARSE_TIMESTAMP.",
    ),
    (
        "SUBSTRING",
        "The substring that starts at a position, with an optional length. Position 1 is the \
         first character, and -1 is the last.",
    ),
    ("SUM", "Sum of the numbers that are not null."),
    ("SUM_LIST", "Sum of the numbers in all lists of the group."),
    ("TAN", "Tangent of an angle in radians."),
    ("TANH", "Hyperbolic tangent."),
    ("TIMEADD", "Adds a number of units, such as MINUTES, to a time."),
    ("TIMESTAMPADD", "Adds a number of units, such as HOURS, to a timestamp."),
    ("TIMESTAMPSUB", "Subtracts a number of units, such as HOURS, from a timestamp."),
    (
        "TIMESTAMPTOSTRING",
        "Formats milliseconds since the Unix epoch as a string. Superseded by FORMAT_TIMESTAMP.",
    ),
    ("TIMESUB", "Subtracts a number of units, such as MINUTES, from a time."),
    (
        "TOPK",
        "The N greatest values in the group, together with any additional columns from their rows.",
    ),
    ("TOPKDISTINCT", "The N greatest distinct values of the group."),
    ("TO_BYTES", "Converts a string in the encoding 'hex', 'utf8', 'ascii' or 'base64' to bytes."),
    ("TO_JSON_STRING", "The value as JSON."),
    (
        "TRANSFORM",
        "Applies a lambda to each element of an array, or to each key and value of a map.",
    ),
    ("TRIM", "Removes leading and trailing whitespace."),
    ("TRUNC", "Truncates to a number of decimal places, which defaults to 0."),
    ("UCASE", "Converts a string to uppercase."),
    ("UNIX_DATE", "Days since the Unix epoch for a date, or for today."),
    (
        "UNIX_TIMESTAMP",
        "Milliseconds since the Unix epoch for a timestamp, or for the current time.",
    ),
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
