//! Lending hours: the times of the week at which a machine takes guests, in a time zone.

use std::{fmt, iter, ops::Range, str::FromStr};

use jiff::{Timestamp, ToSpan as _, civil, tz::TimeZone};
use kernel::Time;
use serde::{Deserialize, Serialize};

const DAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
/// The minutes of a day.
const DAY: i32 = 24 * 60;
/// The longest text of lending hours. It allows different times on each day, and still fits a property of an offer.
const MAX_LENGTH: usize = 200;
/// The number of days in which to look for periods. Two weeks contain every weekly period, even if a change of the
/// clocks skips a period once.
const DAYS_AHEAD: usize = 16;

/// Weekly periods, written like `19:00-08:00, Sat-Sun (Europe/Rome)`. Without a time zone, they are in UTC.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Hours {
    /// The periods as they were written.
    text: String,
    /// Sorted by their time of day.
    periods: Vec<Period>,
    zone: TimeZone,
}

/// Why a text doesn't describe lending hours.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadHours {
    /// One of the periods is invalid.
    #[error("invalid period {0:?}: write times, days or both, like '19:00-08:00, Fri 14:00-19:00, Sat-Sun'")]
    Period(String),
    /// In `Mon, Wed 19:00-22:00`, the times may or may not be meant for Monday.
    #[error(
        "it is unclear which times belong to which days: put daily times first and whole days last, like \
         '19:00-08:00, Wed 14:00-19:00, Fri 14:00-19:00, Sat-Sun'"
    )]
    Ambiguous,
    /// This machine has no rules for the time zone.
    #[error("the time zone {0:?} is unknown on this machine: use a name like Europe/Rome, or install tzdata")]
    Zone(String),
    /// The text is too long.
    #[error("lending hours can have at most {MAX_LENGTH} characters: combine days into ranges like Mon-Fri")]
    Length,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Period {
    /// The first and the last day on which the period begins, where Monday is 0; `None` for every day.
    days: Option<(i8, i8)>,
    /// Minutes after that day's midnight, which may reach into the next day; `None` for the whole day.
    minutes: Option<Range<i32>>,
}

impl Hours {
    /// Returns when the machine is next lent, which is `now` during the hours.
    pub fn next_open(&self, now: Time) -> Time {
        self.upcoming(now).map(|period| period.start.max(now)).min().unwrap_or(now)
    }

    /// Returns when the machine stops being lent, which is `now` outside the hours; `None` if they cover the whole
    /// week.
    pub fn next_close(&self, now: Time) -> Option<Time> {
        // Periods that touch or overlap merge, so the hours end at the first gap.
        let mut end = now;
        for period in self.upcoming(now) {
            if period.start > end {
                return Some(end);
            }
            end = end.max(period.end);
        }
        None
    }

    /// Spells out the periods, since `19:00-08:00, Mon-Fri` is easily mistaken for five nights.
    pub fn meaning(&self) -> String {
        let mut periods = Vec::new();
        for part in self.text.split(',').map(str::trim) {
            let spelt_out = match Period::parse(part) {
                Some(Period { days: None, .. }) => format!("every day {part}"),
                Some(Period { minutes: None, .. }) => format!("all day {part}"),
                Some(_) | None => part.to_owned(),
            };
            periods.push(spelt_out);
        }
        Self { text: periods.join(", and "), ..self.clone() }.to_string()
    }

    /// Returns the periods that end after `now`, in order.
    fn upcoming(&self, now: Time) -> impl Iterator<Item = Range<Time>> {
        // Start with yesterday, since a period that began then may reach into today.
        let today = Timestamp::from_millisecond(now.0.cast_signed()).map(|now| self.zone.to_datetime(now).date());
        let yesterday = today.and_then(civil::Date::yesterday).ok();
        let days = iter::successors(yesterday, |day| day.tomorrow().ok()).take(DAYS_AHEAD);

        // A period is empty if a change of the clocks skips all of it.
        days.flat_map(|day| self.periods_on(day)).filter(move |period| period.end > now && period.end > period.start)
    }

    /// Returns the periods that begin on a day, in order.
    fn periods_on(&self, day: civil::Date) -> impl Iterator<Item = Range<Time>> {
        self.periods.iter().filter(move |period| period.begins_on(day)).filter_map(move |period| {
            let minutes = period.minutes();
            let start = self.at(day, minutes.start)?;
            let end = self.at(day, minutes.end)?;
            Some(start..end)
        })
    }

