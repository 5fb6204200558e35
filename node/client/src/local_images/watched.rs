//! Reads the output of a program that may hang.

use std::{
    io::{self, ErrorKind, Read},
    os::fd::AsFd,
    time::Duration,
};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// A pipe whose reads all fail once its writer has been silent for too long.
pub(super) struct Watched<P> {
    pipe: P,
    timeout: Duration,
    has_stalled: bool,
}

impl<P> Watched<P> {
    pub(super) const fn new(pipe: P, timeout: Duration) -> Self {
        Self { pipe, timeout, has_stalled: false }
    }

    pub(super) const fn has_stalled(&self) -> bool {
        self.has_stalled
    }
}

impl<P: Read + AsFd> Read for Watched<P> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let timeout = Timespec::try_from(self.timeout).ok();
        let wait = || poll(&mut [PollFd::new(&self.pipe, PollFlags::IN)], timeout.as_ref());
        self.has_stalled = self.has_stalled || rustix::io::retry_on_intr(wait)? == 0;
        if self.has_stalled { Err(ErrorKind::TimedOut.into()) } else { self.pipe.read(buffer) }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn a_silent_writer_fails_the_read() {
        let (pipe, mut writer) = io::pipe().unwrap();
        let mut watched = Watched::new(pipe, Duration::ZERO);
        writer.write_all(b"layer").unwrap();
        let mut read = Vec::new();
        assert_eq!(watched.read_to_end(&mut read).unwrap_err().kind(), ErrorKind::TimedOut);
        assert_eq!(read, b"layer");
        assert!(watched.has_stalled());
    }
}
