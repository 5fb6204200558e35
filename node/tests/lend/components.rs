//! The WebAssembly of other domains, at a node that is configured for containers.

use super::{Machine, until};
use crate::{
    containers::{SETTINGS, container_offer},
    support::{self, page},
};

#[tokio::test(flavor = "multi_thread")]
async fn node_with_containers_runs_the_components_of_a_borrower_only_if_asked_to() {
    let sandbox = support::sandbox();
    let [mut ben, mira] = ["ben", "mira"].map(|name| Machine::new(&sandbox, name));
    ben.run(&["init", "--domain", "ben", "--no-offer", "--runtime", "wasm"]).await;
    ben.0.use_loopback().unwrap();
    ben.0.configure(&format!("{SETTINGS}{}", container_offer("2", 4))).unwrap();
    let lent = ben.0.command(&["lend", "--to", "mira"]).await.unwrap();
    assert!(lent.stderr.contains("use --wasm to allow it"), "{lent:?}");
    mira.first(&["join", &lent.stdout]).await;

    ben.serves(&["submit", "--wait", page(&sandbox, "own").to_str().unwrap()], "own", "hello").await;
    let guest = page(&sandbox, "guest");
    mira.run(&["submit", guest.to_str().unwrap()]).await;
    until(async || mira.run(&["explain", "guest"]).await.contains("`tombolo lend --wasm`")).await;
    assert!(ben.active_contracts().await.is_empty());

    ben.run(&["lend", "--wasm"]).await;
    mira.serves(&["submit", "--wait", "--replace", guest.to_str().unwrap()], "guest", "hello from ben").await;
    let lent = ben.0.command(&["lend", "--no-wasm"]).await.unwrap();
    assert!(lent.stderr.contains("use --wasm to allow it"), "{lent:?}");
    until(async || mira.run(&["intents", "show", "guest"]).await.contains("WebAssembly of other domains")).await;
}
