//! The times at which a job runs.

use std::time::Duration;

use croner::parser::{CronParser, FixedTimeRule};
use jiff::fmt::temporal::Pieces;
use jiff::tz::{Offset, TimeZone};
use jiff::{Span, ZonedDateTime};
use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// A series of times.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Schedule {
    /// The times that match a cron expression.
    Cron(Cron),
    /// A repeating interval of ISO 8601.
    Repeat(Repeat),
}

/// A cron expression in a time zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cron {
    /// Five fields, six with seconds first, or a nickname such as `@daily`.
    pub expression: String,
    /// A zone of the IANA database, such as `Europe/Berlin`. By default UTC.
    pub zone: Option<String>,
}

/// A repeating interval of ISO 8601.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeat {
    /// `R[n]/[start]/period`, such as `R/2026-01-01T03:00:00Z/P1D`. Without `n` it repeats forever,
    /// and without a start it begins at once.
    pub expression: String,
    /// A zone, or an offset such as `+02:00`, that replaces the start's. Its clock time stays.
    pub zone: Option<String>,
}

/// Minimum time between two runs of a repeat.
const MIN_PERIOD: Duration = Duration::from_secs(1);

/// A parsed [`Schedule`].
#[derive(Debug)]
pub enum Times {
    /// A cron expression in its zone.
    Cron(Box<croner::Cron>, TimeZone),
    /// A repeating interval.
    Repeat {
        /// The first time. Days and months are added in its zone.
        start: ZonedDateTime,
        /// The period.
        period: Span,
        /// The number of runs, if it is limited.
        count: Option<u64>,
    },
}

impl Schedule {
    /// Parses the schedule. A repeat without a start begins at `set`.
    ///
    /// # Errors
    ///
    /// Returns what is wrong with the expression or the zone.
    pub fn times(&self, set: Timestamp) -> Result<Times, String> {
        match self {
            Self::Cron(cron) => cron.times(),
            Self::Repeat(repeat) => repeat.times(set),
        }
    }
}

impl Cron {
    fn times(&self) -> Result<Times, String> {
        // As in Vixie cron, `30 2,14 * * *` runs once when daylight saving skips or repeats 02:30.
        let parser = CronParser::builder().fixed_time_rule(FixedTimeRule::NoWildcard);
        let fields = Vec::from_iter(self.expression.split_whitespace().map(without_unit_step));
        let cron = parser.build().parse(&fields.join(" ")).map_err(|error| {
            let expression = &self.expression;
            format!("'{expression}' is not a cron expression such as '0 3 * * *': {error}")
        })?;
        let zone = zone(self.zone.as_deref())?.unwrap_or(TimeZone::UTC);
        Ok(Times::Cron(Box::new(cron), zone))
    }
}

impl Repeat {
    /// Returns a repeat with the same period and zone, and another start and count.
    pub fn starting_at(&self, start: Timestamp, count: Option<u64>) -> Self {
        let zone = match self.times(start) {
            Ok(Times::Repeat { start, .. }) => start.time_zone().clone(),
            _ => TimeZone::UTC,
        };
        let start = match ZonedDateTime::new(start.to_jiff(), zone).offset() {
            offset if offset.is_zero() => start.to_string(),
            offset => format!("{:.3}", start.to_jiff().display_with_offset(offset)),
        };
        let count = count.map(|it| it.to_string()).unwrap_or_default();
        let period = self.expression.rsplit('/').next().unwrap_or_default();
        Self {
            expression: format!("R{count}/{start}/{period}"),
            zone: self.zone.clone(),
        }
    }

    fn times(&self, set: Timestamp) -> Result<Times, String> {
        let expression = &self.expression;
        let wrong = |part: &str| {
            format!("'{expression}' has no valid {part}: write it as R/2026-01-01T03:00:00Z/P1D")
        };
        let parts: Vec<_> = expression.split('/').collect();
        let [count, start, period] = parts[..] else {
            return Err(wrong("form"));
        };
        let count = match count.strip_prefix('R') {
            Some("") => None,
            Some(number) => Some(number.parse().map_err(|_| wrong("count"))?),
            None => return Err(wrong("count")),
        };
        let zone = zone(self.zone.as_deref())?;
        let start = match start {
            "" => ZonedDateTime::new(set.to_jiff(), zone.unwrap_or(TimeZone::UTC)),
            text => parse_start(text, zone).ok_or_else(|| wrong("start"))?,
        };
        let period = match period {
            "P" | "PT" => Span::new(),
            text => text.parse().map_err(|_| wrong("period"))?,
        };
        let needs_no_period = period.is_zero() && matches!(count, Some(0 | 1));
        let second = start.checked_add(period).map_err(|_| wrong("period"))?;
        if !needs_no_period
            && second
                .timestamp()
                .duration_since(start.timestamp())
                .as_secs_f64()
                < MIN_PERIOD.as_secs_f64()
        {
            return Err(format!(
                "the period of '{expression}' must be a second or more"
            ));
        }
        Ok(Times::Repeat {
            start,
            period,
            count,
        })
    }
}

