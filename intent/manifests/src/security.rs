//! Security: users, groups and capabilities. Settings that add privileges are refused.

use k8s_openapi::api::core::v1::{
    AppArmorProfile, Capabilities, PodSecurityContext, SELinuxOptions, SeccompProfile, SecurityContext,
};
use rear_proto::pod::{CAPABILITIES, Container, Pod};

use crate::report::At;

/// Capabilities for speed or for logs. Programs check whether they have them.
const OPTIONAL: &[&str] = &["AUDIT_WRITE", "FSETID", "IPC_LOCK", "SYS_NICE"];
const PROFILE: &str = "left out: the provider chooses the security profile";
const WINDOWS: &str = "Windows is not supported: use images for Linux";

/// The settings of a pod that its containers inherit.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Inherited {
    user: Option<u32>,
    group: Option<u32>,
    non_root: bool,
}

/// Reads the settings of a pod.
pub(crate) fn read_pod(context: &PodSecurityContext, pod: &mut Pod, at: &At) -> Inherited {
    let PodSecurityContext {
        app_armor_profile,
        fs_group,
        // Which files get the group, and when.
        fs_group_change_policy: _,
        run_as_group,
        run_as_non_root,
        run_as_user,
        se_linux_change_policy: _,
        se_linux_options,
        seccomp_profile,
        supplemental_groups,
        supplemental_groups_policy: _,
        sysctls,
        windows_options,
    } = context;
    check_profiles(app_armor_profile.as_ref(), se_linux_options.as_ref(), seccomp_profile.as_ref(), at);
    at.refuse_if(windows_options.is_some(), "windowsOptions", WINDOWS);
    let has_settings = sysctls.as_ref().is_some_and(|settings| !settings.is_empty());
    at.refuse_if(has_settings, "sysctls", "pods cannot change kernel settings: remove this field");
    pod.fs_group = id(*fs_group, &at.field("fsGroup"));
    let groups = supplemental_groups.iter().flatten();
    pod.groups = groups.filter_map(|group| id(Some(*group), &at.field("supplementalGroups"))).collect();
    Inherited {
        user: id(*run_as_user, &at.field("runAsUser")),
        group: id(*run_as_group, &at.field("runAsGroup")),
        non_root: *run_as_non_root == Some(true),
    }
}

/// Reads the settings of a container.
pub(crate) fn read(context: Option<&SecurityContext>, inherited: Inherited, container: &mut Container, at: &At) {
    let Inherited { user, group, non_root } = inherited;
    (container.user, container.group, container.non_root) = (user, group, non_root);
    let Some(context) = context else { return container.request_sudo(true) };
    let SecurityContext {
        allow_privilege_escalation,
        app_armor_profile,
        capabilities,
        privileged,
        proc_mount,
        read_only_root_filesystem,
        run_as_group,
        run_as_non_root,
        run_as_user,
        se_linux_options,
        seccomp_profile,
        windows_options,
    } = context;
    check_profiles(app_armor_profile.as_ref(), se_linux_options.as_ref(), seccomp_profile.as_ref(), at);
    at.refuse_if(windows_options.is_some(), "windowsOptions", WINDOWS);
    at.refuse_if(*privileged == Some(true), "privileged", "privileged containers are not supported: remove this field");
    at.refuse_if(
        proc_mount.as_deref() == Some("Unmasked"),
        "procMount",
        "containers cannot see the whole of /proc: remove this field",
    );
    at.note_if(
        *allow_privilege_escalation == Some(true),
        "allowPrivilegeEscalation",
        "this setting only takes effect if the provider allows sudo, the container may run as root, and the \
         container drops no capabilities",
    );
    container.user = id(*run_as_user, &at.field("runAsUser")).or(user);
    container.group = id(*run_as_group, &at.field("runAsGroup")).or(group);
    container.non_root = run_as_non_root.unwrap_or(non_root);
    container.read_only = *read_only_root_filesystem == Some(true);
    let Capabilities { add, drop } = capabilities.clone().unwrap_or_default();
    let given = self::capabilities(add.as_deref().unwrap_or_default(), drop.as_deref().unwrap_or_default());
    given.note.into_iter().for_each(|text| at.field("capabilities.add").note(text));
    given.refusal.into_iter().for_each(|text| at.field("capabilities.add").refuse(text));
    (container.add_capabilities, container.drop_capabilities) = (given.added, given.dropped);
    container.request_sudo(*allow_privilege_escalation != Some(false));
}

/// The capabilities that a container gets and loses.
#[derive(Debug)]
pub struct GivenCapabilities {
    pub added: Vec<String>,
    pub dropped: Vec<String>,
    /// A sentence on the capabilities that are left out.
    pub note: Option<String>,
    /// A sentence on those that no container can get.
    pub refusal: Option<String>,
}

/// Sorts the capabilities that a container wants to add and to drop.
pub fn capabilities(add: &[String], drop: &[String]) -> GivenCapabilities {
    let name = |name: &String| name.to_uppercase().trim_start_matches("CAP_").to_owned();
    let is_known = |name: &String| CAPABILITIES.contains(&name.as_str());
    // Containers never have the others.
    let dropped: Vec<_> = drop
        .iter()
        .map(name)
        .filter(|name| name == "ALL" || name == Container::AUDIT_WRITE || is_known(name))
        .collect();
    let has_anyway = |name: &String| name == Container::AUDIT_WRITE && !dropped.iter().any(|name| name == "ALL");
    let (added, others): (Vec<_>, Vec<_>) = add.iter().map(name).filter(|name| !has_anyway(name)).partition(is_known);
    let (optional, unknown): (Vec<_>, Vec<_>) = others.into_iter().partition(|name| OPTIONAL.contains(&name.as_str()));
    GivenCapabilities {
        added,
        dropped,
        note: (!optional.is_empty())
            .then(|| format!("left out: {}, which programs don't usually need", optional.join(", "))),
        refusal: (!unknown.is_empty()).then(|| {
            format!(
                "containers cannot get the capabilities {}: remove them; the allowed capabilities are {}",
                unknown.join(", "),
                CAPABILITIES.join(", ")
            )
        }),
    }
}

fn check_profiles(
    app_armor: Option<&AppArmorProfile>,
    se_linux: Option<&SELinuxOptions>,
    seccomp: Option<&SeccompProfile>,
    at: &At,
) {
    let types =
        [("appArmorProfile", app_armor.map(|own| &*own.type_)), ("seccompProfile", seccomp.map(|own| &*own.type_))];
    for (field, type_) in types {
        at.refuse_if(
            matches!(type_, Some("Localhost" | "Unconfined")),
            field,
            "providers don't have this profile: use the type RuntimeDefault",
        );
    }
    at.note_if(se_linux.is_some_and(|options| *options != SELinuxOptions::default()), "seLinuxOptions", PROFILE);
}

fn id(id: Option<i64>, at: &At) -> Option<u32> {
    let id = u32::try_from(id?);
    if id.is_err() {
        at.refuse("user and group ids must be numbers from 0 to 4294967295");
    }
    id.ok()
}
