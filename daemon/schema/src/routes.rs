//! The table of the API's calls, from which both the daemon and its clients take their paths and types.
//!
//! Each entry defines a function that returns a client's [`Route`], and a field of [`CALLS`], to which the daemon binds a handler. Its
//! comment is its summary in the API's reference.

mod route;

use std::{collections::BTreeMap, fmt::Display};

use kernel::NodeId;
use serde_json::Value;

use self::route::routes;
pub use self::route::{ApiPath, Bytes, Call, Delete, Get, Method, Post, Put, Route, Text, Upgrade};
use crate::*;

routes! {
    // This node
    /// The identity and state of this node, as a list with one row
    status() -> Route<Get, Vec<Status>> = Read "/v1/status";
    /// The nodes to which this one is or was connected
    peers() -> Route<Get, Vec<Peer>> = Read "/v1/peers";
    /// The nodes of this domain and its partners, with their capacity
    map() -> Route<Get, Map> = Read "/v1/map";
    /// The capacity that this node has offered, used, lent and borrowed over the last hour
    history() -> Route<Get, Vec<NodePoint>> = Read "/v1/history";
    /// The capacity that this node has provided to each customer in the last 30 days
    lending() -> Route<Get, Vec<Lending>> = Read "/v1/lending";
    /// The workloads that run on this node and the workloads that this node has placed on other nodes, with their resource usage
    ps() -> Route<Get, Vec<RunningWorkload>> = Read "/v1/ps";
    /// Everybody's running and waiting work; a member returns that of its lab's node, and its own
    queue() -> Route<Get, Vec<QueueEntry>> = Read "/v1/queue";
    /// The disk space of the workloads on this machine, including kept data
    hosted_data() -> Route<Get, Vec<StoredWorkload>> = Read "/v1/hosted/data";
    /// Hours and costs by month, day, partner and user; a member adds those of its user at its lab's node
    usage() -> Route<Get, Vec<UsageSum>> = Read "/v1/usage";
    /// The monthly usage totals that this node and its partners have signed
    receipts() -> Route<Get, Vec<Receipt>> = Read "/v1/receipts";
    /// Signs receipts for the usage so far with all connected partners
    sign_receipts() -> Route<Post, UsageSigned> = Operate "/v1/receipts";
    /// Workloads of other nodes that run here
    hosted() -> Route<Get, Vec<HostedWorkload>> = Read "/v1/hosted";
    /// The virtual nodes in this node's Kubernetes cluster
    virtual_nodes() -> Route<Get, Vec<VirtualNode>> = Read "/v1/virtual-nodes";
    /// Metrics for Prometheus
    metrics() -> Route<Get, Text> = Read "/metrics";
    /// The last 2,000 lines of the daemon's log
    log() -> Route<Get, Text> = Admin "/v1/log";
    /// The daemon's process, and how it was started
    daemon() -> Route<Get, DaemonProcess> = Admin "/v1/daemon";
    /// Begins to stop the daemon; its containers keep running
    stop_daemon() -> Route<Post, DaemonProcess> = Admin "/v1/daemon/stop";
    /// Begins to restart the daemon, in the same process
    restart_daemon() -> Route<Post, DaemonProcess> = Admin "/v1/daemon/restart";
    /// Streams changes to this node's state as server-sent events
    events() -> Route<Get, Text> = Read "/v1/events";
    /// The API tokens that have been created
    tokens() -> Route<Get, Vec<Token>> = Admin "/v1/tokens";
    /// Creates a token
    create_token() -> Route<Post<TokenBody>, NewToken> = Admin "/v1/tokens";
    /// Revokes a token
    token(name) -> Route<Delete, Revoked> = Admin "/v1/tokens/{name}";
    /// Whether the node of this member's lab can manage its jobs
    lab() -> Route<Get, Lab> = Read "/v1/lab";
    /// The caller's intents that have changed since an earlier call, from which a member keeps its copy of them
    lab_jobs() -> Route<Get, LabJobs> = Read "/v1/lab/jobs";
    /// Users, with their limits and the resources that they have reserved; a member adds the figures of its lab's node
    users() -> Route<Get, Vec<User>> = Read "/v1/users";
    /// Removes a user's nodes, tokens, invitations and limit; the user's workloads and files stay
    remove_user(name) -> Route<Delete, UserRemoved> = Admin "/v1/users/{name}";
    /// Changes a user's limits for the given resources
    user_limit(name) -> Route<Post<AmountsBody>, User> = Admin "/v1/users/{name}/limit";
    /// Creates a login code that gives a browser the caller's permissions
    sessions() -> Route<Post<SessionBody>, SessionCode> = Read "/v1/sessions";
    /// Logs the calling browser out
    log_out() -> Route<Delete, Revoked> = Read "/v1/sessions";
    /// Asks up to four connected nodes whether they can open connections to this one
    reachability() -> Route<Get, Vec<Reachability>> = Operate "/v1/reachability";
    /// Runs the checks of `tombolo doctor`
    doctor() -> Route<Get, Checkup> = Operate "/v1/doctor";
    /// Whether the daemon is running
    health() -> Route<Get, Text> = Public "/healthz";
    /// Whether the daemon is ready to answer requests
    readiness() -> Route<Get, Text> = Public "/readyz";
    /// Logs a browser in
    exchange_session() -> Route<Post<ExchangeBody>, Session> = Public "/v1/sessions/exchange";
    /// Logs a browser in again, using the key from an earlier login
    resume_session() -> Route<Post<ResumeBody>, Session> = Public "/v1/sessions/resume";
    /// This API as an OpenAPI 3.1 document
    openapi() -> Route<Get, Value> = Public "/openapi.json";

    // Intents
    /// All intents, without the `steps` field
    intents() -> Route<Get, Vec<Intent>> = Read "/v1/intents";
    /// Submits an intent
    submit_intent() -> Route<Post<SubmitBody>, Created> = Operate "/v1/intents";
    /// Returns an intent; if `after` is set, first waits until the intent's `version` is greater than `after`
    intent(id) -> Route<Get, Intent> = Read "/v1/intents/{id}";
    /// Updates an active intent
    update_intent(id) -> Route<Put<SubmitBody>, Created> = Operate "/v1/intents/{id}";
    /// Deletes an intent; providers keep its data for a while, unless `deleteData` is set. Without that, the files of its mounted folders
    /// must have been fetched
    delete_intent(id) -> Route<Delete, Submitted> = Operate "/v1/intents/{id}";
    /// Deletes the data that providers keep for an intent; any replica that was waiting for that data then starts with empty volumes
    intent_data(id) -> Route<Delete, Submitted> = Operate "/v1/intents/{id}/data";
    /// Starts a deleted or ended intent again, with the data that providers keep
    restore(id) -> Route<Post, Submitted> = Operate "/v1/intents/{id}/restore";
    /// Explains why an intent is waiting, or how it was placed; this call asks other nodes for their offers
    explain(id) -> Route<Get, Explanation> = Read "/v1/intents/{id}/explain";
    /// What stopping, starting or deleting an intent would do to its data
    intent_consequences(id) -> Route<Get, Consequences> = Read "/v1/intents/{id}/consequences";
    /// The last 32 events of an intent, oldest first
    intent_events(id) -> Route<Get, Vec<IntentEvent>> = Read "/v1/intents/{id}/events";
    /// An intent's CPU and memory usage, now and over the last hour
    intent_usage(id) -> Route<Get, Usage> = Read "/v1/intents/{id}/usage";
    /// Lines of a replica's log
    logs(id) -> Route<Get, Logs> = Operate "/v1/intents/{id}/logs";
    /// An intent's GPU usage, as measured by its providers
    intent_gpus(id) -> Route<Get, Vec<ReplicaGpu>> = Read "/v1/intents/{id}/gpus";
    /// Runs a command in a container, over a WebSocket with Kubernetes' protocol `v5.channel.k8s.io`
    exec(id) -> Route<Get, Upgrade> = Operate "/v1/intents/{id}/exec";
    /// A file or a folder of a container, as a tar archive
    files(id) -> Route<Get, Bytes> = Operate "/v1/intents/{id}/files";
    /// Unpacks a tar archive into a folder of a container
    write_files(id) -> Route<Post<Bytes>, Submitted> = Operate "/v1/intents/{id}/files";
    /// Restarts workloads on their current providers
    restart(id) -> Route<Post, Restarted> = Operate "/v1/intents/{id}/restart";
    /// An intent's services and their published ports
    services(id) -> Route<Get, IntentServices> = Read "/v1/intents/{id}/services";
    /// Upgrades to a connection to a workload's port
    connect(id) -> Route<Get, Upgrade> = Operate "/v1/intents/{id}/connect";
    /// Opens a published port to other machines
    open_port(id) -> Route<Post<PortBody>, PublishedPort> = Admin "/v1/intents/{id}/ports/open";
    /// Closes a port to other machines again
    close_port(id) -> Route<Post<PortBody>, PublishedPort> = Admin "/v1/intents/{id}/ports/close";
    /// Stops services, and keeps their data
    stop_services(id) -> Route<Post<ServiceNames>, Submitted> = Operate "/v1/intents/{id}/services/stop";
    /// Starts stopped services
    start_services(id) -> Route<Post<ServiceNames>, Submitted> = Operate "/v1/intents/{id}/services/start";
    /// Moves an intent and its volumes to another domain
    move_intent(id) -> Route<Post<MoveBody>, Submitted> = Operate "/v1/intents/{id}/move";
    /// The number of replicas of each workload
    scale(id) -> Route<Get, ScaleBody> = Read "/v1/intents/{id}/scale";
    /// Scales workloads, and returns the number of replicas of each
    change_scale(id) -> Route<Post<ScaleBody>, ScaleBody> = Operate "/v1/intents/{id}/scale";
    /// Runs or changes an application
    applications() -> Route<Post<ApplicationBody>, Applied> = Operate "/v1/applications";
    /// Uploads a WebAssembly component
    modules() -> Route<Post<Bytes>, Uploaded> = Operate "/v1/modules";
    /// Stores the ConfigMaps and Secrets of a pod
    bundles() -> Route<Post<Bytes>, Uploaded> = Operate "/v1/bundles";
    /// Runs the intents or Kubernetes manifests in the request body
    manifests() -> Route<Post<Text>, Vec<SubmittedIntent>> = Operate "/v1/manifests";

    // Volumes
    /// The volumes of all intents, including stopped and deleted ones
    volumes() -> Route<Get, Vec<Volume>> = Read "/v1/volumes";
    /// The volumes that this node stores as a provider
    hosted_volumes() -> Route<Get, Vec<HostedVolume>> = Read "/v1/hosted/volumes";
    /// Resizes a volume, which restarts its workload
    volume_size(volume) -> Route<Put<ResizeBody>, Submitted> = Operate "/v1/volumes/{id}/size";
    /// Marks the files of a mounted folder as fetched
    volume_fetched(volume) -> Route<Post, Submitted> = Operate "/v1/volumes/{id}/fetched";
    /// Deletes a volume that isn't in use, with its data
    volume(volume) -> Route<Delete, Submitted> = Operate "/v1/volumes/{id}";
    /// Upgrades the connection to the internal protocol of `tombolo volume export` and `import`
    volume_stream(volume) -> Route<Get, Upgrade> = Operate "/v1/volumes/{id}/stream";
    /// The backups of each application's volumes
    backups() -> Route<Get, Vec<ApplicationBackups>> = Read "/v1/backups";
    /// The backups of one application
    backups_of(app) -> Route<Get, ApplicationBackups> = Read "/v1/backups/{name}";
    /// Starts a backup, and optionally sets a schedule
    start_backup(app) -> Route<Post<BackupBody>, ApplicationBackups> = Operate "/v1/backups/{name}";
    /// Ends an application's backup schedule
    backup_schedule(app) -> Route<Delete, ApplicationBackups> = Operate "/v1/backups/{name}/schedule";
    /// A volume from a backup, as a tar archive
    backup(app, backup) -> Route<Get, Bytes> = Operate "/v1/backups/{name}/{number}";
    /// Submits an application that starts from a backup
    submit_backup(app, backup) -> Route<Post<SubmitBody>, Created> = Operate "/v1/backups/{name}/{number}";
    /// Deletes a backup
    delete_backup(app, backup) -> Route<Delete, ApplicationBackups> = Operate "/v1/backups/{name}/{number}";

    // Jobs
    /// Creates a job's input from uploaded files
    inputs() -> Route<Post<InputBody>, JobInput> = Operate "/v1/inputs";
    /// One page of a job's tasks, sorted by state: failed, running, succeeded, then pending
    tasks(id) -> Route<Get, TaskPage> = Operate "/v1/intents/{id}/tasks";
    /// A task, with the last part of the output from its most recent finished attempt
    task(id, task) -> Route<Get, TaskDetails> = Operate "/v1/intents/{id}/tasks/{task}";
    /// The result of each finished attempt to run a job's tasks
    results(id) -> Route<Get, Results> = Operate "/v1/intents/{id}/results";
    /// Downloads a task's result archive. With `stdout` or `stderr`, it may lack up to so many bytes at the start of that stream, which is
    /// then named `stdout+OFFSET` or `stderr+OFFSET`
    result_archive(id, digest) -> Route<Get, Bytes> = Operate "/v1/intents/{id}/results/{digest}";
    /// Lists the larger files in a result archive, so that a caller can download only the `ranges` that it lacks
    result_files(id, digest) -> Route<Get, ArchivedFiles> = Operate "/v1/intents/{id}/results/{digest}/files";
    /// Counts the stored files of a job that nobody has fetched
    unfetched_files(id) -> Route<Get, FileCount> = Operate "/v1/intents/{id}/unfetched";
    /// Downloads the files that `job fetch` writes, as one tar archive
    download(id) -> Route<Get, Bytes> = Operate "/v1/intents/{id}/download";
    /// The input paths of a job that uses `--scatter`; each file or folder is sent only to the tasks whose `--each` value is its path
    scattered(id) -> Route<Get, ScatteredInput> = Operate "/v1/intents/{id}/scattered";
    /// The variables, program and setup command of a shell
    shell_options(id) -> Route<Get, ShellOptions> = Operate "/v1/intents/{id}/shell";
    /// Lists a job's checkpoints, and any missing or damaged results
    stored_results(id) -> Route<Get, StoredResults> = Operate "/v1/intents/{id}/stored";
    /// A task's latest checkpoint, as tar
    checkpoint(id, task) -> Route<Get, Bytes> = Operate "/v1/intents/{id}/checkpoints/{task}";
    /// The index of a running task's files, in the internal format of the command line; empty if it is `known`. Also asks the task for
    /// a newer one
    preview(id, task) -> Route<Get, Bytes> = Operate "/v1/intents/{id}/previews/{task}";
    /// Some `ranges` of the files that an index lists
    preview_content(id, task) -> Route<Get, Bytes> = Operate "/v1/intents/{id}/previews/{task}/content";
    /// New output of a running task; waits up to a second if there is none
    task_output(id) -> Route<Get, TaskOutput> = Operate "/v1/intents/{id}/output";
    /// The same as bytes: `run` and the length of the standard output (8 bytes each, big-endian), the standard output, and the standard
    /// error. Empty if the task isn't running
    raw_task_output(id) -> Route<Get, Bytes> = Operate "/v1/intents/{id}/output/raw";
    /// Marks a job's results as fetched, so that the job expires in seven days
    results_fetched(id) -> Route<Post<FetchedBody>, Submitted> = Operate "/v1/intents/{id}/fetched";
    /// Stops a job, but keeps its results
    stop_job(id) -> Route<Post, Submitted> = Operate "/v1/intents/{id}/stop";
    /// Retries the tasks of a job that have not succeeded
    retry_job(id) -> Route<Post<RetryBody>, Submitted> = Operate "/v1/intents/{id}/retry";
    /// A job's record, which says what made its results
    record(id) -> Route<Get, JobRecord> = Operate "/v1/intents/{id}/record";
    /// Adds a job's files and packages to its record
    update_record(id) -> Route<Put<RecordBody>, Submitted> = Operate "/v1/intents/{id}/record";
    /// The record of an expired job, by its name or id
    stored_record(name) -> Route<Get, JobRecord> = Operate "/v1/records/{name}";

    // Offers and contracts
    /// The machines that this node's workloads can use; this call asks other nodes for their offers
    machines() -> Route<Get, Vec<Machine>> = Read "/v1/machines";
    /// This node's offers
    flavours() -> Route<Get, Vec<Flavour>> = Read "/v1/flavours";
    /// Offers capacity
    offer() -> Route<Post<OfferBody>, Deal> = Operate "/v1/flavours";
    /// Withdraws an offer
    flavour(id) -> Route<Delete, Deal> = Operate "/v1/flavours/{id}";
    /// Known offers of other nodes
    candidates() -> Route<Get, Vec<Candidate>> = Read "/v1/candidates";
    /// Asks other nodes for offers
    discover() -> Route<Post<DiscoverBody>, Discovered> = Read "/v1/discover";
    /// Reservations
    reservations() -> Route<Get, Vec<Reservation>> = Read "/v1/reservations";
    /// Reserves part of an offer; unless `hold` is set, also signs a contract for that part
    reserve() -> Route<Post<ReserveBody>, Deal> = Operate "/v1/reservations";
    /// Signs the contract of a reservation
    purchase(reservation) -> Route<Post, Deal> = Operate "/v1/reservations/{id}/purchase";
    /// Contracts, including ended ones
    contracts() -> Route<Get, Vec<Contract>> = Read "/v1/contracts";
    /// Renews a contract
    renew(contract) -> Route<Post, Renewed> = Operate "/v1/contracts/{id}/renew";
    /// Removes contracts from the node's ledger after `tombolo archive` has saved them to a file
    archives() -> Route<Post<ArchiveBody>, Deal> = Admin "/v1/archives";
    /// Releases a reservation, a contract or an allocation
    release() -> Route<Post<ReleaseBody>, Deal> = Operate "/v1/release";
    /// Starts or stops draining this node; to wait for a drain to finish, repeat the call until `left` is 0
    drain() -> Route<Post<DrainBody>, Deal> = Operate "/v1/drain";
    /// Allocated capacity
    allocations() -> Route<Get, Vec<Allocation>> = Read "/v1/allocations";
    /// The virtual routers that carry each contract's traffic
    routers() -> Route<Get, Vec<Router>> = Read "/v1/routers";
    /// Ratings of other nodes
    ratings() -> Route<Get, Vec<Rating>> = Read "/v1/ratings";

    // Domain
    /// The capacity of the whole domain, and a page of its nodes
    domain() -> Route<Get, WholeDomain> = Read "/v1/domain";
    /// The domain's present and former nodes, this one first
    members() -> Route<Get, Vec<Member>> = Read "/v1/domain/members";
    /// Removes a node from the domain
    member(node) -> Route<Delete, Removed> = Admin "/v1/domain/members/{node}";
    /// The names of the domain's nodes, by their ids
    names() -> Route<Get, BTreeMap<NodeId, String>> = Read "/v1/domain/names";
    /// Creates a token that lets one node join
    invite_node() -> Route<Post<InviteBody>, Invited> = Admin "/v1/domain/invite";
    /// Withdraws the tokens for temporary nodes, and removes those nodes
    revoke() -> Route<Post<RevokeBody>, Done> = Admin "/v1/domain/revoke";
    /// Replaces this node's expired certificate, using a new token
    rejoin() -> Route<Post<RejoinBody>, Done> = Admin "/v1/domain/rejoin";

    // Partners
    /// Partner domains
    partners() -> Route<Get, Vec<ListedPartner>> = Read "/v1/partners";
    /// Adds a partner, with the details that its operator has provided
    add_partner() -> Route<Post<PlanBody>, Done> = Admin "/v1/partners";
    /// Creates a token that lets one domain become a partner
    invite_partner() -> Route<Post<PartnerInviteBody>, PartnerInvited> = Admin "/v1/partners/invite";
    /// Accepts an invitation
    accept_partner() -> Route<Post<AcceptBody>, Partner> = Admin "/v1/partners/accept";
    /// Ends a partnership
    partner(name) -> Route<Delete, PartnerRemoved> = Admin "/v1/partners/{name}";
    /// Asks another domain for a partnership
    request_partner() -> Route<Post<RequestBody>, Done> = Admin "/v1/partners/request";
    /// Partnership requests from other domains
    partner_requests() -> Route<Get, Vec<PartnershipRequest>> = Read "/v1/partners/requests";
    /// Accepts a partnership request
    approve_partner(domain) -> Route<Post<ApproveBody>, Done> = Admin "/v1/partners/requests/{domain}/approve";
    /// Rejects a partnership request
    reject_partner(domain) -> Route<Post, Done> = Admin "/v1/partners/requests/{domain}/reject";
    /// Domains that your partners have told you about
    known_domains() -> Route<Get, Vec<IntroducedDomain>> = Read "/v1/partners/known";
    /// Measures the round-trip time to a partner
    ping_partner(name) -> Route<Post, Pong> = Admin "/v1/partners/{name}/ping";
    /// Requests access to a partner's zones
    register_partner(name) -> Route<Post, Done> = Admin "/v1/partners/{name}/register";
    /// Gives up access to a partner's zones
    deregister_partner(name) -> Route<Post, Done> = Admin "/v1/partners/{name}/deregister";
    /// Changes the secret for a partner
    partner_secret(name) -> Route<Put<SecretBody>, Done> = Admin "/v1/partners/{name}/secret";
    /// Accepts a new certificate from a partner that uses HTTP
    partner_certificate(name) -> Route<Put<CertificateBody>, Done> = Admin "/v1/partners/{name}/certificate";
    /// The steps needed to end a partnership; steps without a `command` are for the partner to take
    leave_plan(name) -> Route<Get, Vec<Obstacle>> = Read "/v1/partners/{name}/leave-plan";
    /// What a suspension, an invitation or a change to a pool would do
    consequences() -> Route<Get, Consequences> = Admin "/v1/labs/consequences";
    /// Suspends a partnership
    suspend_partner(name) -> Route<Post, Partner> = Admin "/v1/partners/{name}/suspend";
    /// Resumes a partnership
    resume_partner(name) -> Route<Post, Partner> = Admin "/v1/partners/{name}/resume";
    /// Loans in both directions, and open invitations
    loans() -> Route<Get, Vec<LoanStatus>> = Read "/v1/loans";
    /// Lends a machine, and creates an invitation for the borrower
    lend() -> Route<Post<LoanBody>, Lent> = Admin "/v1/loans";
    /// A borrower's existing resource limit, which still applies if you lend to that borrower again
    loan_limit() -> Route<Get, LoanLimit> = Admin "/v1/loans/limit";
    /// Changes the notice period or the lending hours
    loan_terms() -> Route<Post<LendingTermsBody>, LendingStatus> = Admin "/v1/loans/terms";
    /// Pauses lending, and gives borrowers' workloads notice to leave this machine
    pause_loans() -> Route<Post<PauseBody>, LendingStatus> = Operate "/v1/loans/pause";
    /// Resumes lending after a pause
    resume_loans() -> Route<Post, LendingStatus> = Operate "/v1/loans/resume";
    /// The workloads that have been evicted from this machine
    evictions() -> Route<Get, Vec<Eviction>> = Read "/v1/evictions";
    /// Stops a workload of another node, and keeps it off this machine
    evict() -> Route<Post<EvictBody>, Vec<Eviction>> = Operate "/v1/evictions";
    /// Allows an evicted workload back on this machine; takes the workload's name or the eviction's id
    eviction(name) -> Route<Delete, Vec<Eviction>> = Operate "/v1/evictions/{name}";
    /// Ends a loan, and the borrower's contracts
    end_loan() -> Route<Post<EndLoanBody>, LoanEnded> = Admin "/v1/loans/end";
    /// Accepts an invitation to borrow or to join a pool, and requests access to the inviter's zones
    accept_loan() -> Route<Post<BorrowBody>, TokenAccepted> = Admin "/v1/loans/accept";
    /// Creates a reply token for an inviter that this node can't reach; the inviter uses the token to connect to this node instead
    reply_to_loan() -> Route<Post<BorrowBody>, InvitationReply> = Admin "/v1/loans/reply";
    /// The pools that this domain belongs to or is joining
    pools() -> Route<Get, Vec<Pool>> = Read "/v1/pools";
    /// Founds a pool
    found_pool() -> Route<Post<PoolBody>, Pool> = Admin "/v1/pools";
    /// Invites a domain to a pool that your domain has founded
    pool_invitations(pool as "--pool") -> Route<Post<PoolInvitationBody>, PoolInvitation> = Admin "/v1/pools/{pool}/invitations";
    /// Withdraws an unused invitation to a pool
    pool_invitation(pool as "--pool", to as "--to") -> Route<Delete, Pool> = Admin "/v1/pools/{pool}/invitations/{name}";

    // Zones
    /// The details that partners see about this domain
    federator() -> Route<Get, OwnFederator> = Read "/v1/federator";
    /// Changes the details that partners see about this domain
    set_federator() -> Route<Put<FederatorBody>, OwnFederator> = Admin "/v1/federator";
    /// Deletes the details that partners see about this domain
    delete_federator() -> Route<Delete, Done> = Admin "/v1/federator";
    /// Creates the secret that other operators need to add this domain as a partner
    federator_secret() -> Route<Post, Secret> = Admin "/v1/federator/secret";
    /// This domain's zones, and those that partners share with it
    zones() -> Route<Get, Vec<Zone>> = Read "/v1/zones";
    /// Creates a zone
    create_zone() -> Route<Post<ZoneBody>, Done> = Admin "/v1/zones";
    /// Deletes a zone
    zone(zone) -> Route<Delete, Done> = Admin "/v1/zones/{zone}";
    /// Takes over the zones of a supernode that was removed from the domain
    take_over(node) -> Route<Post, Done> = Admin "/v1/zones/take-over/{node}";
    /// Shares all current and future zones with a partner
    share_zones() -> Route<Post<ShareBody>, Done> = Admin "/v1/zones/share";
    /// Stops sharing all zones with a partner
    unshare_zones() -> Route<Post<PartnerBody>, Done> = Admin "/v1/zones/unshare";
    /// Shares a zone with a partner
    share_zone(zone) -> Route<Post<ShareBody>, Done> = Admin "/v1/zones/{zone}/share";
    /// Stops sharing a zone with a partner
    unshare_zone(zone) -> Route<Post<PartnerBody>, Done> = Admin "/v1/zones/{zone}/unshare";
    /// Shares a zone with the current and future members of a federation
    share_with_federation(zone, name) -> Route<Put<FederationShareBody>, Done> = Admin "/v1/zones/{zone}/federations/{which}";
    /// Stops sharing a zone with a federation
    unshare_from_federation(zone, name) -> Route<Delete, Done> = Admin "/v1/zones/{zone}/federations/{which}";
    /// Registers a partner's zone, so that searches include its offers
    register_zone(zone) -> Route<Post<PartnerBody>, Done> = Admin "/v1/zones/{zone}/register";
    /// Deregisters a partner's zone
    deregister_zone(zone) -> Route<Post<PartnerBody>, Done> = Admin "/v1/zones/{zone}/deregister";
    /// Subscriptions to offers of partners
    subscriptions() -> Route<Get, Vec<Subscription>> = Read "/v1/subscriptions";
    /// Subscribes to a partner's offers
    subscribe() -> Route<Post<SubscribeBody>, SubscriptionChanged> = Operate "/v1/subscriptions";
    /// Ends a subscription
    subscription(id) -> Route<Delete, SubscriptionChanged> = Operate "/v1/subscriptions/{id}";
    /// Fetches a subscription's offers now
    run_subscription(id) -> Route<Post, Subscription> = Operate "/v1/subscriptions/{id}/run";

    // Federations
    /// Federations, without their decisions
    federations() -> Route<Get, Vec<Federation>> = Read "/v1/federations";
    /// Proposes a federation
    create_federation() -> Route<Post<CreateFederationBody>, Proposed> = Admin "/v1/federations";
    /// A federation with its signed decisions
    federation(name) -> Route<Get, Federation> = Read "/v1/federations/{which}";
    /// Deletes a federation that has ended
    delete_federation(name) -> Route<Delete, FederationDeleted> = Admin "/v1/federations/{which}";
    /// Submits a proposal
    proposals(name) -> Route<Post<ProposeBody>, Proposed> = Admin "/v1/federations/{which}/proposals";
    /// Votes on a proposal
    vote(proposal) -> Route<Post<VoteBody>, Proposed> = Admin "/v1/proposals/{proposal}/vote";

    // Library
    /// All revisions of the items in the library
    library() -> Route<Get, Vec<Revision>> = Read "/v1/library";
    /// The credentials for the library's container registry
    library_login() -> Route<Get, LibraryLogin> = Admin "/v1/library/login";
    /// Downloads a file from the library
    blob(digest) -> Route<Get, Bytes> = Operate "/v1/library/blobs/{digest}";
    /// Checks that the item name, revision name and file names are valid before you upload
    check_revision() -> Route<Post<CheckRevisionBody>, Done> = Operate "/v1/library/check";
    /// Checks whether files would fit in the library before you upload them
    library_room() -> Route<Post<RoomBody>, LibraryRoom> = Operate "/v1/library/room";
    /// Creates a draft revision from uploaded files
    publish_revision() -> Route<Post<PublishBody>, Done> = Operate "/v1/library/revisions";
    /// Creates a draft revision from an uploaded image
    import_image() -> Route<Post<ImportBody>, Done> = Operate "/v1/library/images";
    /// Determines which local images must be imported into the library to run an intent
    local_images() -> Route<Post<LocalImagesBody>, LocalImages> = Operate "/v1/local-images";
    /// The architectures for which to install the packages of an intent
    architectures() -> Route<Post<SubmitBody>, Architectures> = Operate "/v1/architectures";
    /// The files of a revision that has no archives
    revision_files() -> Route<Post<RevisionBody>, Vec<LibraryFile>> = Operate "/v1/library/files";
    /// The files and archives of a revision
    revision_parts() -> Route<Post<RevisionBody>, FolderParts> = Operate "/v1/library/parts";
    /// The mounted folders that are kept for later workloads
    folders() -> Route<Get, Vec<KeptFolder>> = Read "/v1/library/folders";
    /// Creates a folder that workloads can mount, from uploaded files
    store_folder() -> Route<Post<FolderBody>, StoredFolder> = Operate "/v1/library/folders";
    /// The stored version of a folder, in the internal format of the command line
    tree_base() -> Route<Post<TreeBaseBody>, TreeBase> = Operate "/v1/library/trees/base";
    /// Creates a folder that workloads can mount, from its differences to that version
    store_tree() -> Route<Post<TreeBody>, StoredFolder> = Operate "/v1/library/trees";
    /// Deletes kept folders, here and at providers; a token without a user needs `admin`
    delete_folders() -> Route<Post<DeleteFoldersBody>, FoldersDeleted> = Operate "/v1/library/folders/delete";
    /// Copies a revision's missing files to this node for up to 20 s; repeat the call until `presentBytes` equals `bytes`
    fetch_revision() -> Route<Post<RevisionBody>, Fetched> = Operate "/v1/library/fetch";
    /// Releases a draft revision, making it immutable
    release_revision() -> Route<Post<RevisionBody>, Done> = Admin "/v1/library/release";
    /// Marks a released revision as no longer fit for use
    withdraw_revision() -> Route<Post<RevisionBody>, Done> = Admin "/v1/library/withdraw";
    /// Removes a revision
    remove_revision() -> Route<Post<RevisionBody>, Done> = Admin "/v1/library/remove";
    /// Shares an item with a partner
    share_item() -> Route<Post<ShareItemBody>, Done> = Admin "/v1/library/share";
    /// Stops sharing an item with a partner
    unshare_item() -> Route<Post<ShareItemBody>, Done> = Admin "/v1/library/unshare";
    /// Subscriptions to libraries of partners
    library_subscriptions() -> Route<Get, Vec<LibrarySubscription>> = Read "/v1/library/subscriptions";
    /// Subscribes to a partner's library
    subscribe_to_library() -> Route<Post<FollowLibraryBody>, SubscriptionChanged> = Operate "/v1/library/subscriptions";
    /// Ends a subscription
    library_subscription(id) -> Route<Delete, SubscriptionChanged> = Operate "/v1/library/subscriptions/{id}";
    /// Checks for new revisions now
    run_library_subscription(id) -> Route<Post, SubscriptionChanged> = Operate "/v1/library/subscriptions/{id}/run";
    /// Stores a file
    blobs() -> Route<Post<Bytes>, Uploaded> = Operate "/v1/library/blobs";
    /// Returns how much of a file has arrived, and makes room for the rest
    uploads() -> Route<Post<UploadBody>, UploadProgress> = Operate "/v1/library/uploads";
    /// Stores the rest of a file; what has arrived stays for a day
    upload(digest) -> Route<Put<Bytes>, UploadProgress> = Operate "/v1/library/uploads/{digest}";
}
