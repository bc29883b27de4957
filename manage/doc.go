// Package manage serves a node's management API over HTTP. Operators and their tools read the
// cluster's state with it, and change the cluster if they have its token.
//
// [Handler] serves these routes under an optional base path. Those for members, shards and probes have
// the JSON that the scripts and dashboards of JVM clusters expect.
//
//	GET    /ui/                        the dashboard
//	GET    /cluster/overview           an [Overview] of all nodes; ?measure=true times handlers for a minute
//	GET    /cluster/activity           the rates, errors and durations of the last hour
//	GET    /cluster/members            all members, as this node sees them
//	GET    /cluster/members/{address}  one of them
//	GET    /cluster/domain-events      changes as server-sent events; ?type= selects
//	GET    /cluster/shards             the entity types that were joined here
//	GET    /cluster/shards/{type}      the shards of one type that live here
//	GET    /cluster/shards/{type}/stats  those of all nodes, each of which is asked
//	GET    /cluster/shards/{type}/slow   entities here that are at one message for ?over= (1s), and its type
//	GET    /metrics                    Options.Metrics
//	GET    /inbox                      the backlog of durable messages, by type
//	GET    /dead-letters               a page of them: ?after=ID&limit=N; with the token, also their data
//	GET    /dead-letters/groups        their number for each type, method and cause: ?after=NEXT
//	GET    /dead-letters/{id}          one of them
//	GET    /indexes                    the stored indexes, and their builds
//	GET    /reminders?type=T&id=ID     a page of an entity's reminders: &after=NAME&limit=N
//	GET    /projections                the lag and progress of each projection, read from the store
//	GET    /projections/{name}         one of them
//	GET    /workflows                  the number of runs of each workflow, by status
//	GET    /workflows/{name}?status=S  a page of runs; S may be "failing": &prefix=P&after=NEXT&limit=N
//	GET    /workflows/{name}/run?id=ID a run and a page of its steps: &after=NEXT&limit=N&steps=troubled
//	GET    /workflows/{name}/runs      runs with their errors, newest first: ?status=&prefix=&error=&cause=&step=&since=&until=&after=&limit=
//	GET    /failures                   the runs that have failed in the last 24 hours, counted by workflow, step and cause
//	GET    /schedules                  the schedules of workflows, with their next due times
//	GET    /tasks?name=N               a page of the tasks that have not ended: &after=NEXT&limit=N
//	GET    /access                     whether the node has a token and allows repairs; 401 for a wrong token
//	GET    /limits?name=N              a limit's numbers, pauses and changed keys
//	GET    /workflows/{name}/items?id= the counts of a run's sweeps, and the failures of one: &sweep=S&after=NEXT&limit=N
//	GET    /replicated-data            a page of keys with types and sizes: ?after=KEY&limit=N
//	GET    /bootstrap/seed-nodes       whom a new node can join through
//	GET    /ready                      may traffic come?
//	GET    /alive                      should the process go on?
//	GET    /startup                    is the start over?
//	GET    /why                        what this node waits for; text/plain too
//	GET    /why?type=T&id=ID           where an entity is, and what it waits for, by all nodes concerned
//	GET    /loglevel/slog              the level of the log, if it is in Options
//
// and with [Options.Token]:
//
//	GET    /indexes/entries?type=T&name=N  a page of an index: &prefix=PART&after=NEXT&limit=N
//	GET    /entities?type=T            a page of stored IDs: &prefix=P&after=NEXT&limit=N
//	GET    /journal?type=T&id=ID       a page of stored events as JSON: &after=SEQ&limit=N; "missing" counts pruned ones
//	GET    /entity?type=T&id=ID        its state, recent events, reminders, messages, tasks and dead letters
//	GET    /entity/state?type=T&id=ID  {"seq":N,"state":...}; &seq=N for an earlier one
//	PUT    /entity/state?type=T&id=ID  with Options.AllowRepairs: replaces or patches the state by that JSON; &key=K
//	DELETE /entity?type=T&id=ID        with Options.AllowRepairs: erases it; &seq=N&key=K
//	POST   /call?type=T&id=ID&method=M with Options.AllowCalls; a JSON body, &key=K, &timeout=D or &watch=true
//	POST   /call/as?caller=NAME        the same, with Options.Caller
//	PUT    /workflows/{name}/run?id=ID operation=Cancel, Retry, Wake, Delete, Terminate (reason=TEXT) or
//	                                   Restart (from=STEP or fromBeginning=true, dryRun=true),
//	                                   or RestartWithKeys (also newKeys=["STEP"]); RetryNow; Signal (signal=NAME, value=JSON);
//	                                   Skip (dryRun=true)
//	PUT    /inbox?type=&id=            operation=SetAside makes a dead letter of the entity's failing message
//	PUT    /dead-letters               operation=Retry or Discard, dryRun=true: those of ?type=&id=&method=&cause=&error=&after=&until=
//	PUT    /dead-letters/{id}          operation=Retry or Discard
//	PUT    /workflows/{name}/items?id= operation=Retry or Skip, with sweep=S and items=all or items=1,2,3
//	POST   /cluster/members            address=A: this node joins through A
//	PUT    /cluster/members/{address}  operation=Leave, Down or Force-Down; Drain or Resume
//	DELETE /cluster/members/{address}  it leaves
//	PUT    /cluster                    operation=prepare-for-full-shutdown
//	PUT    /cluster/shards/{type}/{shard}  operation=Move and to=A, or Release
//	PUT    /indexes?type=T&name=N      builds an index again
//	DELETE /indexes?type=T&name=N      deletes a part of an undeclared index
//	GET    /actions                    what operators have changed in the last 30 days
//	DELETE /attempts?type=T            ends the hanging attempts of workflow.NAME or task.NAME
//	PUT    /findings/accepted?id=ID    accepts the finding for which a save or a start is refused
//	DELETE /tasks?id=ID                cancels a task
//	DELETE /reminders?type=T&id=ID&name=N  cancels a reminder
//	PUT    /projections/{name}         operation=Pause, Resume, Rebuild, Retire, or Skip with entity=ID and seq=N
//	PUT    /limits?name=N              operation=Set, Reset, Pause or Resume; &key=K for one key
//	PUT    /loglevel/slog              ?level=L
//
// Responses come from local snapshots, and a change does not wait for gossip. The overview, stats
// and entity routes query other nodes, and name those that do not answer in 2 s. A shard operation that the
// authority refuses returns 409. Lists are sorted, and unknown values are omitted. HEAD is supported.
//
// The overview of a node that has stopped is 503, with a "code" of "left" if it left the cluster gracefully, or else
// "stopped".
//
// An {address} is NAME@host:port, with the cluster's name, or the whole URI. Tools compare the texts of
// some refusals, such as that of an unknown member or operation. Those responses therefore give their
// advice in the header Troupe-Hint, which curl -i shows.
//
// # Authorization
//
// On a node without a token, any client that reaches the port can read all but stored data. With a token,
// the program chooses [Options.RequireToken] or [Options.OpenReads]. On the loopback interface, a foreign
// host name gets 421; see [Options.Hosts].
//
// A change needs the header "Authorization: Bearer TOKEN". Without it the answer is 401 with a challenge,
// and with a wrong token 401 with error="invalid_token" (RFC 6750, section 3). That is checked before
// anything is looked up.
//
// A node without a token is read-only, and answers a change as tools expect: with 403 for the log level,
// calls and repairs, with 405 on any other path that can be read, and otherwise with 404. Stored data gets
// 403. The node logs each change, and a refusal at most every ten seconds. It never logs a token.
//
// # Limits
//
// A form may have 16 KiB, and a call's argument 1 MiB; larger ones get 413. Most requests get 503 after
// 5 s, and a check of the application fails after 1 s. At most [Options.Streams] streams of events and
// watches are open, and further ones get 503. A client that falls 128 events behind, or reads nothing
// for 10 s, loses its stream and must connect again.
//
// Other timeouts and the size of headers are those of the [net/http.Server], so set ReadHeaderTimeout
// and MaxHeaderBytes there. Streams outlive its ReadTimeout and WriteTimeout.
//
// The handler is safe for concurrent use.
package manage
