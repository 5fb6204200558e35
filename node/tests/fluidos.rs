//! FLUIDOS buys from a real daemon, whose cluster is in memory. The provider runs no pod, so it needs no container engine.

use std::{fs, sync::Arc, time::Duration};

use daemon::{data_dir::DataDir, stored::Prefix};
use futures::future::join_all;
use memory_cluster::{ApiServer, NODES, is_ready, simulated_clock};
use reqwest::{Client, RequestBuilder};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    time::timeout,
};
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    containers::container_offer,
    support::{FAST, available, live_contracts, released, restored, rows, sandbox, text},
};

const SECRET: &str = "a2V5LW9mLXRoZS1idXllcg";
const DEADLINE: Duration = Duration::from_secs(120);

fn stored_book(seller: &Node) -> Value {
    let frames = ledger::Frames::open(&seller.dir().join(ledger::LEDGER)).unwrap();
    let rows = frames.map_while(Result::ok).flat_map(|frame| frame.rows).collect();
    let signer = DataDir::new(seller.dir()).signer().unwrap();
    Prefix::FLUIDOS.read::<kernel::NodeId, _>(&signer, &rows).unwrap().remove(&signer.id()).unwrap()
}

struct Market {
    provider: Node,
    seller: Node,
    cluster: Arc<ApiServer>,
    url: String,
    _sandbox: Sandbox,
}

impl Market {
    /// Starts a provider of 2 cores for 0.08 euros an hour, and a seller with these limits of virtual nodes.
    async fn new(limits: &str) -> Self {
        let sandbox = sandbox();
        let offer = format!("{FAST}\n{}", container_offer("2", 20));
        let provider = sandbox.create_domain("provider", "test", &offer).await.unwrap();
        let mut seller = sandbox.join("seller", &provider, FAST).await.unwrap();
        seller.stop().await.unwrap();
        let (cluster, server) = start_cluster().await;
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "c",
            "clusters": [{"name": "c", "cluster": {"server": server}}], "users": [{"name": "c", "user": {}}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
        });
        let file = sandbox.path().join("kubeconfig");
        fs::write(&file, kubeconfig.to_string()).unwrap();
        seller.use_kubeconfig(file);
        let settings = "enabled = true\nport = 0\nfluidos = \"127.0.0.1:0\"\nmax-price = \"1EUR/h\"";
        for lines in [settings, limits] {
            seller.configure(&format!("[virtual-nodes]\n{lines}")).unwrap();
        }
        let mut market = Self { provider, seller, cluster, url: String::new(), _sandbox: sandbox };
        market.start_seller().await;
        market
    }

    async fn start_seller(&mut self) {
        self.seller.start().await.unwrap();
        let log = self.seller.log();
        let (_, rest) = log.rsplit_once("selling to FLUIDOS address=").unwrap_or_else(|| panic!("{log}"));
        self.url = format!("http://{}/api/v2", rest.split_whitespace().next().unwrap());
        self.seller.wait_for_peer(&self.provider).await.unwrap();
    }

    fn post(&self, path: &str) -> RequestBuilder {
        Client::new().post(format!("{}/{path}", self.url))
    }

    async fn get(&self, path: &str) -> (u16, Value) {
        send(Client::new().get(format!("{}/{path}", self.url))).await
    }

    /// Lists the flavours with these cores, and reserves the first as a Solver does.
    async fn reserve(&self, cpu: &str) -> (u16, Value) {
        let (_, listed) = self.get(&format!("flavors/k8slice?filter[cpu][range][min]={cpu}")).await;
        let has = &listed[0]["type"]["data"]["charateristics"];
        self.order(&listed[0], json!({"cpu": cpu, "memory": has["memory"], "pods": has["pods"]})).await
    }

    async fn order(&self, flavour: &Value, data: Value) -> (u16, Value) {
        let cluster = json!({"liqoID": "lisbon", "kubeconfig": SECRET});
        let buyer = json!({"ID": "n1", "IP": "buyer:3004", "domain": "example.org", "additionalInformation": cluster});
        let configuration = json!({"type": "k8slice", "data": data});
        let order = json!({"flavorID": flavour["flavorID"], "buyerID": buyer, "configuration": configuration});
        send(self.post("reservations").json(&order)).await
    }

    async fn purchase(&self, transaction: &Value) -> (u16, Value) {
        send(self.post(&format!("transactions/{}/purchase", text(transaction, "transactionID")))).await
    }

    /// Waits until the cluster has exactly the nodes of these contracts, and they are ready.
    async fn has_nodes(&self, contracts: &[&Value]) {
        let is_done = |_: &u64| {
            let has = |contract: &&Value| self.cluster.find(&node_of(contract)).is_some_and(|node| is_ready(&node));
            self.cluster.list(NODES).len() == contracts.len() && contracts.iter().all(has)
        };
        let mut changes = self.cluster.changes();
        let waited = timeout(DEADLINE, changes.wait_for(is_done)).await.is_ok();
        assert!(waited, "{:?}\n{}", self.cluster.paths(NODES), self.seller.log());
    }
}

