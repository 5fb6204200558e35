//! Output of a workload: stored as lines in a bounded ring, readable by sequence number, with live updates.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use rear_proto::limits::{LOG_LINES, MAX_LINES};
use tokio::sync::watch;

/// Longest line; longer ones are split, so that one line never fills a message.
pub const MAX_LINE: usize = 16 * 1024;
/// Largest chunk: a fraction of the largest frame that peers accept.
const MAX_CHUNK: usize = 256 * 1024;
/// Size of a line in a chunk, besides its text.
const LINE_OVERHEAD: usize = 48;

/// Source of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogStream {
    /// Standard output of the workload.
    Stdout,
    /// Standard error of the workload.
    Stderr,
    /// Messages of the driver about the workload: why a request failed, or why it ended.
    Driver,
}

/// A line without its line break.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine {
    /// Sequence number in the workload's log, from 0, without gaps.
    pub seq: u64,
    /// Source of the line.
    pub stream: LogStream,
    /// Text; invalid UTF-8 is replaced.
    pub text: String,
    /// Time of the line's end in milliseconds, if the driver was given a clock.
    pub at_ms: Option<u64>,
}

/// Consecutive lines of a log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LogChunk {
    /// Lines from the requested number on; empty if there are none yet. The first one may be later than requested,
    /// since the ring drops old lines.
    pub lines: Vec<LogLine>,
    /// Sequence number to request next.
    pub next: u64,
}

/// Returns the time in milliseconds since the epoch.
pub type Clock = Arc<dyn Fn() -> u64 + Send + Sync>;

/// Log of one workload.
pub struct Logs {
    ring: Mutex<Ring>,
    limit: usize,
    clock: Option<Clock>,
    next_line: watch::Sender<u64>,
}

/// The stored lines. Their texts share one buffer, since a string for each would take many times the size of a short line.
#[derive(Default)]
struct Ring {
    text: VecDeque<u8>,
    lines: VecDeque<StoredLine>,
    /// The position of the first byte of `text` in the whole output. Positions wrap around.
    start: u32,
    next: u64,
}

#[derive(Clone, Copy)]
struct StoredLine {
    /// Its position in the whole output.
    start: u32,
    stream: LogStream,
    /// Zero without a clock.
    at_ms: u64,
}

impl Ring {
    fn oldest(&self) -> u64 {
        self.next - self.lines.len() as u64
    }

    /// Returns where the line at an index has its text.
    fn range(&self, index: usize) -> Range<usize> {
        let start = |index| match self.lines.get(index) {
            Some(StoredLine { start, .. }) => start.wrapping_sub(self.start) as usize,
            None => self.text.len(),
        };
        start(index)..start(index + 1)
    }

    /// Returns how many of the lines at these indexes fit one chunk.
    fn fitting(&self, indexes: impl Iterator<Item = usize>) -> usize {
        let sizes = indexes.take(MAX_LINES).scan(0, |bytes, index| {
            *bytes += self.range(index).len() + LINE_OVERHEAD;
            Some(*bytes)
        });
        sizes.take_while(|bytes| *bytes <= MAX_CHUNK).count()
    }

    fn line(&self, index: usize) -> LogLine {
        let StoredLine { stream, at_ms, .. } = self.lines[index];
        let text = String::from_utf8_lossy_owned(self.text.range(self.range(index)).copied().collect());
        LogLine { seq: self.oldest() + index as u64, stream, text, at_ms: Some(at_ms).filter(|at| *at > 0) }
    }

    fn push(&mut self, stream: LogStream, text: &str, at_ms: u64, limit: usize) {
        self.lines.push_back(StoredLine { start: self.start.wrapping_add(self.text.len() as u32), stream, at_ms });
        self.text.extend(text.as_bytes());
        self.next += 1;
        while self.text.len() + self.lines.len() > limit || self.lines.len() > LOG_LINES {
            let oldest = self.range(0);
            self.start = self.start.wrapping_add(oldest.end as u32);
            self.text.drain(oldest);
            self.lines.pop_front();
        }
    }
}

