//! Reads the ports of a workload: a list, the word `all`, or a list that contains this word.

use std::collections::BTreeMap;

use super::{
    ParseError,
    reader::{self, ValueReader},
};
use crate::{Port, Protocol};

/// The word for all TCP ports.
const ALL: &str = "all";

#[derive(Default)]
pub(super) struct Ports {
    pub(super) listed: Vec<Port>,
    /// The local ports that the user chose, by the names of the listed ones.
    pub(super) local: BTreeMap<String, u16>,
    /// The networks in which ports are shared, by the names of the ports.
    pub(super) shared: BTreeMap<String, String>,
    pub(super) all: bool,
}

pub(super) fn read_ports(at: &ValueReader<'_>) -> Result<Ports, ParseError> {
    let is_all = |at: &ValueReader<'_>| at.text().is_ok_and(|text| text == ALL);
    let mut ports = Ports { all: is_all(at), ..Ports::default() };
    if ports.all {
        return Ok(ports);
    }
    for at in at.list()? {
        if is_all(&at) {
            ports.all = true;
            continue;
        }
        let (port, local) = read_port(&at)?;
        ports.local.extend(local.map(|local| (port.name.clone(), local)));
        if let Some(network) = at.open()?.optional("share") {
            ports.shared.insert(port.name.clone(), network.text()?.to_owned());
        }
        ports.listed.push(port);
    }
    Ok(ports)
}

/// Reads a port, and the local port that the user chose for it.
fn read_port(at: &ValueReader<'_>) -> Result<(Port, Option<u16>), ParseError> {
    let fields = at.map(&["name", "port", "local", "protocol", "share"])?;
    let number =
        |at: ValueReader<'_>| Ok::<_, ParseError>(u16::try_from(at.whole(1, u64::from(u16::MAX))?).unwrap_or(0));
    let name = fields.required("name")?.text()?.to_owned();
    let port = number(fields.required("port")?)?;
    let protocol = fields.optional("protocol").map_or(Ok(Protocol::Tcp), |at| read_protocol(&at))?;
    Ok((Port { name, port, protocol, optional: false }, fields.optional("local").map(number).transpose()?))
}

fn read_protocol(at: &ValueReader<'_>) -> Result<Protocol, ParseError> {
    match at.text()? {
        "tcp" | "TCP" => Ok(Protocol::Tcp),
        "udp" | "UDP" => Ok(Protocol::Udp),
        other => Err(at.fail(format!("unknown protocol '{}': use tcp or udp", reader::excerpt(other)))),
    }
}