/// Starts an API server in memory, and returns it with its URL.
async fn start_cluster() -> (Arc<ApiServer>, String) {
    let cluster = Arc::new(ApiServer::new(simulated_clock()));
    let endpoints = json!({"apiVersion": "v1", "kind": "Endpoints", "subsets": [{"addresses": [{"ip": "127.0.0.1"}]}]});
    cluster.create("/api/v1/namespaces/default/endpoints/kubernetes", endpoints).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let served = Arc::clone(&cluster);
    tokio::spawn(async move {
        while let Ok((connection, _)) = listener.accept().await {
            tokio::spawn(Arc::clone(&served).serve(connection));
        }
    });
    (cluster, url)
}

/// Returns the status, and the body as JSON or else as text.
async fn send(request: RequestBuilder) -> (u16, Value) {
    let response = request.timeout(DEADLINE).send().await.unwrap();
    let status = response.status().as_u16();
    let body = response.text().await.unwrap();
    (status, serde_json::from_str(&body).unwrap_or(Value::String(body)))
}

#[track_caller]
fn ok((status, body): (u16, Value)) -> Value {
    assert_eq!(status, 200, "{body}");
    body
}

fn node_of(contract: &Value) -> String {
    format!("{NODES}/{}", text(&contract["extraInformation"], "tombolo-node"))
}

#[tokio::test]
async fn purchases_become_nodes_that_survive_a_restart_and_end_with_their_deletion() {
    let mut market = Market::new("").await;
    let whole = available(&market.provider).await;
    let reserved = ok(market.reserve("1").await);
    assert_eq!(available(&market.provider).await, whole, "a reservation costs nothing");
    let first = ok(market.purchase(&reserved).await);
    assert_eq!(first["configuration"]["data"], json!({"cpu": "1", "memory": "512Mi", "pods": "10"}));
    let second = ok(market.purchase(&ok(market.reserve("1").await)).await);
    market.has_nodes(&[&first, &second]).await;
    assert_eq!(market.cluster.find(&node_of(&first)).unwrap()["status"]["capacity"]["cpu"], "1000m");
    assert_eq!((market.get("flavors").await.0, ok(market.get("flavors/k8slice").await)), (204, json!([])), "sold out");

    let contracts = live_contracts(&market.provider).await;
    assert!(contracts.iter().any(|(id, _)| first["contractID"] == format!("contract-{id}")));
    market.seller.kill().await.unwrap();
    market.start_seller().await;
    assert_eq!(ok(market.purchase(&reserved).await), first);
    assert_eq!(live_contracts(&market.provider).await, contracts);

    market.cluster.delete(&node_of(&first), &json!({})).unwrap();
    market.has_nodes(&[&second]).await;
    assert_eq!(market.purchase(&reserved).await.0, 410);
    market.cluster.delete(&node_of(&second), &json!({})).unwrap();
    market.has_nodes(&[]).await;
    released(&market.provider).await;
    restored(&market.provider, &whole).await;
    let book = stored_book(&market.seller).to_string();
    assert!(book.contains("lisbon"));
    assert!(!format!("{book}{first}{}", market.seller.log()).contains(SECRET));
}

#[tokio::test]
async fn purchase_that_a_restart_has_cut_off_loses_its_node() {
    let mut market = Market::new("").await;
    let kept = ok(market.purchase(&ok(market.reserve("200m").await)).await);
    let lost = ok(market.purchase(&ok(market.reserve("200m").await)).await);
    market.has_nodes(&[&kept, &lost]).await;
    market.seller.kill().await.unwrap();
    // The book of a 0.3 node that has stopped before its second response, and starts after both reservations have expired.
    let file = market.seller.dir().join("fluidos.json");
    let mut book = stored_book(&market.seller);
    book["open"].as_object_mut().unwrap().values_mut().for_each(|entry| entry["expires"] = json!(0));
    book["open"][text(&lost, "transactionID")]["contract"] = Value::Null;
    fs::write(&file, book.to_string()).unwrap();
    market.start_seller().await;
    market.has_nodes(&[&kept]).await;
    assert_eq!((market.purchase(&lost).await.0, ok(market.purchase(&kept).await)), (410, kept.clone()));

    market.seller.expect(&["delete", text(&kept, "transactionID")]).await.unwrap();
    market.has_nodes(&[]).await;
    released(&market.provider).await;
}