impl Logs {
    /// Creates a log that stores the last lines within `limit` bytes, including their line breaks.
    pub fn new(limit: usize, clock: Option<Clock>) -> Self {
        Self { ring: Mutex::default(), limit, clock, next_line: watch::Sender::new(0) }
    }

    /// Begins the log with the lines of an earlier run.
    #[must_use]
    pub fn after(self, earlier: &[rear_proto::workload::LogLine]) -> Self {
        for line in earlier {
            self.push(if line.stderr { LogStream::Stderr } else { LogStream::Stdout }, line.text.as_bytes());
        }
        self
    }

    /// Appends one line that is within the length limit.
    fn push(&self, stream: LogStream, bytes: &[u8]) {
        let at_ms = self.clock.as_ref().map_or(0, |clock| clock());
        let next = {
            let mut ring = self.ring.lock();
            ring.push(stream, &String::from_utf8_lossy(bytes), at_ms, self.limit);
            ring.next
        };
        self.next_line.send_modify(|next_line| *next_line = next.max(*next_line));
    }

    /// Appends a message of the driver.
    pub fn note(&self, text: &str) {
        text.as_bytes().chunks(MAX_LINE).for_each(|piece| self.push(LogStream::Driver, piece));
    }

    /// Appends a message about a lasting condition, unless the log still has it.
    pub fn note_once(&self, text: &str) {
        let is_noted = {
            let ring = self.ring.lock();
            (0..ring.lines.len()).any(|index| ring.text.range(ring.range(index)).eq(text.as_bytes()))
        };
        if !is_noted {
            self.note(text);
        }
    }

    /// Returns the stored lines from a sequence number on, as many as fit one chunk.
    pub fn read(&self, from: u64) -> LogChunk {
        let ring = self.ring.lock();
        let from = from.clamp(ring.oldest(), ring.next);
        let first = (from - ring.oldest()) as usize;
        let count = ring.fitting(first..ring.lines.len());
        LogChunk { lines: (first..first + count).map(|index| ring.line(index)).collect(), next: from + count as u64 }
    }

    /// Returns the last lines, as many as fit one chunk.
    pub fn tail(&self) -> Vec<LogLine> {
        let ring = self.ring.lock();
        let end = ring.lines.len();
        (end - ring.fitting((0..end).rev())..end).map(|index| ring.line(index)).collect()
    }

    /// Returns a channel with the sequence number of the next line.
    pub fn follow(&self) -> watch::Receiver<u64> {
        self.next_line.subscribe()
    }
}

/// Splits the output of one instance to one stream into lines, so that lines of different instances don't mix. Dropping
/// it ends an incomplete last line.
pub struct Lines {
    logs: Arc<Logs>,
    stream: LogStream,
    partial: Vec<u8>,
    /// The bytes at the start of `partial` that begin every line.
    prefix: usize,
}

impl Lines {
    /// Starts with an empty line.
    pub fn new(logs: Arc<Logs>, stream: LogStream) -> Self {
        Self::with_prefix(logs, stream, "")
    }

    /// Starts every line with a short text.
    pub fn with_prefix(logs: Arc<Logs>, stream: LogStream, prefix: &str) -> Self {
        Self { logs, stream, partial: prefix.into(), prefix: prefix.len() }
    }

    /// Appends output, which may end anywhere in a line.
    pub fn write(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let left = MAX_LINE - self.partial.len();
            let window = &bytes[..bytes.len().min(left + 1)];
            match window.iter().position(|byte| *byte == b'\n') {
                Some(end) => {
                    self.partial.extend_from_slice(&bytes[..end]);
                    self.flush();
                    bytes = &bytes[end + 1..];
                }
                None if window.len() > left => {
                    self.partial.extend_from_slice(&bytes[..left]);
                    self.flush();
                    bytes = &bytes[left..];
                }
                None => {
                    self.partial.extend_from_slice(bytes);
                    return;
                }
            }
        }
    }

    fn flush(&mut self) {
        let text = self.partial.strip_suffix(b"\r").unwrap_or(&self.partial);
        self.logs.push(self.stream, text);
        self.partial.truncate(self.prefix);
    }
}

