//! The word `packages` in `--reach`.

const PACKAGES: &str = "packages";

/// The usual package indexes and model hubs, with the hosts that they redirect downloads to.
const PACKAGE_HOSTS: [&str; 16] = [
    // Python
    "pypi.org",
    "files.pythonhosted.org",
    "*.pytorch.org",
    "pypi.nvidia.com",
    // conda
    "conda.anaconda.org",
    "binstar-cio-packages-prod.s3.amazonaws.com",
    "repo.anaconda.com",
    "prefix.dev",
    "*.prefix.dev",
    // R
    "*.r-project.org",
    "bioconductor.org",
    "mghp.osn.xsede.org",
    // Node.js
    "registry.npmjs.org",
    // Hugging Face
    "huggingface.co",
    "*.huggingface.co",
    "*.hf.co",
];

/// Replaces the word with its hosts.
pub(crate) fn with_package_hosts(hosts: &[String]) -> Vec<String> {
    let mut all = Vec::new();
    for host in hosts {
        let meant = if host == PACKAGES { PACKAGE_HOSTS.to_vec() } else { vec![host.as_str()] };
        for host in meant {
            if !all.iter().any(|known| known == host) {
                all.push(host.to_owned());
            }
        }
    }
    all
}
