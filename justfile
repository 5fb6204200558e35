# Common commands; `just` alone lists them. Each line works without `just`, too.

# The program that `.ci/cargo build` makes.
program := env("XDG_CACHE_HOME", home_directory() / ".cache") / "tombolo/target/debug/tombolo"

[private]
default:
    @just --list

# The changed crates and their slow checks; `just check --help` has the options
check *args:
    .ci/check {{ args }}

# All tests, as `cargo test --workspace` runs them, but beside each other
test *args:
    .ci/cargo nextest run --workspace {{ args }}

# The four stories, with real daemons
demo *args:
    .ci/cargo build
    {{ program }} demo {{ args }}

# The references of commands, API, settings, metrics and steps in `docs`, from the program
reference:
    TOMBOLO_WRITE_DOCS=1 .ci/cargo test --workspace --tests -- reference openapi::manual

# The manual as a website with a search, in target/manual-site (wants mdbook)
manual:
    rm -rf target/manual && mkdir -p target/manual
    git ls-files --cached '*.md' '*.png' 'docs/*.svg' examples | xargs cp --parents --target-directory target/manual
    printf '[Tombolo](README.md)\n[Contents](docs/README.md)\n\n' >target/manual/SUMMARY.md
    sed -n 's/^## /# /p; s/^- \(\[[^]]*\]\)(\([^)]*\)).*/- \1(docs\/\2)/p' docs/README.md | sed 's,docs/\.\./,,' >>target/manual/SUMMARY.md
    mdbook build

# Archives, wheels, Debian packages, the image and the install script, in dist (CONTRIBUTING.md lists the tools)
release *args:
    deploy/release {{ args }}

# Installs this machine's archive and wheel from `just release` in a temporary folder, and runs the demo
smoke folder="dist":
    .ci/smoke {{ folder }}

# Installs the package in a clean Debian, and follows the first pages of the manual there (wants root, podman and debootstrap)
package file:
    .ci/package {{ file }}

# Members of a domain behind routers and firewalls (wants root, iproute2 and nftables)
networks *cases:
    .ci/cargo build
    .ci/networks {{ program }} {{ cases }}

# Generated requests to the API, whose responses must be as `/openapi.json` says (wants schemathesis)
schemathesis *args:
    cargo build --release
    .ci/schemathesis target/release/tombolo {{ args }}

# The dashboard in a real browser, as `.ci/run` tests it, and how fast it draws 1,000 nodes (wants Node.js and Chromium)
dashboard:
    .ci/cargo build
    npm ci --prefix .ci/dashboard
    node .ci/dashboard/test.mjs {{ program }}
    node .ci/dashboard/measure.mjs {{ program }}

# Formats the scripts and the style sheet of the dashboard (wants Node.js)
ui-format:
    npm ci --prefix .ci/dashboard
    .ci/dashboard/node_modules/.bin/prettier --write daemon/api/ui/*.js daemon/api/ui/*.css

# Joins the two libraries of the dashboard in one file, after a change of their versions (wants Node.js)
ui-vendor:
    npm install --prefix daemon/api/ui/vendor
    cd daemon/api/ui/vendor && npx esbuild entry.js --bundle --format=esm --minify --legal-comments=none --outfile=preact.js \
        "--banner:js=/* Preact (MIT) and htm (Apache-2.0): see LICENSES */"

# The benchmarks, with their aims; `just bench lookup tunnel` runs some of them
bench *parts:
    cargo build --release -p tombolo -p tombolo-sim
    cargo run --release -p benchmarks -- {{ parts }}

# The README's chart, from the first table in docs/performance.md
chart:
    simulations/benchmarks/chart

# Commands and restarts of a node with ten times the usual size (wants 16 GB of memory)
bench-large: (bench "many-members" "many-partners" "many-contracts" "many-intents" "large-jobs" "large-folders")

# Where a daemon spends its time, such as `just flame messages sc` (wants perf and inferno)
flame part node:
    simulations/benchmarks/flame {{ part }} {{ node }}

# Searches for inputs that break a parser, such as `just fuzz selectors 3600` for an hour (wants cargo-fuzz)
fuzz check seconds="60":
    cargo run --package fuzz --example seeds -- simulations/fuzz/targets/corpus
    cargo fuzz run --fuzz-dir simulations/fuzz/targets --sanitizer none {{ check }} -- \
        -max_total_time={{ seconds }} -timeout=10 -rss_limit_mb=4096 -max_len=65536

# The same for every parser, one on each processor; each run continues with the inputs that earlier ones have found
fuzz-all seconds="3600":
    cargo fuzz list --fuzz-dir simulations/fuzz/targets | xargs -P "$(nproc)" -I CHECK just fuzz CHECK {{ seconds }}

# Licences, sources, and versions of crates (wants cargo-deny)
licences:
    cargo deny check licenses bans sources

# Known faults of the crates that we use; fetches their list (wants cargo-deny)
advisories:
    cargo deny check advisories

# Two Kubernetes clusters, one of which grows by virtual nodes in the other (wants Debian and root)
lab *path:
    .ci/kubernetes/lab {{ path }}

# Two clusters that trade through a stand-in for Liqo's controllers (wants Debian, root and Go)
liqo *path:
    .ci/kubernetes/liqo {{ path }}

# The example for the operators' Federation Manager, with a real API server and real daemons (wants Docker and root)
federation-manager:
    .ci/cargo build
    .ci/federation-manager {{ program }}

# Kills and pauses daemons whose containers have volumes, such as `just chaos 1000 --seed 2` (wants Docker and root)
chaos faults="100" *args:
    .ci/cargo build
    .ci/chaos {{ program }} {{ faults }} {{ args }}

# Three domains under a random mix of users' work and faults, such as `just soak 2` (wants root, Docker and faketime)
soak hours *args:
    .ci/cargo build
    python3 -B .ci/soak {{ program }} {{ hours }} {{ args }}

# Runs jobs at three providers with Docker: faults, overhead (wants root, parallel and sshd) or many
jobs part="faults":
    .ci/cargo build
    .ci/jobs {{ program }} {{ part }}

# Takes a real model from a partner's library with hf and transformers (wants micromamba and huggingface.co)
hub:
    .ci/cargo build
    .ci/hub {{ program }}

# Simulates 100,000 tasks and 100,000 contracts, and prints the results
simulated-tasks:
    cargo test -p simulations --release --test all -- --ignored --nocapture hundred_thousand

# Sells made-up GPUs with the Podman in a folder of conda-forge (wants root)
gpus prefix:
    .ci/cargo build
    .ci/gpus {{ program }} {{ prefix }}

# The manifests of both kinds of nodes, from their chart (wants micromamba, to install Helm)
manifest:
    .ci/kubernetes/chart manifests

# Starts a node after random damage to its files; each pass damages every file once
damage passes="30" seed="2":
    TOMBOLO_DAMAGE_PASSES={{passes}} TOMBOLO_DAMAGE_SEED={{seed}} .ci/cargo test -p tombolo --test all start::a_node_starts -- --nocapture
