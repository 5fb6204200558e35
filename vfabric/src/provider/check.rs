//! Checks of a borrower's workload, before it uses any resources.

use kernel::{Resource, Resources};
use manager_messages::{Deployment, Program};
use rear_proto::{
    Code, Refusal,
    limits::{MAX_ARGUMENTS, MAX_LABEL, MAX_PORTS, port_name},
};

/// Limit for environment variables.
const MAX_ENV: usize = 256;
/// Limit for outside hosts that the workload may reach.
const MAX_REACH: usize = 32;
/// Limit for the bytes of a workload's arguments, variables, hosts and image name together: half of Linux's limit for
/// one program.
const MAX_TEXT: usize = 64 << 10;

/// Checks that a workload is well formed and of a reasonable size.
///
/// # Errors
/// A sentence that names the invalid part and the problem.
pub(crate) fn well_formed(workload: &Deployment) -> Result<(), Refusal> {
    let Deployment { name, ports, args, env, reach, .. } = workload;

    // Workloads are named by the same rule as ports.
    if port_name(name).is_err() {
        let name: String = name.chars().take(MAX_LABEL).collect();
        let text =
            format!("invalid workload name '{name}': use at most {MAX_LABEL} lower-case letters, digits and '-'");
        return Err(Refusal::new(Code::Malformed, text));
    }

    for (what, count, most) in [
        ("ports", ports.len(), MAX_PORTS),
        ("arguments", args.len(), MAX_ARGUMENTS),
        ("variables", env.len(), MAX_ENV),
        ("hosts to reach", reach.len(), MAX_REACH),
    ] {
        if count > most {
            let text = format!("workload '{name}' has {count} {what}, over the limit of {most}");
            return Err(Refusal::new(Code::TooLarge, text));
        }
    }

    if texts(workload).map(str::len).sum::<usize>() > MAX_TEXT {
        let text = format!("arguments and variables of workload '{name}' exceed the limit of {MAX_TEXT} bytes");
        return Err(Refusal::new(Code::TooLarge, text));
    }

    let has_zero_byte = texts(workload).any(|text| text.contains('\0'));
    let has_invalid_variable = env.keys().any(|key| key.is_empty() || key.contains('='));
    if has_zero_byte || has_invalid_variable {
        let text = format!(
            "workload '{name}' has an argument or variable that contains a zero byte, or a variable \
            with an invalid name"
        );
        return Err(Refusal::new(Code::Malformed, text));
    }

    for (index, port) in ports.iter().enumerate() {
        let is_duplicate = ports[..index].iter().any(|other| other.name == port.name);
        if is_duplicate || port.port == 0 || port_name(&port.name).is_err() {
            let text = format!(
                "port {} of workload '{name}' needs a port number other than 0 and a valid, unique name",
                index + 1
            );
            return Err(Refusal::new(Code::Malformed, text));
        }
    }
    Ok(())
}

/// Returns the texts that count towards `MAX_TEXT`.
fn texts(workload: &Deployment) -> impl Iterator<Item = &str> {
    let reference = match &workload.program {
        // The size of a pod was checked on arrival.
        Program::Component { .. } | Program::Pod(_) => "",
        Program::Container(reference) => reference,
        Program::Account { service } => service,
    };
    let variables = workload.env.iter().flat_map(|(name, value)| [name, value]);
    workload.args.iter().chain(variables).chain(&workload.reach).map(String::as_str).chain([reference])
}

/// Checks that a workload fits into a partition beside the other workloads there. `default_limit` limits the number of
/// workloads if the partition states no number of pods.
///
/// # Errors
/// `TooLarge`, with the name of the resource.
pub(crate) fn fits<'a>(
    workload: &Deployment,
    others: impl Iterator<Item = &'a Deployment>,
    partition: &Resources,
    default_limit: u32,
) -> Result<(), Refusal> {
    let pods = partition.pods.to_units();
    let most = if pods == 0 { u64::from(default_limit) } else { pods };

    let mut left = *partition;
    let mut count = 0;
    for other in others {
        count += 1;
        // The other workloads did fit, but the data of stopped workloads may have taken their storage since, so the
        // subtraction has to saturate.
        left = left.saturating_sub(&takes(other, partition));
    }

    if count >= most {
        return Err(does_not_fit(workload, &format!("the limit of {most} pods has been reached")));
    }
    left.holds(&takes(workload, partition)).map_err(|shortage| does_not_fit(workload, &shortage.to_string()))
}

fn does_not_fit(workload: &Deployment, why: &str) -> Refusal {
    Refusal::new(Code::TooLarge, format!("workload '{}' does not fit: {why}", workload.name))
}

/// Returns the resources of a partition that a workload can take. If it names no cores or no memory, it can take all,
/// because nothing limits it to less.
fn takes(workload: &Deployment, partition: &Resources) -> Resources {
    let mut takes = workload.resources;
    for resource in [Resource::Cpu, Resource::Memory] {
        if takes.of(resource).is_zero() {
            *takes.of_mut(resource) = partition.of(resource);
        }
    }
    takes
}
