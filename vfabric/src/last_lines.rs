//! The log of an ended workload: how much of it is kept, and how it is read piece by piece.

use rear_proto::{
    limits::{LOG_BYTES, LOG_LINES},
    workload::LogLine,
};

/// The part of a log to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Part {
    lines: usize,
    /// Bytes of text.
    bytes: usize,
}

impl Part {
    /// The end of the log, which a provider keeps for a borrower that asks after a restart. It is more than one screen
    /// and enough for a stack trace, but so little that thousands of ended workloads fit in memory.
    pub(crate) const END: Self = Self { lines: 100, bytes: 16 << 10 };
    /// All lines that the provider's runtime still has, for the borrower.
    pub(crate) const ALL: Self = Self { lines: LOG_LINES, bytes: LOG_BYTES };

    /// Returns as many of the last `lines` as belong to this part.
    pub(crate) fn of(self, mut lines: Vec<LogLine>) -> Vec<LogLine> {
        LogLine::keep_last(&mut lines, self.lines, self.bytes);
        lines
    }
}

/// Limit for the requests per log: enough to get all of it, however long or short its lines are.
const MAX_REQUESTS: u32 = 128;

/// The last lines of a workload's log, as far as they have been read.
#[derive(Debug, Default)]
pub(crate) enum LogTail {
    /// The workload has not ended and may print more.
    #[default]
    Open,
    /// The workload has ended; its last lines are being read.
    Reading(TailReader),
    /// The workload has ended; these are its last lines.
    Read(Vec<LogLine>),
}

impl LogTail {
    /// Returns whether the workload has ended.
    pub(crate) const fn is_closed(&self) -> bool {
        match self {
            Self::Open => false,
            Self::Reading(_) | Self::Read(_) => true,
        }
    }

    /// Returns the last lines, as far as they have been read.
    pub(crate) fn lines(&self) -> &[LogLine] {
        match self {
            Self::Open => &[],
            Self::Reading(reading) => &reading.lines,
            Self::Read(lines) => lines,
        }
    }
}

/// Reads the last lines: the first request finds the end of the log, the next ones the lines before it.
#[derive(Debug)]
pub(crate) struct TailReader {
    part: Part,
    /// The next line to read, and the end of the log; `None` until the end is known.
    range: Option<(u64, u64)>,
    lines: Vec<LogLine>,
    requests: u32,
}

impl TailReader {
    pub(crate) const fn new(part: Part) -> Self {
        Self { part, range: None, lines: Vec::new(), requests: 0 }
    }

    /// Returns the number of the first line to request.
    pub(crate) fn from(&self) -> u64 {
        match self.range {
            Some((from, _)) => from,
            // Find the end of the log. No line has the greatest number, so the response has no lines, but it has the
            // number of the next line.
            None => u64::MAX,
        }
    }

    /// Handles a response; returns whether to send another request.
    pub(crate) fn take(&mut self, lines: Vec<LogLine>, next: u64) -> bool {
        self.requests += 1;
        let Some((from, end)) = self.range else {
            self.range = Some((next.saturating_sub(self.part.lines as u64), next));
            return next > 0;
        };

        let made_no_progress = lines.is_empty() || next <= from;
        let is_last = made_no_progress || next >= end || self.requests >= MAX_REQUESTS;
        self.lines.extend(lines);
        LogLine::keep_last(&mut self.lines, self.part.lines, self.part.bytes);
        self.range = Some((next, end));
        !is_last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a log with lines of these lengths, `piece` lines at a time.
    fn read(part: Part, lengths: &[usize], piece: usize) -> Vec<LogLine> {
        let line =
            |(seq, length): (usize, &usize)| LogLine { seq: seq as u64, stderr: false, text: "ä".repeat(*length) };
        let log: Vec<_> = lengths.iter().enumerate().map(line).collect();
        let mut reading = TailReader::new(part);
        loop {
            let from = usize::try_from(reading.from()).unwrap_or(usize::MAX).min(log.len());
            let lines = log[from..(from + piece).min(log.len())].to_vec();
            let next = (from + lines.len()) as u64;
            if !reading.take(lines, next) {
                return reading.lines;
            }
        }
    }

    #[test]
    fn the_last_lines_are_read_within_both_limits() {
        let numbers = |lines: &[LogLine]| (lines.first().map(|line| line.seq), lines.len());
        assert_eq!(numbers(&read(Part::END, &[], 10)), (None, 0));
        assert_eq!(numbers(&read(Part::END, &[1, 1, 1], 10)), (Some(0), 3));
        assert_eq!(numbers(&read(Part::END, &[1; 250], 30)), (Some(150), 100));
        assert_eq!(
            numbers(&read(Part::END, &[2000; 50], 7)),
            (Some(46), 4),
            "16 KiB must hold four lines of 4000 bytes"
        );
        let long = read(Part::END, &[1, 100_000], 1);
        assert_eq!((numbers(&long), long[0].text.len()), ((Some(1), 1), Part::END.bytes));
    }

    #[test]
    fn whole_log_is_read_if_it_fits() {
        assert_eq!(read(Part::ALL, &[2; LOG_LINES], rear_proto::limits::MAX_LINES).len(), LOG_LINES);
        assert_eq!(read(Part::ALL, &[10_000; 100], 10).len(), 52, "1 MiB must hold 52 lines of 20000 bytes");
    }

    #[test]
    fn endless_log_is_read_a_limited_number_of_times() {
        let mut reading = TailReader::new(Part::END);
        let line = LogLine { seq: 0, stderr: false, text: String::new() };
        let requests = (0..).find(|_| {
            let next = reading.from().saturating_add(1).min(u64::MAX - 1);
            !reading.take(vec![line.clone()], next)
        });
        assert!(requests.is_some_and(|count| count <= MAX_REQUESTS as usize), "{requests:?}");
    }
}
