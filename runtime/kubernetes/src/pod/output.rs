//! Copies the output of a pod's containers to the log of the workload.

use std::sync::Arc;
use std::time::Duration;

use driver::logs::{Lines, LogStream, Logs};
use futures::AsyncBufReadExt as _;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use kube::api::LogParams;
use tokio::sync::watch;
use tokio::time::timeout;

use super::status;

/// Pause before a stream that the server has closed is opened again.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// Longest time at the start of a line.
const MAX_STAMP: usize = 64;

/// Copies the output of one container until the pod is gone, or has finished and all its lines are here. API servers close the
/// stream from time to time, and don't tell standard output from errors.
pub(crate) async fn copy(
    pods: Api<Pod>,
    name: String,
    container: String,
    mut pod: watch::Receiver<Option<Arc<Pod>>>,
    logs: Arc<Logs>,
) {
    let mut output = Lines::new(logs, LogStream::Stdout);
    let mut stamped = Stamped::default();
    loop {
        // A stream that was opened earlier may end before the container's last lines.
        let is_last = pod.borrow_and_update().as_deref().is_some_and(status::has_finished);
        let parameters = LogParams {
            container: Some(container.clone()),
            follow: !is_last,
            timestamps: true,
            since_time: stamped.last,
            ..LogParams::default()
        };
        // Before the container starts, this is an error.
        if let Ok(stream) = pods.log_stream(&name, &parameters).await {
            let mut stream = std::pin::pin!(stream);
            while let Ok(bytes) = stream.fill_buf().await {
                if bytes.is_empty() {
                    break;
                }
                let length = bytes.len();
                stamped.strip(bytes, |text| output.write(text));
                stream.consume_unpin(length);
            }
            stamped.resume();
        }
        if is_last {
            return;
        }
        // A container that has ended starts again only after a change. The server also closes streams of others.
        if matches!(timeout(RETRY_PAUSE, pod.changed()).await, Ok(Err(_))) {
            return;
        }
    }
}

/// Removes the time at the start of each line, and lines that were there before. Lines may be of any length.
///
/// A line without a time isn't the container's: a kubelet that can't read the log sends its error in its place.
#[derive(Default)]
struct Stamped {
    /// Time of the latest line.
    last: Option<Timestamp>,
    /// Time of the latest line of the streams before this one.
    resumed: Option<Timestamp>,
    /// The start of the current line, until its time is complete.
    stamp: Vec<u8>,
    is_in_text: bool,
    /// Whether the current line is the kubelet's, or was there before: the server repeats all of the last second.
    is_skipped: bool,
}

impl Stamped {
    fn strip(&mut self, mut bytes: &[u8], mut write: impl FnMut(&[u8])) {
        while !bytes.is_empty() {
            let found = bytes.iter().position(|byte| *byte == b'\n' || !self.is_in_text && *byte == b' ');
            let (piece, rest) = bytes.split_at(found.map_or(bytes.len(), |at| at + 1));
            bytes = rest;
            if self.is_in_text {
                if !self.is_skipped {
                    write(piece);
                }
            } else {
                self.stamp.extend_from_slice(&piece[..piece.len().min(MAX_STAMP)]);
                if found.is_some() || self.stamp.len() >= MAX_STAMP {
                    let time = std::str::from_utf8(&self.stamp).ok().and_then(|text| text.trim().parse().ok());
                    self.is_skipped = time.is_none() || time <= self.resumed;
                    self.last = time.max(self.last);
                    self.is_in_text = true;
                }
            }
            if piece.ends_with(b"\n") {
                self.start_line();
            }
        }
    }

    /// Prepares for another stream.
    fn resume(&mut self) {
        self.resumed = self.last;
        self.start_line();
    }

    fn start_line(&mut self) {
        self.stamp.clear();
        self.is_in_text = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_lose_their_time_and_are_not_repeated() {
        let mut stamped = Stamped::default();
        let mut text = Vec::new();
        let pieces = [
            "2026-01-02T03:04:05.1Z o",
            "ne\n2026-01-02T03:04",
            ":05.2Z two words\n2026-01-02T03:04:05.3Z \n",
            "2026-01-02T03:04:05.2Z two words\n2026-01-02T03:04:06Z new\n",
        ];
        for (number, piece) in pieces.iter().enumerate() {
            if number == 3 {
                stamped.resume();
            }
            stamped.strip(piece.as_bytes(), |part| text.extend_from_slice(part));
        }
        assert_eq!(String::from_utf8_lossy(&text), "one\ntwo words\n\nnew\n");
    }

    #[test]
    fn errors_of_the_kubelet_are_not_output() {
        let mut stamped = Stamped::default();
        let mut text = Vec::new();
        for stream in [
            "2026-01-02T03:04:05Z one\nfailed to try resolving symlinks in path \"/var/log/pods/x/main/0.log\": lstat",
            "unable to retrieve container logs for containerd://1",
            "EOF\n2026-01-02T03:04:06Z two\n",
        ] {
            stamped.strip(stream.as_bytes(), |part| text.extend_from_slice(part));
            stamped.resume();
        }
        assert_eq!(String::from_utf8_lossy(&text), "one\ntwo\n");
    }
}
