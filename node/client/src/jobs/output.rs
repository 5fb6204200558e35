//! Passes the output of tasks on, each byte once: first live, and then the rest from the result.

use std::io::{self, Read};

use super::transcript::Transcript;

/// The run whose output was printed last, and how much of it.
#[derive(Default)]
pub(super) struct Printer {
    pub(super) run: Option<u64>,
    /// The bytes of its standard output, and of its standard error.
    pub(super) printed: [u64; 2],

    /// The number of runs so far.
    pub(super) runs: usize,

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
    pub(super) fn print(
        &mut self,
        stream: usize,
        bytes: &[u8],
        mut write: impl FnMut(usize, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let unsent = self.transcripts.as_mut().map(|transcripts| transcripts[stream].advance(bytes)).transpose()?;
        write(stream, unsent.as_deref().unwrap_or(bytes))?;
        self.printed[stream] += bytes.len() as u64;
        Ok(())
    }

    /// Returns a reader of a stream from an offset on that prints the bytes which are new.
    pub(super) const fn along<R: Read, W: FnMut(usize, &[u8]) -> io::Result<()>>(
        &mut self,
        stream: usize,
        offset: u64,
        rest: R,
        write: W,
    ) -> Printing<'_, R, W> {
        Printing { printer: self, stream, rest, write, offset }
    }
}

/// Returns the run and both streams in a response with raw live output; `None` if the task doesn't run.
pub(super) fn parse_live(response: &[u8]) -> Option<(u64, [&[u8]; 2])> {
    let (run, rest) = response.split_first_chunk()?;
    let (length, streams) = rest.split_first_chunk()?;
    let streams = streams.split_at_checked(u64::from_be_bytes(*length).try_into().ok()?)?;
    Some((u64::from_be_bytes(*run), streams.into()))
}

pub(super) struct Printing<'a, R, W> {
    printer: &'a mut Printer,
    stream: usize,
    rest: R,
    write: W,
    offset: u64,
}

impl<R: Read, W: FnMut(usize, &[u8]) -> io::Result<()>> Read for Printing<'_, R, W> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.rest.read(buffer)?;
        let known = usize::try_from(self.printer.printed[self.stream].saturating_sub(self.offset)).unwrap_or(count);
        self.offset += count as u64;
        self.printer.print(self.stream, &buffer[known.min(count)..count], &mut self.write).map(|()| count)
    }
}