impl Drop for Lines {
    fn drop(&mut self) {
        if self.partial.len() > self.prefix {
            self.flush();
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn lines(limit: usize) -> (Arc<Logs>, Lines) {
        let logs = Arc::new(Logs::new(limit, None));
        (Arc::clone(&logs), Lines::new(logs, LogStream::Stdout))
    }

    fn texts(logs: &Logs) -> Vec<String> {
        logs.read(0).lines.into_iter().map(|line| line.text).collect()
    }

    #[test]
    fn bytes_become_the_same_lines_in_any_pieces() {
        let (logs, mut out) = lines(1 << 20);
        for piece in ["a", "b\nc", "\r\n\n", "d"] {
            out.write(piece.as_bytes());
        }
        assert_eq!(texts(&logs), ["ab", "c", ""]);
        drop(out);
        assert_eq!(texts(&logs), ["ab", "c", "", "d"]);
    }

    #[test]
    fn a_long_line_is_cut_and_none_of_it_lost() {
        let (logs, mut out) = lines(1 << 20);
        out.write("x".repeat(MAX_LINE * 2).as_bytes());
        out.write(b"\n");
        out.write(&[0xff, b'y', b'\n']);
        assert_eq!(texts(&logs), ["x".repeat(MAX_LINE), "x".repeat(MAX_LINE), "\u{fffd}y".into()]);
    }

    #[test]
    fn each_part_of_a_long_line_has_the_prefix() {
        let logs = Arc::new(Logs::new(1 << 20, None));
        Lines::with_prefix(Arc::clone(&logs), LogStream::Stdout, "db:")
            .write(format!("{}\n\n", "x".repeat(MAX_LINE)).as_bytes());
        assert_eq!(texts(&logs), [&format!("db:{}", "x".repeat(MAX_LINE - 3)), "db:xxx", "db:"]);
    }

    #[test]
    fn the_ring_keeps_the_last_lines_with_their_numbers() {
        let (logs, mut out) = lines(3 * "a\n".len());
        for line in ["a\n", "b\n", "c\n", "d\n", "e\n"] {
            out.write(line.as_bytes());
        }
        let chunk = logs.read(0);
        assert_eq!(chunk.lines.iter().map(|line| line.seq).collect::<Vec<_>>(), [2, 3, 4]);
        assert_eq!(chunk.next, 5);
        assert_eq!(logs.read(5), LogChunk { lines: vec![], next: 5 });
        assert_eq!(logs.read(99).next, 5);
    }

    #[test]
    fn a_long_log_is_read_in_chunks_without_gaps() {
        let (logs, mut out) = lines(1 << 20);
        for _ in 0..60 {
            out.write(format!("{}\n", "x".repeat(10_000)).as_bytes());
        }
        let mut from = 0;
        let mut seen = vec![];
        let mut chunks = 0;
        loop {
            let chunk = logs.read(from);
            if chunk.lines.is_empty() {
                break;
            }
            seen.extend(chunk.lines.iter().map(|line| line.seq));
            from = chunk.next;
            chunks += 1;
        }
        assert_eq!(seen, (0..60).collect::<Vec<_>>());
        assert!(chunks > 1);
    }

    #[test]
    fn short_lines_only_count_with_their_bytes() {
        let output: String = (1..=150_000).map(|number| format!("{number}\n")).collect();
        let (logs, mut out) = lines(output.len());
        out.write(output.as_bytes());
        assert_eq!(texts(&logs)[0], "1");
        out.write(&[b'\n'; LOG_LINES]);
        assert_eq!(logs.read(0).lines[0].seq, 150_000);
    }

    #[test]
    fn a_chunk_of_short_lines_fits_into_a_message() {
        let (logs, mut out) = lines(1 << 20);
        out.write(&[b'\n'; MAX_LINES + 1]);
        assert_eq!([logs.read(0).lines.len(), logs.tail().len()], [MAX_LINES; 2]);
    }

    #[tokio::test]
    async fn a_follower_is_notified_of_each_line_and_of_the_end() {
        let (logs, mut out) = lines(1 << 20);
        let mut next_line = logs.follow();
        out.write(b"a\n");
        next_line.changed().await.unwrap();
        assert_eq!(*next_line.borrow_and_update(), 1);
        drop((out, logs));
        assert!(next_line.changed().await.is_err());
    }
}
