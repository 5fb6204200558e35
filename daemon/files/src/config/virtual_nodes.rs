//! Settings of virtual nodes.

use std::{net::SocketAddr, ops::RangeInclusive};

use kernel::{Quantity, Span};
use rear_proto::price::Rate;
use serde::{Deserialize, Serialize};

kernel::settings! {
    /// Settings for virtual nodes, which make capacity from other clusters appear as nodes in your Kubernetes cluster.
    #[derive(Debug, Clone, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
    pub struct VirtualNodes {
        /// Whether pods that tolerate tombolo.io/virtual-node get a virtual node when the cluster has no capacity for
        /// them.
        pub enabled: bool,
        /// Maximum number of virtual nodes.
        pub nodes: usize,
        /// Maximum number of CPU cores per virtual node.
        pub cpu: Quantity,
        /// Maximum memory per virtual node.
        pub memory: Quantity,
        /// Maximum number of pods per virtual node.
        pub pods: u32,
        /// Maximum price of a virtual node, such as "0.5EUR/h". Empty means no limit.
        pub max_price: String,
        /// Maximum price per GPU, such as "0.8EUR/h". It is compared with a virtual node's whole price, including CPU
        /// and memory, divided by the number of GPUs. Empty means no limit.
        pub max_gpu_price: String,
        /// How long a pod waits before capacity is bought for it. If the cluster has an autoscaler, allow enough time
        /// for it to act first.
        pub delay: Span,
        /// How long a virtual node is kept after its last pod has gone.
        pub idle: Span,
        /// The port at which the API server reaches virtual nodes, for kubectl logs and exec. Cluster firewalls usually
        /// allow the default port. If the port is in use, another one is chosen.
        pub port: u16,
        /// The range of ports that this node uses to forward connections from the cluster's Services to remote pods,
        /// such as "20000-20999". Each port of each remote pod takes one port from the range. If this is empty, any
        /// free port is used.
        pub service_ports: String,
        /// The address on which this node accepts orders for virtual nodes from a FLUIDOS installation, such as
        /// "[::]:3004". Leave it empty to disable FLUIDOS support. Any program that can reach this address can buy
        /// capacity, up to the limits `nodes` and `max-price`. You must therefore also set `max-price`.
        pub fluidos: String,
        /// The ClusterRole that lets the daemon read the ConfigMaps and Secrets of pods on virtual nodes. If the daemon
        /// runs in the cluster, it grants itself this role in those pods' namespaces.
        ///
        /// Empty if the node's account needs none.
        pub kube_role: String,
        /// Whether Liqo, rather than Tombolo, creates the virtual nodes for the capacity that this node buys. This only
        /// applies if Liqo has peered this cluster with the provider's cluster, and offloads the pods' namespaces.
        pub liqo: bool,
    }
}

impl Default for VirtualNodes {
    fn default() -> Self {
        Self {
            enabled: false,
            nodes: 16,
            cpu: Quantity::units(32),
            memory: Quantity::bytes(128 << 30),
            // As many as a kubelet usually runs.
            pods: 110,
            max_price: String::new(),
            max_gpu_price: String::new(),
            delay: Span::ZERO,
            idle: Span::secs(60),
            // That of kubelets.
            port: 10250,
            service_ports: String::new(),
            fluidos: String::new(),
            kube_role: String::new(),
            liqo: false,
        }
    }
}

impl VirtualNodes {
    /// Returns the ports for Services; `None` for any.
    ///
    /// # Errors
    /// If they are no range of ports.
    pub fn ports(&self) -> Result<Option<RangeInclusive<u16>>, String> {
        let text = self.service_ports.trim();
        if text.is_empty() {
            return Ok(None);
        }
        let ends = text
            .split_once('-')
            .and_then(|(first, last)| Some((first.trim().parse::<u16>().ok()?, last.trim().parse::<u16>().ok()?)));
        let range = ends.filter(|(first, last)| *first > 0 && first <= last).map(|(first, last)| first..=last);
        range
            .map(Some)
            .ok_or_else(|| format!("virtual-nodes.service-ports: '{text}' is not a range such as 20000-20999"))
    }

