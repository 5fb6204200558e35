//! All calls of the API, with the scope that each needs and a sentence for its documentation.

use std::sync::OnceLock;

use axum::extract::DefaultBodyLimit;
use daemon_views::page::Page;
use rear_proto::pod::MAX_BUNDLE;
use serde_json::Value;

use super::{
    access::{Route, Routes},
    callers::{
        tokens::{self, sessions},
        users,
    },
    events, interconnect, lab,
    lending::{availability, evictions, joining, loan_list, loans, pools},
    library, machines,
    market::{self, accounting},
    node::{self, doctor, overview, process, reachability},
    openapi,
    partners::{self, federations, operators, subscriptions, zones},
    schema::Scope,
    submission::{applications, local_images, manifests, uploads},
    workloads::{
        backups, explain, inside, intents,
        jobs::{self, records, tasks},
        lifecycle, logs,
        measurements::{gpus, ps, usage},
        ports, scale, volumes,
    },
};

/// Maximum size of a JSON body: enough for an intent with the largest environment.
const MAX_BODY: usize = 1 << 20;

/// Maximum size of a text with manifests: some charts yield several megabytes.
const MAX_MANIFESTS: usize = 4 << 20;

/// Maximum size of the description of a job: a folder with 100,000 files takes about 10 MB.
const MAX_RECORD: usize = 48 << 20;

