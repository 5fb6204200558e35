//! Finds the place in a container's log at which an earlier reading has ended.
//!
//! Engines have no cursor, and drop old entries, so only timestamps identify a place. Several entries can have the same one: the
//! parts of a long line do, and older versions of Podman report whole seconds.

use bollard::container::LogOutput;
use driver::logs::LogStream;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Nanoseconds since 1970.
type Nanos = i128;

/// How far standard output and standard error have been read. Timestamps are only in order within each of them.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct LogPosition([Mark; 2]);

/// How far one stream has been read.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Mark {
    last: EntryId,
    /// The greatest timestamp so far, which is that of the last entry unless the clock was set back.
    latest: Option<Nanos>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct EntryId {
    time: Option<Nanos>,
    /// Its number among consecutive entries with this time.
    number: u64,
}

/// One pass through a log, from its beginning.
pub(crate) struct Reading {
    known: LogPosition,
    previous: [EntryId; 2],
}

impl Reading {
    pub(crate) fn after(known: LogPosition) -> Self {
        Self { known, previous: Default::default() }
    }

    pub(crate) const fn position(&self) -> LogPosition {
        self.known
    }

    /// Takes the next entry, and returns its text without the timestamp, unless it has been read before.
    pub(super) fn new_text<'a>(&mut self, entry: &'a LogOutput) -> Option<(LogStream, &'a [u8])> {
        let (index, stream) = match entry {
            LogOutput::StdOut { .. } | LogOutput::Console { .. } => (0, LogStream::Stdout),
            LogOutput::StdErr { .. } => (1, LogStream::Stderr),
            LogOutput::StdIn { .. } => return None,
        };
        let (time, text) = split_time(entry.as_ref()).unzip();
        let known = &mut self.known.0[index];
        let previous = self.previous[index];
        let id = EntryId { time, number: if time == previous.time { previous.number + 1 } else { 1 } };
        self.previous[index] = id;
        // The engine may have dropped the last known entry.
        (previous == known.last || time > known.latest).then(|| {
            *known = Mark { last: id, latest: known.latest.max(time) };
            (stream, text.unwrap_or(entry.as_ref()))
        })
    }
}

/// Returns the time at the start of an entry, and the rest.
fn split_time(entry: &[u8]) -> Option<(Nanos, &[u8])> {
    let mut parts = entry.splitn(2, |byte| *byte == b' ');
    let time: Timestamp = str::from_utf8(parts.next()?).ok()?.parse().ok()?;
    Some((time.as_nanosecond(), parts.next()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads each log in turn. An entry is a second and a letter, and capital letters are on standard error.
    fn copied(logs: &[&str]) -> String {
        let mut position = LogPosition::default();
        let mut copied = Vec::new();
        for log in logs {
            let mut reading = Reading::after(position);
            for (second, text) in log.split(' ').map(|entry| entry.split_at(1)) {
                let message = format!("2026-01-02T03:04:0{second}Z {text}").into();
                let is_error = text.contains(char::is_uppercase);
                let entry = if is_error { LogOutput::StdErr { message } } else { LogOutput::StdOut { message } };
                copied.extend(reading.new_text(&entry).into_iter().flat_map(|(_, text)| text));
            }
            position = reading.position();
        }
        String::from_utf8_lossy(&copied).into_owned()
    }

    #[test]
    fn entries_with_the_same_timestamp_are_counted() {
        assert_eq!(copied(&["1a 2b 2c", "1a 2b", "1a 2b 2c 2d 3e"]), "abcde");
    }

    #[test]
    fn older_entry_of_the_other_stream_is_new() {
        assert_eq!(copied(&["1A 3b", "1A 3b 2C"]), "AbC");
    }

    #[test]
    fn log_may_have_lost_its_oldest_entries() {
        assert_eq!(copied(&["1a 2b", "2b 3c", "5e"]), "abce");
    }

    #[test]
    fn clock_may_be_set_back() {
        assert_eq!(copied(&["5a 1b", "5a 1b 2c 6d"]), "abcd");
        assert_eq!(copied(&["5a 1b", "1b 2c"]), "abc");
    }
}
