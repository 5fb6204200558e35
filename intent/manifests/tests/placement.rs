//! Place and price.

use intent::Constraints;

use crate::sample::{component, converted, deployment, documents, notes, refused};

fn annotated(annotations: &str) -> String {
    deployment("", "")
        .replace("metadata: { name: web }", &format!("metadata: {{ name: web, annotations: {{ {annotations} }} }}"))
}

fn affinity(rule: &str) -> String {
    deployment(
        &format!(
            "affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{{ matchExpressions: [{{ {rule} }}] }}]"
        ),
        "",
    )
}

#[test]
fn well_known_labels_are_conditions_on_the_place() {
    let text = deployment(
        "nodeSelector: { kubernetes.io/os: linux, kubernetes.io/arch: arm64, topology.kubernetes.io/region: IT }",
        "",
    );
    let expected =
        Constraints { architecture: Some("arm64".into()), location: Some("IT".into()), ..Constraints::default() };
    assert_eq!(converted(&text).intent.place, expected);
    assert!(refused(&text.replace("linux", "windows")).contains("only Linux is supported"));
    let other = refused(&deployment("nodeSelector: { disktype: ssd }", ""));
    assert!(other.contains("machines have no label 'disktype'"), "{other}");
    assert!(other.contains("tombolo.io/selector: tags=NAME"), "{other}");
    let spot = converted(&deployment("nodeSelector: { cloud.google.com/gke-spot: 'true' }", ""));
    assert!(notes(&spot).contains("left out: this label only controls how a cluster provisions its nodes"));
}

#[test]
fn required_affinities_are_conditions_and_preferred_ones_are_left_out() {
    let place = |rule: &str| converted(&affinity(rule)).intent.place;
    assert_eq!(place("key: kubernetes.io/arch, operator: In, values: [arm64]").architecture.as_deref(), Some("arm64"));
    assert_eq!(place("key: kubernetes.io/arch, operator: In, values: [amd64, arm64]"), Constraints::default());
    assert_eq!(place("key: virtual, operator: DoesNotExist"), Constraints::default());
    assert!(refused(&affinity("key: gpu, operator: Exists")).contains("the rule Exists is not supported for 'gpu'"));
    let preferred = "affinity:
  nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 1, preference: {} }] }
  podAntiAffinity: {}";
    let application = converted(&deployment(preferred, ""));
    assert_eq!(application.intent.place, Constraints::default());
    assert!(notes(&application).contains("podAntiAffinity: left out"));
}

#[test]
fn annotations_choose_place_and_price() {
    let application = converted(&annotated(
        "tombolo.io/selector: 'tags=ssd, domain in (a, b), latency<=50ms, cpu>=2', tombolo.io/max-price: 0.10EUR/h",
    ));
    let intent = &application.intent;
    let expected = Constraints {
        tags: vec!["ssd".into()],
        domains: vec!["a".into(), "b".into()],
        latency_ms: Some(50),
        ..Constraints::default()
    };
    assert_eq!((&intent.place, intent.ceiling), (&expected, Some("0.10EUR/h".parse().unwrap())));
    assert_eq!(component(&application, "web").workload.resources.cpu, "2".parse().unwrap());
    assert!(refused(&annotated("tombolo.io/selector: 'cpu<=2'")).contains("the filter 'cpu<=2' cannot be used"));
    assert!(refused(&annotated("tombolo.io/max-price: cheap")).contains("annotations.tombolo.io/max-price: "));
}

#[test]
fn annotations_name_offered_services() {
    let application = converted(&annotated("tombolo.io/service.store: postgres"));
    let [store] = &application.intent.uses[..] else { panic!("{:?}", application.intent.uses) };
    assert_eq!((store.name.as_str(), store.service.as_str()), ("store", "postgres"));
    assert!(refused(&annotated("tombolo.io/service.web: postgres")).contains("'web' is already in use"));
}

#[test]
fn wishes_of_fluidos_are_conditions() {
    let application = converted(&annotated(
        "fluidos-intent-architecture: arm64, fluidos-intent-location: Torino, fluidos-intent-latency: '30', \
         fluidos-intent-memory: 4Gi, fluidos-intent-energy: green",
    ));
    let place = &application.intent.place;
    assert_eq!(
        (place.architecture.as_deref(), place.location.as_deref(), place.latency_ms),
        (Some("arm64"), Some("Torino"), Some(30))
    );
    assert_eq!(component(&application, "web").workload.resources.memory, "4Gi".parse().unwrap());
    assert!(notes(&application).contains("fluidos-intent-energy: left out"));
    assert!(refused(&annotated("fluidos-intent-compliance: GDPR")).contains("offers don't have this property"));
}

#[test]
fn an_application_has_one_place() {
    let on = |name: &str, label: &str| {
        deployment(&format!("nodeSelector: {{ {label} }}"), "")
            .replace("metadata: { name: web }", &format!("metadata: {{ name: {name} }}"))
    };
    let two = [on("one", "kubernetes.io/arch: arm64"), on("two", "kubernetes.io/arch: amd64")];
    assert!(refused(&documents(&[&two[0], &two[1]])).contains("'amd64' contradicts 'arm64' elsewhere"));
    let place = converted(&documents(&[&two[0], &on("two", "topology.kubernetes.io/zone: IT")])).intent.place;
    assert_eq!((place.architecture.as_deref(), place.location.as_deref()), (Some("arm64"), Some("IT")));
}
