//! Merges the runs of one task into a stream that can't be rewound: a later run doesn't repeat what is already there.

use std::io::{self, Write as _};

use worker::archive::Hashing;

/// The most bytes kept in memory for comparison. Beyond them, runs are assumed to agree until their digests are checked.
const MAX_KEPT: usize = 64 << 20;

/// One stream of a task.
pub(super) struct Transcript {
    /// The start of the output that the next run is expected to repeat.
    head: Vec<u8>,
    /// The length of that output.
    length: u64,
    /// The number of bytes that the current run has produced.
    offset: u64,
    is_in_line: bool,
    /// The digest of the current run; `None` if nothing was sent before it, so that it is `sent`.
    run: Option<Hashing<io::Sink>>,
    sent: Hashing<io::Sink>,
}

impl Default for Transcript {
    fn default() -> Self {
        Self { head: Vec::new(), length: 0, offset: 0, is_in_line: false, run: None, sent: Hashing::new(io::sink()) }
    }
}

impl Transcript {
    pub(super) fn begin_run(&mut self) {
        self.offset = 0;
        self.run = (self.sent.size() > 0).then(|| Hashing::new(io::sink()));
    }

    /// Lets the next run be sent in full.
    pub(super) fn forget(&mut self) {
        self.head.clear();
        self.length = 0;
        self.offset = 0;
    }

    /// Takes the next bytes of the run, and returns those to send. A run that differs is sent from the line where it does.
    pub(super) fn advance(&mut self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        let start = usize::try_from(self.offset).unwrap_or(usize::MAX).min(self.head.len());
        let mut unsent = Vec::new();
        if let Some(same) = self.head[start..].iter().zip(bytes).position(|(old, new)| old != new) {
            self.head.truncate(start + same);
            self.length = self.head.len() as u64;
            unsent.extend(self.is_in_line.then_some(b'\n'));
            unsent.extend(self.head.rsplit(|byte| *byte == b'\n').next().unwrap_or_default());
        }
        let known = usize::try_from(self.length - self.offset).unwrap_or(usize::MAX);
        let new = bytes.get(known..).unwrap_or_default();
        unsent.extend(new);
        self.head.extend(&new[..new.len().min(MAX_KEPT - self.head.len())]);
        self.length += new.len() as u64;
        self.offset += bytes.len() as u64;
        self.is_in_line = unsent.last().map_or(self.is_in_line, |byte| *byte != b'\n');
        if let Some(run) = &mut self.run {
            run.write_all(bytes)?;
        }
        self.sent.write_all(&unsent)?;
        Ok(unsent)
    }

    /// Returns whether all that was sent equals the output of the last run.
    pub(super) fn finish(self) -> io::Result<bool> {
        let Some(run) = self.run else { return Ok(true) };
        Ok(run.finish()? == self.sent.finish()?)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn later_runs_only_add_what_is_new_wherever_they_are_split() {
        for (runs, expected, is_exact) in [
            (&["1\n2", "1", "1\n22\n3\n"][..], "1\n22\n3\n", true),
            (&["1\nat 10", "1\nat 11\n", "1\nat 11\n2\n"], "1\nat 10\nat 11\n2\n", false),
            (&["1\n2\n", "1\n"], "1\n2\n", false),
            (&["1\n", ""], "1\n", false),
        ] {
            for size in 1..12 {
                let mut transcript = super::Transcript::default();
                let mut sent = Vec::new();
                for run in runs {
                    transcript.begin_run();
                    sent.extend(run.as_bytes().chunks(size).flat_map(|part| transcript.advance(part).unwrap()));
                }
                assert_eq!((&sent[..], transcript.finish().unwrap()), (expected.as_bytes(), is_exact));
            }
        }
    }
}
