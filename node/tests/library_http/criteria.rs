//! The criteria of a subscription, at a partner that is reached by its gateway.

use super::{domain, plan};
use crate::library_hub::release;
use crate::support::{self, rows, text};

#[tokio::test(flavor = "multi_thread")]
async fn criteria_select_among_the_changes_of_a_gateway() {
    let sandbox = support::sandbox();
    let (alpha, at_alpha) = domain(&sandbox, "alpha").await;
    let (beta, at_beta) = domain(&sandbox, "beta").await;
    plan(&alpha, "beta", text(&at_beta, "federationId"), text(&at_beta, "gateway")).await;
    plan(&beta, "alpha", text(&at_alpha, "federationId"), text(&at_alpha, "gateway")).await;
    for (revision, licence, file) in
        [("heart:1", "ISC", "a.onnx"), ("heart:2", "MIT", "a.onnx"), ("heart:3", "MIT", "a")]
    {
        release(&sandbox, &alpha, revision, licence, &[(file, revision)]).await;
    }
    alpha.expect(&["library", "share", "heart", "--partner", "beta"]).await.unwrap();
    let subscribe = ["library", "subscribe", "alpha", "--licence", "MIT", "--with-file", "*.onnx", "--keep", "3"];
    beta.expect(&subscribe).await.unwrap();
    let library = beta.until("/v1/library", |table| !rows(table).is_empty()).await.unwrap();
    assert_eq!(rows(&library).iter().map(|row| text(row, "revision")).collect::<Vec<_>>(), ["2"]);
}
