// Replay runs a package's tests so that a seed decides which goroutine runs next, which case of a
// select is chosen, the order of maps and of simultaneous timers, and every random number. The same
// seed gives the same run, at native speed.
//
//	go run ./test/replay -seeds 200 ./test/swarm -test.run TestSwarm
//	go run ./test/replay -seed 7 ./test/stormtest -test.run TestStormOfWholeNodes -seed 3
//
// The arguments after the package go to the test binary. Each seed runs in its own process, and
// prints a trace: a hash of all goroutine switches. With -times, the traces of a seed must be equal.
// A failure prints the end of its log and the command that repeats it, which prints the whole log.
//
// If the package has a file testdata/sizes.txt, the seed also shrinks the constants that it lists, and
// the log begins with their values. That too is an overlay, so the library keeps its constants.
//
// The tests are built with an overlay of Go's runtime, so the first build compiles everything again.
// The edits fit Go 1.26 on linux/amd64, unless the go command has downloaded that toolchain into the
// module cache. Elsewhere the tool says so, and runs the tests with the ordinary runtime.
//
// A seed repeats a run only on the same code, and only within testing/synctest: real timers, sockets
// and processes stay random. Garbage collection starts at 2 GiB, and may then change a run. There is
// one thread at a time, so the tool finds no data races.
package main