/// Returns the calls that need a token. `modules` is the maximum size of a component in bytes.
pub(super) fn guarded(modules: usize) -> Routes {
    use Scope::{Admin, Operate, Read};
    let api = Routes::new()
        .group("This node")
        .list(Read, "/v1/status", node::status, "The identity and state of this node, as a list with one row")
        .list(Read, "/v1/peers", node::peers, "The nodes to which this one is or was connected")
        .get(Read, "/v1/map", overview::map, "The nodes of this domain and its partners, with their capacity")
        .list(
            Read,
            "/v1/history",
            usage::of_node,
            "The capacity that this node has offered, used, lent and borrowed over the last hour",
        )
        .list(Read, "/v1/lending", overview::lending, "The capacity that this node has provided to each customer in \
             the last 30 days")
        .list(Read, "/v1/ps", ps::list, "The workloads that run on this node and the workloads that this node \
             has placed on other nodes, with their resource usage")
        .list(Read, "/v1/hosted/data", ps::stored, "The disk space of the workloads on this machine, including kept data")
        .list(Read, "/v1/usage", accounting::report, "Hours and costs by month, day, partner and user")
        .list(
            Read,
            "/v1/receipts",
            accounting::receipts,
            "The monthly usage totals that this node and its partners have signed",
        )
        .post(
            Operate,
            "/v1/receipts",
            accounting::sign,
            "Signs receipts for the usage so far with all connected partners",
        )
        .list(Read, "/v1/hosted", overview::hosted, "Workloads of other nodes that run here")
        .list(Read, "/v1/virtual-nodes", overview::virtual_nodes, "The virtual nodes in this node's Kubernetes cluster")
        .get(Read, "/metrics", node::metrics, "Metrics for Prometheus")
        .get(Admin, "/v1/log", node::log, "The last 2,000 lines of the daemon's log")
        .get(Admin, "/v1/daemon", process::show, "The daemon's process, and how it was started")
        .post(Admin, "/v1/daemon/stop", process::stop, "Begins to stop the daemon; its containers keep running")
        .post(Admin, "/v1/daemon/restart", process::restart, "Begins to restart the daemon, in the same process")
        .get(Read, "/v1/events", events::stream, "Streams changes to this node's state as server-sent events")
        .list(Admin, "/v1/tokens", tokens::list, "The API tokens that have been created")
        .post(Admin, "/v1/tokens", tokens::create, "Creates a token")
        .delete(Admin, "/v1/tokens/{name}", tokens::revoke, "Revokes a token")
        .get(Read, "/v1/lab", lab::intents::status, "Whether the node of this member's lab can look after its jobs")
        .list(Read, "/v1/users", users::list, "Users, with their limits and the resources that they have reserved")
        .post(Admin, "/v1/users/{name}/limit", users::limit, "Changes a user's limits for the given resources")
        .post(Read, "/v1/sessions", sessions::open, "Creates a login code that gives a browser the caller's permissions")
        .delete(Read, "/v1/sessions", sessions::log_out, "Logs the calling browser out")
        .list(
            Operate,
            "/v1/reachability",
            reachability::test,
            "Asks up to four connected nodes whether they can open connections to this one",
        )
        .get(Operate, "/v1/doctor", doctor::check, "Runs the checks of `tombolo doctor`")
        .group("Intents")
        .list(Read, "/v1/intents", intents::list, "All intents, without the `steps` field")
        .post(Operate, "/v1/intents", uploads::submit, "Submits an intent")
        .get(
            Read,
            "/v1/intents/{id}",
            intents::show,
            "Returns an intent; if `after` is set, first waits until the intent's `version` is greater than `after`",
        )
        .put(Operate, "/v1/intents/{id}", uploads::update, "Updates an active intent")
        .delete(
            Operate,
            "/v1/intents/{id}",
            intents::delete,
            "Deletes an intent; providers keep its data for a while, unless `deleteData` is set. Without that, the files of its mounted folders must have been fetched",
        )
        .delete(
            Operate,
            "/v1/intents/{id}/data",
            intents::delete_data,
            "Deletes the data that providers keep for an intent; any replica that was waiting for that data then starts with empty volumes",
        )
        .post(
            Operate,
            "/v1/intents/{id}/restore",
            intents::restore,
            "Starts a deleted or ended intent again, with the data that providers keep",
        )
        .get(
            Read,
            "/v1/intents/{id}/explain",
            explain::explain,
            "Explains why an intent is waiting, or how it was placed; this call asks other nodes for their offers",
        )
        .get(
            Read,
            "/v1/intents/{id}/consequences",
            intents::consequences,
            "What stopping, starting or deleting an intent would do to its data",
        )
        .list(Read, "/v1/intents/{id}/events", intents::events, "The last 32 events of an intent, oldest first")
        .get(
            Read,
            "/v1/intents/{id}/usage",
            usage::of_intent,
            "An intent's CPU and memory usage, now and over the last hour",
        )
        .get(Operate, "/v1/intents/{id}/logs", logs::show, "Lines of a replica's log")
        .list(
            Read,
            "/v1/intents/{id}/gpus",
            gpus::of_intent,
            "An intent's GPU usage, as measured by its providers",
        )
        .get(
            Operate,
            "/v1/intents/{id}/exec",
            inside::exec,
            "Runs a command in a container, over a WebSocket with Kubernetes' protocol `v5.channel.k8s.io`",
        )
        .get(Operate, "/v1/intents/{id}/files", inside::read, "A file or a folder of a container, as a tar archive")
        .post(Operate, "/v1/intents/{id}/files", inside::write, "Unpacks a tar archive into a folder of a container")
        .post(Operate, "/v1/intents/{id}/restart", inside::restart, "Restarts workloads on their current providers")
        .get(Read, "/v1/intents/{id}/services", ports::with_services, "An intent's services and their published ports")
        .get(Operate, "/v1/intents/{id}/connect", lab::ports::connect, "Upgrades to a connection to a workload's port")
        .post(Admin, "/v1/intents/{id}/ports/open", ports::open, "Opens a published port to other machines")
        .post(Admin, "/v1/intents/{id}/ports/close", ports::close, "Closes a port to other machines again")
        .post(Operate, "/v1/intents/{id}/services/stop", lifecycle::stop, "Stops services, and keeps their data")
.post(Operate, "/v1/intents/{id}/services/start", lifecycle::start, "Starts stopped services")
.post(Operate, "/v1/intents/{id}/move", lifecycle::move_to, "Moves an intent and its volumes to another domain")
.get(Read, "/v1/intents/{id}/scale", scale::read, "The number of replicas of each workload")
        .post(
            Operate,
            "/v1/intents/{id}/scale",
            scale::change,
            "Scales workloads, and returns the number of replicas of each",
        )
        .post(Operate, "/v1/applications", applications::apply, "Runs or changes an application")
        .group("Volumes")
        .list(Read, "/v1/volumes", volumes::list, "The volumes of all intents, including stopped and deleted ones")
        .list(Read, "/v1/hosted/volumes", volumes::hosted, "The volumes that this node stores as a provider")
        .put(Operate, "/v1/volumes/{id}/size", volumes::resize, "Resizes a volume, which restarts its workload")
        .post(Operate, "/v1/volumes/{id}/fetched", volumes::fetched, "Marks the files of a mounted folder as fetched")
        .delete(Operate, "/v1/volumes/{id}", volumes::delete, "Deletes a volume that isn't in use, with its data")
        .get(
            Operate,
            "/v1/volumes/{id}/stream",
            volumes::stream,
            "Upgrades the connection to the internal protocol of `tombolo volume export` and `import`",
        )
        .list(Read, "/v1/backups", backups::list, "The backups of each application's volumes")
        .get(Read, "/v1/backups/{name}", backups::read, "The backups of one application")
        .post(Operate, "/v1/backups/{name}", backups::start, "Starts a backup, and optionally sets a schedule")
        .delete(Operate, "/v1/backups/{name}/schedule", backups::end_schedule, "Ends an application's backup schedule")
        .get(Operate, "/v1/backups/{name}/{number}", backups::archive, "A volume from a backup, as a tar archive")
        .post(Operate, "/v1/backups/{name}/{number}", backups::submit, "Submits an application that starts from a backup")
        .delete(Operate, "/v1/backups/{name}/{number}", backups::delete, "Deletes a backup")
        .group("Jobs")
        .post(Operate, "/v1/inputs", jobs::input, "Creates a job's input from uploaded files")
        .get(Operate, "/v1/intents/{id}/tasks", tasks::list, "One page of a job's tasks, sorted by state: \
             failed, running, succeeded, then pending")
        .get(Operate, "/v1/intents/{id}/tasks/{task}", tasks::show, "A task, with the last part of the output from \
             its most recent finished attempt")
        .get(Operate, "/v1/intents/{id}/results", jobs::results, "The result of each finished attempt to run a job's tasks")
        .get(Operate, "/v1/intents/{id}/results/{digest}", jobs::archive, "Downloads a task's result archive")
        .get(Operate, "/v1/intents/{id}/download", tasks::download, "Downloads the files that `job fetch` writes, as one tar archive")
        .get(Operate, "/v1/intents/{id}/scattered", jobs::scattered, "The input paths of a job that uses `--scatter`; \
             each file or folder is sent only to the tasks whose `--each` value is its path")
        .get(Operate, "/v1/intents/{id}/shell", jobs::shell_options, "The variables, program and setup command of a shell")
        .get(Operate, "/v1/intents/{id}/stored", jobs::stored, "Lists a job's checkpoints, and any missing or damaged results")
        .get(Operate, "/v1/intents/{id}/checkpoints/{task}", jobs::checkpoint, "A task's latest checkpoint, as tar")
        .get(
            Operate,
            "/v1/intents/{id}/output",
            jobs::output,
            "New output of a running task; waits up to a second if there is none",
        )
        .post(Operate, "/v1/intents/{id}/fetched", jobs::fetched, "Marks a job's results as fetched, so that the job expires in seven days")
        .post(Operate, "/v1/intents/{id}/stop", jobs::stop, "Stops a job, but keeps its results")
        .post(Operate, "/v1/intents/{id}/retry", jobs::retry, "Retries the tasks of a job that have not succeeded")
        .group("Offers and contracts")
        .list(Read, "/v1/machines", machines::list, "The machines that this node's workloads can use; this call asks other nodes for their offers")
        .list(Read, "/v1/flavours", market::flavours, "This node's offers")
        .post(Operate, "/v1/flavours", market::offer, "Offers capacity")
        .delete(Operate, "/v1/flavours/{id}", market::withdraw, "Withdraws an offer")
        .list(Read, "/v1/candidates", market::candidates, "Known offers of other nodes")
        .post(Read, "/v1/discover", market::discover, "Asks other nodes for offers")
        .list(Read, "/v1/reservations", market::reservations, "Reservations")
        .post(
            Operate,
            "/v1/reservations",
            market::reserve,
            "Reserves part of an offer; unless `hold` is set, also signs a contract for that part",
        )
        .post(Operate, "/v1/reservations/{id}/purchase", market::purchase, "Signs the contract of a reservation")
        .list(Read, "/v1/contracts", market::contracts, "Contracts, including ended ones")
        .post(Operate, "/v1/contracts/{id}/renew", market::renew, "Renews a contract")
        .post(
            Admin,
            "/v1/archives",
            accounting::archive,
            "Removes contracts from the node's ledger after `tombolo archive` has saved them to a file",
        )
        .post(Operate, "/v1/release", market::release, "Releases a reservation, a contract or an allocation")
        .post(
            Operate,
            "/v1/drain",
            market::drain,
            "Starts or stops draining this node; to wait for a drain to finish, repeat the call until `left` is 0",
        )
        .list(Read, "/v1/allocations", market::allocations, "Allocated capacity")
        .list(Read, "/v1/routers", market::routers, "The virtual routers that carry each contract's traffic")
        .list(Read, "/v1/ratings", market::ratings, "Ratings of other nodes")
        .group("Domain")
        .get(Read, "/v1/domain", overview::domain, "The capacity of the whole domain, and a page of its nodes")
        .list(Read, "/v1/domain/members", node::members, "The domain's present and former nodes, this one first")
        .delete(Admin, "/v1/domain/members/{node}", node::remove, "Removes a node from the domain")
        .get(Read, "/v1/domain/names", node::names, "The names of the domain's nodes, by their ids")
        .post(Admin, "/v1/domain/invite", node::invite, "Creates a token that lets one node join")
        .post(Admin, "/v1/domain/revoke", node::revoke, "Withdraws the tokens for temporary nodes, and removes those nodes")
        .post(Admin, "/v1/domain/rejoin", joining::rejoin, "Replaces this node's expired certificate, using a new token")
        .group("Partners")
        .list(Read, "/v1/partners", partners::list, "Partner domains")
        .post(Admin, "/v1/partners", operators::plan, "Adds a partner, with the details that its operator has provided")
        .post(
            Admin,
            "/v1/partners/invite",
            partners::invite,
            "Creates a token that lets one domain become a partner",
        )
        .post(Admin, "/v1/partners/accept", partners::accept, "Accepts an invitation")
        .delete(Admin, "/v1/partners/{name}", partners::remove, "Ends a partnership")
        .post(Admin, "/v1/partners/request", operators::request, "Asks another domain for a partnership")
        .list(Read, "/v1/partners/requests", operators::requests, "Partnership requests from other domains")
        .post(Admin, "/v1/partners/requests/{domain}/approve", operators::approve, "Accepts a partnership request")
        .post(Admin, "/v1/partners/requests/{domain}/reject", operators::reject, "Rejects a partnership request")
        .list(Read, "/v1/partners/known", operators::known, "Domains that your partners have told you about")
        .post(Admin, "/v1/partners/{name}/ping", operators::ping, "Measures the round-trip time to a partner")
        .post(Admin, "/v1/partners/{name}/register", operators::register_with, "Requests access to a partner's zones")
        .post(Admin, "/v1/partners/{name}/deregister", operators::deregister_from, "Gives up access to a partner's zones")
        .put(Admin, "/v1/partners/{name}/secret", operators::set_secret, "Changes the secret for a partner")
        .put(
            Admin,
            "/v1/partners/{name}/certificate",
            operators::set_certificate,
            "Accepts a new certificate from a partner that uses HTTP",
        )
        .list(
            Read,
            "/v1/partners/{name}/leave-plan",
            operators::leave_plan,
            "The steps needed to end a partnership; steps without a `command` are for the partner to take",
        )
        .get(Admin, "/v1/labs/consequences", partners::consequences, "What a suspension, an invitation or a change to a \
             pool would do")
        .post(Admin, "/v1/partners/{name}/suspend", partners::suspend, "Suspends a partnership")
        .post(Admin, "/v1/partners/{name}/resume", partners::resume, "Resumes a partnership")
        .list(Read, "/v1/loans", loan_list::list, "Loans in both directions, and open invitations")
        .post(Admin, "/v1/loans", loans::lend, "Lends a machine, and creates an invitation for the borrower")
        .get(Admin, "/v1/loans/limit", loans::limit, "A borrower's existing resource limit, which still applies if you lend to \
             that borrower again")
        .post(Admin, "/v1/loans/terms", availability::terms, "Changes the notice period or the lending hours")
        .post(Operate, "/v1/loans/pause", availability::pause, "Pauses lending, and gives borrowers' workloads notice to leave this machine")
        .post(Operate, "/v1/loans/resume", availability::resume, "Resumes lending after a pause")
        .list(Read, "/v1/evictions", evictions::list, "The workloads that have been evicted from this machine")
        .post(Operate, "/v1/evictions", evictions::evict, "Stops a workload of another node, and keeps it off this machine")
        .delete(Operate, "/v1/evictions/{name}", evictions::undo, "Allows an evicted workload back on this machine; \
             takes the workload's name or the eviction's id")
        .post(Admin, "/v1/loans/end", loans::end, "Ends a loan, and the borrower's contracts")
        .post(
            Admin,
            "/v1/loans/accept",
            joining::accept,
            "Accepts an invitation to borrow or to join a pool, and requests access to the inviter's zones",
        )
        .post(Admin, "/v1/loans/reply", joining::reply, "Creates a reply token for an inviter that this node \
             can't reach; the inviter uses the token to connect to this node instead")
        .list(Read, "/v1/pools", pools::list, "The pools that this domain belongs to or is joining")
        .post(Admin, "/v1/pools", pools::found, "Founds a pool")
        .post(
            Admin,
            "/v1/pools/{pool}/invitations",
            pools::invite,
            "Invites a domain to a pool that your domain has founded",
        )
        .delete(Admin, "/v1/pools/{pool}/invitations/{name}", pools::uninvite, "Withdraws an unused invitation to a pool")
        .group("Zones")
        .get(Read, "/v1/federator", zones::federator, "The details that partners see about this domain")
        .put(Admin, "/v1/federator", zones::describe, "Changes the details that partners see about this domain")
        .delete(Admin, "/v1/federator", zones::undescribe, "Deletes the details that partners see about this domain")
        .post(Admin, "/v1/federator/secret", zones::secret, "Creates the secret that other operators need to add this domain as a partner")
        .list(Read, "/v1/zones", zones::list, "This domain's zones, and those that partners share with it")
        .post(Admin, "/v1/zones", zones::create, "Creates a zone")
        .delete(Admin, "/v1/zones/{zone}", zones::delete, "Deletes a zone")
        .post(Admin, "/v1/zones/take-over/{node}", zones::take_over, "Takes over the zones of a supernode that was removed from the domain")
        .post(Admin, "/v1/zones/share", zones::share_all, "Shares all current and future zones with a partner")
        .post(Admin, "/v1/zones/unshare", zones::unshare_all, "Stops sharing all zones with a partner")
        .post(Admin, "/v1/zones/{zone}/share", zones::share, "Shares a zone with a partner")
        .post(Admin, "/v1/zones/{zone}/unshare", zones::unshare, "Stops sharing a zone with a partner")
        .put(
            Admin,
            "/v1/zones/{zone}/federations/{which}",
            zones::share_with_federation,
            "Shares a zone with the current and future members of a federation",
        )
        .delete(
            Admin,
            "/v1/zones/{zone}/federations/{which}",
            zones::unshare_from_federation,
            "Stops sharing a zone with a federation",
        )
        .post(Admin, "/v1/zones/{zone}/register", zones::register, "Registers a partner's zone, so that searches include its offers")
        .post(Admin, "/v1/zones/{zone}/deregister", zones::deregister, "Deregisters a partner's zone")
        .list(Read, "/v1/subscriptions", subscriptions::list, "Subscriptions to offers of partners")
        .post(Operate, "/v1/subscriptions", subscriptions::create, "Subscribes to a partner's offers")
        .delete(Operate, "/v1/subscriptions/{id}", subscriptions::remove, "Ends a subscription")
        .post(Operate, "/v1/subscriptions/{id}/run", subscriptions::run, "Fetches a subscription's offers now")
        .group("Federations")
        .list(Read, "/v1/federations", federations::list, "Federations, without their decisions")
        .post(Admin, "/v1/federations", federations::create, "Proposes a federation")
        .get(Read, "/v1/federations/{which}", federations::show, "A federation with its signed decisions")
        .delete(Admin, "/v1/federations/{which}", federations::delete, "Deletes a federation that has ended")
        .post(Admin, "/v1/federations/{which}/proposals", federations::propose, "Submits a proposal")
        .post(Admin, "/v1/proposals/{proposal}/vote", federations::vote, "Votes on a proposal")
        .group("Library")
        .list(Read, "/v1/library", library::list, "All revisions of the items in the library")
        .get(Admin, "/v1/library/login", library::login, "The credentials for the library's container registry")
        .get(Operate, "/v1/library/blobs/{digest}", library::download, "Downloads a file from the library")
        .post(Operate, "/v1/library/check", library::check, "Checks that the item name, revision name and file names are valid before you upload")
        .post(Operate, "/v1/library/room", library::folders::room, "Checks whether files would fit in the library before you upload them")
        .post(Operate, "/v1/library/revisions", library::publish, "Creates a draft revision from uploaded files")
        .post(Operate, "/v1/library/images", library::import, "Creates a draft revision from an uploaded image")
        .post(
            Operate,
            "/v1/local-images",
            local_images::plan,
            "Determines which local images must be imported into the library to run an intent",
        )
        .post(Operate, "/v1/architectures", local_images::architectures, "The architectures for which to install the packages of an intent")
        .post(Operate, "/v1/library/files", library::files, "The files of a revision that has no archives")
        .post(Operate, "/v1/library/parts", library::parts, "The files and archives of a revision")
        .list(Read, "/v1/library/folders", library::folders::list, "The mounted folders that are kept for later workloads")
        .post(Operate, "/v1/library/folders", library::folders::store, "Creates a folder that workloads can mount, from uploaded files")
        .post(Operate, "/v1/library/folders/delete", library::folders::delete, "Deletes kept folders, here and at providers; a token without a user needs `admin`")
        .post(
            Operate,
            "/v1/library/fetch",
            library::fetch,
            "Copies a revision's missing files to this node for up to 20 s; repeat the call until `presentBytes` \
             equals `bytes`",
        )
        .post(Admin, "/v1/library/release", library::release, "Releases a draft revision, making it immutable")
        .post(Admin, "/v1/library/withdraw", library::withdraw, "Marks a released revision as no longer fit for use")
        .post(Admin, "/v1/library/remove", library::remove, "Removes a revision")
        .post(Admin, "/v1/library/share", library::share, "Shares an item with a partner")
        .post(Admin, "/v1/library/unshare", library::unshare, "Stops sharing an item with a partner")
        .list(Read, "/v1/library/subscriptions", library::subscriptions, "Subscriptions to libraries of partners")
        .post(Operate, "/v1/library/subscriptions", library::subscribe, "Subscribes to a partner's library")
        .delete(Operate, "/v1/library/subscriptions/{id}", library::unsubscribe, "Ends a subscription")
        .post(Operate, "/v1/library/subscriptions/{id}/run", library::ask, "Checks for new revisions now")
        .merge(interconnect::routes(""))
        .merge(interconnect::routes("/auth"))
        .limit(DefaultBodyLimit::max(MAX_BODY));
    // The library has a limit of its own.
    let blobs = Routes::new()
        .group("Library")
        .post(Operate, "/v1/library/blobs", library::upload, "Stores a file")
        .post(
            Operate,
            "/v1/library/uploads",
            library::uploads::begin,
            "Returns how much of a file has arrived, and makes room for the rest",
        )
        .put(
            Operate,
            "/v1/library/uploads/{digest}",
            library::uploads::resume,
            "Stores the rest of a file; what has arrived stays for a day",
        )
        .limit(DefaultBodyLimit::disable());
    let components = Routes::new()
        .group("Intents")
        .post(Operate, "/v1/modules", uploads::upload, "Uploads a WebAssembly component")
        .limit(DefaultBodyLimit::max(modules));
    let bundles = Routes::new()
        .group("Intents")
        .post(Operate, "/v1/bundles", uploads::upload_bundle, "Stores the ConfigMaps and Secrets of a pod")
        .limit(DefaultBodyLimit::max(MAX_BUNDLE));
    let manifests = Routes::new()
        .group("Intents")
        .post(
            Operate,
            "/v1/manifests",
            manifests::submit,
            "Runs the intents or Kubernetes manifests in the request body",
        )
        .limit(DefaultBodyLimit::max(MAX_MANIFESTS));
    let records = Routes::new()
        .group("Jobs")
        .get(Operate, "/v1/intents/{id}/record", records::show, "A job's record, which says what made its results")
        .put(Operate, "/v1/intents/{id}/record", records::describe, "Adds a job's files and packages to its record")
        .get(Operate, "/v1/records/{name}", records::stored, "The record of an expired job, by its name or id")
        .limit(DefaultBodyLimit::max(MAX_RECORD));
    api.merge(records).merge(manifests).merge(blobs).merge(components).merge(bundles)
}

/// Returns the calls that need no token.
pub(super) fn public() -> Routes {
    Routes::new()
        .group("This node")
        .public("/healthz", node::healthy, "Whether the daemon is running")
        .public("/readyz", node::ready, "Whether the daemon is ready to answer requests")
        .public_post("/v1/sessions/exchange", sessions::exchange, "Logs a browser in")
        .public_post(
            "/v1/sessions/resume",
            sessions::resume,
            "Logs a browser in again, using the key from an earlier login",
        )
        .public("/openapi.json", description, "This API as an OpenAPI 3.1 document")
}

/// Returns all calls, without their handlers.
pub(super) fn all() -> Vec<Route> {
    public().merge(guarded(0)).listed
}

/// `GET /openapi.json`.
async fn description() -> Page<Value> {
    static DOCUMENT: OnceLock<Page<Value>> = OnceLock::new();
    DOCUMENT.get_or_init(|| Page::of(&openapi::document(&all()))).clone()
}
