//! The packet rules of a pod's network namespace: connections to the address of a name arrive at another port of the
//! namespace.
//!
//! An application may listen on all addresses, so nothing else can listen on the same port of a name's address.

use std::io;
use std::net::Ipv4Addr;

use netlink_bindings::nftables::{self, CmpOps, MetaKeys, Nfgenmsg, PayloadBase, PushExprListAttrs, Registers};
use netlink_bindings::traits::Pusher;
use netlink_socket2::NetlinkSocket;

const TABLE: &[u8] = b"names";
const CHAIN: &[u8] = b"output";
/// The family IPv4 in netfilter.
const IPV4: u8 = 2;
/// Subsystem number of nftables, which a batch names.
const NFTABLES: u16 = 10;
/// The hook for packets that the namespace sends.
const LOCAL_OUT: u32 = 3;
/// Priority of rules that change the destination.
const DESTINATION_NAT: i32 = -100;
/// Changes the destination.
const DNAT: u32 = 1;

/// A transport protocol, by its number in IP packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    Tcp = 6,
    Udp = 17,
}

/// Leads packets to another port of the namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Redirect {
    pub(super) protocol: Protocol,
    /// The packets' destination; all ports if `None`.
    pub(super) to: (Ipv4Addr, Option<u16>),
    /// Bits of the address that count; a multiple of 8.
    pub(super) prefix: u8,
    /// Addresses with this prefix that it leaves out.
    pub(super) except: Option<[Ipv4Addr; 2]>,
    /// The port of 127.0.0.1 that gets them.
    pub(super) port: u16,
}

/// Replaces all rules of this process's network namespace at once. The first matching one applies to a new connection;
/// open connections continue.
///
/// # Errors
/// If the kernel refuses them.
pub(super) fn replace(redirects: &[Redirect]) -> io::Result<()> {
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
    let hook = chain.encode().push_table_bytes(TABLE).push_name_bytes(CHAIN).push_type(c"nat").nested_hook();
    hook.push_num(LOCAL_OUT).push_priority(DESTINATION_NAT).end_nested();
    drop(chain);
    batch.request().op_delrule_do(&header).encode().push_table_bytes(TABLE).push_chain_bytes(CHAIN);
    for redirect in redirects {
        let rule = batch.request().set_create().set_append().op_newrule_do(&header).into_encoder();
        let expressions = rule.push_table_bytes(TABLE).push_chain_bytes(CHAIN).nested_expressions();
        redirect.write(expressions).end_nested();
    }
    batch.request().op_batch_end_do(&whole);
    let batch = batch.finalize();
    socket.request_chained(&batch)?.recv_all().map_err(io::Error::other)
}

impl Redirect {
    /// Creates the rule for one port of one address.
    pub(super) const fn one(protocol: Protocol, to: (Ipv4Addr, u16), port: u16) -> Self {
        Self { protocol, to: (to.0, Some(to.1)), prefix: 32, except: None, port }
    }

    /// Creates the rule for all ports of the addresses with a prefix.
    pub(super) const fn all(protocol: Protocol, address: Ipv4Addr, prefix: u8, port: u16) -> Self {
        Self { protocol, to: (address, None), prefix, except: None, port }
    }

    fn write<P: Pusher>(&self, mut list: PushExprListAttrs<P>) -> PushExprListAttrs<P> {
        list = list
            .nested_elem()
            .nested_data_meta()
            .push_key(MetaKeys::L4Proto as u32)
            .push_dreg(Registers::Reg1 as u32)
            .end_nested()
            .end_nested();
        list = is_equal(list, &[self.protocol as u8]);
        let address = &self.to.0.octets()[..usize::from(self.prefix / 8)];
        list = is_equal(load(list, PayloadBase::NetworkHeader, 16, address.len()), address);
        for address in self.except.iter().flatten() {
            list = compare(load(list, PayloadBase::NetworkHeader, 16, 4), CmpOps::Neq, &address.octets());
        }
        if let Some(port) = self.to.1 {
            list = is_equal(load(list, PayloadBase::TransportHeader, 2, 2), &port.to_be_bytes());
        }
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
pub(super) fn add_address(address: Ipv4Addr, prefix: u8) -> io::Result<()> {
    use netlink_bindings::rt_addr::{Ifaddrmsg, Request};
    let header = Ifaddrmsg { ifa_family: IPV4, ifa_index: 1, ifa_prefixlen: prefix, ..Ifaddrmsg::default() };
    let mut request = Request::new().set_change().op_newaddr_do(&header);
    request.encode().push_local(address.into());
    NetlinkSocket::new().request(&request)?.recv_ack().map_err(io::Error::other)
}