#[tokio::test]
async fn purchase_whose_caller_hangs_up_counts_only_after_a_repetition() {
    let market = Market::new("").await;
    let reserved = ok(market.reserve("200m").await);
    let id = text(&reserved, "transactionID");
    market.provider.suspend().await.unwrap();
    let mut caller = TcpStream::connect(market.url.split('/').nth(2).unwrap()).await.unwrap();
    let request = format!("POST /api/v2/transactions/{id}/purchase HTTP/1.1\r\nHost: seller\r\n\r\n");
    caller.write_all(request.as_bytes()).await.unwrap();
    market.seller.until("/v1/virtual-nodes", |nodes| !rows(nodes).is_empty()).await.unwrap();
    caller.shutdown().await.unwrap();
    assert_eq!(caller.read(&mut [0]).await.unwrap(), 0, "the seller closes the connection");
    market.provider.resume();

    // Calls take turns, so the purchase is over after this one.
    ok(market.get("flavors").await);
    let book = stored_book(&market.seller);
    assert_eq!(book["open"][id].get("contract"), Some(&Value::Null));
    market.has_nodes(&[&ok(market.purchase(&reserved).await)]).await;
    assert_eq!(live_contracts(&market.provider).await.len(), 1);
}

#[tokio::test]
async fn concurrent_buyers_get_no_more_than_the_limits_allow() {
    let market = Market::new("nodes = 2\nmax-price = \"0.02EUR/h\"").await;
    let listed = ok(market.get("flavors").await);
    assert_eq!(listed[0]["price"]["amount"], "0.02");
    assert_eq!(market.order(&listed[0], json!({"cpu": "600m"})).await.0, 403);
    assert_eq!(market.order(&listed[0], json!({"cpu": "100"})).await.0, 409);

    let reserved = join_all((0..8).map(|_| market.reserve("200m"))).await;
    let (granted, refused): (Vec<_>, Vec<_>) = reserved.into_iter().partition(|(status, _)| *status == 200);
    assert_eq!(refused.iter().map(|(status, _)| *status).collect::<Vec<_>>(), [403; 6]);
    let twice = granted.iter().chain(&granted).map(|(_, transaction)| market.purchase(transaction));
    let contracts: Vec<_> = join_all(twice).await.into_iter().map(ok).collect();
    assert_eq!(contracts[..2], contracts[2..]);
    market.has_nodes(&[&contracts[0], &contracts[1]]).await;
    assert_eq!(live_contracts(&market.provider).await.len(), 2);
}

#[tokio::test]
async fn purchase_counts_the_nodes_again() {
    let mut market = Market::new("nodes = 2").await;
    let first = ok(market.reserve("200m").await);
    let second = ok(market.reserve("200m").await);
    // A node for pods would take the second place in the same way.
    market.seller.stop().await.unwrap();
    market.seller.configure("[virtual-nodes]\nnodes = 1").unwrap();
    market.start_seller().await;
    ok(market.purchase(&first).await);
    assert_eq!((market.purchase(&second).await.0, live_contracts(&market.provider).await.len()), (403, 1));
}

#[tokio::test]
async fn refused_calls_buy_nothing() {
    let market = Market::new("").await;
    assert_eq!(ok(market.get("flavors/service?filter[category][match]=database").await), json!([]));
    assert_eq!(
        (market.get("flavors/vm").await.0, market.get("flavors/k8slice?filter[gpu][match]=1").await.0),
        (404, 400)
    );
    assert_eq!(market.order(&json!({"flavorID": "unknown"}), json!({})).await.0, 404);
    assert_eq!(market.purchase(&json!({"transactionID": "unknown"})).await.0, 404);
    assert_eq!(send(market.post("reservations").body("{")).await.0, 400);
    let log = market.seller.log();
    assert!(log.contains("there is no filter"), "{log}");
    assert!(log.contains("invalid order"), "{log}");
    assert_eq!(send(market.post("reservations").body(" ".repeat((64 << 10) + 1))).await.0, 413);

    let reserved = ok(market.reserve("1").await);
    let purchase = format!("transactions/{}/purchase", text(&reserved, "transactionID"));
    assert_eq!(send(market.post(&purchase).header("Origin", "http://pages.example")).await.0, 403);
    market.provider.expect(&["node", "drain"]).await.unwrap();
    let (status, reason) = market.purchase(&reserved).await;
    assert!(status == 409, "{status} {reason}");
    assert!(reason.as_str().unwrap().starts_with("found no capacity"), "{status} {reason}");
    assert_eq!(market.purchase(&reserved).await.0, 410);
    assert_eq!((live_contracts(&market.provider).await, market.cluster.list(NODES)), (Vec::new(), Vec::new()));
}
