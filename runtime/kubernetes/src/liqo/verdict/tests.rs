//! The provider's decisions, for one contract of the cluster `alpha`.

#![allow(clippy::unwrap_used, clippy::panic)]

use kernel::Quantity;

use super::*;

const NAME: &str = "tombolo-abababababab";

struct Case {
    sales: Vec<Sale>,
    slice: Value,
    tenant: Value,
}

impl Case {
    fn new() -> Self {
        let cpu = Quantity::units(2);
        let memory = Quantity::bytes(4 << 30);
        let pods = Quantity::units(20);
        let sale = Sale {
            contract: ContractId([0xab; 16]),
            placeholder: "shop".to_owned(),
            resources: Resources { cpu, memory, pods, ..Resources::default() },
            machine: "a".to_owned(),
            architecture: "amd64".to_owned(),
            runs_workloads: false,
        };
        let resources = json!({"cpu": "2", "memory": "4Gi", "pods": "20"});
        let slice = json!({
            "metadata": {"name": NAME, "namespace": "tenant-alpha"},
            "spec": {"class": "tombolo", "consumerClusterID": "alpha", "resources": resources},
            "status": {"conditions": [{"type": "Authentication", "status": "Accepted"}]},
        });
        let tenant = json!({"metadata": {"namespace": "tenant-alpha"}, "spec": {"clusterID": "alpha"}});
        Self { sales: vec![sale], slice, tenant }
    }

    fn with(change: impl FnOnce(&mut Self)) -> Self {
        let mut case = Self::new();
        change(&mut case);
        case
    }

    /// Returns the changes, if the slice has a Quota and a ShadowPod.
    fn changes(&self) -> Vec<Change> {
        let one = |object: &Value| vec![Arc::new(serde_json::from_value(object.clone()).unwrap())];
        let labels = json!({"offloading.liqo.io/origin": "alpha", "offloading.liqo.io/nodename": NAME});
        let objects = Objects {
            slices: one(&self.slice),
            tenants: one(&self.tenant),
            quotas: one(&json!({"metadata": {"name": format!("{NAME}-c34af51dd912"), "namespace": "tenant-alpha"}})),
            shadow_pods: one(&json!({"metadata": {"name": "web", "labels": labels}})),
        };
        let consumers = Consumers::from([(ContractId([0xab; 16]), "alpha".to_owned().try_into().unwrap())]);
        let bound = Bound::all(&self.sales, &consumers, |sale| json!({"host": sale.machine}));
        decide(Timestamp::UNIX_EPOCH, &objects, &bound).into_iter().map(|(_, change)| change).collect()
    }

    fn status(&self) -> Value {
        let Some(Change::Answer(status)) = self.changes().into_iter().next() else { panic!("there is no answer") };
        status
    }

    fn answer(&self) -> String {
        let condition = self.status()["conditions"][1].take();
        format!("{} {}", condition["status"].as_str().unwrap(), condition["reason"].as_str().unwrap())
    }

    fn accepted() -> Self {
        Self::with(|case| case.slice["status"] = case.status())
    }
}

#[test]
fn signed_slice_is_accepted_once() {
    let case = Case::new();
    assert_eq!((case.answer().as_str(), case.changes().len()), ("Accepted ContractFound", 1));
    let status = case.status();
    assert_eq!(status["resources"], json!({"cpu": "2000m", "memory": "4294967296", "pods": "20"}));
    assert_eq!(status["nodeSelector"], json!({"host": "a"}));
    assert_eq!(status["conditions"][0]["type"], "Authentication", "the condition of Liqo stays");
    assert_eq!(Case::accepted().changes(), []);
}

#[test]
fn any_other_slice_of_the_class_is_denied_with_its_reason() {
    let answer = |change: fn(&mut Case)| Case::with(change).answer();
    assert_eq!(answer(|case| case.sales.clear()), "Denied NoContract");
    assert_eq!(answer(|case| case.slice["metadata"]["name"] = json!("mine")), "Denied NoContract");
    assert_eq!(answer(|case| case.slice["metadata"]["namespace"] = json!("tenant-gamma")), "Denied OtherCluster");
    assert_eq!(answer(|case| case.slice["spec"]["consumerClusterID"] = json!("gamma")), "Denied OtherCluster");
    assert_eq!(answer(|case| case.tenant["spec"]["clusterID"] = json!("gamma")), "Denied OtherCluster");
    assert_eq!(answer(|case| case.slice["spec"]["resources"]["cpu"] = json!("3")), "Denied OtherAmounts");
    assert_eq!(answer(|case| case.slice["spec"]["resources"]["cpu"] = json!("1")), "Denied OtherAmounts");
    assert_eq!(answer(|case| case.sales[0].runs_workloads = true), "Denied ContractInUse");
    assert_eq!(answer(|case| case.tenant["spec"]["tenantCondition"] = json!("Cordoned")), "Denied TenantInactive");
}

#[test]
fn slice_of_another_class_is_left_to_liqo() {
    assert_eq!(Case::with(|case| case.slice["spec"]["class"] = json!("default")).changes(), []);
}

#[test]
fn contract_that_ends_or_runs_other_workloads_loses_its_quota_and_its_pods() {
    let cordon = Change::Annotate(json!({CORDON: "true", CORDONED: "true"}));
    let ends: [fn(&mut Case); 2] = [|case| case.sales.clear(), |case| case.sales[0].runs_workloads = true];
    for end in ends {
        let mut case = Case::accepted();
        end(&mut case);
        assert_eq!(case.changes()[1..], [cordon.clone(), Change::CordonQuota, Change::DeleteShadowPod]);
    }
}

#[test]
fn status_that_the_consumer_has_written_is_corrected() {
    let mut case = Case::accepted();
    case.slice["status"]["resources"] = json!({"cpu": "64", "memory": "4Gi", "pods": "20", "nvidia.com/gpu": "8"});
    let resources = json!({"cpu": "2000m", "memory": "4294967296", "pods": "20", "nvidia.com/gpu": null});
    assert_eq!(case.status()["resources"], resources);
}

#[test]
fn only_a_cordon_of_this_program_is_lifted() {
    let mut case = Case::accepted();
    case.slice["metadata"]["annotations"] = json!({CORDON: "true"});
    assert_eq!(case.changes(), []);
    case.slice["metadata"]["annotations"][CORDONED] = json!("true");
    assert_eq!(case.changes(), [Change::Annotate(json!({CORDON: null, CORDONED: null}))]);
}

#[test]
fn cordoned_tenant_keeps_its_slice_until_it_is_drained() {
    let mut case = Case::accepted();
    case.tenant["spec"]["tenantCondition"] = json!("Cordoned");
    assert_eq!(case.changes(), []);
    case.tenant["spec"]["tenantCondition"] = json!("Drained");
    assert_eq!(case.answer(), "Denied TenantInactive");
}
