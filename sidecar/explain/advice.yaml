# The texts of `epochgate explain` for each reason code, in the order of core/reason.py. `means`
# says what the code means, and `check` what an operator should do first. Run `make docs` after a
# change.

EG001:
  means: >-
    The request violates a rule of HTTP. The sidecar refuses such requests, because the upstream
    could interpret them differently.
  check: &client Log the request in the client, or send it to the sidecar with `curl -v`.

EG002:
  means: The request target (path and query) is longer than the limit `limits.target`.
  check: If the client sends data in the query, move the data to the request body.

EG003:
  means: >-
    The request line, the headers or the trailers are too large. The limits are `limits.head`,
    `limits.headFields`, `limits.fieldName` and `limits.trailer`.
  check: Look for large cookies or tokens. If the client needs them, raise the limit.

EG004:
  means: The request body is larger than the limit `limits.body`.
  check: >-
    Check whether the client needs to send such a large body. If it does, raise `limits.body`, or
    set it to 0 for no limit.

EG005:
  means: >-
    The client sent the request too slowly. The limits are `timeouts.head` for the request line and
    the headers, `timeouts.body` for each part of the body, and `timeouts.total` for the request and
    the response together.
  check: >-
    Check the network between the client and the sidecar. Look for clients that stop in the middle
    of a request.

EG006:
  means: The sidecar never forwards CONNECT and TRACE requests. No setting changes this.
  check: Change the client so that it uses a different method.

EG007:
  means: The sidecar does not know this HTTP method, so it does not forward the request.
  check: *client

EG008:
  means: >-
    The sidecar accepts only HTTP/1.0, HTTP/1.1 and HTTP/2. On a Unix socket, it does not accept
    HTTP/1.0.
  check: *client

EG009:
  means: The `Transfer-Encoding` header contains a coding other than `chunked`.
  check: >-
    Check the client, and each proxy between the client and the sidecar. The header for compressed
    bodies is `Content-Encoding`.

EG010:
  means: The `Expect` header contains a value other than `100-continue`.
  check: *client

EG011:
  means: >-
    The client asked for a WebSocket, and the policy permits the path only for ordinary requests. Or
    the handshake has another version than 13, or offers other protocols as well. Offers of other
    protocols alone are ignored.
  check: >-
    To permit the WebSocket, add a permit rule with `methods: [GET]`, the path, and `headers:
    [{name: upgrade, value: websocket}]`. The sidecar does not read its messages.

EG012:
  means: >-
    The number of client connections has reached the limit `limits.connections`. All connections
    were in use, so the sidecar could not close an idle connection to make room. The metric of
    refusals also uses this code for an HTTP/2 connection that was closed for a flood of frames, or
    for `limits.streamMemory`, and for a stream beyond `limits.streams`.
  check: >-
    Look at the metric `epochgate_downstream_connections`. Check whether clients open a new
    connection for each request. The log level `debug` shows why an HTTP/2 connection was closed.

EG013:
  means: >-
    The client read the response too slowly. The sidecar closed the connection, so the client
    received only a part of the response. `limits.progress` and `timeouts.unread` set the minimum
    speed.
  check: Look for clients that stop reading. If a client pauses on purpose, raise `timeouts.unread`.

EG014:
  means: >-
    The certificate of the client expired during the request, or its CA was removed from
    `tls.clientCaFile`. The sidecar cut the request and reset the connection, so the client may
    not see this reason.
  check: >-
    The log line `tls_failed` has the address of the client and the cause. Renew the certificate of
    the client, or add its CA again.

EG020:
  means: The sidecar could not connect to the upstream within `timeouts.connect`.
  check: >-
    Check that the service runs and listens on the address in the signed route table. The log line
    `upstream_failed` and the audit log name the address and the problem.

EG021:
  means: >-
    The upstream sent a response that is not valid HTTP, or closed the connection before the
    response was complete.
  check: >-
    Read the logs of the service, and send a request directly to its port with `curl -v`. The log
    line `upstream_failed` and the audit log name the address and the problem.

EG022:
  means: >-
    The upstream responded too slowly. The limits are `timeouts.response` for the start of the
    response, `timeouts.stream` for a pause within the response, and `timeouts.total` for the
    request and the response together.
  check: >-
    Check the load and the queue length of the service. For slow models, raise the timeout. The log
    line `upstream_failed` and the audit log name the address and the problem.

EG101:
  means: The sidecar has not verified any epoch since it started, so it has no policy yet.
  check: >-
    Run `epochgate status` to see whether the peers reply and whether there is an epoch. `epochgate
    check` tests the whole fleet.

