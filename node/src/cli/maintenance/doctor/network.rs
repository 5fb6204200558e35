//! Checks of the connections: whether other nodes can reach this one, and whether QUIC gets through.

use daemon::api::schema::{Connection, NodeRole, Peer, Reachability, Status};

use super::Check;

pub(super) fn checks(status: &Status, peers: &[Peer], tests: &[Reachability]) -> [Check; 2] {
    let open: Vec<_> = peers.iter().filter_map(|peer| Some((peer, peer.connection.as_ref()?))).collect();
    [reachable(status, tests), incoming_quic(tests).unwrap_or_else(|| quic(&open))]
}

/// Other nodes have tried to connect to the addresses that this one announces.
fn reachable(status: &Status, tests: &[Reachability]) -> Check {
    const ID: &str = "reachable";
    let (can, cannot): (Vec<_>, Vec<_>) = tests.iter().partition(|test| !test.reached.is_empty());
    let Some(failed) = cannot.first() else {
        return match &can[..] {
            [] => Check::skipped(ID, "no connected node could test whether this node is reachable"),
            [first, ..] => Check::ok(ID, format!("{} can open connections to {}", name(first), first.reached[0])),
        };
    };
    let found = format!("{} can't connect to this node at {}", name(failed), failed.missed.join(" or "));
    let open = "open these ports in the firewall (with ufw, run `sudo ufw allow PORT`), and set them in `listen` in \
         config.toml; behind a router, also forward the ports and set `external-addresses`";
    if status.role == Some(NodeRole::Supernode) && status.members == 1 {
        // Only a partner can have tested it, so the two are connected.
        return Check::ok(ID, format!("{found}; this node can still connect to its partners, but can't invite others"));
    }
    if status.role == Some(NodeRole::Supernode) {
        return Check::failed(ID, found, open);
    }
    if !status.supernodes.is_empty() {
        return Check::ok(ID, format!("{found}; traffic reaches this node through a supernode"));
    }
    Check::warning(
        ID,
        found,
        format!("{open}; alternatively, make the domain's first node a supernode, so that it can relay traffic"),
    )
}

fn name(test: &Reachability) -> String {
    test.name.clone().unwrap_or_else(|| test.node.to_string())
}

/// If another node reaches this one over TCP only, something drops UDP.
fn incoming_quic(tests: &[Reachability]) -> Option<Check> {
    let is_quic = |address: &String| address.contains("/quic");
    let blocked = tests.iter().find(|test| {
        !test.reached.is_empty() && !test.reached.iter().any(is_quic) && test.missed.iter().any(is_quic)
    })?;
    let found = format!("{} reaches this node over TCP, but not over QUIC", name(blocked));
    Some(Check::warning(
        "quic",
        found,
        "also open the UDP port that is set in `listen`, because QUIC is faster than TCP",
    ))
}

/// Connections to other nodes that show whether UDP gets through: nodes dial QUIC and TCP at once, and either may be the first.
const ENOUGH: usize = 4;

/// If several connections all use TCP, something drops UDP.
fn quic(open: &[(&Peer, &Connection)]) -> Check {
    const ID: &str = "quic";
    let is_quic = |address: &str| address.contains("/quic");
    let offers_quic = |peer: &Peer| peer.addresses.iter().any(|address| is_quic(address));
    let dialled: Vec<_> = open.iter().filter(|(peer, connection)| connection.dialled && offers_quic(peer)).collect();
    let fast = dialled.iter().filter(|(_, connection)| is_quic(&connection.address)).count();
    match (fast, dialled.len() - fast) {
        (0, 0) => Check::skipped(ID, "this node hasn't connected to any node that supports QUIC"),
        (0, count) if count < ENOUGH => {
            Check::skipped(ID, "this node has too few connections to tell whether QUIC works")
        }
        (0, count) => {
            let found = format!("{count} nodes support QUIC, but all connections use TCP");
            Check::warning(ID, found, "allow outgoing UDP in the firewall")
        }
        (count, _) => Check::ok(ID, format!("connections over QUIC: {count}")),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use kernel::NodeId;
    use serde_json::json;

    use super::{super::Outcome, *};

    fn status(role: &str) -> Status {
        let status = json!({
            "id": NodeId([7; 32]), "role": role, "domain": { "name": "alpha", "key": "07".repeat(32) }, "issuer": false,
            "members": 2, "supernodes": [], "partners": 0, "catalogued": 0, "contracts": 0, "intents": 0, "starts": 1,
            "version": "1", "refusedRequests": 0, "warnings": [], "federations": [],
            "pools": [], "states": {}, "unfinishedJobs": 0, "jobs": [], "kept": 0, "keptBytes": 0, "gpus": [],
        });
        serde_json::from_value(status).unwrap()
    }

    fn quic_result(connection: (&str, bool), count: usize) -> Outcome {
        let peer = json!({
            "node": NodeId([7; 32]), "role": "supernode", "realm": "partner", "connected": true,
            "addresses": ["/ip4/192.0.2.1/udp/7401/quic-v1", "/ip4/192.0.2.1/tcp/7401"],
            "connection": { "address": connection.0, "dialled": connection.1, "punched": false },
        });
        let peers = vec![serde_json::from_value(peer).unwrap(); count];
        checks(&status("supernode"), &peers, &[])[1].result
    }

    #[test]
    fn connections_show_blocked_udp() {
        use Outcome::{Ok, Skipped, Warning};
        assert_eq!(quic_result(("/ip4/192.0.2.1/udp/7401/quic-v1", true), 1), Ok);
        assert_eq!(quic_result(("/ip4/192.0.2.1/tcp/7401", true), 1), Skipped);
        assert_eq!(quic_result(("/ip4/192.0.2.1/tcp/7401", true), ENOUGH), Warning);
        assert_eq!(quic_result(("/ip4/192.0.2.1/tcp/50000", false), 1), Skipped);
    }

    #[test]
    fn a_borrower_without_members_needs_no_open_port() {
        let missed = vec!["/ip4/192.168.0.7/tcp/7401".to_owned()];
        let test = Reachability { node: NodeId([8; 32]), name: None, reached: Vec::new(), missed };
        assert_eq!(reachable(&Status { members: 1, ..status("supernode") }, &[test]).result, Outcome::Ok);
    }

    #[test]
    fn tests_by_other_nodes_show_closed_ports() {
        let udp = "/ip4/192.0.2.9/udp/7401/quic-v1";
        let tcp = "/ip4/192.0.2.9/tcp/7401";
        let results = |role, reached: &[&str], missed: &[&str]| {
            let texts = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
            let name = Some("beta".to_owned());
            let test = Reachability { node: NodeId([8; 32]), name, reached: texts(reached), missed: texts(missed) };
            checks(&status(role), &[], &[test]).map(|check| (check.result, check.found))
        };
        let [reachable, quic] = results("supernode", &[], &[udp, tcp]);
        assert_eq!(reachable, (Outcome::Failed, format!("beta can't connect to this node at {udp} or {tcp}")));
        assert_eq!(quic.0, Outcome::Skipped);
        assert_eq!(results("node", &[], &[tcp])[0].0, Outcome::Warning);
        let [reachable, quic] = results("supernode", &[tcp], &[udp]);
        assert_eq!((reachable.0, quic.0), (Outcome::Ok, Outcome::Warning));
        assert_eq!(results("supernode", &[udp], &[tcp])[1].0, Outcome::Skipped);
    }
}
