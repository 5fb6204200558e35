//! Nodes whose version can't work with this one are named wherever a user looks.

use std::time::Duration;

use daemon::data_dir::DataDir;
use futures::StreamExt as _;
use libp2p::{SwarmBuilder, identify, identity::Keypair, noise, yamux};
use tombolo::sandbox::Node;

use crate::support::{self, FAST};

/// Replaces a node's daemon with a peer that has its key and its address, but speaks another protocol.
async fn replace(node: &mut Node, protocol: u32, version: &str) {
    let address = node.addresses().iter().find(|address| address.contains("/tcp/")).unwrap().clone();
    node.stop().await.unwrap();
    let key = Keypair::ed25519_from_bytes(*DataDir::new(node.dir()).node_secret().unwrap()).unwrap();
    let config = identify::Config::new(format!("/tombolo/{protocol}"), key.public());
    let mut swarm = SwarmBuilder::with_existing_identity(key)
        .with_tokio()
        .with_tcp(libp2p::tcp::Config::default(), noise::Config::new, yamux::Config::default)
        .unwrap()
        .with_behaviour(|_| identify::Behaviour::new(config.with_agent_version(format!("tombolo/{version}"))))
        .unwrap()
        .with_swarm_config(|config| config.with_idle_connection_timeout(Duration::from_secs(600)))
        .build();
    swarm.listen_on(address.parse().unwrap()).unwrap();
    tokio::spawn(swarm.for_each(async |_| ()));
}

async fn assert_says(node: &Node, command: &str, text: &str) {
    let output = node.command(&command.split(' ').collect::<Vec<_>>()).await.unwrap();
    let said = output.stdout + &output.stderr;
    assert!(said.contains(text), "{command}: {said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_supernode_and_its_member_name_an_older_partner() {
    let sandbox = support::sandbox();
    let mira = sandbox.create_domain_as("mira", "alpha", "supernode", FAST).await.unwrap();
    let member = sandbox.join("member", &mira, FAST).await.unwrap();
    let mut ben = sandbox.create_domain_as("ben", "beta", "supernode", FAST).await.unwrap();
    sandbox.make_partners(&mira, &ben, "ben", "mira").await.unwrap();
    let invitation = ben.expect(&["partner", "invite", "--name", "carla"]).await.unwrap();
    replace(&mut ben, 1, "0.5.0").await;

    let finding = "ben runs Tombolo 0.5.0, which can't work with this version";
    for node in [&mira, &member] {
        let status = node.until("/v1/status", |status| status[0]["incompatible"].is_array()).await.unwrap();
        let peer = &status[0]["incompatible"][0];
        assert_eq!(
            (&peer["node"], &peer["version"], &peer["isOlder"]),
            (&ben.id().into(), &"0.5.0".into(), &true.into())
        );
        for command in ["status", "peers", "partner list"] {
            assert_says(node, command, &format!("{finding}: ask its operator to upgrade")).await;
        }
        assert_says(node, "doctor", finding).await;
    }

    let carla = sandbox.create_domain_as("carla", "gamma", "supernode", FAST).await.unwrap();
    assert_says(&carla, &format!("join {} --name ben", invitation.trim()), finding).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_learns_that_its_supernode_is_newer() {
    let sandbox = support::sandbox();
    let mut head = sandbox.create_domain_as("head", "alpha", "supernode", FAST).await.unwrap();
    let member = sandbox.join("member", &head, FAST).await.unwrap();
    replace(&mut head, transport::PROTOCOL + 1, "99.0.0").await;

    member.until("/v1/peers", |peers| peers[0]["otherVersion"]["isOlder"] == false).await.unwrap();
    assert_says(&member, "status", "runs Tombolo 99.0.0, which can't work with this version: upgrade this node").await;
    assert_says(&member, "doctor", "0 of 1 are connected, because").await;
}
