package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"
)

// generateTraffic posts about 20 messages a second to a node, in waves, until ctx ends. A few chats
// get a large share. A message that the node does not accept is not repeated.
func generateTraffic(ctx context.Context, address string) {
	pick := func(from ...string) string { return from[rand.IntN(len(from))] }
	for began := time.Now(); ctx.Err() == nil; {
		chat := fmt.Sprint("team-", rand.IntN(400))
		if rand.IntN(5) < 2 {
			chat = pick("launch", "launch", "launch", "support", "support", "lunch", "design")
		}
		demoRequest(ctx, http.MethodPost, address+"/chats/"+chat+"/messages", fmt.Sprintf(`{"from":%q,"text":%q}`,
			pick("Ann", "Bo", "Cy", "Dee"), pick("I'm hungry", "The build is green", "I need a break", "Who has the pager?")))
		time.Sleep(time.Duration(45+15*math.Sin(time.Since(began).Seconds()/5)) * time.Millisecond)
	}
}

// demoRequest reports whether a request to a node succeeded.
func demoRequest(ctx context.Context, method, target, body string) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+target, strings.NewReader(body))
	if err != nil {
		return false
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return err == nil && resp.StatusCode < 300
}
