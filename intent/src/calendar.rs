//! The times of a schedule: the fields of cron, in a time zone.
//!
//! The crate `croner` needs fewer corrections than `jiff-cron`. But its version for our `jiff` runs `30 2,14 * * *` twice in the night
//! when the clocks go back, and it refuses the full names of months, which stored schedules may have.
//!
//! `jiff` reads the rules of a named zone from the machine, so that they are as recent as the system's own.

use jiff::{SignedDuration, Timestamp, tz::TimeZone};
use kernel::{Span, Time};

/// Names of the days of the week, from 0 on.
const DAYS: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];

/// The times of a schedule.
#[derive(Debug, Clone)]
pub struct Calendar {
    zone: TimeZone,
    /// The times of any of these count.
    any: Vec<jiff_cron::Schedule>,
    /// Whether it has times of the day, not times of each hour. Each of them comes once a day, also when the clocks change.
    is_daily: bool,
}

/// The largest step of a time zone's clocks.
const CLOCK_STEP: SignedDuration = SignedDuration::from_hours(3);

impl Calendar {
    /// Reads the times of a schedule.
    ///
    /// # Errors
    /// If they or the time zone are invalid.
    pub fn new(times: &str, time_zone: Option<&str>) -> Result<Self, String> {
        let zone = time_zone.map_or(Ok(TimeZone::UTC), |name| {
            TimeZone::get(name)
                .map_err(|_| format!("the time zone '{}' is unknown on this machine", name.escape_debug()))
        })?;
        let written = || format!("invalid schedule '{}'", times.escape_debug());
        let text = match times.trim() {
            "@yearly" | "@annually" => "0 0 1 1 *",
            "@monthly" => "0 0 1 * *",
            "@weekly" => "0 0 * * 0",
            "@daily" | "@midnight" => "0 0 * * *",
            "@hourly" => "0 * * * *",
            text => text,
        };
        let fields: Vec<_> = text.split_whitespace().collect();
        let [minute, hour, day, month, weekday] = fields[..] else {
            return Err(format!(
                "{}: it needs five fields, such as '30 2 * * *' for half past two each night",
                written()
            ));
        };
        let weekday = weekdays(weekday).ok_or_else(|| format!("{}: invalid day of the week", written()))?;
        // If both days are limited, cron accepts either.
        let days = match (is_any(day), weekday.as_str()) {
            (true, _) => vec![("*", weekday.as_str())],
            (false, "*") => vec![(day, "*")],
            (false, _) => vec![(day, "*"), ("*", weekday.as_str())],
        };
        let parse = |(day, weekday): (&str, &str)| {
            format!("0 {minute} {hour} {day} {month} {weekday}").replace('?', "*").parse::<jiff_cron::Schedule>()
        };
        let any: Result<Vec<_>, _> = days.into_iter().map(parse).collect();
        let any = any.map_err(|error| format!("{}: {error}", written()))?;
        let calendar = Self { zone, any, is_daily: !hour.starts_with('*') && !is_any(hour) };
        if calendar.next(Time(0)).is_none() {
            return Err(format!("{}: no date matches its day and month", written()));
        }
        Ok(calendar)
    }

    /// Returns the first time after another.
    pub fn next(&self, after: Time) -> Option<Time> {
        // From a fraction of a second, the library may return a time on another day of the week.
        let after = Timestamp::from_second(i64::try_from(after.0 / 1000).ok()?).ok()?;
        let next = self.any.iter().filter_map(|schedule| match self.is_daily {
            true => self.next_of_day(schedule, after),
            false => schedule.after(after.to_zoned(self.zone.clone())).next().map(|next| next.timestamp()),
        });
        u64::try_from(next.min()?.as_millisecond()).ok().map(Time)
    }

    /// Returns the first time after another by the clocks on the wall. Of a time that comes twice, the first one counts; a time
    /// that the clocks skip comes as much later as they skip.
    fn next_of_day(&self, schedule: &jiff_cron::Schedule, after: Timestamp) -> Option<Timestamp> {
        // UTC has no such steps, so it stands for the time on the wall.
        let wall = after.to_zoned(self.zone.clone()).datetime().to_zoned(TimeZone::UTC).ok()?;
        let from = wall.checked_sub(CLOCK_STEP).ok()?;
        let at = |wall: jiff::Zoned| self.zone.to_ambiguous_timestamp(wall.datetime()).compatible().ok();
        schedule.after(from).filter_map(at).find(|time| *time > after)
    }

    /// Returns the last time from `after` on, without that itself, and up to `now`.
    pub fn latest(&self, after: Time, now: Time) -> Option<Time> {
        // Looks back in growing steps, so that a node that was down for a year doesn't count all minutes.
        let mut back = Span::secs(60);
        loop {
            let from = Time(now.0.saturating_sub(back.0)).max(after);
            let mut latest = self.next(from).filter(|time| *time <= now);
            while let Some(next) = latest.and_then(|time| self.next(time)).filter(|time| *time <= now) {
                latest = Some(next);
            }
            if latest.is_some() || from == after {
                return latest;
            }
            back = back.times(8);
        }
    }
}

fn is_any(field: &str) -> bool {
    matches!(field, "*" | "?")
}