/// Turns `*/1` into `*`. The parser takes a day field with a step for a restriction, and then runs on the days that
/// match either day field.
fn without_unit_step(field: &str) -> &str {
    let first = field.split(',').next().and_then(|it| it.strip_prefix("*/"));
    match first.and_then(|step| step.parse::<u8>().ok()) {
        Some(1) => "*",
        _ => field,
    }
}

fn zone(name: Option<&str>) -> Result<Option<TimeZone>, String> {
    let find = |name: &str| {
        let zone = offset(name).map(TimeZone::fixed);
        let zone = zone.or_else(|| TimeZone::get(name).ok());
        zone.ok_or_else(|| format!("'{name}' is not a time zone such as Europe/Berlin"))
    };
    name.filter(|name| !name.is_empty()).map(find).transpose()
}

/// Parses an offset such as `+02:00`.
fn offset(text: &str) -> Option<Offset> {
    let text = format!(
        "2000-01-01T00:00{}",
        text.starts_with(['+', '-']).then_some(text)?
    );
    Pieces::parse(&text).ok()?.to_numeric_offset()
}

/// Adds what Chronos lets a start leave out: leading zeros, and the date before a time.
fn padded(text: &str) -> String {
    let mut padded = String::from(if text.starts_with('T') {
        "1970-01-01"
    } else {
        ""
    });
    for part in text.split_inclusive(|it: char| !it.is_ascii_digit()) {
        let digits = part.bytes().filter(u8::is_ascii_digit).count();
        if digits == 1 && !padded.ends_with(['.', ',']) {
            padded.push('0');
        }
        padded.push_str(part);
    }
    padded
}

fn parse_start(text: &str, zone: Option<TimeZone>) -> Option<ZonedDateTime> {
    let text = padded(text.split('[').next()?);
    let pieces = Pieces::parse(&text).ok()?;
    let own = pieces.to_numeric_offset().map(TimeZone::fixed);
    let clock = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    zone.or(own)
        .unwrap_or(TimeZone::UTC)
        .to_zoned_datetime(clock)
        .ok()
}

impl Times {
    /// Returns the first time of a schedule that is set `now`. A repeat whose start has passed runs
    /// at once.
    pub fn first(&self, now: Timestamp) -> Option<Timestamp> {
        match self {
            Self::Cron(..) => self.after(now),
            Self::Repeat { count: Some(0), .. } => None,
            Self::Repeat { start, .. } => Some(Timestamp::from_jiff(start.timestamp()).max(now)),
        }
    }

    /// Returns the first time after `time`, regardless of a repeat's count.
    pub fn after(&self, time: Timestamp) -> Option<Timestamp> {
        match self {
            Self::Cron(cron, zone) => {
                let second = Timestamp(time.0 - time.0 % 1000).to_jiff();
                let from = ZonedDateTime::new(second, zone.clone());
                let next = cron.find_next_occurrence(&from, false).ok()?;
                Some(Timestamp::from_jiff(next.timestamp()))
            }
            Self::Repeat { .. } => self.nth(self.passed(time)).filter(|next| *next > time),
        }
    }

    /// Returns the time of a repeat with this index, regardless of its count.
    pub(crate) fn nth(&self, index: u64) -> Option<Timestamp> {
        let Self::Repeat { start, period, .. } = self else {
            return None;
        };
        if period.is_zero() && index > 0 {
            return None;
        }
        // Each time is counted from the start, so that the 31st returns after a short month.
        let span = period.checked_mul(i64::try_from(index).ok()?).ok()?;
        let time = start.checked_add(span).ok()?;
        Some(Timestamp::from_jiff(time.timestamp()))
    }

    /// Returns how many times of a repeat are not after `time`, regardless of its count.
    pub(crate) fn passed(&self, time: Timestamp) -> u64 {
        let (mut low, mut high) = (0, 1_u64 << 40);
        while low < high {
            let middle = low.midpoint(high);
            match self.nth(middle).is_none_or(|it| it > time) {
                true => high = middle,
                false => low = middle + 1,
            }
        }
        low
    }

