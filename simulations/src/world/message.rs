//! Messages in transit, with their paths inside channels and the nodes that wait for their responses.

use kernel::{ContractId, Digest};
use rear_proto::{
    RequestMessage, ResponseMessage,
    fabric::{FabricRequestMessage, FabricResponseMessage},
    wire::codec,
};
use serde::Serialize;

use crate::plan::NodeNo;

/// The node that waits for a response, its start and the number of its request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Waiter {
    pub(crate) node: NodeNo,
    pub(crate) start: u32,
    pub(crate) request: u64,
}

/// The way back for the response to a request inside a channel.
#[derive(Debug)]
pub(crate) struct ReturnPath {
    pub(crate) waiter: Waiter,
    pub(crate) path: ChannelPath,
    /// The neighbour that delivered the request.
    pub(crate) from: NodeNo,
}

/// A message in transit.
#[derive(Debug, Clone)]
pub(crate) struct Message {
    pub(crate) from: NodeNo,
    pub(crate) to: NodeNo,
    /// The connection.
    pub(crate) conn: u64,
    pub(crate) waiter: Waiter,
    pub(crate) kind: MessageKind,
}

/// The contents of a message.
#[derive(Debug, Clone)]
pub(crate) enum MessageKind {
    Request(Body<RequestMessage>),
    Reply(Body<ResponseMessage>),
    /// A request inside a contract's channel, with the contract's id at the receiver.
    ChannelRequest(ContractId, ChannelRequest, ChannelPath),
    ChannelResponse(Body<FabricResponseMessage>, ChannelPath),
}

/// A request inside a channel.
#[derive(Debug, Clone)]
pub(crate) enum ChannelRequest {
    Request(Body<FabricRequestMessage>),
    Component(Digest),
}

/// A message as a value, or encoded.
#[derive(Debug, Clone)]
pub(crate) enum Body<T> {
    Value(Box<T>),
    Bytes(Vec<u8>),
}

/// The path of a message inside a channel.
#[derive(Debug, Clone, Default)]
pub(crate) struct ChannelPath {
    /// The relays so far.
    pub(crate) relays: Vec<RelayHop>,
    /// The public keys with which the sender opened the channel: its own, and the remote party's.
    pub(crate) keys: Option<([u8; 32], [u8; 32])>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct RelayHop {
    pub(crate) relay: NodeNo,
    pub(crate) run: u32,
    pub(crate) front: ContractId,
    pub(crate) from: NodeNo,
}

impl<T: Serialize> Body<T> {
    pub(crate) fn bytes(&self) -> Vec<u8> {
        match self {
            Self::Value(value) => codec::encode(&**value),
            Self::Bytes(bytes) => bytes.clone(),
        }
    }
}
