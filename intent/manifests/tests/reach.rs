//! The hosts of the internet that pods ask for.

use intent::{NO_HOSTS, PERMITTED_HOSTS};

use crate::sample::{component, converted, deployment, notes, refused};

fn reaching(hosts: &str) -> String {
    let metadata = format!("metadata: {{ name: web, annotations: {{ tombolo.io/reach: '{hosts}' }} }}");
    deployment("", "").replace("metadata: { name: web }", &metadata)
}

fn reach(text: &str) -> Vec<String> {
    component(&converted(text), "web").workload.reach.clone()
}

#[test]
fn pod_asks_for_all_that_its_provider_permits() {
    assert_eq!(reach(&deployment("", "")), [PERMITTED_HOSTS]);
    let server = converted(&deployment("", "resources: { limits: { nvidia.com/gpu: 1 } }"));
    assert!(notes(&server).contains("only from hosts that its provider permits"));
}

#[test]
fn annotation_narrows_or_removes_the_hosts() {
    assert_eq!(reach(&reaching("a.test, *.b.test:443")), ["a.test", "*.b.test:443"]);
    assert_eq!([reach(&reaching("none")), reach(&reaching(""))], [[NO_HOSTS]; 2]);
    for wrong in ["https://a.test", "192.0.2.1", "a.test:web", "none, a.test", "a*.test"] {
        assert!(refused(&reaching(wrong)).contains("is not a host name"), "{wrong}");
    }
}
