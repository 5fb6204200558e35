//! Sends the netlink requests that the bindings don't describe.

use std::io;
use std::os::fd::OwnedFd;

use netlink_bindings::utils::{align, push_header};
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, recv, send};

const NLMSG_ERROR: u16 = 2;
const NLM_F_REQUEST_AND_ACK: u16 = 0x5;
/// The length of netlink's header.
const HEADER: usize = 16;

pub(super) fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    push_header(&mut bytes, kind, value.len() as u16);
    bytes.extend(value);
    align(&mut bytes);
    bytes
}

pub(super) fn nested(path: &[u16], value: &[u8]) -> Vec<u8> {
    path.iter().rfold(value.to_vec(), |inner, kind| attribute(*kind, &inner))
}

/// Returns the first bytes of the response. The socket can only be used again if that was a mere acknowledgement or an error.
pub(super) fn request(socket: &OwnedFd, kind: u16, flags: u16, parts: &[Vec<u8>]) -> io::Result<[u8; 8]> {
    let body = parts.concat();
    let length = (HEADER + body.len()) as u32;
    let flags = flags | NLM_F_REQUEST_AND_ACK;
    let message = [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &[0; 8], &body].concat();
    send(socket, &message, SendFlags::empty())?;
    let mut response = [[0; 8]; 3];
    recv(socket, response.as_flattened_mut(), RecvFlags::empty())?;
    let [header, _, start @ [a, b, c, d, ..]] = response;
    match i32::from_ne_bytes([a, b, c, d]) {
        code @ ..0 if header[4..6] == NLMSG_ERROR.to_ne_bytes() => Err(io::Error::from_raw_os_error(-code)),
        _ => Ok(start),
    }
}

pub(super) fn unless<T>(expected: Errno, result: io::Result<T>) -> io::Result<Option<T>> {
    result.map(Some).or_else(|error| if Errno::from_io_error(&error) == Some(expected) { Ok(None) } else { Err(error) })
}
