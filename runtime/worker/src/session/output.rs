//! Passes a session's output to the attached terminal, or else to the job's log.

use std::{
    io::{self, Write},
    net::Shutdown,
    os::unix::net::UnixStream,
};

use anstream::adapter::{StripBytes, strip_str};

use super::{
    Screen,
    frames::{Ending, Frame, MAX_PIECE},
};

/// The most bytes in the log, which counts towards the job's disk limit.
const MAX_LOG: usize = 16 << 20;

#[derive(Default)]
pub(super) struct Output {
    client: Option<UnixStream>,
    pub(super) screen: Screen,
    plain: StripBytes,
    logged: usize,
}

impl Output {
    pub(super) fn write(&mut self, bytes: &[u8], log: &mut impl Write) {
        self.screen.write(bytes);
        if self.send(&Frame::Bytes(bytes.to_vec())) || self.screen.is_alternate() || self.logged > MAX_LOG {
            return;
        }
        let text = self.plain.strip_next(bytes).collect::<Vec<_>>().concat();
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            let _ = match line.strip_suffix(b"\r\n") {
                Some(line) => log.write_all(line).and_then(|()| log.write_all(b"\n")),
                None => log.write_all(line),
            };
        }
        self.logged += text.len();
        if self.logged > MAX_LOG {
            let _ = log.write_all(b"\ntombolo: the log is full: attach to the shell to see its latest output\n");
        }
        let _ = log.flush();
    }

    /// Returns whether a terminal has taken the frame.
    fn send(&mut self, frame: &Frame) -> bool {
        if let Some(client) = self.client.take_if(|client| client.write_all(&frame.encode()).is_err()) {
            let _ = client.shutdown(Shutdown::Both);
        }
        self.client.is_some()
    }

    pub(super) fn is_attached(&mut self) -> bool {
        self.send(&Frame::Position(self.screen.position()))
    }

    /// Gives the output to another terminal, starting with what that has missed since a position.
    pub(super) fn replace(&mut self, client: UnixStream, position: u64, size: Option<(u16, u16)>) {
        self.close(Ending::Replaced);
        self.client = Some(client);
        // A position beyond the end is from the session's run on another machine.
        let since = Some(position).filter(|since| *since <= self.screen.position());
        for piece in self.screen.redraw(since.unwrap_or(0), size).as_bytes().chunks(MAX_PIECE) {
            self.send(&Frame::Bytes(piece.to_vec()));
        }
        self.send(&Frame::Position(self.screen.position()));
    }

    pub(super) fn close(&mut self, ending: Ending) {
        if let Some(mut client) = self.client.take() {
            let _ = client.write_all(&Frame::End(ending).encode());
            let _ = client.shutdown(Shutdown::Both);
        }
    }

    /// Ends the output. A full log still gets the last screen, which may say why the program has ended.
    pub(super) fn finish(&mut self, ending: Ending, log: &mut impl Write) -> io::Result<()> {
        if self.logged > MAX_LOG && !self.is_attached() {
            writeln!(log, "{}", strip_str(&self.screen.redraw(u64::MAX, None)))?;
        }
        self.close(ending);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::{super::frames::Decoder, *};

    #[test]
    fn a_terminal_gets_the_output_that_its_lost_connection_has_swallowed() {
        let mut output = Output::default();
        let (lost, _unread) = UnixStream::pair().unwrap();
        output.replace(lost, 0, None);
        let swallowed = "swallowed\r\n".repeat(50);
        output.write(swallowed.as_bytes(), &mut io::sink());

        let (near, mut far) = UnixStream::pair().unwrap();
        output.replace(near, 0, None);
        output.close(Ending::Exited);
        let mut stream = Vec::new();
        far.read_to_end(&mut stream).unwrap();
        let frames = Decoder::default().push(&stream).unwrap();
        assert!(matches!(&frames[0], Frame::Bytes(bytes) if bytes.starts_with(swallowed.as_bytes())), "{frames:?}");
        assert_eq!(frames[1..], [Frame::Position(550), Frame::End(Ending::Exited)]);
    }

    #[test]
    fn the_log_gets_the_text_that_no_terminal_gets_up_to_a_limit_and_then_the_last_screen() {
        let (mut output, mut log) = (Output::default(), Vec::new());
        let (near, far) = UnixStream::pair().unwrap();
        output.replace(near, 0, None);
        output.write(b"seen\r\n", &mut log);
        drop(far);
        for piece in ["\x1b[1mtoken\x1b[m=abc\r\n", "\x1b[?1049heditor", "\x1b[?1049l"] {
            output.write(piece.as_bytes(), &mut log);
        }
        assert_eq!(log, b"token=abc\n");

        output.logged = MAX_LOG;
        output.write(b"enough\r\n", &mut log);
        output.write(b"error", &mut log);
        assert!(log.ends_with(b"latest output\n"));
        output.finish(Ending::Exited, &mut log).unwrap();
        assert!(log.ends_with(b"error\n"));
    }
}
