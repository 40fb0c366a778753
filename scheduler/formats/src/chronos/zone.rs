//! Java's names of time zones, which Chronos takes besides those of the IANA database.

/// The abbreviations of `java.util.TimeZone` that the database lacks.
const ABBREVIATIONS: &[(&str, &str)] = &[
    ("ACT", "Australia/Darwin"),
    ("AET", "Australia/Sydney"),
    ("AGT", "America/Argentina/Buenos_Aires"),
    ("ART", "Africa/Cairo"),
    ("AST", "America/Anchorage"),
    ("BET", "America/Sao_Paulo"),
    ("BST", "Asia/Dhaka"),
    ("CAT", "Africa/Harare"),
    ("CNT", "America/St_Johns"),
    ("CST", "America/Chicago"),
    ("CTT", "Asia/Shanghai"),
    ("EAT", "Africa/Addis_Ababa"),
    ("ECT", "Europe/Paris"),
    ("IET", "America/Indiana/Indianapolis"),
    ("IST", "Asia/Kolkata"),
    ("JST", "Asia/Tokyo"),
    ("MIT", "Pacific/Apia"),
    ("NET", "Asia/Yerevan"),
    ("NST", "Pacific/Auckland"),
    ("PLT", "Asia/Karachi"),
    ("PNT", "America/Phoenix"),
    ("PRT", "America/Puerto_Rico"),
    ("PST", "America/Los_Angeles"),
    ("SST", "Pacific/Guadalcanal"),
    ("VST", "Asia/Ho_Chi_Minh"),
    // Chronos stores this text for JSON's null, and Java takes an unknown name for GMT.
    ("null", "UTC"),
];

/// Returns the model's name or offset for a zone of Java. Any other name stays.
pub(super) fn from_java(name: &str) -> String {
    let known = ABBREVIATIONS.iter().find(|it| it.0 == name);
    offset(name).unwrap_or_else(|| known.map_or(name, |it| it.1).to_owned())
}

/// Converts `GMT+2`, `GMT+0200` or `GMT+2:00` to `+02:00`.
fn offset(name: &str) -> Option<String> {
    let (sign, digits) = name.strip_prefix("GMT")?.split_at_checked(1)?;
    let (hours, minutes) = match digits.split_once(':') {
        Some(parts) => parts,
        None if digits.len() <= 2 => (digits, "0"),
        None => digits.split_at_checked(digits.len() - 2)?,
    };
    let (hours, minutes) = (hours.parse::<u8>().ok()?, minutes.parse::<u8>().ok()?);
    let is_valid = matches!(sign, "+" | "-") && hours < 24 && minutes < 60;
    is_valid.then(|| format!("{sign}{hours:02}:{minutes:02}"))
}