EG102:
  means: >-
    The sidecar forwards requests only while it holds a lease. The lease has expired, because no
    fresh beat extended it in time. If the audit record names a rule, the lease was about to expire,
    and a validation of the policy asks for more time.
  check: >-
    Run `epochgate explain --now` to see the cause, and `epochgate status` to see the peers.
    `epochgate check` tests the peers, the authorities and the clocks.

EG103:
  means: The newest beat on a peer is too old to extend the lease.
  check: >-
    Check that the authority is running and can reach this peer. `epochgate check` tests this, and
    compares the clocks. If the fleet has a new trust document, `epochgate status` shows whether the
    sidecar still uses an old one from `state.dir`.

EG104:
  means: The date of a beat is ahead of the wall clock of this node by more than `sync.skew`.
  check: >-
    Check the time synchronisation (NTP) of this node and of the authority's machine. `epochgate
    check` compares the clocks.

EG105:
  means: >-
    The wall clock of this node jumped by more than `sync.step`. The sidecar has given up its lease.
    It gets a new lease when enough peers agree again.
  check: >-
    Check NTP on this node (`chronyc tracking`), and look for programs that set the clock. With
    `sync.freshness: nonce`, the sidecar does not need a correct wall clock.

EG106:
  means: >-
    The sidecar stores the current time together with its state. The wall clock now shows an earlier
    time than the stored time.
  check: >-
    Check the clock of this node. If a virtual machine was restored from a snapshot, NTP corrects
    its clock within seconds.

EG107:
  means: >-
    The process or the machine was paused for longer than half of the lease duration (`sync.ttl`).
    The sidecar has therefore given up its lease.
  check: >-
    Check whether the container is throttled because of its CPU limit, and whether the machine was
    suspended or migrated.

EG108:
  means: >-
    No beat acknowledges a recent report of this sidecar. With `sync.freshness: nonce` or `both`,
    the sidecar gets no lease without such a beat. Authorities also ignore the reports of a halted
    sidecar.
  check: >-
    Check that the Redis ACL permits the sidecar to write its reports to the peers. `epochgate
    status --fleet` shows whether the reports arrive, and `epochgate halts` lists the halts.

EG109:
  means: The expiry date of the epoch has passed. This date is part of the signed epoch.
  check: >-
    Run `epochgate epoch renew` with the epoch keys. It signs the same content with a new expiry
    date.

EG110:
  means: >-
    According to the clock of this node, the epoch is not valid yet. The start date is part of the
    signed epoch.
  check: Compare the start date in `epochgate epoch show` with the clock of this node.

EG201:
  means: The epoch contains the digest of a policy, but no peer serves this policy.
  check: >-
    Issue the epoch again with the policy and route files. The command then publishes these files as
    well.

EG202:
  means: >-
    A peer serves a policy whose digest differs from the digest in the epoch. The sidecar does not
    use this policy and asks the other peers.
  check: &peer >-
    `epochgate status` shows which peer is affected. Find out who can write to that peer.

EG203:
  means: >-
    The signed policy contains an error. If the policy does not compile, the sidecar denies all
    requests. If a single expression fails for a request, the sidecar denies only this request.
  check: >-
    Run `epochgate policy check` on the policy. If only some requests are denied, their audit
    records name the rule and the condition that failed. The usual cause is a missing header. In the
    policy, first check that the header exists, for example with `'x-team' in request.headers`.

EG204:
  means: The sidecar holds a valid lease, but the signed policy does not permit this request.
  check: >-
    The audit record of the request names the rule, the condition or the budget that caused the
    denial. `epochgate policy explain` shows how the policy evaluates a request.

EG205:
  means: >-
    The epoch, its profile or its policy contains a requirement that this sidecar does not meet. The
    code also appears if no peer serves the profile.
  check: >-
    Run `epochgate epoch show` to see the requirements. Check that there are enough peers and
    witnesses. If the policy or the profile contains `parent`, set `parent.keyFile`. If the sidecar
    is an older version, it may not know a new requirement.

EG206:
  means: >-
    A beat names a newer epoch, so the sidecar does not extend its lease under the previous epoch.
    The sidecar could not switch to the newer epoch yet.
  check: Check whether enough peers already serve the newer epoch.

EG207:
  means: >-
    The policy checks parent decisions. If an agent handles request A and then sends request B, the
    decision about A is the parent decision of B. The parent decision of this request is missing, is
    too old, was a denial, or was made by a sidecar with a different key.
  check: >-
    Check that the agent sends the header `parent-decision` exactly once, with the newest
    `x-epochgate-token` that it received. Both pods must use the same `parent.keyFile`.

EG301:
  means: >-
    The route table of the epoch cannot be used. Either no peer serves it, or its digest differs
    from the digest in the epoch, or it contains an error.
  check: >-
    Run `epochgate policy check` on the route table. If the digest differs, find out who can write
    to the peer.

EG302:
  means: The sidecar holds a valid lease, but no signed route matches the path of this request.
  check: >-
    Compare the path of the request with the paths in the route table, byte for byte. The wildcards
    `*` and `**` match no path with `%`, `;`, `//` or a segment of dots, because the service could
    read it as another path. List such a path exactly.

