//! Encodes the nftables object that sets the timeouts of tracked TCP connections. The bindings lack its attributes.

use std::ffi::CStr;

use netlink_bindings::nftables::{PushExprListAttrs, PushObjAttrs};
use netlink_bindings::traits::Pusher;
use netlink_bindings::utils::{finalize_nested_header, push_header, push_nested_header};

use crate::namespace::rules::redirect::Protocol;

/// 24 days. The kernel counts up to 2³¹ ticks, which may be as short as a millisecond.
const SECONDS: u32 = 24 * 24 * 60 * 60;

const NAME: &CStr = c"long-timeouts";
/// `NFT_OBJECT_CT_TIMEOUT`.
const KIND: u32 = 7;
/// The attribute with an object's contents, and the two that are nested in it.
const DATA: u16 = 4;
const PROTOCOL: u16 = 2;
const STATES: u16 = 3;
/// The states in which a healthy connection can be quiet. The last one also applies while a receiver's window is full.
const ESTABLISHED: u16 = 3;
const FIN_WAIT: u16 = 4;
const CLOSE_WAIT: u16 = 5;
const RETRANSMITTING: u16 = 10;

/// Completes the message that creates the object.
pub(super) fn define<P: Pusher>(object: PushObjAttrs<P>) {
    let mut object = object.push_name(NAME).push_type(KIND);
    let bytes = object.as_vec_mut();
    let data = push_nested_header(bytes, DATA);
    push_header(bytes, PROTOCOL, 1);
    bytes.push(Protocol::Tcp as u8);
    let states = push_nested_header(bytes, STATES);
    for state in [ESTABLISHED, FIN_WAIT, CLOSE_WAIT, RETRANSMITTING] {
        push_header(bytes, state, 4);
        bytes.extend(SECONDS.to_be_bytes());
    }
    finalize_nested_header(bytes, states);
    finalize_nested_header(bytes, data);
}

/// Applies the object to a packet's connection. The kernel skips this for other protocols.
pub(super) fn apply<P: Pusher>(list: PushExprListAttrs<P>) -> PushExprListAttrs<P> {
    list.nested_elem().nested_data_objref().push_imm_type(KIND).push_imm_name(NAME).end_nested().end_nested()
}