    /// Returns the address for FLUIDOS.
    ///
    /// # Errors
    /// If it is no address, or there are no virtual nodes, or they have no highest price.
    pub fn fluidos(&self) -> Result<Option<SocketAddr>, String> {
        match self.fluidos.trim() {
            "" => Ok(None),
            _ if !self.enabled => {
                Err("virtual-nodes.fluidos needs virtual nodes: set virtual-nodes.enabled".to_owned())
            }
            _ if self.max_price.trim().is_empty() => {
                Err("virtual-nodes.fluidos lets any caller buy capacity, so it needs a price limit: set \
                     virtual-nodes.max-price, such as 0.5EUR/h"
                    .to_owned())
            }
            text => (text.parse().map(Some))
                .map_err(|_| format!("virtual-nodes.fluidos: '{text}' is not an address such as [::]:3004")),
        }
    }

    /// Returns the highest price.
    ///
    /// # Errors
    /// If it is not a price, or that for each GPU is none in the same currency.
    pub fn ceiling(&self) -> Result<Option<Rate>, String> {
        let ceiling = price("max-price", &self.max_price)?;
        if ceiling.zip(self.gpu_ceiling()?).is_some_and(|(all, each)| all.currency != each.currency) {
            return Err("virtual-nodes.max-gpu-price must use the same currency as virtual-nodes.max-price".to_owned());
        }
        Ok(ceiling)
    }

    /// Returns the highest price for each GPU.
    ///
    /// # Errors
    /// If it is not a price.
    pub fn gpu_ceiling(&self) -> Result<Option<Rate>, String> {
        price("max-gpu-price", &self.max_gpu_price)
    }
}

fn price(setting: &str, text: &str) -> Result<Option<Rate>, String> {
    let parsed = Some(text).filter(|text| !text.trim().is_empty()).map(str::parse::<Rate>);
    parsed.transpose().map_err(|error| format!("virtual-nodes.{setting}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_for_services_are_a_range() {
        let ports = |text: &str| VirtualNodes { service_ports: text.to_owned(), ..VirtualNodes::default() }.ports();
        assert_eq!(ports(""), Ok(None));
        assert_eq!(ports("20000 - 20999"), Ok(Some(20000..=20999)));
        for wrong in ["20000", "0-5", "9-8", "1-70000"] {
            assert!(ports(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn address_for_fluidos_needs_virtual_nodes_with_a_highest_price() {
        let unpriced = |enabled, text: &str| VirtualNodes { enabled, fluidos: text.to_owned(), ..Default::default() };
        let address =
            |enabled, text| VirtualNodes { max_price: "0EUR/h".to_owned(), ..unpriced(enabled, text) }.fluidos();
        assert!(unpriced(true, "[::]:3004").fluidos().is_err_and(|why| why.contains("set virtual-nodes.max-price")));
        assert_eq!(VirtualNodes::default().fluidos(), Ok(None));
        assert_eq!(address(true, "127.0.0.1:3004"), Ok(Some(([127, 0, 0, 1], 3004).into())));
        assert!(address(true, "3004").is_err_and(|why| why.contains("not an address")));
        assert!(address(false, "[::]:3004").is_err_and(|why| why.contains("virtual-nodes.enabled")));
    }

    #[test]
    fn highest_prices_have_one_currency() {
        let ceiling = |each: &str| {
            VirtualNodes { max_price: "2EUR/h".to_owned(), max_gpu_price: each.to_owned(), ..VirtualNodes::default() }
                .ceiling()
        };
        assert!(ceiling("").is_ok());
        assert!(ceiling("1EUR/h").is_ok());
        assert!(["1USD/h", "cheap"].iter().all(|each| ceiling(each).is_err_and(|why| why.contains("max-gpu-price"))));
    }
}