EG303:
  means: >-
    The signed route leads to an address to which this sidecar must not forward. If
    `listen.upstream` is set, the route must lead to this address. If `listen.transparent` is set,
    the route must lead to the port that the client connected to.
  check: Compare the port that the client uses with the upstream in the route table.

EG304:
  means: The epoch or its policy is not valid in the region of this sidecar.
  check: >-
    Compare `region` in the configuration with the regions that `epochgate epoch show` prints. Then
    look at `budgets.regions` in the policy.

EG305:
  means: The epoch is not valid for this sidecar or for its service.
  check: >-
    Compare `service` in the configuration with the services that `epochgate epoch show` prints. If
    the epoch lists sidecars, `epochgate epoch show -o json` prints the list.

EG306:
  means: >-
    `listen.transparent` is set, so the sidecar accepts only redirected connections. This client
    connected directly to the port of the sidecar.
  check: >-
    Change the client so that it connects to the port of the service. The kernel redirects this
    connection to the sidecar. `epochgate intercept check` tests the redirection.

EG401:
  means: >-
    The epoch does not approve the digest of the sidecar's code or container image. If the installed
    code has just changed, the sidecar is still calculating the new digest.
  check: >-
    Run `epochgate measure` in the pod to see the digests. Compare them with the digests that
    `epochgate epoch show` prints, and check `integrity.imageDigest`.

EG402:
  means: >-
    The epoch does not approve the digest of the sidecar's configuration, or the configuration file
    changed after the sidecar had started.
  check: >-
    Run `epochgate config show` in the pod to see the values from which the digest is calculated. If
    the file has changed, restart the sidecar.

EG403:
  means: >-
    The epoch requires a certain digest for a file, for example for model weights. The file has a
    different digest, cannot be read, or is missing in `integrity.files`. If the file has just
    changed, the sidecar is still calculating the new digest.
  check: >-
    Run `epochgate status` to see the digests and the files that could not be read. While the
    sidecar reads a changed file, the command also shows the progress.

EG404:
  means: >-
    The epoch requires digests of code or files, but the sidecar has not checked the digests within
    `integrity.maxAge`.
  check: >-
    Look at the row `measured` in `epochgate status`. Then check the disk or the mount that contains
    the files.

EG405:
  means: >-
    A file in `state.dir` is damaged or belongs to another domain. Without the data in this file,
    the sidecar could accept an old epoch again.
  check: >-
    Run `epochgate status` to see the cause. If the file is damaged, keep it as evidence and check
    the disk. Then restore the file or start a new instance.

EG406:
  means: >-
    The sidecar could not write to `state.dir`. The data in this folder protects the sidecar against
    old epochs and beats.
  check: Check the free space and the permissions of `state.dir`.

EG501:
  means: >-
    The epoch requires that the authority acknowledges the reports of this sidecar regularly. The
    last acknowledged report is too old.
  check: >-
    Check that the Redis ACL permits the sidecar to write its reports to the peers. `epochgate
    status --fleet` shows whether the reports arrive.

EG502:
  means: >-
    An authority first acknowledged a newer report of this sidecar, and then an older report. The
    authority has therefore lost reports.
  check: >-
    Look for peers that were restored from an old copy. Then check the clock and the state of the
    authority.

EG503:
  means: The epoch requires reports, but too few peers accepted the latest report of this sidecar.
  check: >-
    Run `epochgate peers accounts`, which tries the account of each service on each peer. Then check
    the memory limits of the peers.

EG504:
  means: >-
    A beat acknowledges a report that has the name of this sidecar but was written by a different
    process.
  check: Look for two sidecars with the same instance key. Each needs its own `state.dir`.

EG601:
  means: >-
    An object was signed with a known key, but the signature does not match the data. The data was
    damaged or changed. Slow networks and wrong clocks cannot cause this error.
  check: *peer

