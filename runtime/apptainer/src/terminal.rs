//! The pseudo-terminal of a command.

use std::{io, os::fd::OwnedFd};

use pod_streams::Size;
use rustix::{
    fs::{Mode, OFlags},
    io::{FdFlags, fcntl_setfd, ioctl_fionbio},
    pty::{self, OpenptFlags},
    termios::{self, Winsize},
};
use tokio::net::unix::pipe::{Receiver, Sender};

/// The outer end of a terminal.
pub(crate) struct Terminal(OwnedFd);

impl Terminal {
    /// Returns a new terminal, and its end for the program.
    pub(crate) fn open() -> io::Result<(Self, OwnedFd)> {
        let outer = pty::openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY)?;
        fcntl_setfd(&outer, FdFlags::CLOEXEC)?;
        pty::grantpt(&outer)?;
        pty::unlockpt(&outer)?;
        let path = pty::ptsname(&outer, Vec::new())?;
        let inner = rustix::fs::open(path, OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC, Mode::empty())?;
        ioctl_fionbio(&outer, true)?;
        Ok((Self(outer), inner))
    }

    /// Returns the streams for what the program prints, and for what its user types.
    pub(crate) fn streams(&self) -> io::Result<(Receiver, Sender)> {
        Ok((
            Receiver::from_owned_fd_unchecked(self.0.try_clone()?)?,
            Sender::from_owned_fd_unchecked(self.0.try_clone()?)?,
        ))
    }

    pub(crate) fn resize(&self, size: Option<Size>) {
        if let Some(Size { width, height }) = size {
            let _ =
                termios::tcsetwinsize(&self.0, Winsize { ws_row: height, ws_col: width, ws_xpixel: 0, ws_ypixel: 0 });
        }
    }
}
