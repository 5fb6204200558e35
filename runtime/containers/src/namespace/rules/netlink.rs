//! Sends packet rules and addresses to the Linux kernel.

mod timeouts;

use std::ffi::CStr;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};

use netlink_bindings::nftables::{self, CmpOps, MetaKeys, Nfgenmsg, PayloadBase, PushExprListAttrs, Registers};
use netlink_bindings::traits::Pusher;
use netlink_bindings::utils::{finalize_nested_header, push_header, push_nested_header};
use netlink_socket2::NetlinkSocket;

use super::redirect::{Protocol, ROUTE_NETWORK, Redirect};

const TABLE: &[u8] = b"names";
/// The chain that changes destinations, at the usual priority for that.
const REDIRECTS: Chain = Chain { name: b"output", kind: c"nat", hook: Hook::Output, priority: -100 };
/// The chain that holds packets, before connections are tracked.
const HANDSHAKES: Chain = Chain { name: b"handshakes", kind: c"filter", hook: Hook::Output, priority: -300 };
/// The chains that a connection on a direct route passes next: one at the client, and three at the server.
const LEAVING: Chain = Chain { name: b"leaving", kind: c"nat", hook: Hook::Postrouting, priority: 100 };
const ARRIVING: Chain = Chain { name: b"arriving", kind: c"nat", hook: Hook::Prerouting, priority: -100 };
const FILTER: Chain = Chain { name: b"filter", kind: c"filter", hook: Hook::Prerouting, priority: 0 };
const ARRIVED: Chain = Chain { name: b"arrived", kind: c"nat", hook: Hook::Input, priority: 100 };
/// The chains that give new connections their timeouts. Chains of this kind only see a connection's first packet.
const TIMEOUTS: [Chain; 2] = [
    Chain { name: b"outgoing-timeouts", kind: c"nat", hook: Hook::Output, priority: -101 },
    Chain { name: b"incoming-timeouts", kind: c"nat", hook: Hook::Prerouting, priority: -101 },
];
/// The family IPv4 in netfilter.
const IPV4: u8 = 2;
/// Subsystem number of nftables, which a batch names.
const NFTABLES: u16 = 10;
/// Change the source, or the destination.
const SNAT: u32 = 0;
const DNAT: u32 = 1;
/// The offsets of the addresses in an IP header.
const SOURCE: u32 = 12;
const DESTINATION: u32 = 16;
/// The index of the loopback interface.
const LOOPBACK: u32 = 1;
/// The key for a connection's status, and the bit in it for a changed destination.
const STATUS: u32 = 2;
const IS_REDIRECTED: u32 = 1 << 5;
/// The verdicts on a packet.
const DROP: u32 = 0;
const ACCEPT: u32 = 1;
/// The offset of the flags in a TCP header, and two of them.
const TCP_FLAGS: u32 = 13;
const SYN: u8 = 0x02;
const ACK: u8 = 0x10;
/// Lets packets pass a queue that nobody reads.
const BYPASS: u16 = 1;

struct Chain {
    name: &'static [u8],
    kind: &'static CStr,
    hook: Hook,
    priority: i32,
}

#[derive(Clone, Copy)]
enum Hook {
    Prerouting = 0,
    Input = 1,
    Output = 3,
    Postrouting = 4,
}

#[derive(Clone, Copy)]
enum Rule {
    /// Leads the matching packets to their port at this address.
    Redirect(Redirect, Ipv4Addr),
    /// Puts the first packet of a matching connection into the queue with this number.
    Queue(Redirect, u16),
    /// Does the same with the extension of iptables.
    CompatQueue(Redirect, u16),
    /// Sends a packet to the direct route whose address is its mark.
    FollowMark,
    /// Makes the source the same as the destination, if the address at this offset is that of a direct route.
    HideSource(u32),
    ExtendTimeouts,
    AcceptLoopback,
    /// Accepts the packets of connections whose destination a rule has changed.
    AcceptRouted,
    Drop,
}