EG602:
  means: An object has valid signatures, but fewer than the trust document requires.
  check: >-
    Run `epochgate trust show` to see how many signatures are needed. Then collect the missing
    signatures.

EG603:
  means: >-
    An object was signed with a key that may not sign this type of object. The trust document lists
    the roles of each key.
  check: >-
    Find out which key signed the object, and look up its role with `epochgate trust show`. Then
    check whether the trust file of the sidecar is up to date.

EG604:
  means: An object was signed with a key that has expired or was revoked in the trust document.
  check: >-
    Find out which key signed the object, and look it up with `epochgate trust show`. If the owner
    of the key has a new key, sign the object again with the new key. `epochgate check` lists the
    keys that have expired.

EG605:
  means: >-
    The root keys signed a trust document that does not follow the current trust document. Either
    its version is not the next version, or it names a different predecessor.
  check: >-
    Run `epochgate trust show NEW --previous OLD`. Then check whether two documents with the same
    version were created.

EG606:
  means: >-
    The expiry date of the trust document has passed. The sidecar gets no new lease until it has a
    newer trust document.
  check: Run `epochgate trust renew`. Then sign the draft with the root keys, and publish it.

EG607:
  means: >-
    A beat or an epoch requires a newer trust document than this sidecar has. No peer serves the
    newer document.
  check: >-
    Publish the newer document with `epochgate trust publish`, or copy it to `trust.file` on the
    sidecar.

EG608:
  means: >-
    An object is not in canonical form. The sidecar accepts only one encoding of each value, so that
    signatures and digests are unambiguous.
  check: Find out which program wrote the object. Use `epochgate` to create objects.

EG609:
  means: An object has a different type, version or trust domain than the sidecar expects.
  check: Check whether files or keys of two trust domains were mixed up.

EG610:
  means: An object exceeds the size limit for its type, so the sidecar did not read it.
  check: *peer

EG611:
  means: >-
    Each beat comes with a proof that the authority received the report of this sidecar. The proof
    does not match the signed beat.
  check: *peer

EG701:
  means: >-
    The files of the audit log are damaged, or the log belongs to another instance key, because
    `state.dir` is new and `audit.dir` is not. `epochgate status` says which.
  check: >-
    If you have the old state folder, restore it. Otherwise run `epochgate audit verify` on
    `audit.dir`, and move this folder away as evidence. Then restart the sidecar.

EG702:
  means: The sidecar could not write a decision to the audit log, so it denies every request.
  check: >-
    If the disk is full, free some space, or run `epochgate audit prune`: the sidecar then continues
    by itself. If the state is `quarantined`, check the permissions of `audit.dir`, look for disk
    errors, and restart the sidecar.

EG703:
  means: >-
    Audit records are not stored fast enough. The time limits are `audit.unsyncedMax` for the disk
    and `maxLag` for a required sink. The gate opens as soon as the cause has gone.
  check: >-
    For a slow disk, look at the metric `epochgate_audit_sync_duration_seconds`. For a slow sink,
    run `epochgate status` and read the log lines with the event `sink`.

EG704:
  means: >-
    An audit record has waited too long for a signed checkpoint. The epoch sets this limit
    (`audit.max_checkpoint_age_ms`).
  check: Check the latency of the disk. Set `audit.checkpointPeriod` well below the limit.

EG705:
  means: >-
    An audit record has waited too long for a checkpoint that enough witnesses have cosigned. The
    epoch sets this limit (`audit.max_unacked_ms`).
  check: >-
    Check that `audit.witnesses` lists the witnesses. Log lines with the event `complaint` show
    whether a witness fails. The limit in the epoch must be well above `audit.checkpointPeriod`.

EG706:
  means: >-
    A peer or a witness has stored a checkpoint of this log, but the checkpoint does not match the
    records on the disk. The records were therefore changed.
  check: >-
    As evidence, keep the audit folder and the output of `HGET eg:{domain}:heads <log>` from each
    peer. With the account of a service, the checkpoints are in the keys
    `eg:{domain}:pod:<service>:*:log:*`. Then give the pod a new state folder and a new audit
    folder.

EG707:
  means: >-
    According to a checkpoint on a peer or a witness, this log had more records than the disk
    contains now. Either an older copy was restored, or records were deleted.
  check: >-
    Keep the audit folder and the checkpoints on the peers as evidence. Then give the pod a new
    state folder and a new audit folder. If `state.dir` is on a persistent volume, `audit.dir` must
    be on a persistent volume as well.

