//! Subscriptions that select a partner's revisions by more than their names.

use crate::library_hub::release;
use crate::registry::Registry;
use crate::support::{self, FAST, refused, rows, text};
use serde_json::Value;

/// Returns the items that a library lists, or only those whose files are complete.
fn items(library: &Value, only_whole: bool) -> Vec<&str> {
    let listed = rows(library).iter().filter(|row| !only_whole || row["presentBytes"] == row["bytes"]);
    listed.map(|row| text(row, "item")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_copies_only_revisions_that_meet_all_its_criteria() {
    let sandbox = support::sandbox();
    let create = |name: &'static str| sandbox.create_domain_as(name, name, "supernode", FAST);
    let alpha = create("alpha").await.unwrap();
    let mut beta = create("beta").await.unwrap();
    sandbox.make_partners(&alpha, &beta, "beta", "alpha").await.unwrap();
    let large = "7".repeat(20_000);
    // Each of the first ones fails a single criterion. Files are copied in the order of the items.
    for (item, licence, file, content) in [
        ("closed", "LicenseRef-Proprietary", "model.onnx", "1"),
        ("component", "MIT", "model.onnx.wasm", "2"),
        ("large", "MIT", "model.onnx", large.as_str()),
        ("other", "MIT", "model.gguf", "3"),
        ("wanted", "GPL-3.0-only OR BSD-3-Clause", "onnx/model.onnx", "4"),
    ] {
        release(&sandbox, &alpha, &format!("{item}:1"), licence, &[(file, content)]).await;
        alpha.expect(&["library", "share", item, "--partner", "beta"]).await.unwrap();
    }
    Registry::of(&alpha).await.push_image("1", b"a layer").await;
    alpha.expect(&["library", "release", "team/app:1", "--licence", "MIT"]).await.unwrap();
    alpha.expect(&["library", "share", "team/app", "--partner", "beta"]).await.unwrap();

    let subscribe = |more: &[&'static str]| [&["library", "subscribe", "alpha"], more].concat();
    refused(
        &beta.command(&subscribe(&["--licence", "MIT OR ISC"])).await.unwrap(),
        1,
        &["separate licences with commas"],
    );
    let criteria =
        ["--licence", "MIT,BSD-*", "--kind", "files", "--with-file", "*.onnx*", "--max-size", "10Ki", "--files"];
    beta.expect(&subscribe(&criteria)).await.unwrap();
    let library = beta.until("/v1/library", |table| !items(table, true).is_empty()).await.unwrap();
    assert_eq!(items(&library, false), ["alpha/wanted"]);
    beta.expect(&subscribe(&["--kind", "image"])).await.unwrap();
    let library = beta.until("/v1/library", |table| rows(table).len() > 1).await.unwrap();
    assert_eq!(items(&library, false), ["alpha/team/app", "alpha/wanted"]);

    // After a restart, the first subscription still copies no files that only another one selects.
    beta.expect(&subscribe(&[])).await.unwrap();
    beta.until("/v1/library", |table| rows(table).len() == 6).await.unwrap();
    beta.stop().await.unwrap();
    release(&sandbox, &alpha, "youngest:1", "MIT", &[("model.onnx", "5")]).await;
    alpha.expect(&["library", "share", "youngest", "--partner", "beta"]).await.unwrap();
    beta.start().await.unwrap();
    beta.wait_for_partner_node(&alpha).await.unwrap();
    beta.expect(&["library", "ask", "1"]).await.unwrap();
    let library = beta.until("/v1/library", |table| items(table, true).contains(&"alpha/youngest")).await.unwrap();
    assert_eq!(items(&library, true), ["alpha/wanted", "alpha/youngest"]);
    let listed = beta.expect(&["library", "subscriptions"]).await.unwrap();
    assert!(listed.contains("* (files, MIT or BSD-*, with *.onnx*, up to 10"), "{listed}");
}
