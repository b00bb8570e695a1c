//! The spellings of a name. Without quotes, it folds to uppercase in ksqlDB's language, and to
//! lowercase in PostgreSQL's.

/// Returns a name that ksqlDB's language has stored, as PostgreSQL's language shows it.
pub fn shown(name: &str) -> String {
    if name.contains(char::is_lowercase) { name.to_owned() } else { name.to_lowercase() }
}

/// Returns true if two names differ at most in case.
pub fn are_similar(left: &str, right: &str) -> bool {
    if left.is_ascii() && right.is_ascii() {
        left.eq_ignore_ascii_case(right)
    } else {
        left.to_uppercase() == right.to_uppercase()
    }
}

/// Returns the position of a name. A name that could have been folded also finds the only name
/// that differs in case.
pub fn find<'n>(name: &str, names: impl Iterator<Item = &'n str> + Clone) -> Option<usize> {
    names.clone().position(|other| other == name).or_else(|| {
        let is_mixed = name.contains(char::is_lowercase) && name.contains(char::is_uppercase);
        let mut similar = names.enumerate().filter(|(_, other)| are_similar(name, other));
        similar.next().filter(|_| !is_mixed && similar.next().is_none()).map(|(index, _)| index)
    })
}

/// PostgreSQL's keywords that a name cannot always be without quotes.
const KEYWORDS: &str = "all analyse analyze and any array as asc asymmetric authorization between bigint \
    binary bit boolean both case cast char character check coalesce collate collation column \
    concurrently constraint create cross current_catalog current_date current_role current_schema \
    current_time current_timestamp current_user dec decimal default deferrable desc distinct do \
    else end except exists extract false fetch float for foreign freeze from full grant greatest \
    group grouping having ilike in initially inner inout int integer intersect interval into is \
    isnull join lateral leading least left like limit localtime localtimestamp national natural \
    nchar none normalize not notnull null nullif numeric offset on only or order out outer overlaps \
    overlay placing position precision primary real references returning right row select \
    session_user setof similar smallint some substring symmetric table tablesample then time \
    timestamp to trailing treat trim true union unique user using values varchar variadic verbose \
    when where window with xmlattributes xmlconcat xmlelement xmlexists xmlforest xmlnamespaces \
    xmlparse xmlpi xmlroot xmlserialize xmltable";

/// Writes a name as PostgreSQL does, in double quotes if it needs them.
pub fn quote_identifier(name: &str) -> String {
    let is_letter = |next: char| next.is_ascii_lowercase() || next == '_';
    let is_plain = name.starts_with(is_letter)
        && name.chars().all(|next| is_letter(next) || next.is_ascii_digit())
        && !KEYWORDS.split(' ').any(|keyword| keyword == name);
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}
