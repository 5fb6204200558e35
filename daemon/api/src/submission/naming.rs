//! Keeps the names of new intents apart.

use orchestrator::intent::Intent;

/// Gives an intent the next number if its name is taken. A job's workload with the same name is renamed with it.
pub(super) fn make_unique(intent: &mut Intent, taken: &[&str]) {
    let name = unique(&intent.name, taken);
    if let [only] = &mut *intent.workloads
        && only.tasks.is_some()
        && only.workload.name == intent.name
    {
        only.workload.name.clone_from(&name);
    }
    intent.name = name;
}

fn unique(name: &str, taken: &[&str]) -> String {
    if !taken.contains(&name) {
        return name.to_owned();
    }
    let numbered = name.rsplit_once('-').and_then(|(stem, number)| Some((stem, number.parse::<u32>().ok()?)));
    let (stem, number) = numbered.unwrap_or((name, 1));
    let mut names = (u64::from(number) + 1..).map(|number| format!("{stem}-{number}"));
    names.find(|name| !taken.contains(&&**name)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    #[test]
    fn taken_name_gets_the_next_free_number() {
        let taken = ["echo-1", "echo-2", "my-job", "big-4294967295"];
        let names = ["echo-1", "echo-7", "my-job", "big-4294967295"].map(|name| super::unique(name, &taken));
        assert_eq!(names, ["echo-3", "echo-7", "my-job-2", "big-4294967296"]);
    }
}
