//! Checks of Liqo in a cluster that sells or buys through it.

use daemon::config::Config;
use kubernetes::{ClusterAccess, Right, liqo::Survey};

use super::{Check, TIMEOUT};

const ID: &str = "liqo";
/// The chart's roles for Liqo. The manifests lack them.
const ROLES: &str = include_str!("../../../../../../deploy/kubernetes/chart/templates/liqo.yaml");

/// Returns the rights that the settings for Liqo need.
pub(super) fn rights(config: &Config) -> Vec<Right> {
    let roles = ROLES.replace("{{ .Release.Name }}", "tombolo");
    let roles = roles.lines().filter(|line| !line.contains("{{")).collect::<Vec<_>>().join("\n");
    let used = [(config.runtime.liqo, "tombolo-liqo-provider"), (config.virtual_nodes.liqo, "tombolo-liqo-buyer")];
    used.into_iter().filter(|(is_used, _)| *is_used).flat_map(|(_, role)| super::rights(&roles, role)).collect()
}

/// Returns the check of Liqo, if a setting uses it.
pub(super) async fn check(cluster: &ClusterAccess, config: &Config) -> Option<Check> {
    let sells = config.runtime.liqo;
    let namespace = &config.runtime.liqo_namespace;
    if !sells && !config.virtual_nodes.liqo {
        return None;
    }
    let survey = tokio::time::timeout(TIMEOUT, Survey::read(cluster, namespace, sells)).await;
    Some(match survey.unwrap_or_else(|_| Err(format!("the cluster did not respond within {} s", TIMEOUT.as_secs()))) {
        Ok(survey) => judge(&survey, namespace),
        Err(error) => {
            let remedy = "check `runtime.liqo-namespace`, and set `liqo.sell` or `liqo.buy` in the chart to give \
                 this node access to Liqo's objects";
            Check::failed(ID, format!("cannot read Liqo's objects: {error}"), remedy)
        }
    })
}

fn judge(survey: &Survey, namespace: &str) -> Check {
    let Some(cluster) = &survey.cluster else {
        let remedy = "install Liqo, or set `runtime.liqo-namespace` (`liqo.namespace` in the chart)";
        return Check::failed(ID, format!("Liqo isn't installed in the namespace {namespace}"), remedy);
    };
    if let Some(first) = survey.other_slices.first() {
        let count = survey.other_slices.len();
        let found = format!("Liqo provides capacity without a contract (ResourceSlices: {count}, such as {first})");
        return Check::warning(
            ID,
            found,
            "delete these ResourceSlices, and block new ones with `liqo.policy` in the chart",
        );
    }
    if survey.has_soft_quotas {
        let remedy = "install Liqo with `--set controllerManager.config.defaultLimitsEnforcement=Hard`";
        return Check::warning(ID, "Liqo's pods can use more resources than their contracts allow", remedy);
    }
    Check::ok(ID, format!("Liqo knows this cluster as {cluster}"))
}

#[cfg(test)]
mod tests {
    use super::{super::super::Outcome, *};

    #[test]
    fn only_a_setting_for_liqo_needs_its_rights() {
        let names = |sells, buys| {
            let mut config = Config::default();
            (config.runtime.liqo, config.virtual_nodes.liqo) = (sells, buys);
            rights(&config).iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
        };
        assert_eq!(names(false, false), "");
        assert!(names(true, false).contains("delete shadowpods"));
        assert!(!names(true, false).contains("create"));
        assert!(names(false, true).contains("create resourceslices"));
        assert!(!names(false, true).contains("shadowpods"));
    }

    #[test]
    fn capacity_beside_contracts_is_a_warning() {
        let installed = Survey { cluster: "beta".to_owned().try_into().ok(), ..Survey::default() };
        let result = |survey: Survey| judge(&survey, "liqo").result;
        assert_eq!(result(Survey::default()), Outcome::Failed);
        assert_eq!(result(Survey { other_slices: vec!["a/b".to_owned()], ..installed.clone() }), Outcome::Warning);
        assert_eq!(result(Survey { has_soft_quotas: true, ..installed.clone() }), Outcome::Warning);
        assert_eq!(result(installed), Outcome::Ok);
    }
}
