//! The common abbreviations of time zones, with the meanings that PostgreSQL gives them by default.

/// Each offset in minutes east of UTC, with its abbreviations.
const OFFSETS: [(i64, &[&str]); 29] = [
    (0, &["UTC", "GMT", "Z", "ZULU", "UT", "UCT", "WET"]),
    (-600, &["HST"]),
    (-540, &["AKST"]),
    (-480, &["PST", "AKDT"]),
    (-420, &["MST", "PDT"]),
    (-360, &["CST", "MDT"]),
    (-300, &["EST", "CDT", "COT", "PET"]),
    (-240, &["AST", "EDT", "BOT"]),
    (-210, &["NST"]),
    (-180, &["ADT", "BRT", "UYT"]),
    (-150, &["NDT"]),
    (-120, &["BRST"]),
    (60, &["CET", "BST", "MET", "MEZ", "WAT"]),
    (120, &["EET", "CEST", "IST", "MEST", "MESZ", "SAST"]),
    (180, &["EAT", "EEST", "IDT"]),
    (240, &["MSD"]),
    (270, &["AFT"]),
    (300, &["PKT"]),
    (345, &["NPT"]),
    (390, &["MMT"]),
    (420, &["ICT"]),
    (480, &["AWST", "HKT", "MYT", "PHT"]),
    (540, &["JST", "KST"]),
    (570, &["ACST"]),
    (600, &["AEST"]),
    (630, &["ACDT"]),
    (660, &["AEDT"]),
    (720, &["NZST"]),
    (780, &["NZDT"]),
];

/// The abbreviations whose offset has changed, each with the region that defines it.
const REGIONS: [(&str, &str); 5] = [
    ("ART", "America/Argentina/Buenos_Aires"),
    ("CLT", "America/Santiago"),
    ("MSK", "Europe/Moscow"),
    ("SGT", "Asia/Singapore"),
    ("VET", "America/Caracas"),
];

/// Returns the offset of an abbreviation in any case, in minutes east of UTC.
pub fn offset_minutes(name: &str) -> Option<i64> {
    let has_name = |names: &[&str]| names.iter().any(|known| known.eq_ignore_ascii_case(name));
    OFFSETS.iter().find(|(_, names)| has_name(names)).map(|(minutes, _)| *minutes)
}

/// Returns an abbreviation whose offset has changed in uppercase, and its region.
pub fn region(name: &str) -> Option<(&'static str, &'static str)> {
    REGIONS.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name))
}
