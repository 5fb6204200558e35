//! `tombolo port`. A second loopback address stands in for the one that other machines use.

use tokio::net::TcpStream;

use crate::support::{FAST, offer, page, refused, running, sandbox, submit, text};

const OTHER: &str = "127.0.0.2";

#[tokio::test(flavor = "multi_thread")]
async fn opened_port_stays_open_until_it_is_closed() {
    let sandbox = sandbox();
    let mut node = sandbox.create_domain("node", "test", &format!("{FAST}\n{}", offer("2", "1Gi", 4))).await.unwrap();
    let id = submit(&node, &page(&sandbox, "site")).await;
    let local = text(&running(&node, &id).await["addresses"][0], "url").to_owned();
    let public = local.replace("127.0.0.1", OTHER);
    let address = public.trim_start_matches("http://").trim_end_matches('/');
    let client = reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0).build().unwrap();
    let answers = async |url: &str| client.get(url).send().await.is_ok_and(|response| response.status().is_success());
    assert!(!answers(&public).await);

    let open = ["port", "open", "site", "web", "--address", OTHER];
    let other_program = std::net::TcpListener::bind(address).unwrap();
    refused(&node.command(&open).await.unwrap(), 1, &["another program is using"]);
    assert!(node.json(&["port", "list", "site"]).await.unwrap()[0]["openAt"].is_null());
    drop(other_program);
    refused(&node.command(&["port", "open", "site", "81"]).await.unwrap(), 1, &["publishes `web http`"]);
    assert!(node.expect(&open).await.unwrap().contains(address));
    assert!(answers(&public).await);

    for count in ["2", "1"] {
        node.expect(&["scale", "site", count, "--wait"]).await.unwrap();
        assert!(answers(&public).await, "{count} replicas");
    }
    node.kill().await.unwrap();
    node.start().await.unwrap();
    running(&node, &id).await;
    assert!(node.expect(&["intents", "show", "site"]).await.unwrap().contains(address));
    assert!(answers(&public).await);

    node.expect(&["port", "close", "site", "80"]).await.unwrap();
    assert!(TcpStream::connect(address).await.is_err());
    assert!(answers(&local).await);
    node.stop().await.unwrap();
}
