//! Refuses installations that wouldn't work on the provider's platform.
//!
//! Installers don't fail in these cases: they ignore an option that they don't know, or a script that can't run.

use std::{fs, path::Path};

use crate::{
    error::Error,
    local::{entries, read_json},
    target::Target,
    tool::Tool,
};

/// Packages whose scripts only list optional plugins, and are written to fail harmlessly. Graphviz and FFmpeg depend on them.
const OPTIONAL_SCRIPTS: [&str; 2] = ["gdk-pixbuf", "librsvg"];

impl Tool {
    /// Checks that it is at least this release. If it doesn't say, its own errors have to do.
    pub(crate) fn require(&self, oldest: &'static str) -> Result<(), Error> {
        let output = self.read(self.command(Path::new("/")).arg("--version")).unwrap_or_default();
        match output.split_whitespace().nth(1) {
            Some(found) if is_older(found, oldest) => {
                Err(Error::OldTool { tool: self.name, found: found.to_owned(), oldest })
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// Returns conda's name for the target.
pub(crate) fn conda_name(target: &Target) -> Result<&'static str, Error> {
    match &*target.architecture {
        "amd64" => Ok("linux-64"),
        "arm64" => Ok("linux-aarch64"),
        other => Err(Error::Architecture(other.to_owned())),
    }
}

/// Checks that all of conda's packages are for the target. A list of their addresses, for example, only suits one platform.
pub(crate) fn check_builds(prefix: &Path, target: &Target) -> Result<(), Error> {
    let wanted = conda_name(target)?;
    for file in entries(&prefix.join("conda-meta")) {
        let package = read_json(&file);
        if let (Some(name), Some(platform)) = (package["name"].as_str(), package["subdir"].as_str())
            && platform != wanted
            && platform != "noarch"
        {
            return Err(Error::OtherPlatform { package: name.to_owned(), platform: platform.to_owned(), wanted });
        }
    }
    Ok(())
}

/// Checks that no package relies on a script after its installation that may need the environment's own programs.
pub(crate) fn check_scripts(prefix: &Path, target: &Target) -> Result<(), Error> {
    let mut packages = Vec::new();
    for file in entries(&prefix.join("bin")) {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let Some(package) = name.strip_circumfix('.', "-post-link.sh") else {
            continue;
        };
        let has_worked = target.is_native || fs::read_to_string(&file).is_ok_and(|script| only_writes_text(&script));
        if !has_worked && !OPTIONAL_SCRIPTS.contains(&package) {
            packages.push(package.to_owned());
        }
    }
    packages.sort();
    if packages.is_empty() { Ok(()) } else { Err(Error::ForeignPostLink(packages.join(", "))) }
}

/// Many scripts only leave a message, which works on any machine.
fn only_writes_text(script: &str) -> bool {
    let mut lines = script.lines().map(str::trim);
    while let Some(line) = lines.next() {
        let is_single_command = !line.contains([';', '&', '|']);
        match line.split_whitespace().next() {
            None => {}
            Some(word) if word.starts_with('#') => {}
            Some("echo" | "set") if is_single_command => {}
            Some("cat") if is_single_command && line.contains("EOF") => _ = lines.find(|text| *text == "EOF"),
            Some(_) => return false,
        }
    }
    !script.contains("$(") && !script.contains('`')
}

fn is_older(version: &str, other: &str) -> bool {
    let [version, other] =
        [version, other].map(|text| Vec::from_iter(text.split('.').map_while(|number| number.parse::<u32>().ok())));
    !version.is_empty() && version < other
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prefix_with(name: &str, text: &str) -> tempfile::TempDir {
        let prefix = tempfile::tempdir().unwrap();
        let file = prefix.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
        prefix
    }

    #[test]
    fn releases_compare_by_their_numbers() {
        assert!(is_older("0.7.3", "0.7.21"));
        for other in ["0.7.21", "0.12.0", "1.0.0-rc1", "nightly"] {
            assert!(!is_older(other, "0.7.21"), "{other}");
        }
    }

    #[test]
    fn a_build_for_another_platform_is_refused() {
        let target = Target { architecture: "arm64".to_owned(), ..Target::default() };
        for (platform, fits) in [("linux-aarch64", true), ("noarch", true), ("osx-arm64", false)] {
            let prefix = prefix_with("conda-meta/a-1-0.json", &format!(r#"{{"name": "a", "subdir": "{platform}"}}"#));
            assert_eq!(check_builds(prefix.path(), &target).is_ok(), fits, "{platform}");
        }
    }

    #[test]
    fn a_post_link_script_needs_a_machine_of_the_target_platform() {
        let prefix = prefix_with("bin/.genome-post-link.sh", "R CMD INSTALL genome");
        check_scripts(prefix.path(), &Target { is_native: true, ..Target::default() }).unwrap();
        let refusal = check_scripts(prefix.path(), &Target::default());
        assert!(matches!(refusal, Err(Error::ForeignPostLink(packages)) if packages == "genome"));
    }

    #[test]
    fn a_script_that_only_leaves_a_message_works_anywhere() {
        let message = "#!/bin/bash\n\ncat << EOF >> $PREFIX/.messages.txt\nRun mpiexec; have fun\nEOF\necho done\n";
        assert!(only_writes_text(message));
        for more in ["R --version", "echo a && R", "echo $(R --version)"] {
            assert!(!only_writes_text(&format!("{message}{more}")), "{more}");
        }
    }
}
