//! The program in the trial pod. It reports on standard output, which also works in a pod without a network.

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::OwnedFd;
use std::time::Duration;

use driver::program::WORKER_ARGS;
use serde::{Deserialize, Serialize};

use super::mounts::{self, AddedMount};
use crate::container::ulimits::DefaultUlimits;
use crate::usage::cgroups::{self, AppliedLimits};

/// The arguments for which this program must call [`serve_trial`].
pub const TRIAL_ARGS: [&str; 3] = [WORKER_ARGS[0], WORKER_ARGS[1], COMMAND];
/// The command of the pod's container.
pub(super) const COMMAND: &str = "tombolo-engine-trial";
/// The port of the pod, and of its neighbour. It is one that usually needs privileges.
pub(super) const PORT: u16 = 80;
pub(super) const NEIGHBOUR: &str = "neighbour";
pub(super) const MOUNTED_FILE: &str = "/greeting";
/// Where the pod has a data set, if it is to try one.
pub(super) const DATA_SET: &str = "/data";
/// The content of that file, and of each connection.
pub(super) const GREETING: &str = "hello";
/// Bytes to write: more than an engine adds to a container by itself.
pub(super) const WRITTEN_BYTES: u64 = 256 << 10;
/// Time for a response over loopback, on a very slow machine.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(20);

/// What the program has found.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) limits: AppliedLimits,
    pub(super) ulimits: DefaultUlimits,
    pub(super) file: Result<(), String>,
    pub(super) data_set: Result<(), String>,
    pub(super) write: Result<(), String>,
    pub(super) name: Result<(), String>,
    pub(super) kernel: String,
    /// Whether its root is an unprivileged user outside.
    pub(super) is_remapped: bool,
    pub(super) mounts: Result<Vec<AddedMount>, String>,
    /// The device files that the engine has added. Only the engine knows them, so they are filled in outside.
    pub(super) devices: Vec<String>,
}

/// Runs the checks inside a trial pod, and then greets each connection until the process is ended.
///
/// # Errors
/// If it can't listen on its port, or print its report.
pub fn serve_trial() -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT))?;
    let text = |result: io::Result<()>| result.map_err(|error| error.to_string());
    let users = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    let report = Report {
        limits: cgroups::own_limits(),
        ulimits: DefaultUlimits::parse(&fs::read_to_string("/proc/self/limits").unwrap_or_default()),
        file: text(fs::read(MOUNTED_FILE).and_then(|content| expect_greeting(&content))),
        data_set: text(read_data_set()),
        write: text(fs::write("/written", vec![1; WRITTEN_BYTES as usize])),
        name: text(call_neighbour()),
        kernel: kernel(),
        is_remapped: users.split_whitespace().nth(1).is_some_and(|outside| outside != "0"),
        mounts: mounts::added(),
        devices: Vec::new(),
    };
    writeln!(io::stdout(), "{}", serde_json::to_string(&report)?)?;
    loop {
        let _ = listener.accept()?.0.write_all(GREETING.as_bytes());
    }
}

/// Returns the description of the kernel that this process sees.
pub(super) fn kernel() -> String {
    fs::read_to_string("/proc/version").unwrap_or_default()
}

pub(super) fn expect_greeting(content: &[u8]) -> io::Result<()> {
    if content == GREETING.as_bytes() { Ok(()) } else { Err(io::Error::other("the content is wrong")) }
}

/// Lists the data set, and opens its first file.
fn read_data_set() -> io::Result<()> {
    for entry in walkdir::WalkDir::new(DATA_SET) {
        let entry = entry?;
        if entry.file_type().is_file() {
            return fs::File::open(entry.path()).map(drop);
        }
    }
    Ok(())
}

fn call_neighbour() -> io::Result<()> {
    let mut stream = TcpStream::connect_timeout(&(look_up(NEIGHBOUR)?, PORT).into(), NETWORK_TIMEOUT)?;
    stream.set_read_timeout(Some(NETWORK_TIMEOUT))?;
    stream.write_all(b"?")?;
    let mut content = [0; GREETING.len()];
    // This calls read(2), as many programs do. In old versions of gVisor, that fails instead of waiting for data.
    fs::File::from(OwnedFd::from(stream)).read_exact(&mut content)?;
    expect_greeting(&content)
}

/// Asks the pod's name server. Before glibc 2.34, the system's resolver needs libraries that the empty image lacks.
fn look_up(label: &str) -> io::Result<Ipv4Addr> {
    const ONE_QUESTION: [u8; 12] = [0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    const IPV4_ADDRESS: [u8; 4] = [0, 1, 0, 1];
    let settings = fs::read_to_string("/etc/resolv.conf")?;
    let server = settings.lines().find_map(|line| line.strip_prefix("nameserver ")?.parse::<Ipv4Addr>().ok());
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.set_read_timeout(Some(NETWORK_TIMEOUT))?;
    socket.connect((server.ok_or_else(|| io::Error::other("it has no name server"))?, 53))?;
    let asked =
        socket.send(&[&ONE_QUESTION[..], &[label.len() as u8], label.as_bytes(), &[0], &IPV4_ADDRESS].concat())?;
    let mut response = [0; driver::dns::MAX_QUERY];
    let length = socket.recv(&mut response)?;
    // The response repeats the question, and its only record ends with the address.
    let address = response.get(asked..length).and_then(<[u8]>::last_chunk::<4>);
    address.map(|octets| Ipv4Addr::from(*octets)).ok_or_else(|| io::Error::other("the name is unknown"))
}