    /// Returns when the local clocks first reach or pass a time.
    fn at(&self, day: civil::Date, minutes: i32) -> Option<Time> {
        let local = civil::DateTime::from(day).checked_add(minutes.minutes()).ok()?;
        let mut time = self.zone.to_ambiguous_timestamp(local).earlier().ok()?;
        if self.zone.to_datetime(time) < local {
            // The clocks skip this time of day, and so pass it at the moment at which they are put forward.
            time = self.zone.following(time).next()?.timestamp();
        }
        Some(Time(time.as_millisecond().try_into().unwrap_or(0)))
    }
}

impl Period {
    fn parse(text: &str) -> Option<Self> {
        let first_digit = text.find(|letter: char| letter.is_ascii_digit()).unwrap_or(text.len());
        let (days, times) = text.split_at(first_digit);

        let days = if days.is_empty() && !times.is_empty() {
            None
        } else {
            let (first, last) = days.split_once('-').unwrap_or((days, days));
            Some((weekday(first)?, weekday(last)?))
        };
        if times.is_empty() {
            return Some(Self { days, minutes: None });
        }

        let (start, end) = times.split_once('-')?;
        let start = minute(start).filter(|start| *start < DAY)?;
        let end = minute(end)?;
        // An end that isn't after the start belongs to the next day.
        let end = if end > start { end } else { end + DAY };
        Some(Self { days, minutes: Some(start..end) })
    }

    fn minutes(&self) -> Range<i32> {
        self.minutes.clone().unwrap_or(0..DAY)
    }

    fn begins_on(&self, day: civil::Date) -> bool {
        let day = day.weekday().to_monday_zero_offset();
        // Count from the first day, since a range such as `Sat-Mon` wraps around the end of the week.
        self.days.is_none_or(|(first, last)| (day - first).rem_euclid(7) <= (last - first).rem_euclid(7))
    }
}

/// Parses the name of a day, or at least its first two letters. Monday is 0.
fn weekday(text: &str) -> Option<i8> {
    let name = text.trim().to_ascii_lowercase();
    DAYS.iter().position(|day| name.len() > 1 && day.starts_with(&name))?.try_into().ok()
}

/// Parses a time of day, and returns the minutes since midnight.
fn minute(text: &str) -> Option<i32> {
    if text.trim() == "24:00" {
        return Some(DAY);
    }
    let time = civil::Time::strptime("%H:%M", text.trim()).ok()?;
    Some(i32::from(time.hour()) * 60 + i32::from(time.minute()))
}

impl FromStr for Hours {
    type Err = BadHours;

    fn from_str(text: &str) -> Result<Self, BadHours> {
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let (text, zone) = text.strip_suffix(')').and_then(|rest| rest.split_once('(')).unwrap_or((&text, "UTC"));
        let zone = match zone {
            "UTC" | "Etc/UTC" => TimeZone::UTC,
            name => match TimeZone::get(name) {
                Ok(zone) if !zone.is_unknown() => zone,
                Ok(_) | Err(_) => return Err(BadHours::Zone(name.to_owned())),
            },
        };

        let mut periods = Vec::new();
        for part in text.split(',').map(str::trim) {
            let period = Period::parse(part).ok_or_else(|| BadHours::Period(part.to_owned()))?;
            periods.push(period);
        }
        // Only one order is unambiguous: daily times, then days with times, and whole days last.
        if !periods.is_sorted_by_key(|period| (period.days.is_some(), period.minutes.is_none())) {
            return Err(BadHours::Ambiguous);
        }
        periods.sort_by_key(|period| period.minutes().start);

        let hours = Self { text: text.trim().to_owned(), periods, zone };
        if hours.to_string().len() > MAX_LENGTH {
            return Err(BadHours::Length);
        }
        Ok(hours)
    }
}

impl fmt::Display for Hours {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.text, self.zone.iana_name().unwrap_or("UTC"))
    }
}

impl TryFrom<String> for Hours {
    type Error = BadHours;

