//! `lend` at a node that something else has started with a read-only configuration, as in a pod.

use std::{fs, os::unix::fs::PermissionsExt as _, process::Stdio};

use tokio::process::Command;

use super::{Machine, until};
use crate::support::{self, offer};

#[tokio::test(flavor = "multi_thread")]
async fn settings_take_effect_in_the_same_process_until_the_file_changes_them() {
    let sandbox = support::sandbox();
    let ben = Machine::new(&sandbox, "ben");
    let file = sandbox.path().join("chart.toml");
    ben.run(&["init", "--role", "supernode", "--no-offer", "--runtime", "wasm"]).await;
    let start = async |price: &str| {
        let top = "role = 'supernode'\nlisten = ['/ip4/127.0.0.1/tcp/0']\nmdns = false\nruntime.reach = ['file.test']";
        let _ = fs::remove_file(&file);
        fs::write(&file, format!("{top}\n{}", offer("1", "1Gi", 2).replace("0.08", price))).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o444)).unwrap();
        let mut run = Command::new(env!("CARGO_BIN_EXE_tombolo"));
        run.arg("run").arg("--config").arg(&file).arg("--data-dir").arg(ben.0.dir());
        let daemon = run.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
        until(async || ben.0.command(&["status"]).await.unwrap().code == Some(0)).await;
        daemon
    };
    let terms = async |args: &[&str]| {
        let output = ben.0.command(&[&["lend"], args].concat()).await.unwrap();
        assert_eq!(output.code, Some(0), "{output:?}");
        output.stderr
    };
    let price = async || ben.0.json(&["flavours"]).await.unwrap()[0]["price"]["amount"].clone();

    let mut daemon = start("1").await;
    let text = fs::read_to_string(&file).unwrap();
    let said = terms(&["--price", "2EUR/h", "--reach", "a.test"]).await;
    assert!(said.contains("file.test, a.test"), "{said}");
    assert!(said.contains("price and reach"), "{said}");
    assert_eq!((price().await, fs::read_to_string(&file).unwrap()), ("2".into(), text));
    assert!(daemon.try_wait().unwrap().is_none(), "a pod would end with its first process");

    // A new price in the file wins, and the old one doesn't bring the override back.
    for (in_file, expected) in [("1", "2"), ("3", "3"), ("1", "1")] {
        ben.run(&["node", "stop"]).await;
        daemon.wait().await.unwrap();
        daemon = start(in_file).await;
        assert_eq!(price().await, expected);
    }
    assert!(terms(&[]).await.contains("file.test, a.test"));
    assert!(terms(&["--reach", "none", "--reach", "b.test"]).await.contains("reaches  b.test,"));
    assert!(terms(&["--reach", "none"]).await.contains("no hosts on"));
}
