//! Sends packet rules and addresses to the Linux kernel.

use std::ffi::CStr;
use std::io;
use std::net::Ipv4Addr;

use netlink_bindings::nftables::{self, CmpOps, MetaKeys, Nfgenmsg, PayloadBase, PushExprListAttrs, Registers};
use netlink_bindings::traits::Pusher;
use netlink_bindings::utils::{finalize_nested_header, push_header, push_nested_header};
use netlink_socket2::NetlinkSocket;

use super::redirect::Redirect;

const TABLE: &[u8] = b"names";
/// The chain that changes destinations, at the usual priority for that.
const REDIRECTS: Chain = Chain { name: b"output", kind: c"nat", priority: -100 };
/// The chain that holds packets, before connections are tracked.
const HANDSHAKES: Chain = Chain { name: b"handshakes", kind: c"filter", priority: -300 };
/// The family IPv4 in netfilter.
const IPV4: u8 = 2;
/// Subsystem number of nftables, which a batch names.
const NFTABLES: u16 = 10;
/// The hook for packets that the namespace sends.
const LOCAL_OUT: u32 = 3;
/// Changes the destination.
const DNAT: u32 = 1;
/// The offset of the flags in a TCP header, and two of them.
const TCP_FLAGS: u32 = 13;
const SYN: u8 = 0x02;
const ACK: u8 = 0x10;
/// Lets packets pass a queue that nobody reads.
const BYPASS: u16 = 1;

struct Chain {
    name: &'static [u8],
    kind: &'static CStr,
    priority: i32,
}

/// What a rule does with the packets that it matches.
#[derive(Clone, Copy)]
enum Action {
    Redirect,
    /// Puts the first one of a connection into the queue with this number.
    Queue(u16),
    /// Does the same with the extension of iptables.
    CompatQueue(u16),
}

/// Replaces all rules of this process's network namespace at once. The first matching one applies to a new connection;
/// open connections continue.
///
/// # Errors
/// If the kernel refuses them.
pub(crate) fn replace(redirects: &[Redirect]) -> io::Result<()> {
    fill(&REDIRECTS, redirects, Action::Redirect)
}

/// Sends the first packet of each connection that these rules match to a queue.
///
/// # Errors
/// If the kernel has neither of its two modules for that.
pub(crate) fn hold(held: &[Redirect], queue: u16) -> io::Result<()> {
    fill(&HANDSHAKES, held, Action::CompatQueue(queue)).or_else(|_| fill(&HANDSHAKES, held, Action::Queue(queue)))
}

fn fill(&Chain { name, kind, priority }: &Chain, redirects: &[Redirect], action: Action) -> io::Result<()> {
    let mut socket = NetlinkSocket::new();
    // The beginning and end of the batch, the table, the chain, and the removal of earlier rules.
    let messages = u32::try_from(redirects.len() + 5).map_err(io::Error::other)?;
    let mut batch = nftables::Chained::new(socket.reserve_seq(messages));
    let mut whole = Nfgenmsg::new();
    whole.set_res_id(NFTABLES);
    let mut header = Nfgenmsg::new();
    header.nfgen_family = IPV4;
    batch.request().op_batch_begin_do(&whole);
    batch.request().set_create().op_newtable_do(&header).encode().push_name_bytes(TABLE);
    let mut chain = batch.request().set_create().op_newchain_do(&header);
    let hook = chain.encode().push_table_bytes(TABLE).push_name_bytes(name).push_type(kind).nested_hook();
    hook.push_num(LOCAL_OUT).push_priority(priority).end_nested();
    drop(chain);
    batch.request().op_delrule_do(&header).encode().push_table_bytes(TABLE).push_chain_bytes(name);
    for redirect in redirects {
        let rule = batch.request().set_create().set_append().op_newrule_do(&header).into_encoder();
        let expressions = rule.push_table_bytes(TABLE).push_chain_bytes(name).nested_expressions();
        let matched = redirect.matches(expressions);
        match action {
            Action::Redirect => redirect.write(matched).end_nested(),
            Action::Queue(number) => queue(is_first(matched), number).end_nested(),
            Action::CompatQueue(number) => compat_queue(is_first(matched), number).end_nested(),
        };
    }
    batch.request().op_batch_end_do(&whole);
    let batch = batch.finalize();
    socket.request_chained(&batch)?.recv_all().map_err(io::Error::other)
}

impl Redirect {
    fn matches<P: Pusher>(&self, mut list: PushExprListAttrs<P>) -> PushExprListAttrs<P> {
        list = is_equal(load_meta(list, MetaKeys::L4Proto), &[self.protocol as u8]);
        if let Some(mark) = self.mark {
            list = is_equal(load_meta(list, MetaKeys::Mark), &mark.to_ne_bytes());
        }
        let address = &self.to.0.octets()[..usize::from(self.prefix / 8)];
        list = is_equal(load(list, PayloadBase::NetworkHeader, 16, address.len()), address);
        for address in self.except.iter().flatten() {
            list = compare(load(list, PayloadBase::NetworkHeader, 16, 4), CmpOps::Neq, &address.octets());
        }
        if let Some(port) = self.to.1 {
            list = is_equal(load(list, PayloadBase::TransportHeader, 2, 2), &port.to_be_bytes());
        }
        list
    }

