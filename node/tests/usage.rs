//! `tombolo usage` on real nodes.

use std::collections::BTreeSet;

use serde_json::json;

use crate::support::{FAST, borders::TwoDomains, offer, page, released, rows, running, submit, text};

#[tokio::test(flavor = "multi_thread")]
async fn both_sides_report_usage_that_outlasts_a_restart() {
    let mut all = TwoDomains::new(&offer("2", "512Mi", 10), FAST).await;
    for node in [&all.c, &all.p] {
        let id = submit(node, &page(&all.sandbox, "hello")).await;
        running(node, &id).await;
        node.expect(&["delete", "--wait", &id]).await.unwrap();
    }
    released(&all.sp).await;
    let by_partner = ["usage", "--by", "partner"];
    for (node, expected) in [(&all.sc, ["borrowed", "beta"]), (&all.sp, ["lent", "alpha"])] {
        let usage = node.json(&by_partner).await.unwrap();
        assert_eq!(rows(&usage).len(), 1, "{usage:#}");
        assert_eq!(["direction", "partner"].map(|field| text(&usage[0], field)), expected);
    }
    assert_eq!(all.p.json(&by_partner).await.unwrap()[1]["direction"], "own");

    let csv = ["usage", "--by", "day,partner", "--csv"];
    let before = all.sp.expect(&csv).await.unwrap();
    assert!(before.starts_with("day,partner,direction,core_hours,"), "{before}");
    assert!(before.contains(",alpha,lent,0"), "{before}");
    all.sp.stop().await.unwrap();
    all.sp.start().await.unwrap();
    assert_eq!(all.sp.expect(&csv).await.unwrap(), before);

    for [option, value] in [["--month", "2020-02"], ["--to", "2020-02-29"], ["--partner", "x"], ["--user", "x"]] {
        assert_eq!(all.sp.json(&["usage", option, value]).await.unwrap(), json!([]));
    }
    for query in ["from=2021-02-29", "to=May", "from=2020-02&to=2020-01-31", "by=year"] {
        assert_eq!(all.sp.get(&format!("/v1/usage?{query}")).await.unwrap()["reason"], "Malformed", "{query}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn members_with_the_same_name_are_separate_borrowers_in_all_reports() {
    let sandbox = crate::support::sandbox();
    let lab = sandbox.create_domain("lab", "test", &offer("2", "512Mi", 10)).await.unwrap();
    let mut laptops = Vec::new();
    for folder in ["one", "two"] {
        let laptop = sandbox.join(folder, &lab, "name = \"laptop\"").await.unwrap();
        running(&laptop, &submit(&laptop, &page(&sandbox, "hello")).await).await;
        laptops.push(laptop);
    }
    let usage = lab.until("/v1/usage?by=partner", |table| rows(table).len() == 2).await.unwrap();
    let names = |table, field| BTreeSet::from_iter(rows(table).iter().map(|row| text(row, field)));
    let lending = lab.get("/v1/lending").await.unwrap();
    assert_eq!(names(&lending, "customer"), names(&usage, "partner"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_learnt_after_the_use_began_outlasts_a_restart() {
    let sandbox = crate::support::sandbox();
    let mut lab = sandbox.create_domain("lab", "test", &offer("2", "512Mi", 10)).await.unwrap();
    let mut laptop = sandbox.join("laptop", &lab, "name = \"old\"").await.unwrap();
    running(&laptop, &submit(&laptop, &page(&sandbox, "hello")).await).await;
    laptop.stop().await.unwrap();
    laptop.configure("name = \"new\"").unwrap();
    laptop.start().await.unwrap();
    lab.until("/v1/usage", |usage| usage[0]["partner"] == "new").await.unwrap();
    laptop.stop().await.unwrap();
    lab.stop().await.unwrap();
    lab.start().await.unwrap();
    assert_eq!(lab.get("/v1/usage").await.unwrap()[0]["partner"], "new");
}
