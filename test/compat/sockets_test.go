//go:build acceptance

package compat

import (
	"context"
	"os/exec"
	"testing"
	"time"

	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

// callRoomScript makes ten concurrent calls with the module of one gateway on a socket of another.
// It then has the module test its connection, and makes one more call.
const callRoomScript = `
	import assert from "node:assert/strict";
	const source = await (await fetch(process.argv[1] + "/troupe.mjs")).text();
	const { connect } = await import("data:text/javascript," + encodeURIComponent(source));
	let online;
	globalThis.addEventListener = (_, f) => (online = f);
	const room = connect(process.argv[2] + "/a/live");
	const pushed = new Promise(resolve => room.onPush("added", resolve));
	const sums = await Promise.all(Array.from({ length: 10 }, () => room.call("add", 1)));
	assert.deepEqual(sums, sums.map((_, i) => sums[0] + i));
	await pushed;
	await new Promise(resolve => room.onView("sum", sum => sum === sums[9] && resolve()));
	online();
	assert.equal(await room.call("sum"), sums[9]);
	room.close();`

// Clients and browsers do not take part in a full stop. Each release has a cluster of its own here.
func TestAcceptanceSocketClientsWorkWithTheOtherRelease(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 80*time.Second)
	defer cancel()
	urls := map[string]string{}
	for _, version := range []string{previous, current} {
		n := startPermitsNode(t, version, t.TempDir(), "-rooms")
		defer n.stop(true)
		n.output.Scan()
		urls[version] = n.output.Text()
	}
	for clients, server := range map[string]string{previous: current, current: previous} {
		for _, command := range [][]string{
			{program(t, clients, "permits"), "-dial", urls[server]},
			{tier.Program(t, "node"), "--experimental-websocket", "--input-type=module", "-e", callRoomScript, urls[clients], urls[server]},
		} {
			out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput()
			if err != nil {
				t.Fatalf("%s of %s with a gateway of %s: %v\n%.2000s", command[0], clients, server, err, out)
			}
		}
		socket := client.Open(ctx, client.New(urls[server]), "/a/live")
		if sum, err := client.Call[int](ctx, socket, "add", 0); sum != 20 {
			t.Errorf("the sum in the room of %s is %d (%v), want 20", server, sum, err)
		}
	}
}