    fn write<P: Pusher>(&self, mut list: PushExprListAttrs<P>) -> PushExprListAttrs<P> {
        list = set(list, Registers::Reg1, &Ipv4Addr::LOCALHOST.octets());
        list = set(list, Registers::Reg2, &self.port.to_be_bytes());
        list.nested_elem()
            .nested_data_nat()
            .push_type(DNAT)
            .push_family(IPV4.into())
            .push_reg_addr_min(Registers::Reg1 as u32)
            .push_reg_proto_min(Registers::Reg2 as u32)
            .end_nested()
            .end_nested()
    }
}

/// Ends the rule unless the packet opens a TCP connection.
fn is_first<P: Pusher>(list: PushExprListAttrs<P>) -> PushExprListAttrs<P> {
    let flags = load(list, PayloadBase::TransportHeader, TCP_FLAGS, 1).nested_elem().nested_data_bitwise();
    let flags = flags.push_sreg(Registers::Reg1 as u32).push_dreg(Registers::Reg1 as u32).push_len(1);
    let masked = flags.nested_mask().push_value(&[SYN | ACK]).end_nested().nested_xor().push_value(&[0]).end_nested();
    is_equal(masked.end_nested().end_nested(), &[SYN])
}

fn queue<P: Pusher>(list: PushExprListAttrs<P>, number: u16) -> PushExprListAttrs<P> {
    // The bindings lack this expression.
    const EXPR_DATA: u16 = 2;
    const QUEUE_NUM: u16 = 1;
    const QUEUE_FLAGS: u16 = 3;
    let mut expression = list.nested_elem().push_name(c"queue");
    let bytes = expression.as_vec_mut();
    let data = push_nested_header(bytes, EXPR_DATA);
    for (attribute, value) in [(QUEUE_NUM, number), (QUEUE_FLAGS, BYPASS)] {
        push_header(bytes, attribute, 2);
        bytes.extend(value.to_be_bytes());
    }
    finalize_nested_header(bytes, data);
    expression.end_nested()
}

fn compat_queue<P: Pusher>(list: PushExprListAttrs<P>, number: u16) -> PushExprListAttrs<P> {
    // `xt_NFQ_info_v3`: the first queue, the number of queues, the flags, and padding.
    let info = [number, 1, BYPASS, 0].map(u16::to_ne_bytes).concat();
    list.nested_elem().nested_data_target().push_name(c"NFQUEUE").push_rev(3).push_info(&info).end_nested().end_nested()
}

fn load_meta<P: Pusher>(list: PushExprListAttrs<P>, key: MetaKeys) -> PushExprListAttrs<P> {
    list.nested_elem()
        .nested_data_meta()
        .push_key(key as u32)
        .push_dreg(Registers::Reg1 as u32)
        .end_nested()
        .end_nested()
}

/// Loads bytes of the packet for [`compare`].
fn load<P: Pusher>(list: PushExprListAttrs<P>, base: PayloadBase, offset: u32, length: usize) -> PushExprListAttrs<P> {
    list.nested_elem()
        .nested_data_payload()
        .push_dreg(Registers::Reg1 as u32)
        .push_base(base as u32)
        .push_offset(offset)
        .push_len(u32::try_from(length).unwrap_or(u32::MAX))
        .end_nested()
        .end_nested()
}

/// Ends the rule unless the loaded bytes are these.
fn is_equal<P: Pusher>(list: PushExprListAttrs<P>, bytes: &[u8]) -> PushExprListAttrs<P> {
    compare(list, CmpOps::Eq, bytes)
}

/// Ends the rule unless the comparison of the loaded bytes with these holds.
fn compare<P: Pusher>(list: PushExprListAttrs<P>, operator: CmpOps, bytes: &[u8]) -> PushExprListAttrs<P> {
    list.nested_elem()
        .nested_data_cmp()
        .push_sreg(Registers::Reg1 as u32)
        .push_op(operator as u32)
        .nested_data()
        .push_value(bytes)
        .end_nested()
        .end_nested()
        .end_nested()
}

fn set<P: Pusher>(list: PushExprListAttrs<P>, register: Registers, bytes: &[u8]) -> PushExprListAttrs<P> {
    list.nested_elem()
        .nested_data_immediate()
        .push_dreg(register as u32)
        .nested_data()
        .push_value(bytes)
        .end_nested()
        .end_nested()
        .end_nested()
}

/// Gives the namespace's loopback interface another address. Its packets to all addresses with the prefix come from it.
///
/// # Errors
/// If the kernel refuses it.
pub(crate) fn add_address(address: Ipv4Addr, prefix: u8) -> io::Result<()> {
    use netlink_bindings::rt_addr::{Ifaddrmsg, Request};
    let header = Ifaddrmsg { ifa_family: IPV4, ifa_index: 1, ifa_prefixlen: prefix, ..Ifaddrmsg::default() };
    let mut request = Request::new().set_change().op_newaddr_do(&header);
    request.encode().push_local(address.into());
    NetlinkSocket::new().request(&request)?.recv_ack().map_err(io::Error::other)
}
