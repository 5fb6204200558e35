//! Twenty simultaneous intents from two borrowers, for a provider with capacity for seven.

use crate::support::{self, available, fetch, has_result, offer, page, resources, rows, text};
use kernel::Resources;

#[tokio::test(flavor = "multi_thread")]
async fn twenty_intents_for_seven_places_do_not_oversell() {
    let sandbox = support::sandbox();
    // CPU for seven intents of half a core, and plenty of everything else.
    let provider = sandbox.create_domain("provider", "test", &offer("3500m", "4Gi", 64)).await.unwrap();
    let one = sandbox.join("one", &provider, "").await.unwrap();
    let two = sandbox.join("two", &provider, "").await.unwrap();
    let base = available(&provider).await;

    let files: Vec<_> = (0..20).map(|at| support::without_wait(page(&sandbox, &format!("page-{at}")))).collect();
    let files: Vec<_> = files.iter().map(|file| file.to_str().unwrap()).collect();
    let submit = |node, files: &[&str]| {
        let args: Vec<String> = ["submit", "--json"].iter().chain(files).map(|arg| (*arg).to_owned()).collect();
        async move {
            let args: Vec<_> = args.iter().map(String::as_str).collect();
            let printed = node_expect(node, &args).await;
            let ids = printed.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
            ids.map(|response| text(&response, "id").to_owned()).collect::<Vec<_>>()
        }
    };
    let (first, second) = tokio::join!(submit(&one, &files[..10]), submit(&two, &files[10..]));
    let intents: Vec<_> = first.iter().map(|id| (&one, id)).chain(second.iter().map(|id| (&two, id))).collect();
    assert_eq!(intents.len(), 20);

    let mut running = Vec::new();
    let mut failed = 0;
    let waiting = async {
        for (node, id) in intents {
            let intent = node.follow(id, has_result).await.unwrap();
            if intent["phase"] == "Running" {
                running.push((node, id, intent));
            } else {
                failed += 1;
                let reason = text(&intent, "reason");
                assert!(reason.contains("Unavailable: "), "{intent:#}");
                assert!(reason.len() > 40, "{intent:#}");
            }
        }
    };
    tokio::select! {
        () = waiting => {}
        () = never_oversold(&provider, &base) => unreachable!("this check never ends"),
    }
    assert_eq!((running.len(), failed), (7, 13));
    assert_eq!(available(&provider).await.cpu, kernel::Quantity::ZERO);
    let pages = running.iter().map(|(_, _, intent)| fetch(intent));
    for page in futures::future::join_all(pages).await {
        assert!(page.unwrap().contains(provider.id()));
    }

    for (node, id, _) in running {
        node.expect(&["delete", id, "--wait"]).await.unwrap();
    }
    assert_eq!(available(&provider).await, base);
    for node in [&provider, &one, &two] {
        support::released(node).await;
    }
}

async fn node_expect(node: &tombolo::sandbox::Node, args: &[&str]) -> String {
    node.expect(args).await.unwrap()
}

/// Checks repeatedly that the provider allocates no more than it has.
async fn never_oversold(provider: &tombolo::sandbox::Node, base: &Resources) {
    loop {
        let table = provider.get("/v1/allocations").await.unwrap();
        let mut live = rows(&table).iter().filter(|one| text(one, "status") != "Released");
        let given = live.try_fold(Resources::default(), |sum, one| sum.checked_add(&resources(&one["resources"])));
        let given = given.expect("the allocations can be summed");
        assert!(base.holds(&given).is_ok(), "{given} of {base}: {table:#}");
        tokio::task::yield_now().await;
    }
}
