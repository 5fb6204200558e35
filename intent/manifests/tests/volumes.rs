//! Empty and kept volumes, and their mounts.

use rear_proto::pod::{Mount, VolumeSource};

use crate::sample::{MOUNT, component, converted, deployment, documents, notes, pod, refused, web};

const CLAIM: &str = "
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }";

const MOUNTED: &str = "volumes: [{ name: v, persistentVolumeClaim: { claimName: data } }]";

#[test]
fn claims_become_kept_volumes() {
    let application =
        converted(&documents(&[&deployment(MOUNTED, "volumeMounts: [{ name: v, mountPath: /data/ }]"), CLAIM]));
    assert_eq!(pod(&application, "web").volumes[0].source, VolumeSource::Kept { size: 1 << 30 });
    assert_eq!(web(&application).mounts, [Mount { volume: "v".into(), path: "/data".into(), ..Mount::default() }]);
    assert_eq!(component(&application, "web").workload.resources.storage, "1Gi".parse().unwrap());
    assert!(notes(&application).contains("until you delete it"));
    assert!(refused(&deployment(MOUNTED, MOUNT)).contains("there is no valid PersistentVolumeClaim 'data'"));
}

#[test]
fn mounts_of_the_time_zone_are_left_out() {
    let application = converted(&deployment(
        "volumes: [{ name: v, hostPath: { path: /etc/localtime } }]",
        "volumeMounts: [{ name: v, mountPath: /etc/localtime, readOnly: true }]",
    ));
    assert!(pod(&application, "web").volumes.is_empty());
    assert!(web(&application).mounts.is_empty());
    assert!(notes(&application).contains("the variable TZ"));
}

#[test]
fn each_replica_of_a_stateful_set_has_its_claims() {
    let claims = "spec:
  replicas: 2
  volumeClaimTemplates:
    - { metadata: { name: v }, spec: { resources: { requests: { storage: 1Gi } } } }
  selector";
    let set = deployment(MOUNTED, MOUNT).replace("Deployment", "StatefulSet");
    let application = converted(&set.replace("spec:\n  selector", claims));
    for name in ["web-0", "web-1"] {
        let volumes = &pod(&application, name).volumes;
        assert_eq!(volumes.len(), 1, "the template replaces a volume of the same name");
        assert_eq!(volumes[0].source, VolumeSource::Kept { size: 1 << 30 });
    }
}

#[test]
fn shared_claims_are_refused() {
    let web = deployment(MOUNTED, MOUNT);
    let two = web.replace("spec:\n  selector", "spec:\n  replicas: 2\n  selector");
    assert!(refused(&documents(&[&two, CLAIM])).contains("2 replicas cannot share the claim 'data'"));
    let other = web.replacen("name: web", "name: other", 1);
    assert!(refused(&documents(&[&web, &other, CLAIM])).contains("'web' mounts the claim 'data' too"));
}

#[test]
fn empty_folders_can_be_in_memory_and_have_a_size() {
    let spec =
        "volumes: [{ name: a, emptyDir: {} }, { name: b, emptyDir: { medium: Memory, sizeLimit: 1Mi } }, { name: c }]";
    let mounts = ["a", "b", "c"].map(|name| format!("{{ name: {name}, mountPath: /{name} }}")).join(", ");
    let application = converted(&deployment(spec, &format!("volumeMounts: [{mounts}]")));
    let sources: Vec<_> = pod(&application, "web").volumes.iter().map(|volume| volume.source.clone()).collect();
    let empty = |memory, size| VolumeSource::Empty { memory, size };
    assert_eq!(sources, [empty(false, 0), empty(true, 1 << 20), empty(false, 0)]);
}

#[test]
fn ephemeral_claims_are_refused() {
    let spec = "volumes:
  - name: v
    ephemeral: { volumeClaimTemplate: { spec: { resources: { requests: { storage: 2Gi } } } } }";
    assert!(refused(&deployment(spec, MOUNT)).contains("use emptyDir with a sizeLimit"));
}

#[test]
fn folders_and_disks_outside_of_the_pod_are_refused() {
    let volume = |source: &str| refused(&deployment(&format!("volumes: [{{ name: v, {source} }}]"), MOUNT));
    assert!(volume("hostPath: { path: /var }").contains("volumes[0].hostPath: host folders are not available"));
    assert!(volume("nfs: { server: a, path: / }").contains("volumes[0].nfs: external volumes"));
    assert!(volume("csi: { driver: a }").contains("volumes[0].csi: "));
}

#[test]
fn volumes_that_no_container_mounts_are_left_out() {
    let application = converted(&deployment("volumes: [{ name: a, secret: { secretName: missing } }]", ""));
    assert!(pod(&application, "web").volumes.is_empty());
    assert!(notes(&application).contains("volumes[0]: left out: no container mounts it"));
}

#[test]
fn tokens_of_accounts_are_left_out_with_their_mounts() {
    let path = "/var/run/secrets/kubernetes.io/serviceaccount";
    let application = converted(&deployment(
        "volumes: [{ name: kube-api-access-x2, projected: { sources: [{ serviceAccountToken: { path: token } }] } }]",
        &format!("volumeMounts: [{{ name: kube-api-access-x2, mountPath: {path}, readOnly: true }}]"),
    ));
    assert!(pod(&application, "web").volumes.is_empty());
    assert!(web(&application).mounts.is_empty());
    assert!(notes(&application).contains("left out: pods have no access to a cluster's API, so they get no token"));
}

#[test]
fn mounts_can_be_parts_of_a_volume() {
    let mounts =
        |mount: &str| deployment("volumes: [{ name: a, emptyDir: {} }]", &format!("volumeMounts: [{{ {mount} }}]"));
    let application = converted(&mounts("name: a, mountPath: /etc/app, subPath: conf/, readOnly: true"));
    let mount = &web(&application).mounts[0];
    assert_eq!((mount.sub_path.as_deref(), mount.read_only), (Some("conf"), true));
    assert!(refused(&mounts("name: b, mountPath: /b")).contains("the pod has no volume 'b'"));
    assert!(refused(&mounts("name: a, mountPath: /a, subPathExpr: $(A)")).contains("use subPath"));
}
