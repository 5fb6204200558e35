//! The configuration of virtual nodes. The settings and their defaults are in `daemon/files/src/config/virtual_nodes.rs`.

use std::{net::IpAddr, ops::RangeInclusive, sync::Arc};

use kernel::{Resources, Span, Time};
use rear_proto::price::Rate;

/// Settings of virtual nodes.
#[derive(Clone)]
pub struct Settings {
    /// The id of the Tombolo node, which owns the virtual nodes.
    pub owner: String,
    /// The address at which the cluster reaches this program.
    pub address: IpAddr,
    /// The machine of the cluster that runs this program; `None` outside of the cluster.
    pub machine: Option<String>,
    /// The port for calls of the API server; another one if it is taken.
    pub port: u16,
    /// The ports for connections from Services to remote pods; `None` for any.
    pub service_ports: Option<RangeInclusive<u16>>,
    /// The limits of the purchases.
    pub limits: Limits,
    /// The ClusterRole that this program takes in the namespaces of remote pods, to read their ConfigMaps and Secrets; `None` if
    /// its account has these rights anyway.
    pub role: Option<Role>,
    /// The namespace of Liqo, if it makes the nodes at providers with which it has peered.
    pub liqo: Option<String>,
    /// Tells the time.
    pub clock: Clock,
}

/// Limits of the capacity that virtual nodes buy.
#[derive(Debug, Clone)]
pub struct Limits {
    /// The most virtual nodes at a time.
    pub nodes: usize,
    /// The most resources of one virtual node.
    pub size: Resources,
    /// The highest price of a virtual node; `None` for any price.
    pub max_price: Option<Rate>,
    /// The highest price of a virtual node with GPUs, for each of them; `None` for any price.
    pub max_gpu_price: Option<Rate>,
    /// How long a pod waits before capacity is bought for it.
    pub delay: Span,
    /// How long a virtual node without pods stays.
    pub idle: Span,
}

/// A role, and the account that takes it.
#[derive(Debug, Clone)]
pub struct Role {
    /// The name of the ClusterRole.
    pub name: String,
    /// The namespace of the account.
    pub namespace: String,
    /// The service account of this program.
    pub account: String,
}

/// Tells the time.
pub type Clock = Arc<dyn Fn() -> Time + Send + Sync>;
