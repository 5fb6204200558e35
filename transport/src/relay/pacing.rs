//! Keeps the queue of a relayed connection short.
//!
//! All its streams share one sequence of bytes, and the windows of its two tunnels hold megabytes. Before a slow link, a download
//! would fill them, and requests and pings would wait behind it for many seconds. So the sender marks its data now and then, and
//! the far end confirms each mark. The sender has only as much on its way as the path delivers in a round trip and [`QUEUE`].
//!
//! ```text
//! frame    length: u16, big-endian   marks: u8   confirmed marks: u8   data
//! ```

use std::{
    collections::VecDeque,
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::Instant,
};

/// The time that data may wait in queues. With less, other traffic on the same links would push the connection aside.
const QUEUE: Duration = Duration::from_millis(250);
/// Marks in one window. Each costs all three nodes a packet.
const MARKS: usize = 8;
/// A piece of data below this size is extended, so that tiny frames don't cost more memory than their data.
const SMALL_PIECE: usize = 1024;
/// Bounds of the bytes on their way. The upper one is the largest window of a tunnel.
const LEAST_WINDOW: usize = 64 << 10;
const MOST_WINDOW: usize = 4 << 20;
const HEAD: usize = 4;
/// The longest frame that this node sends: a tunnel takes it in one write.
pub(crate) const MAX_FRAME: usize = 32 << 10;

/// One end of a relayed connection. One task must do both its reading and its writing, as Yamux does.
pub(crate) struct Paced<S> {
    stream: S,
    window: Window,
    /// A frame, and how much of it the stream has taken.
    frame: Vec<u8>,
    written: usize,
    /// The start of an inbound frame's head, and the missing data of the current frame.
    head: Vec<u8>,
    missing: usize,
    /// Data for the reader, and how much of the first piece it has taken.
    pieces: VecDeque<Vec<u8>>,
    taken: usize,
    unread: usize,
    /// Marks that have arrived, and are not confirmed yet.
    arrived: usize,
    has_ended: bool,
}

/// The sender's account.
struct Window {
    size: usize,
    unconfirmed: usize,
    /// The bytes since the last mark.
    unmarked: usize,
    marks: VecDeque<Mark>,
    shortest_trip: Duration,
}

/// A mark that is not confirmed yet.
struct Mark {
    left: Instant,
    /// The bytes since the mark before, and all that were on their way when it left.
    bytes: usize,
    ahead: usize,
}

impl Window {
    const fn new() -> Self {
        Self { size: LEAST_WINDOW, unconfirmed: 0, unmarked: 0, marks: VecDeque::new(), shortest_trip: Duration::MAX }
    }

    const fn room(&self) -> usize {
        self.size.saturating_sub(self.unconfirmed)
    }

    const fn sent(&mut self, bytes: usize) {
        self.unconfirmed += bytes;
        self.unmarked += bytes;
    }

    /// Returns whether a mark is due, and notes it as sent.
    fn take_mark(&mut self) -> bool {
        let is_due = self.unmarked >= self.size / MARKS;
        if is_due {
            let bytes = std::mem::take(&mut self.unmarked);
            self.marks.push_back(Mark { left: places::now(), bytes, ahead: self.unconfirmed });
        }
        is_due
    }

