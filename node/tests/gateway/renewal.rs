//! Two domains that know each other only over HTTP renew their certificates.

use serde_json::Value;
use tombolo::sandbox::{Node, Sandbox};

use super::certificates::{Authority, Issued, domain, socket};
use crate::support::{self, refused, text};

/// Returns alpha and beta, each registered with the other.
async fn partners(sandbox: &Sandbox, certificates: [&Issued; 2], settings_of_alpha: &str) -> (Node, Node) {
    let alpha = domain(sandbox, "alpha", certificates[0], settings_of_alpha).await;
    let beta = domain(sandbox, "beta", certificates[1], "").await;
    for verb in ["plan", "add"] {
        for (node, other, name) in [(&alpha, &beta, "beta"), (&beta, &alpha, "alpha")] {
            let known = other.get("/v1/federator").await.unwrap();
            let id = text(&known, "federationId");
            let address = text(&known, "gateway");
            node.expect(&["partner", verb, name, "--id", id, "--address", address, "--secret", "k3y"]).await.unwrap();
        }
    }
    for node in [&alpha, &beta] {
        node.until("/v1/partners", |table| is_well(table) && table[0]["registered"] == "Registered").await.unwrap();
    }
    (alpha, beta)
}

fn is_well(table: &Value) -> bool {
    table[0]["trouble"].is_null() && table[0]["failedNotifications"].is_null()
}

/// Checks that a change of one domain's description reaches the other.
async fn tells(from: &Node, to: &Node, mcc: &str) {
    from.expect(&["federator", "set", "--mcc", mcc]).await.unwrap();
    to.until("/v1/partners", |table| table[0]["federator"]["mcc"] == mcc).await.unwrap();
    from.until("/v1/partners", is_well).await.unwrap();
}

async fn restart(node: &mut Node) {
    node.configure(&format!("gateway = [\"{}\"]", socket(node).await)).unwrap();
    node.stop().await.unwrap();
    node.start().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewed_certificate_works_in_both_directions_without_a_command() {
    let sandbox = support::sandbox();
    let ca = Authority::new();
    let first = ca.issue_chain("beta");
    let (mut alpha, beta) = partners(&sandbox, [&ca.issue_chain("alpha"), &first], "").await;

    // Alpha first sees one new certificate as a client, and the next one as a server.
    ca.issue_chain("beta").install(&beta);
    tells(&alpha, &beta, "201").await;
    let latest = ca.issue_chain("beta");
    latest.install(&beta);
    tells(&beta, &alpha, "202").await;
    assert!(text(&beta.get("/v1/federator").await.unwrap(), "gateway").ends_with(&latest.fingerprint));

    restart(&mut alpha).await;
    for accepted in [&first, &latest] {
        assert_eq!(accepted.call(&alpha, &ca, "GET /ping", "").await.0, 200);
    }
    // Both renew at once, and beta no longer sends its chain.
    ca.issue_chain("alpha").install(&alpha);
    ca.issue("beta").install(&beta);
    tells(&alpha, &beta, "203").await;
    tells(&beta, &alpha, "204").await;
    assert!(alpha.expect(&["partner", "ping", "beta"]).await.unwrap().contains("beta responded"));
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_and_foreign_certificates_are_refused_and_the_operator_sees_why() {
    let sandbox = support::sandbox();
    let ca = Authority::new();
    let old = ca.issue_chain("beta");
    let new = ca.issue_chain("beta");
    let (mut alpha, beta) = partners(&sandbox, [&ca.issue_chain("alpha"), &old], "renewal-overlap = \"0s\"").await;
    new.install(&beta);
    tells(&beta, &alpha, "201").await;
    restart(&mut alpha).await;

    let expired = ca.issue_with("beta", |params| params.not_after = rcgen::date_time_ymd(2001, 1, 1));
    for (certificate, why) in [
        (old, "has already been replaced"),
        (expired, "the new certificate has expired"),
        (ca.issue_chain("delta"), "subject or alternative names are different"),
        (Authority::new().issue_chain("beta"), "not issued by the same"),
    ] {
        assert_eq!(certificate.call(&alpha, &ca, "GET /library", "").await.0, 401, "{why}");
        certificate.install(&beta);
        let command = format!("tombolo partner certificate beta {}", certificate.fingerprint);
        refused(&alpha.command(&["partner", "ping", "beta"]).await.unwrap(), 1, &[why, &command]);
    }
    let table = alpha.expect(&["partner", "list"]).await.unwrap();
    assert!(table.contains("Active (trouble)"), "{table}");
    assert!(table.contains("beta: its certificate is not the expected"), "{table}");
    let no_engine = format!("unix://{}", sandbox.path().join("engine").display());
    let advice = alpha.program().arg("doctor").env("DOCKER_HOST", no_engine).output().await.unwrap().stdout;
    let advice = String::from_utf8(advice).unwrap();
    assert!(advice.contains("`tombolo partner ping beta`"), "{advice}");

    new.install(&beta);
    alpha.expect(&["partner", "ping", "beta"]).await.unwrap();
    tells(&alpha, &beta, "202").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_chain_the_operator_names_the_authority_once() {
    let sandbox = support::sandbox();
    let ca = Authority::new();
    let (alpha, _beta) = partners(&sandbox, [&ca.issue("alpha"), &ca.issue("beta")], "").await;
    let renewed = ca.issue("beta");
    let (status, problem) = renewed.call(&alpha, &ca, "GET /library", "").await;
    assert!(status == 401, "{problem}");
    assert!(text(&problem, "detail").contains("includes the issuer's certificate"), "{problem}");
    let table = alpha.expect(&["partner", "list"]).await.unwrap();
    assert!(table.contains("add the authority's certificate to authorities.pem"), "{table}");
    assert!(!table.contains(&renewed.fingerprint), "the caller may be anybody: {table}");

    std::fs::write(alpha.dir().join("authorities.pem"), ca.certificate.pem()).unwrap();
    for certificate in [renewed, ca.issue("beta")] {
        assert_eq!(certificate.call(&alpha, &ca, "GET /library", "").await.0, 200);
    }
    alpha.until("/v1/partners", is_well).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn with_renewals_off_only_the_pinned_certificate_counts_even_after_its_end() {
    let sandbox = support::sandbox();
    let ca = Authority::new();
    let alpha = domain(&sandbox, "alpha", &ca.issue("alpha"), "renewals = false").await;
    std::fs::write(alpha.dir().join("authorities.pem"), ca.certificate.pem()).unwrap();
    let expired = ca.issue_with("gamma", |params| params.not_after = rcgen::date_time_ymd(2001, 1, 1));
    super::plan(&alpha, &format!("https://gamma.example#{}", expired.fingerprint)).await;
    assert_eq!(expired.call(&alpha, &ca, "GET /ping", "").await.0, 200);
    assert_eq!(ca.issue_chain("gamma").call(&alpha, &ca, "GET /ping", "").await.0, 403);
    let table = alpha.expect(&["partner", "list"]).await.unwrap();
    assert!(table.contains("gamma: its certificate has expired"), "{table}");
}
