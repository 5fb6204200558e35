//! Names with all ports, which lead straight to other pods.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use async_trait::async_trait;
use driver::Stream;
use driver::network::{MorePorts, Name, Names, Network, Replicas};
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::names::{answer, ask, run_at, target};
use crate::provider::{Provider, Setup, beside, namespace};

const CLIENT: &str = "first/web";
const SERVER: &str = "second/db";

/// A network in which only the client has a name: `my_db`, with all ports.
struct Application(watch::Sender<Arc<Names>>);

#[async_trait]
impl Network for Application {
    async fn names(&self, id: &str) -> watch::Receiver<Arc<Names>> {
        if id == CLIENT { self.0.subscribe() } else { watch::Sender::default().subscribe() }
    }

    async fn open(&self, _id: &str, _name: &str, _port: u16) -> io::Result<Box<dyn Stream>> {
        Err(io::ErrorKind::ConnectionRefused.into())
    }

    fn more_ports(&self, _id: &str, _name: &str) -> MorePorts {
        MorePorts { address: Some(Ipv4Addr::new(10, 1, 2, 3)), udp: Vec::new() }
    }

    async fn replicas(&self, _id: &str, _name: &str) -> Replicas {
        let mut replicas = Replicas::default();
        replicas.here.push(SERVER.to_owned());
        replicas
    }
}

async fn start() -> Provider {
    let mut setup = Setup::new();
    let names = Names(vec![Name { forms: vec!["my_db".to_owned()], ports: Vec::new() }]);
    setup.config.network = Arc::new(Application(watch::Sender::new(Arc::new(names))));
    setup.start().await
}

/// Returns the other pods that the policy of a pod admits, and those that it lets the pod open.
fn peers(provider: &Provider, pod: &str) -> [Vec<Value>; 2] {
    let policy = provider.object(&beside(pod, &format!("networkpolicies/{}", pod.rsplit('/').next().unwrap())));
    [("ingress", "from"), ("egress", "to")].map(|(rules, side)| {
        let rules = policy["spec"][rules].as_array().unwrap().iter();
        let peers = rules.flat_map(|rule| rule[side].as_array().filter(|all| !all.is_empty()).unwrap());
        peers.filter(|peer| peer["podSelector"].is_object()).cloned().collect()
    })
}

fn only(pod: &str) -> [Vec<Value>; 2] {
    let last = |path: &str| path.rsplit('/').next().unwrap().to_owned();
    let peer = json!({
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": last(&namespace(pod))}},
        "podSelector": {"matchLabels": {"tombolo.io/pod": last(pod)}},
    });
    [vec![peer.clone()], vec![peer]]
}

#[tokio::test(start_paused = true)]
async fn policies_join_the_pods_of_one_application_only() {
    let provider = start().await;
    let server = run_at(&provider, SERVER, 3).await;
    let stranger = run_at(&provider, "third/db", 4).await;
    let client = run_at(&provider, CLIENT, 2).await;
    assert_eq!(peers(&provider, &client), only(&server));
    provider.until("the server admits the client", || peers(&provider, &server) == only(&client)).await;
    assert!(peers(&provider, &stranger).iter().all(Vec::is_empty));
    provider.stop(CLIENT).await;
    provider.until("the server admits nobody", || peers(&provider, &server).iter().all(Vec::is_empty)).await;
}

#[tokio::test]
async fn question_gets_the_address_of_a_pod_that_starts_later() {
    let provider = start().await;
    let client = run_at(&provider, CLIENT, 2).await;
    assert!(provider.object(&client)["spec"]["hostAliases"].is_null());
    let name_server = target(&provider, &beside(&client, "services/web-names"));
    let early = ask(2, name_server, "my_db").await;
    run_at(&provider, SERVER, 3).await;
    // A resolver repeats its question.
    let repeated = ask(2, name_server, "my_db").await;
    let address = tokio::select! {
        biased;
        address = answer(early) => address,
        address = answer(repeated) => address,
    };
    assert_eq!(address, "127.0.0.3");
}
