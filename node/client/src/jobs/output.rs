//! Prints the output of tasks, each byte once: first live, and then the rest from the result.

use std::io::{self, IsTerminal as _, Read, Write as _};

use super::{screen::Filter, transcript::Transcript};

/// The run whose output was printed last, and how much of it.
#[derive(Default)]
pub(super) struct Printer {
    pub(super) run: Option<u64>,
    /// The bytes of its standard output, and of its standard error.
    pub(super) printed: [u64; 2],
    filters: [Filter; 2],
    /// The number of runs so far.
    pub(super) runs: usize,
    /// The bytes written to each stream, for all runs together.
    pub(super) sent: [u64; 2],
    /// `None` unless all runs belong to the same task.
    pub(super) transcripts: Option<[Transcript; 2]>,
}

impl Printer {
    pub(super) fn for_one_task() -> Self {
        Self { transcripts: Some(Default::default()), ..Self::default() }
    }

    /// Goes on with the output of a run.
    pub(super) fn begin(&mut self, run: u64) {
        if self.run.replace(run) != Some(run) {
            self.printed = [0, 0];
            self.runs += 1;
            self.transcripts.iter_mut().flatten().for_each(Transcript::begin_run);
        }
    }

    /// Prints new bytes of a stream.
    pub(super) fn print(&mut self, stream: usize, bytes: &[u8]) -> io::Result<()> {
        let is_terminal = if stream == 0 { io::stdout().is_terminal() } else { io::stderr().is_terminal() };
        let unsent = self.transcripts.as_mut().map(|transcripts| transcripts[stream].advance(bytes)).transpose()?;
        let unsent = unsent.as_deref().unwrap_or(bytes);
        let shown = if is_terminal { &self.filters[stream].apply(unsent) } else { unsent };
        if stream == 0 {
            io::stdout().write_all(shown).and_then(|()| io::stdout().flush())?;
        } else {
            // There is no other place to report a failure.
            let _ = io::stderr().write_all(shown);
        }
        self.sent[stream] += shown.len() as u64;
        self.printed[stream] += bytes.len() as u64;
        Ok(())
    }

    /// Returns a reader of a whole stream that prints the bytes which are new.
    pub(super) const fn along<R: Read>(&mut self, stream: usize, whole: R) -> Printing<'_, R> {
        Printing { printer: self, stream, whole, offset: 0 }
    }
}

pub(super) struct Printing<'a, R> {
    printer: &'a mut Printer,
    stream: usize,
    whole: R,
    offset: u64,
}

impl<R: Read> Read for Printing<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.whole.read(buffer)?;
        let known = usize::try_from(self.printer.printed[self.stream].saturating_sub(self.offset)).unwrap_or(count);
        self.offset += count as u64;
        self.printer.print(self.stream, &buffer[known.min(count)..count]).map(|()| count)
    }
}
