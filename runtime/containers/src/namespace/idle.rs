//! Keeps idle connections working.
//!
//! The kernel forgets how to translate the addresses of an idle connection after a while, and tells neither end. So the namespace
//! gets the longest possible timeouts, and the entries of open sockets are renewed before they expire.

use std::time::Duration;
use std::{io, thread};

use super::rules::{self, tracking};
use super::tcp_table::TcpTable;

/// The pause between renewals with long timeouts.
const LONG_PAUSE: Duration = Duration::from_hours(1);
/// The pause if the kernel only has its default timeouts, the shortest of which is a minute.
const SHORT_PAUSE: Duration = Duration::from_secs(20);
/// How long a renewed entry lasts without traffic: five days, as an established connection does by default.
const RENEWED_SECONDS: u32 = 5 * 24 * 60 * 60;

/// Sets the timeouts, and starts a thread that renews connections until the process ends.
pub(super) fn keep_connections() {
    let pause = if rules::extend_timeouts().is_ok() { LONG_PAUSE } else { SHORT_PAUSE };
    thread::spawn(move || {
        loop {
            thread::sleep(pause);
            // The next attempt is still in time.
            let _ = renew(RENEWED_SECONDS);
        }
    });
}

fn renew(seconds: u32) -> io::Result<()> {
    tracking::expire_in(seconds, &TcpTable::read()?.connections())
}

#[cfg(test)]
mod tests {
    use std::env;
    use std::io::{Read as _, Write as _};
    use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
    use std::process::Command;

    use system::sockets::original_destination;

    use super::*;
    use crate::namespace::rules::{Protocol, Redirect, veth};

    /// Returns whether the test has its own network namespace. If not, this runs it again in one.
    fn is_isolated() -> bool {
        if env::var_os("IS_ISOLATED").is_some() {
            return true;
        }
        let run = |command: &[&str]| Command::new("unshare").arg("-rn").args(command).env("IS_ISOLATED", "1").output();
        if run(&["true"]).is_ok_and(|output| output.status.success()) {
            let output =
                run(&[env::current_exe().unwrap().to_str().unwrap(), thread::current().name().unwrap()]).unwrap();
            assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
        } else {
            assert!(env::var_os("TOMBOLO_NO_SKIP").is_none(), "this test needs `unshare -rn`");
            io::stderr().write_all(b"skipped: this test needs `unshare -rn`\n").unwrap();
        }
        false
    }

    #[test]
    fn renewal_sets_the_timeouts_of_open_and_half_closed_connections() {
        if !is_isolated() {
            return;
        }
        veth::add_route("lo", Ipv4Addr::LOCALHOST).unwrap();
        let name = (Ipv4Addr::new(127, 77, 0, 2), 80);
        let listener = TcpListener::bind("127.0.0.1:8000").unwrap();
        rules::replace(&[Redirect::one(Protocol::Tcp, name, 8000)]).unwrap();
        let mut pairs = [(); 2].map(|()| (TcpStream::connect(name).unwrap(), listener.accept().unwrap().0));
        pairs[1].0.shutdown(Shutdown::Write).unwrap();
        assert_eq!(pairs[1].1.read(&mut [0]).unwrap(), 0);
        // This acknowledges the close at once. A delayed acknowledgement would create a new entry.
        pairs[1].1.write_all(b"!").unwrap();
        pairs[1].0.read_exact(&mut [0]).unwrap();
        let tracked =
            || pairs.iter().filter(|(_, server)| original_destination(server).is_ok_and(|to| to.port() == 80)).count();
        renew(RENEWED_SECONDS).unwrap();
        assert_eq!(tracked(), 2);
        renew(0).unwrap();
        assert_eq!(tracked(), 0);
    }
}
