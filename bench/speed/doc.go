// Command speed compares durable commands and messages with Pekko, River and an earlier release,
// on a PostgreSQL server of its own. It runs on Linux, from the root of the repository, and needs
// git, Maven and PostgreSQL's programs. See docs/benchmarks/durable.md.
package main
