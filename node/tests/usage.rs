//! `tombolo usage` on real nodes.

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
    assert!(before.starts_with("day,partner,direction,core_hours,") && before.contains(",alpha,lent,0"), "{before}");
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