/// Replaces all rules of this process's network namespace at once. The first matching one applies to a new connection;
/// open connections continue.
///
/// # Errors
/// If the kernel refuses them.
pub(crate) fn replace(redirects: &[Redirect]) -> io::Result<()> {
    let redirects = redirects.iter().map(|redirect| Rule::Redirect(*redirect, Ipv4Addr::LOCALHOST));
    fill(&REDIRECTS, [Rule::FollowMark].into_iter().chain(redirects))
}

/// Prepares the namespace for direct routes, and leads those with these addresses to their servers. A server sees its own address
/// as the source, as it does for the connections that the daemon carries.
///
/// # Errors
/// If the kernel refuses the rules.
pub(crate) fn admit(routes: &[(Ipv4Addr, SocketAddrV4)]) -> io::Result<()> {
    fill(&FILTER, [Rule::AcceptLoopback, Rule::AcceptRouted, Rule::Drop])?;
    fill(&LEAVING, [Rule::HideSource(DESTINATION)])?;
    fill(&ARRIVED, [Rule::HideSource(SOURCE)])?;
    fill(
        &ARRIVING,
        routes.iter().map(|(route, to)| Rule::Redirect(Redirect::all(Protocol::Tcp, *route, 32, to.port()), *to.ip())),
    )
}

/// Makes the kernel remember quiet TCP connections for as long as it can. By default, it forgets how to translate the addresses
/// of a half-closed connection after a minute, and the client then waits for its response for ever.
///
/// # Errors
/// If the kernel lacks `CONFIG_NF_CONNTRACK_TIMEOUT`.
pub(crate) fn extend_timeouts() -> io::Result<()> {
    transact(1, |batch, header| {
        timeouts::define(batch.request().set_create().op_newobj_do(header).encode().push_table_bytes(TABLE));
    })?;
    TIMEOUTS.iter().try_for_each(|chain| fill(chain, [Rule::ExtendTimeouts]))
}

/// Sends the first packet of each connection that these rules match to a queue.
///
/// # Errors
/// If the kernel has neither of its two modules for that.
pub(crate) fn hold(held: &[Redirect], queue: u16) -> io::Result<()> {
    let with = |rule: fn(Redirect, u16) -> Rule| fill(&HANDSHAKES, held.iter().map(|redirect| rule(*redirect, queue)));
    with(Rule::CompatQueue).or_else(|_| with(Rule::Queue))
}

fn fill(&Chain { name, kind, hook, priority }: &Chain, rules: impl IntoIterator<Item = Rule>) -> io::Result<()> {
    let rules = Vec::from_iter(rules);
    // The other two messages create the chain, and remove its earlier rules.
    transact(rules.len() + 2, |batch, header| {
        let mut chain = batch.request().set_create().op_newchain_do(header);
        let place = chain.encode().push_table_bytes(TABLE).push_name_bytes(name).push_type(kind).nested_hook();
        place.push_num(hook as u32).push_priority(priority).end_nested();
        drop(chain);
        batch.request().op_delrule_do(header).encode().push_table_bytes(TABLE).push_chain_bytes(name);
        for rule in rules {
            let message = batch.request().set_create().set_append().op_newrule_do(header).into_encoder();
            rule.write(message.push_table_bytes(TABLE).push_chain_bytes(name).nested_expressions()).end_nested();
        }
    })
}

/// Applies all of the `count` messages that `write` adds, or none.
fn transact(count: usize, write: impl FnOnce(&mut nftables::Chained<'static>, &Nfgenmsg)) -> io::Result<()> {
    let mut socket = NetlinkSocket::new();
    // The other three begin the batch, create the table, and end the batch.
    let messages = u32::try_from(count + 3).map_err(io::Error::other)?;
    let mut batch = nftables::Chained::new(socket.reserve_seq(messages));
    let mut whole = Nfgenmsg::new();
    whole.set_res_id(NFTABLES);
    let mut header = Nfgenmsg::new();
    header.nfgen_family = IPV4;
    batch.request().op_batch_begin_do(&whole);
    batch.request().set_create().op_newtable_do(&header).encode().push_name_bytes(TABLE);
    write(&mut batch, &header);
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
        list = is_equal(load(list, PayloadBase::NetworkHeader, DESTINATION, address.len()), address);
        for address in self.except.iter().flatten() {
            list = compare(load(list, PayloadBase::NetworkHeader, DESTINATION, 4), CmpOps::Neq, &address.octets());
        }
        if let Some(port) = self.to.1 {
            list = is_equal(load(list, PayloadBase::TransportHeader, 2, 2), &port.to_be_bytes());
        }
        list
    }
}

