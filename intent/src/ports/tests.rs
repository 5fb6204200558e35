//! Intents with UDP ports and with all ports.

#![allow(clippy::unwrap_used)]

use kernel::Digest;

use rear_proto::workload as message;

use super::*;
use crate::parse::parse;

fn intent(program: &str, more: &str) -> Result<Intent, String> {
    let text = format!(
        "apiVersion: tombolo/v1
kind: Intent
metadata: {{ name: app }}
spec:
  workloads:
    - {{ name: node, {program}, resources: {{ cpu: 1, memory: 1Mi }}, {more} }}"
    );
    parse(&text).map_err(|error| error.why)?.resolve(|_| Ok((Digest([1; 32]), 1)))
}

const DNS: &str = "{ name: tcp, port: 53, local: 5353 }, { name: udp, port: 53, protocol: udp, local: 5353 }";

#[test]
fn one_number_serves_tcp_and_udp_once_each() {
    let dns = intent("image: a", &format!("ports: [{DNS}]")).unwrap();
    assert_eq!((dns.protocol("node", "tcp"), dns.protocol("node", "udp")), (Protocol::Tcp, Protocol::Udp));
    assert_eq!(dns.abilities(), [Ability::Udp]);
    let twice = intent("image: a", &format!("ports: [{DNS}, {{ name: more, port: 53, protocol: UDP }}]"));
    assert!(twice.unwrap_err().contains("port number 53 is already used"));
    let other = intent("image: a", "ports: [{ name: a, port: 1, protocol: sctp }]");
    assert_eq!(other.unwrap_err(), "unknown protocol 'sctp': use tcp or udp");
}

#[test]
fn replicas_with_all_ports_are_pods_with_their_own_host_names() {
    for ports in ["all", "[all]", "[{ name: http, port: 80 }, all]"] {
        let open = intent("image: a", &format!("args: [b], replicas: 2, ports: {ports}")).unwrap();
        assert_eq!(open.abilities(), [Ability::AllPorts]);
        let replica = open.workloads[0].replica(2);
        let pod = replica.pod().unwrap();
        assert_eq!((pod.all_ports, pod.hostname.as_deref()), (true, Some("node-2")));
        assert_eq!(pod.containers[0].args, ["b"]);
    }
    let listed = intent("image: a", "replicas: 2, ports: [{ name: http, port: 80 }]").unwrap();
    assert_eq!(listed.workloads[0].replica(2).program, message::Program::Container("a".to_owned()));
    assert_eq!(listed.abilities(), []);
}

#[test]
fn components_get_neither_udp_nor_all_ports() {
    for ports in ["all", "[{ name: a, port: 1, protocol: udp }]"] {
        assert!(intent("wasm: a.wasm", &format!("ports: {ports}")).unwrap_err().contains("serves only HTTP"));
    }
}

#[test]
fn json_keeps_protocols_and_all_ports() {
    let open = intent("image: a", &format!("ports: [all, {DNS}]")).unwrap();
    let mut served = intent("image: a", &format!("ports: [{DNS}]")).unwrap();
    served.services = served.services().into_owned();
    served.workloads[0].workload.ports[1].optional = true;
    for intent in [open, served] {
        intent.check().unwrap();
        assert_eq!(serde_json::from_value::<Intent>(serde_json::to_value(&intent).unwrap()).unwrap(), intent);
    }
}
