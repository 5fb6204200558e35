//! Whom the networks of services let them reach.

use intent::NO_HOSTS;

use crate::sample::{Converted, sample, web};

const TIERS: &str = "services:
  web: { image: a, networks: [front] }
  api: { image: a, networks: { front: { aliases: [Shop] }, back: } }
  db: { image: a, networks: [back] }
networks: { front: , back: { internal: true } }";

/// Returns the other workloads that each one reaches, and `*` for the internet.
fn reached(app: &Converted) -> Vec<String> {
    let line = |name: &&str| {
        let own = app.component(name);
        let others = app.names().into_iter().filter(|other| other != name && own.may_reach(app.component(other)));
        let internet = (own.workload.reach != [NO_HOSTS]).then_some("*");
        format!("{name}: {}", Vec::from_iter(others.chain(internet)).join(" "))
    };
    app.names().iter().map(line).collect()
}

#[test]
fn only_services_with_a_common_network_reach_each_other() {
    let app = sample(TIERS).runs();
    assert_eq!(reached(&app), ["web: api *", "api: web db *", "db: api"]);
    assert!(app.0.intent.needs_isolation());
    let aliases = |reader| Vec::from_iter(app.component("api").aliases_for(app.component(reader)).cloned());
    assert_eq!([aliases("web"), aliases("db")], [vec!["shop"], vec![]]);
}

#[test]
fn network_modes_and_the_default_network_count() {
    let text = "services:
  plain: { image: a }
  both: { image: a, networks: [default, one] }
  same: { image: a, networks: [two] }
  guest: { image: a, network_mode: 'service:same' }
  bridged: { image: a, network_mode: bridge }
  alone: { image: a, network_mode: none }
networks: { default: { internal: true }, one: { name: shared }, two: { name: shared } }";
    let wanted = ["plain: both", "both: plain same *", "same: both *", "bridged: *", "alone: "];
    assert_eq!(reached(&sample(text).runs()), wanted);
    assert!(web("network_mode: none").runs().0.intent.needs_isolation());
}

#[test]
fn networks_that_separate_nothing_leave_the_workloads_as_they_are() {
    let plain = sample("services: { web: { image: a }, db: { image: a } }").runs();
    assert_eq!(plain.component("web").segments, None);
    let text = "{ services: { web: { image: a, networks: [n] }, db: { image: a, networks: [n] } }, networks: { n: } }";
    let joined = sample(text).runs();
    assert!(!joined.0.intent.needs_isolation());
    assert_eq!(joined.component("web").workload, plain.component("web").workload);
}

#[test]
fn an_alias_may_be_used_again_where_nobody_sees_both() {
    let with = |networks| {
        sample(&format!(
            "services:
  web: {{ image: a, networks: {networks} }}
  old: {{ image: a, networks: {{ a: {{ aliases: [db] }} }} }}
  new: {{ image: a, networks: {{ b: {{ aliases: [db] }} }} }}
networks: {{ a: , b: }}"
        ))
    };
    with("[a]").runs();
    with("[a, b]").is_refused(&["for web, the name 'db' would lead to both old and new"]);
}

#[test]
fn shared_data_must_not_widen_a_service_s_reach() {
    let with = |web, php| {
        sample(&format!(
            "services:
  web: {{ image: a, volumes: ['code:/code'], {web} }}
  php: {{ image: a, volumes: ['code:/code'], networks: {php} }}
  db: {{ image: a, networks: [back] }}
volumes: {{ code: }}
networks: {{ front: , back: , inner: {{ internal: true }} }}"
        ))
    };
    with("networks: [front]", "[front, back]").is_refused(&["web: ", "would reach db", "the same 'networks'"]);
    with("networks: [inner]", "[inner, front]").is_refused(&["would reach the internet"]);
    with("network_mode: none", "[inner]").is_refused(&["would reach php"]);
    assert_eq!(reached(&with("networks: [front, back]", "[front, back]").runs()), ["web: db *", "db: web *"]);
    assert_eq!(reached(&with("networks: [back]", "[front, back]").runs()), ["web: db *", "db: web *"]);
}

#[test]
fn networks_with_another_meaning_are_refused() {
    let with = |entry: &str, network: &str| {
        sample(&format!(
            "services: {{ web: {{ image: a, networks: {{ n: {entry} }} }} }}\nnetworks: {{ n: {network} }}"
        ))
    };
    with("{}", "{ external: true }").is_refused(&["remove 'external'"]);
    with("{}", "{ external: { name: proxy } }").is_refused(&["remove 'external'"]);
    with("{}", "{ driver: macvlan }").is_refused(&["'macvlan'"]);
    with("{}", "{ interal: true }").is_refused(&["did you mean 'internal'"]);
    with("{}", "{ driver_opts: { com.docker.network.bridge.enable_icc: 'false' } }").is_refused(&["separate networks"]);
    with("{ ipv4_address: 172.20.0.5 }", "{}").is_refused(&["cannot choose its address"]);
    with("{ aliases: [shop] }", "{ driver: bridge, external: false }").runs();
    web("networks: [missing]").is_refused(&["there is no network 'missing'"]);
    web("networks: [default], network_mode: none").is_refused(&["remove one of them"]);
}
