package main

const (
	oneStatement = "One SQL statement"
	defaultRiver = "River, default intervals"
)

// distant and loopback compare the work of bench/features that has the given name.
func distant(work, name, peer string) comparison {
	return feature(work, "Database 1 ms away", "distant "+name, peer)
}

func loopback(work, name, peer string) comparison {
	return feature(work, "Database on loopback", "loopback "+name, peer)
}

// withLogic compares a command with SQL that does the same work, which takes two requests.
func withLogic(database, setting string) comparison {
	c := feature("Command with its logic in Go", database, "", "SQL that reads, then writes")
	c.Page, c.ours, c.theirs = "features.md#a-command-with-its-logic-in-go", "logic/"+setting+" logic troupe", "logic/"+setting+" logic peer"
	return c
}

func feature(work, database, row, peer string) comparison {
	return comparison{
		work, database + "; median latency at 50 a second on three nodes", "features.md", peer,
		"features/" + row + " troupe", "features/" + row + " peer", "median-ms", " ms", false,
	}
}

func (c comparison) inReadme() comparison {
	c.headline = true
	return c
}

// comparisons are the rows of the overview, in its order. At most two may be headlines, since the README adds the worst result.
var comparisons = []comparison{
	// The cluster.
	{
		"Calls to entities on other nodes", "64 callers; entities in memory", "performance.md#asks-beside-pekko", "Pekko",
		"asks/sharded-ask-64-entity troupe", "asks/sharded-ask-64 pekko-typed", "value", "/s", false,
	},
	{
		"Calls to entities on other nodes", "64 callers; entities in memory", "performance.md#asks-beside-pekko", "Hand-tuned Pekko",
		"asks/sharded-ask-64-entity troupe", "asks/sharded-ask-64 pekko-lean", "value", "/s", false,
	},
	{
		"Calls to entities on other nodes, p99", "64 callers; entities in memory", "performance.md#asks-beside-pekko", "Hand-tuned Pekko",
		"asks/sharded-ask-64-entity troupe", "asks/sharded-ask-64 pekko-lean", "p99-ms", " ms", false,
	},
	{
		"Local asks", "64 actors ask one; package `actor`", "performance.md#asks-beside-pekko", "Pekko",
		"asks/ask-actors-64 troupe", "asks/ask-actors-64 pekko-typed", "value", "/s", false,
	},
	{
		"Local asks", "64 actors ask one; package `actor`", "performance.md#asks-beside-pekko", "Hand-tuned Pekko",
		"asks/ask-actors-64 troupe", "asks/ask-actors-64 pekko-lean", "value", "/s", false,
	},
	{
		"Recovery after kill -9, without a store", "Three nodes with default timeouts; entities in memory", "performance.md#recovery", "Pekko",
		"recovery/in memory: killed", "recovery-pekko/kill-oldest", "seconds", " s", false,
	},
	{
		"Recovery after kill -9, with a store", "Three nodes with default timeouts; entities in memory", "performance.md#recovery", "Pekko",
		"recovery/killed", "recovery-pekko/kill-oldest", "seconds", " s", false,
	},
	{
		"Recovery after a host goes silent, without a store", "Three nodes with default timeouts; entities in memory", "performance.md#recovery", "Pekko",
		"recovery/in memory: silent", "recovery-pekko/kill-silent", "seconds", " s", false,
	},
	{
		"Recovery after a host goes silent, with a store", "Three nodes with default timeouts; entities in memory", "performance.md#recovery", "Pekko",
		"recovery/silent", "recovery-pekko/kill-silent", "seconds", " s", true,
	},
	{
		"Memory of an idle entity", "One of a million in memory", "performance.md#memory-of-an-entity", "Pekko",
		"memory/idle-entity-bytes troupe", "memory/idle-entity-bytes pekko-typed", "value", " B", false,
	},
	{
		"Memory of an idle entity", "One of a million in memory", "performance.md#memory-of-an-entity", "Hand-tuned Pekko",
		"memory/idle-entity-bytes troupe", "memory/idle-entity-bytes pekko-lean", "value", " B", false,
	},
	{
		"Durable commands", "1,000 callers and warm entities on one node; no idempotency keys", "durable.md", "Pekko",
		"durable/1,000 entities, unkeyed", "durable/1,000 entities, keyed: peer", "value", "/s", false,
	},
	{
		"Durable commands with idempotency keys", "1,000 callers and warm entities on one node", "durable.md", "Pekko, without keys",
		"durable/1,000 entities, keyed", "durable/1,000 entities, keyed: peer", "value", "/s", false,
	},
	// Features at a moderate rate.
	distant("Command with an idempotency key", "command", oneStatement).inReadme(),
	loopback("Command with an idempotency key", "command", oneStatement),
	withLogic("Database 1 ms away", "distant"),
	withLogic("Database on loopback", "loopback"),
	distant("Transfer between two entities", "transfer", oneStatement),
	loopback("Transfer between two entities", "transfer", oneStatement),
	distant("Command that resets a reminder", "reminder", oneStatement),
	loopback("Command that resets a reminder", "reminder", oneStatement),
	distant("New entity with a unique key", "signup", oneStatement),
	loopback("New entity with a unique key", "signup", oneStatement),
	distant("Durable message", "message", defaultRiver),
	loopback("Durable message", "message", defaultRiver),
	distant("Task, beyond its own time", "task", defaultRiver),
	loopback("Task, beyond its own time", "task", defaultRiver),
	distant("Workflow of three steps, beyond their own time", "steps", "DBOS"),
	loopback("Workflow of three steps, beyond their own time", "steps", "DBOS"),
	distant("Workflow with a webhook, beyond its waits", "webhook", "DBOS"),
	loopback("Workflow with a webhook, beyond its waits", "webhook", "DBOS"),
	distant("Workflow of three calls to entities", "calls", "DBOS, three SQL steps"),
	loopback("Workflow of three calls to entities", "calls", "DBOS, three SQL steps"),
	{
		"Deposits", "1,000 a second on three nodes; median latency", "everyday.md", "One SQL statement",
		"everyday/events 1000", "everyday/sql 1000", "median-ms", " ms", false,
	},
	{
		"Deposits with a read model", "1,000 a second on three nodes; median latency", "everyday.md", "SQL, without a read model",
		"everyday/projected 1000", "everyday/sql 1000", "median-ms", " ms", false,
	},
	// Features at saturation.
	{
		"Durable messages at saturation", "64 senders on one node; empty handlers", "messages.md", "River, tuned",
		"durable/Durable messages", "durable/Durable messages: peer", "value", "/s", false,
	},
	{
		"Workflows at saturation", "64 callers on one node; three empty steps, their cheapest case", "workflows.md", "DBOS",
		"workflows/Troupe, 64 callers, 3 steps", "workflows/DBOS, 64 callers, 3 steps", "rate", "/s", false,
	},
	{
		"Payments to one merchant", "One hot entity; 64 callers on three nodes", "indexes.md#transactions", "Hand-written SQL",
		"transactions/near: payments to one merchant", "transactions/near: SQL in one request", "rate", "/s", false,
	},
	{
		"Transfers among 1,000 accounts", "64 callers on one node", "indexes.md#transactions", "Hand-written SQL",
		"transactions/transfers among 1,000", "transactions/SQL among 1,000", "rate", "/s", false,
	},
	{
		"Transfers among 10 accounts", "64 callers on one node", "indexes.md#transactions", "Hand-written SQL",
		"transactions/transfers among 10", "transactions/SQL among 10", "rate", "/s", false,
	},
	{
		"Order entry", "Eight entities in a transaction, on one node", "orders.md", "SQL in steps",
		"orders/plain 1", "orders/steps 1", "rate", "/s", false,
	},
	{
		"Order entry", "Eight entities in a transaction, on one node", "orders.md", "Batched SQL",
		"orders/plain 1", "orders/batched 1", "rate", "/s", false,
	},
	{
		"Order entry across nodes", "Eight entities in a transaction, on three nodes", "orders.md", "Batched SQL",
		"orders/plain 3", "orders/batched 3", "rate", "/s", false,
	},
	{
		"Order entry with Together", "Eight entities in a transaction, on three nodes", "orders.md", "Batched SQL",
		"orders/together 3", "orders/batched 3", "rate", "/s", false,
	},
	{
		"Checkouts", "Large transactions on one node", "orders.md#a-marketplace", "Batched SQL",
		"market/plain 1", "market/batched 1", "rate", "/s", false,
	},
	{
		"Checkouts across nodes", "Large transactions on three nodes, without `placement.Together`", "orders.md#a-marketplace", "Batched SQL",
		"market/plain 3", "market/batched 3", "rate", "/s", false,
	},
	{
		"Checkouts with Together", "Large transactions on three nodes", "orders.md#a-marketplace", "Batched SQL",
		"market/together 3", "market/batched 3", "rate", "/s", false,
	},
	{
		"Successful calls under overload", "Five times the database's capacity", "overload.md", "An untuned pgx service",
		"overload/troupe 5", "overload/pgx 5", "rate", "/s", false,
	},
	// Cassandra and sockets.
	{
		"Cassandra's CPU time for an event", "Feeds turned off", "cassandra.md#beside-pekko", "Pekko, without fencing",
		"cassandra-events/Troupe, `feeds=TYPE:0`", "cassandra-events/Pekko", "6", " ms", false,
	},
	{
		"Cassandra's CPU time for an event in a feed", "Four shared feeds", "cassandra.md#beside-pekko", "Pekko, with a tag",
		"cassandra-events/Troupe, `feeds=TYPE:4`", "cassandra-events/Pekko with a tag", "6", " ms", false,
	},
	{
		"A push to 1,000 sockets", "Median time until the last has it", "live.md#a-push-to-1000-sockets", "Hand-written Go",
		"sockets/PushToSockets", "sockets/PushToSockets, by hand", "p50-ms", " ms", false,
	},
	{
		"Memory of an idle socket", "One of 10,000", "live.md#idle-sockets", "Hand-written Go",
		"sockets/IdleSockets", "sockets/IdleSockets, by hand", "KiB/socket", " KiB", false,
	},
}