/// Returns the names of the days in a field, since the number of a day differs between libraries; `None` if it is invalid.
fn weekdays(field: &str) -> Option<String> {
    if is_any(field) {
        return Some("*".to_owned());
    }
    let number = |text: &str| {
        let named = DAYS.iter().position(|day| day.eq_ignore_ascii_case(text));
        named.or_else(|| text.parse().ok().filter(|number| *number <= 7))
    };
    let mut days = [false; 7];
    for part in field.split(',') {
        let (range, step) =
            part.split_once('/').map_or(Some((part, 1)), |(range, step)| Some((range, step.parse().ok()?)))?;
        let (first, last) = match range.split_once('-') {
            Some((first, last)) => (number(first)?, number(last)?),
            None if is_any(range) => (0, 6),
            // As in cron, a step makes a range of a single day.
            None => (number(range)?, if part.contains('/') { 6 } else { number(range)? }),
        };
        if first > last || step == 0 {
            return None;
        }
        (first..=last).step_by(step).for_each(|day| days[day % 7] = true);
    }
    let names: Vec<_> = DAYS.iter().zip(days).filter_map(|(day, is_on)| is_on.then_some(*day)).collect();
    Some(names.join(","))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn time(text: &str) -> Time {
        let time: Timestamp = text.parse().unwrap();
        Time(u64::try_from(time.as_millisecond()).unwrap())
    }

    #[test]
    fn times_follow_the_rules_of_cron() {
        let next = |times: &str, zone: Option<&str>| {
            Calendar::new(times, zone).unwrap().next(time("2026-03-28T12:00:00Z")).unwrap()
        };
        for (times, zone, expected) in [
            ("30 2 * * *", None, "2026-03-29T02:30:00Z"),
            ("30 3 * * *", Some("Europe/Rome"), "2026-03-29T01:30:00Z"),
            ("*/15 * * * *", None, "2026-03-28T12:15:00Z"),
            // 28 March 2026 is a Saturday.
            ("0 0 * * 0", None, "2026-03-29T00:00:00Z"),
            ("0 0 * * 7", None, "2026-03-29T00:00:00Z"),
            ("0 0 * * 1-5", None, "2026-03-30T00:00:00Z"),
            ("0 0 * * wed", None, "2026-04-01T00:00:00Z"),
            ("0 0 31 * 1", None, "2026-03-30T00:00:00Z"),
            ("0 0 1 1 ?", None, "2027-01-01T00:00:00Z"),
            ("0 0 1 January *", None, "2027-01-01T00:00:00Z"),
            ("@hourly", None, "2026-03-28T13:00:00Z"),
        ] {
            assert_eq!(next(times, zone), time(expected), "{times}");
        }
    }

    #[test]
    fn a_time_of_the_day_comes_once_when_the_clocks_change() {
        let times = |times: &str, from: &str, count: usize| {
            let calendar = Calendar::new(times, Some("Europe/Berlin")).unwrap();
            let next = std::iter::successors(Some(time(from)), |after| calendar.next(*after));
            next.skip(1).take(count).collect::<Vec<_>>()
        };
        let expected = |all: &[&str]| all.iter().map(|text| time(text)).collect::<Vec<_>>();
        // In autumn, half past two comes twice; in spring, never.
        let twice_a_day = ["2026-10-25T00:30:00Z", "2026-10-25T13:30:00Z"];
        assert_eq!(times("30 2,14 * * *", "2026-10-24T23:00:00Z", 2), expected(&twice_a_day));
        let autumn = ["2026-10-24T00:30:00Z", "2026-10-25T00:30:00Z", "2026-10-26T01:30:00Z"];
        assert_eq!(times("30 2 * * *", "2026-10-23T12:00:00Z", 3), expected(&autumn));
        let spring = ["2026-03-28T01:30:00Z", "2026-03-29T01:30:00Z", "2026-03-30T00:30:00Z"];
        assert_eq!(times("30 2 * * *", "2026-03-27T12:00:00Z", 3), expected(&spring));
        // Between the change of the clocks and its run, it is still due.
        assert_eq!(times("30 2 * * *", "2026-03-29T01:10:00Z", 1), expected(&spring[1..2]));
        // A job of each hour runs each hour.
        let hours = ["2026-10-25T00:00:00Z", "2026-10-25T01:00:00Z", "2026-10-25T02:00:00Z"];
        assert_eq!(times("0 * * * *", "2026-10-24T23:30:00Z", 3), expected(&hours));
    }

    #[test]
    fn a_fraction_of_a_second_leads_to_no_other_day() {
        let sundays = Calendar::new("30 2 * * 0", None).unwrap();
        // 30 March 2026 is a Monday.
        assert_eq!(sundays.next(time("2026-03-30T02:29:59.400Z")), Some(time("2026-04-05T02:30:00Z")));
        assert_eq!(sundays.latest(time("2026-03-29T03:00:00Z"), time("2026-03-30T02:37:59.400Z")), None);
    }

    #[test]
    fn invalid_times_are_refused_with_the_cause() {
        for (times, zone, why) in [
            ("30 2 * *", None, "five fields"),
            ("61 2 * * *", None, "invalid schedule"),
            ("0 0 * * 8", None, "day of the week"),
            ("0 0 30 2 *", None, "no date matches"),
            ("@hourly", Some("Rome/Europe"), "time zone 'Rome/Europe'"),
        ] {
            let refused = Calendar::new(times, zone).unwrap_err();
            assert!(refused.contains(why), "{times}: {refused}");
        }
    }

    #[test]
    fn after_a_pause_the_latest_time_counts() {
        let calendar = Calendar::new("30 2 * * *", None).unwrap();
        let latest = |after: &str, now: &str| calendar.latest(time(after), time(now));
        assert_eq!(latest("2026-01-01T00:00:00Z", "2026-03-28T12:00:00Z"), Some(time("2026-03-28T02:30:00Z")));
        assert_eq!(latest("2026-03-28T02:30:00Z", "2026-03-28T12:00:00Z"), None);
        assert_eq!(latest("2026-03-28T02:00:00Z", "2026-03-28T02:30:00Z"), Some(time("2026-03-28T02:30:00Z")));
    }
}
