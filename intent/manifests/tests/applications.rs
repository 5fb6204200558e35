//! Whole applications.

use intent::{Image, Service, ServicePort};
use rear_proto::workload::Restart;

use crate::sample::{component, converted, deployment, documents, notes};

const CACHE: &str = "
apiVersion: v1
kind: Service
metadata: { name: cache }
spec: { selector: { app: cache }, ports: [{ port: 6379 }] }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: cache }
spec:
  selector: { matchLabels: { app: cache } }
  template:
    metadata: { labels: { app: cache } }
    spec: { containers: [{ name: redis, image: 'redis:7' }] }
";

#[test]
fn workloads_and_services_become_one_intent() {
    let web = deployment("", "ports: [{ name: http, containerPort: 8080 }]");
    let service = "
apiVersion: v1
kind: Service
metadata: { name: front }
spec: { type: LoadBalancer, selector: { app: web }, ports: [{ port: 80, targetPort: http }] }";
    let application = converted(&documents(&[CACHE, &web, service]));
    let intent = &application.intent;
    assert_eq!((intent.name.as_str(), intent.requests()), ("shop", 2));
    let cache = component(&application, "cache");
    assert!(matches!(cache.workload.image, Image::Pod(_)));
    assert_eq!(cache.workload.restart, Restart::Always);
    assert_eq!(cache.workload.ports[0].port, 6379, "the target of a Service is a port of its workload");
    let service = |name: &str, port, target, workload: &str| Service {
        name: name.into(),
        ports: vec![ServicePort::tcp(port, target)],
        workloads: vec![workload.into()],
        unready: false,
    };
    assert_eq!(intent.services, [service("cache", 6379, 6379, "cache"), service("front", 80, 8080, "web")]);
    assert!(notes(&application).contains("Service front: spec.type: has no effect"), "{}", notes(&application));
}