    /// Reads stored hours. A node must also start on a machine that lacks their time zone, and then uses UTC.
    fn try_from(text: String) -> Result<Self, BadHours> {
        let parsed = text.parse();
        if parsed.is_err()
            && let Some((without_zone, _)) = text.split_once('(')
        {
            return without_zone.parse();
        }
        parsed
    }
}

impl From<Hours> for String {
    fn from(hours: Hours) -> Self {
        hours.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a time of 2026 in UTC. Its 1 June is a Monday.
    fn time(text: &str) -> Time {
        Time(format!("2026-{text}Z").parse::<Timestamp>().unwrap().as_millisecond().cast_unsigned())
    }

    #[track_caller]
    fn assert_next(hours: &str, now: &str, opens: &str, closes: &str) {
        let hours: Hours = hours.parse().unwrap();
        assert_eq!(hours.next_open(time(now)), time(opens));
        assert_eq!(hours.next_close(time(opens)), Some(time(closes)));
        assert_eq!(hours.next_close(time(closes)), Some(time(closes)));
        assert_eq!(hours.to_string().parse(), Ok(hours));
    }

    #[test]
    fn periods_reach_into_the_next_day_and_merge() {
        assert_next("19:00-08:00, Sat-Sun", "06-02 07:59", "06-02 07:59", "06-02 08:00");
        assert_next("19:00-08:00, Sat-Sun", "06-05 08:00", "06-05 19:00", "06-08 08:00");
        assert_next("Mon-Fri 19:00-08:00, Sat-Sun", "06-05 12:00", "06-05 19:00", "06-08 00:00");
        assert_next("saturday - mo", "06-02 00:00", "06-06 00:00", "06-09 00:00");
        assert_next("Mon 9:00-24:00 (Asia/Tokyo)", "06-01 15:00", "06-08 00:00", "06-08 15:00");
        for always in ["Mon-Sun", "08:00-08:00", "12:00-01:00, 00:00-12:00"] {
            assert_eq!(always.parse::<Hours>().unwrap().next_close(Time(0)), None);
        }
    }

    #[test]
    fn hours_follow_the_local_clocks_when_those_change() {
        assert_next("19:00-08:00 (Europe/Rome)", "03-28 12:00", "03-28 18:00", "03-29 06:00");
        assert_next("19:00-08:00 (Europe/Rome)", "10-24 12:00", "10-24 17:00", "10-25 07:00");
        // In spring, half past two never comes; in autumn, it comes twice.
        assert_next("19:00-02:30 (Europe/Rome)", "03-28 12:00", "03-28 18:00", "03-29 01:00");
        assert_next("19:00-02:30 (Europe/Rome)", "10-24 12:00", "10-24 17:00", "10-25 00:30");
        assert_next("Sun 02:00-02:30 (Europe/Rome)", "03-22 12:00", "04-05 00:00", "04-05 00:30");
    }

    #[test]
    fn meaning_tells_whole_days_from_nights() {
        let meaning = |text: &str| text.parse::<Hours>().unwrap().meaning();
        assert_eq!(meaning("19:00-08:00, Mon-Fri"), "every day 19:00-08:00, and all day Mon-Fri (UTC)");
        assert_eq!(meaning("Mon-Fri 19:00-08:00"), "Mon-Fri 19:00-08:00 (UTC)");
    }

    #[test]
    fn invalid_and_ambiguous_hours_are_refused() {
        for text in ["", "-", "Mon,", "S", "nights", "19-8", "19:00", "24:00-08:00", "Mon 08:00-25:00", "Mon (UTC"] {
            assert!(matches!(text.parse::<Hours>(), Err(BadHours::Period(_))), "{text}");
        }
        for text in ["Mon,Wed 19:00-22:00", "Mon 08:00-12:00, 14:00-18:00"] {
            assert_eq!(text.parse::<Hours>(), Err(BadHours::Ambiguous), "{text}");
        }
        assert_eq!(["Mon"; 60].join(",").parse::<Hours>(), Err(BadHours::Length));
    }

    #[test]
    fn only_stored_hours_can_do_without_their_time_zone() {
        assert_eq!("Sun (Rome)".parse::<Hours>(), Err(BadHours::Zone("Rome".to_owned())));
        assert_eq!(Hours::try_from("Sun (Rome)".to_owned()).unwrap().to_string(), "Sun (UTC)");
    }
}