impl Rule {
    fn write<P: Pusher>(self, list: PushExprListAttrs<P>) -> PushExprListAttrs<P> {
        match self {
            Self::Redirect(redirect, address) => {
                let list = set(redirect.matches(list), Registers::Reg1, &address.octets());
                translate(set(list, Registers::Reg2, &redirect.port.to_be_bytes()), DNAT, Some(Registers::Reg2))
            }
            Self::Queue(held, number) => queue(is_first(held.matches(list)), number),
            Self::CompatQueue(held, number) => compat_queue(is_first(held.matches(list)), number),
            Self::FollowMark => translate(is_equal(load_meta(list, MetaKeys::Mark), &[ROUTE_NETWORK]), DNAT, None),
            Self::HideSource(offset) => {
                let list = is_equal(load(list, PayloadBase::NetworkHeader, offset, 1), &[ROUTE_NETWORK]);
                translate(load(list, PayloadBase::NetworkHeader, DESTINATION, 4), SNAT, None)
            }
            Self::ExtendTimeouts => timeouts::apply(list),
            Self::AcceptLoopback => decide(is_equal(load_meta(list, MetaKeys::Iif), &LOOPBACK.to_ne_bytes()), ACCEPT),
            Self::AcceptRouted => {
                let bit = IS_REDIRECTED.to_ne_bytes();
                decide(is_equal(mask(load_status(list), &bit), &bit), ACCEPT)
            }
            Self::Drop => decide(list, DROP),
        }
    }
}

/// Changes an address to the loaded one, and its port to that in a register.
fn translate<P: Pusher>(list: PushExprListAttrs<P>, kind: u32, port: Option<Registers>) -> PushExprListAttrs<P> {
    let mut nat = list.nested_elem().nested_data_nat().push_type(kind).push_family(IPV4.into());
    if let Some(register) = port {
        nat = nat.push_reg_proto_min(register as u32);
    }
    nat.push_reg_addr_min(Registers::Reg1 as u32).end_nested().end_nested()
}

fn decide<P: Pusher>(list: PushExprListAttrs<P>, verdict: u32) -> PushExprListAttrs<P> {
    let data = list.nested_elem().nested_data_immediate().push_dreg(Registers::RegVerdict as u32).nested_data();
    data.nested_verdict().push_code(verdict).end_nested().end_nested().end_nested().end_nested()
}

/// Clears all other bits of the loaded bytes.
fn mask<P: Pusher>(list: PushExprListAttrs<P>, bits: &[u8]) -> PushExprListAttrs<P> {
    let operation = list.nested_elem().nested_data_bitwise().push_sreg(Registers::Reg1 as u32);
    let operation = operation.push_dreg(Registers::Reg1 as u32).push_len(bits.len() as u32);
    let operation = operation.nested_mask().push_value(bits).end_nested();
    operation.nested_xor().push_value(&vec![0; bits.len()]).end_nested().end_nested().end_nested()
}

/// Ends the rule unless the packet opens a TCP connection.
fn is_first<P: Pusher>(list: PushExprListAttrs<P>) -> PushExprListAttrs<P> {
    is_equal(mask(load(list, PayloadBase::TransportHeader, TCP_FLAGS, 1), &[SYN | ACK]), &[SYN])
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

/// Loads the status of the packet's connection.
fn load_status<P: Pusher>(list: PushExprListAttrs<P>) -> PushExprListAttrs<P> {
    list.nested_elem().nested_data_ct().push_key(STATUS).push_dreg(Registers::Reg1 as u32).end_nested().end_nested()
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