EG708:
  means: >-
    The audit log has reached `audit.diskBudget`, and the sidecar may not delete its oldest records:
    there is no sink, the sinks have not confirmed them, or `audit.retention` is 0.
  check: Repair the sink, or run `epochgate audit prune --archive FOLDER`. Never delete files.

EG801:
  means: >-
    Too few peers serve a fresh beat for the same epoch. The quorum (`sync.quorum`) is the number of
    peers that must agree. Before the first epoch is issued, no peer has a beat.
  check: >-
    Run `epochgate status` to see the last result of each peer. Then check the network to the peers
    that fail. `epochgate check` tests each peer and the quorum.

EG802:
  means: >-
    A peer serves an old beat, epoch or trust document, although this sidecar has already accepted a
    newer one.
  check: >-
    Check whether this peer was restored from a backup or lost its data. The authority updates the
    peer when it publishes the next beat.

EG803:
  means: >-
    Two different epochs, beats or trust documents have the same number, and both have valid
    signatures. Either a signer made a mistake, or signing keys were stolen.
  check: >-
    Run `epochgate evidence` to compare both versions. Find out who signed them before you run
    `epochgate clear --quarantine`. If you have replaced `trust.file` to start over, give the
    sidecar a new `state.dir` instead.

EG804:
  means: >-
    The new epoch does not follow the current epoch of this sidecar, because it names a different
    predecessor. The code also appears if the new epoch removes a service or a route without
    confirmation. `epochgate epoch issue --remove` confirms a removal.
  check: >-
    Compare both epochs with `epochgate epoch show`. Then check whether the peers still have all
    epochs in between.

EG805:
  means: The peers serve fresh beats for different epochs, and no single epoch has enough peers.
  check: >-
    If a new epoch is being published, wait until all peers have it. Otherwise, run `epochgate
    status` to see which peers are behind.

EG806:
  means: >-
    The number of a beat is far higher than the last number that this sidecar accepted from the same
    authority.
  check: >-
    Check whether the key of this authority was stolen. If so, replace the key with `epochgate trust
    rotate --replace`, which also resets the number.

EG807:
  means: >-
    Too many sidecars of the fleet are missing, or use a different epoch or trust document. The
    epoch sets this limit.
  check: Run `epochgate status --fleet` to see which sidecars are behind, and why.

EG808:
  means: The authorities sign beats for two different epochs that have the same number.
  check: >-
    Check which authorities are running. The log of each authority shows which epoch it publishes.

EG901:
  means: >-
    A signed halt stops the whole fleet. It stays in force when a lease expires, an epoch changes or
    a sidecar restarts.
  check: Run `epochgate status` to see why the halt was signed. `epochgate clear` ends the halt.

EG902:
  means: >-
    A signed halt stops this service or sidecar, or the route, model, tool or tenant of this
    request. If the sidecar cannot determine the model, the tool or the tenant of a request, it
    denies the request as well, and the response says why.
  check: >-
    Run `epochgate status` to see all halts, and what each halt stops. `epochgate clear` ends a
    halt.

EG903:
  means: >-
    The sidecar has received signed objects that contradict each other. It denies all requests until
    a signed clear ends the conflict.
  check: >-
    Run `epochgate evidence` to see the objects. Find out who has the keys that signed them. Then
    run `epochgate clear EVIDENCE`, which needs the signatures of several resume keys.

EG904:
  means: The sidecar is shutting down and accepts no new requests.
  check: During a rollout, this is normal. Otherwise, find out who sent SIGTERM.

EG905:
  means: The sidecar has just started and has not yet read all peers.
  check: Wait a moment. If the sidecar still gets no lease, the next reason code shows the cause.

EG906:
  means: The sidecar denied the request because of a bug in Epochgate.
  check: Report the bug, and add the sidecar's log from the time of the denial.

EG907:
  means: >-
    A beat mentions a halt or clear that no peer serves. Since it may be a halt, the sidecar
    denies all requests. Sidecars before version 0.5.0 also report this after a halt of a tool,
    which they cannot read.
  check: >-
    Check whether a peer lost its data. Publish the halts again, or wait until the peers agree. If a
    tool was halted, upgrade the older sidecars; a clear does not help them.

EG908:
  means: >-
    The sidecar would have forwarded this request, but `listen.mirror` is set. A mirror only decides
    about copies of requests, and never connects to the service.
  check: >-
    During a trial, this is normal. If a real client gets this response, send its requests to the
    service, or remove `listen.mirror` and restart the sidecar.