    fn confirm_mark(&mut self) -> io::Result<()> {
        let unknown = || io::Error::new(io::ErrorKind::InvalidData, "the peer confirmed more data than was sent");
        let Mark { left, bytes, ahead } = self.marks.pop_front().ok_or_else(unknown)?;
        self.unconfirmed -= bytes;
        let trip = places::now().duration_since(left).max(Duration::from_micros(1));
        self.shortest_trip = self.shortest_trip.min(trip);
        let size = ahead as f64 * (self.shortest_trip + QUEUE).div_duration_f64(trip);
        // A link may let a short burst through at once, so the window only doubles in a round trip.
        self.size = (size as usize).min(self.size + bytes).clamp(LEAST_WINDOW, MOST_WINDOW);
        Ok(())
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Paced<S> {
    pub(super) const fn new(stream: S) -> Self {
        Self {
            stream,
            window: Window::new(),
            frame: Vec::new(),
            written: 0,
            head: Vec::new(),
            missing: 0,
            pieces: VecDeque::new(),
            taken: 0,
            unread: 0,
            arrived: 0,
            has_ended: false,
        }
    }

    /// Sends the current frame, and the marks and confirmations that are due.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            if self.written == self.frame.len() {
                (self.frame, self.written) = (Vec::new(), 0);
                let is_marked = self.window.take_mark();
                let confirmed = u8::try_from(self.arrived).unwrap_or(u8::MAX);
                if !is_marked && confirmed == 0 {
                    return Poll::Ready(Ok(()));
                }
                self.arrived -= usize::from(confirmed);
                self.frame = vec![0, 0, is_marked.into(), confirmed];
            }
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.frame[self.written..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.written += written,
            }
        }
    }

    /// Takes data of the writer, as far as the window allows.
    fn poll_take(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        // Yamux doesn't read while it has a reply to write, so the writer has to fetch the confirmations itself.
        while self.has_ended || self.poll_send(cx)?.is_pending() || self.window.room() == 0 {
            if self.has_ended {
                return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
            }
            if self.unread >= 2 * MOST_WINDOW {
                // The reader's next call makes room, and reads the confirmations.
                return Poll::Pending;
            }
            let unread = self.unread;
            ready!(self.poll_receive(cx))?;
            if unread == 0 && self.unread > 0 {
                // The reader may wait for it.
                cx.waker().wake_by_ref();
            }
        }
        let length = data.len().min(self.window.room()).min(MAX_FRAME - HEAD);
        self.frame = [&(length as u16).to_be_bytes(), &[0, 0], &data[..length]].concat();
        self.window.sent(length);
        let _ = self.poll_send(cx)?;
        Poll::Ready(Ok(length))
    }

    /// Reads once from the stream, and confirms what has arrived.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut bytes = [const { std::mem::MaybeUninit::uninit() }; MAX_FRAME];
        let mut buf = ReadBuf::uninit(&mut bytes);
        ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buf))?;
        let mut rest = buf.filled();
        self.has_ended = rest.is_empty();
        let mut piece = Vec::new();
        while !rest.is_empty() {
            let wanted = if self.missing > 0 { self.missing } else { HEAD - self.head.len() };
            let part;
            (part, rest) = rest.split_at(wanted.min(rest.len()));
            if self.missing > 0 {
                self.missing -= part.len();
                piece.extend_from_slice(part);
                continue;
            }
            self.head.extend_from_slice(part);
            if let [l0, l1, marks, confirmed] = self.head[..] {
                self.head.clear();
                self.missing = u16::from_be_bytes([l0, l1]).into();
                self.arrived += usize::from(marks);
                (0..confirmed).try_for_each(|_| self.window.confirm_mark())?;
            }
        }
        self.unread += piece.len();
        match self.pieces.back_mut() {
            Some(last) if last.len() < SMALL_PIECE => last.append(&mut piece),
            _ if piece.is_empty() => {}
            _ => self.pieces.push_back(piece),
        }
        // After a failure, the reader still gets the last data.
        let _ = self.poll_send(cx);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Paced<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let room = this.window.room();
        let _ = this.poll_send(cx);
        let mut received = Poll::Ready(());
        while this.unread == 0 && !this.has_ended && received.is_ready() {
            received = this.poll_receive(cx)?;
        }
        if room == 0 && this.window.room() > 0 {
            // The writer may wait for the confirmation that was just read.
            cx.waker().wake_by_ref();
        }
        if let Some(piece) = this.pieces.front() {
            let bytes = (piece.len() - this.taken).min(buf.remaining());
            buf.put_slice(&piece[this.taken..][..bytes]);
            (this.taken, this.unread) = (this.taken + bytes, this.unread - bytes);
            if this.taken == piece.len() {
                this.pieces.pop_front();
                this.taken = 0;
            }
        }
        received.map(Ok)
    }
}

/// Only reading reports that the connection has ended. Yamux would log a warning whenever both ends close at once, as they do after
/// an introduction.
impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Paced<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let written = ready!(self.poll_take(cx, data));
        Poll::Ready(Ok(written.unwrap_or_else(|_| {
            // Nothing may follow the lost data.
            self.has_ended = true;
            cx.waker().wake_by_ref();
            data.len()
        })))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let _ = ready!(self.poll_send(cx));
        Pin::new(&mut self.stream).poll_flush(cx).map(|_| Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let _ = ready!(self.poll_send(cx));
        Pin::new(&mut self.stream).poll_shutdown(cx).map(|_| Ok(()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    };

    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _, duplex},
        time::sleep,
    };

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_path_stays_busy_with_a_short_queue() {
        const UNIT: usize = 16 << 10;
        const PER_SECOND: usize = 100 * UNIT;
        let (near, far) = duplex(64 << 20);
        let mut near = Paced::new(near);
        let mut far = Paced::new(far);
        let sent = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&sent);
        tokio::spawn(async move {
            while let Ok(bytes) = near.write(&[7; UNIT]).await {
                counter.fetch_add(bytes, Ordering::Relaxed);
            }
        });
        for read in 1..1000 {
            far.read_exact(&mut [0; UNIT]).await.unwrap();
            // In virtual time.
            sleep(Duration::from_millis(10)).await;
            let queued = sent.load(Ordering::Relaxed) - read * UNIT;
            assert!(queued < PER_SECOND / 2, "{queued} after {read}");
            assert!(read < 100 || queued > PER_SECOND / 8, "{queued} after {read}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn both_ends_can_write_before_they_read() {
        let data: Vec<u8> = (0..1 << 20).map(|number: u32| (number % 251) as u8).collect();
        let exchange = async |stream| {
            let mut stream = Paced::new(stream);
            let mut read = vec![0; data.len()];
            stream.write_all(&data).await.unwrap();
            let (mut reader, mut writer) = tokio::io::split(stream);
            tokio::try_join!(reader.read_exact(&mut read), writer.flush()).unwrap();
            assert!(read == data);
            (reader, writer)
        };
        // An odd size splits the heads of frames.
        let (near, far) = duplex(1021);
        let both = async { tokio::join!(exchange(near), exchange(far)) };
        Box::pin(tokio::time::timeout(Duration::from_secs(60), both)).await.unwrap();
    }

    #[tokio::test]
    async fn only_reading_reports_the_end() {
        let mut near = Paced::new(duplex(64).0);
        near.write_all(&vec![7; 2 * LEAST_WINDOW]).await.unwrap();
        near.shutdown().await.unwrap();
        assert_eq!(near.read(&mut [0]).await.unwrap(), 0);
    }

    #[tokio::test]
    async fn a_false_confirmation_ends_the_connection() {
        let (near, mut far) = duplex(64);
        far.write_all(&[0, 0, 0, 1]).await.unwrap();
        assert_eq!(Paced::new(near).read_u8().await.unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}