    /// Returns the number of runs, if it is limited.
    pub fn count(&self) -> Option<u64> {
        match self {
            Self::Cron(..) => None,
            Self::Repeat { count, .. } => *count,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cron(expression: &str, zone: &str) -> Schedule {
        Schedule::Cron(Cron {
            expression: expression.to_owned(),
            zone: Some(zone.to_owned()),
        })
    }

    fn repeat(expression: &str, zone: &str) -> Schedule {
        Schedule::Repeat(Repeat {
            expression: expression.to_owned(),
            zone: Some(zone.to_owned()),
        })
    }

    /// Returns the first three times of a schedule that is set at `now`, as `MM-DDTHH:MM` in UTC.
    fn three(schedule: &Schedule, now: &str) -> Vec<String> {
        let now = now.parse().unwrap();
        let times = schedule.times(now).unwrap();
        let all = std::iter::successors(times.first(now), |time| times.after(*time));
        all.take(3)
            .map(|time| time.to_string()[5..16].to_owned())
            .collect()
    }

    #[test]
    fn a_nightly_job_runs_once_when_its_hour_is_skipped_or_repeated() {
        let nightly = cron("30 2 * * *", "Europe/Berlin");
        assert_eq!(
            three(&nightly, "2026-03-28T00:00:00Z"),
            ["03-28T01:30", "03-29T01:00", "03-30T00:30"]
        );
        assert_eq!(
            three(&nightly, "2026-10-24T00:00:00.500Z"),
            ["10-24T00:30", "10-25T00:30", "10-26T01:30"]
        );
    }

    #[test]
    fn a_repeat_keeps_its_clock_time_and_its_day() {
        let daily = repeat("R/2026-03-28T03:00:00Z/P1D", "Europe/Berlin");
        assert_eq!(
            three(&daily, "2026-01-01T00:00:00Z"),
            ["03-28T02:00", "03-29T01:00", "03-30T01:00"]
        );
        let monthly = repeat("R/2026-01-31T03:00:00.000+01:00/P1M", "");
        assert_eq!(
            three(&monthly, "2026-01-01T00:00:00Z"),
            ["01-31T02:00", "02-28T02:00", "03-31T02:00"]
        );
    }

    #[test]
    fn a_repeat_without_a_start_or_with_a_past_one_runs_at_once() {
        let now = "2026-05-01T10:20:00Z";
        assert_eq!(
            three(&repeat("R//PT1H", ""), now),
            ["05-01T10:20", "05-01T11:20", "05-01T12:20"]
        );
        assert_eq!(
            three(&repeat("R/2014-03-08T20:00:00Z/PT1H", ""), now),
            ["05-01T10:20", "05-01T11:00", "05-01T12:00"]
        );
        assert_eq!(three(&repeat("R0//PT1H", ""), now), [""; 0]);
    }

    #[test]
    fn a_start_may_be_as_loose_as_in_chronos() {
        let now = "2026-01-01T00:00:00Z";
        for (expression, zone, expected) in [
            ("R/2026-3-8T2:5:0.5Z/P1D", "", "03-08T02:05"),
            ("R/2026-03-08T20Z/P1D", "", "03-08T20:00"),
            ("R/2026-03-08T20:00:00+0100/P1D", "", "03-08T19:00"),
            ("R/2026-03-08T20:00:00Z/P1D", "-05:30", "03-09T01:30"),
            ("R/T03:00:00Z/P1D", "", "01-01T03:00"),
        ] {
            let times = repeat(expression, zone).times(Timestamp(0)).unwrap();
            let next = times.after(now.parse().unwrap()).unwrap();
            assert_eq!(&next.to_string()[5..16], expected, "{expression}");
        }
        for expression in ["R1//PT0S", "R1//P"] {
            assert_eq!(three(&repeat(expression, ""), now), ["01-01T00:00"]);
        }
    }

    #[test]
    fn mistakes_are_named() {
        for (schedule, part) in [
            (cron("61 * * * *", ""), "cron expression"),
            (cron("@daily", "Mars/Olympus"), "time zone"),
            (repeat("R/PT1H", ""), "form"),
            (repeat("Rx//PT1H", ""), "count"),
            (repeat("R/tomorrow/PT1H", ""), "start"),
            (repeat("R//often", ""), "period"),
            (repeat("R//PT0S", ""), "a second or more"),
            (repeat("R//-PT1H", ""), "a second or more"),
        ] {
            let error = schedule.times(Timestamp(0)).unwrap_err();
            assert!(error.contains(part), "{error}");
        }
    }

    #[test]
    fn a_step_of_one_leaves_the_choice_to_the_other_day_field() {
        for (expression, days) in [
            ("0 3 */1 * MON", ["01-05", "01-12", "01-19"]),
            ("0 0 3 */01 */1 MON", ["01-05", "01-12", "01-19"]),
            ("0 3 15 * */1", ["01-15", "02-15", "03-15"]),
            ("0 3 */10 * MON", ["01-01", "01-05", "01-11"]),
        ] {
            let times = three(&cron(expression, ""), "2026-01-01T00:00:00Z");
            assert_eq!(
                times,
                days.map(|day| format!("{day}T03:00")),
                "{expression}"
            );
        }
    }
}
