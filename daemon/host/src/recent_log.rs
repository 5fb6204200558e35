//! The last lines of the log, for `tombolo debug`. All nodes of a process write to one log, so this is a global.

use std::{
    collections::VecDeque,
    io::{self, Write},
};

use parking_lot::Mutex;

/// Number of lines to keep.
const LINES: usize = 2000;
/// Maximum length of a kept line in bytes.
const MAX_LINE: usize = 2048;

static RECENT: Mutex<VecDeque<String>> = Mutex::new(VecDeque::new());

/// Returns the kept lines, oldest first and without colours.
pub fn lines() -> String {
    let recent = RECENT.lock();
    recent.iter().map(|line| plain(line)).collect()
}

/// Removes the colours that a line has on a terminal.
fn plain(line: &str) -> String {
    let mut parts = line.split("\u{1b}[");
    let start = parts.next().unwrap_or_default().to_owned();
    parts.fold(start, |text, part| text + part.split_once('m').map_or("", |(_, rest)| rest))
}

/// Keeps all lines that it passes on.
#[derive(Debug)]
pub struct Recorder<W>(pub W);

impl<W: Write> Write for Recorder<W> {
    /// Passes on one line of the log.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let written = self.0.write(line);
        // A closed standard error must not end the record.
        let length = *written.as_ref().unwrap_or(&line.len());
        let mut text = String::from_utf8_lossy(&line[..length.min(MAX_LINE)]).into_owned();
        if length > MAX_LINE {
            text.push_str("…\n");
        }
        let mut recent = RECENT.lock();
        if recent.len() >= LINES {
            recent.pop_front();
        }
        recent.push_back(text);
        written
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_have_no_colours() {
        assert_eq!(plain("\u{1b}[2mnow\u{1b}[0m \u{1b}[32m INFO\u{1b}[0m ready\n"), "now  INFO ready\n");
    }

    #[test]
    fn only_the_last_lines_are_kept() {
        let mut log = Recorder(io::sink());
        for number in 0..LINES + 5 {
            log.write_all(format!("line {number}\n").as_bytes()).unwrap();
        }
        log.write_all("é".repeat(MAX_LINE).as_bytes()).unwrap();
        let lines = lines();
        assert!(lines.starts_with("line 6\n"), "{}", &lines[..20]);
        assert!(lines.ends_with("…\n"), "{}", &lines[..20]);
        assert_eq!(lines.lines().count(), LINES);
    }
}
