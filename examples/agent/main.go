// Command agent is a chat service for many tenants. Each turn is a workflow that calls a model and tools.
// Without arguments it plays a demo; "agent -help" lists its commands.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/troupe-go/troupe/app"
	_ "github.com/troupe-go/troupe/store/cassandra"
	_ "github.com/troupe-go/troupe/store/postgres"
	_ "github.com/troupe-go/troupe/store/sqlite"
)

const usage = `Usage:
  agent                     play a demo
  agent node I [flags]      run a node; needs AGENT_KEY
  agent token TENANT USER   print a token; needs AGENT_KEY
  agent ask CHAT TEXT       ask in the chat with that number
  agent stop CHAT           stop its turn
  agent delete TENANT       delete a tenant, as its user "admin"
  agent plan TENANT PLAN    choose trial, standard or large, as its user "billing"
The last four need AGENT_TOKEN, and call AGENT_URL (default ` + defaultURL + `).
`

func main() {
	var err error
	switch args := os.Args[1:]; {
	case len(args) == 0:
		err = play(os.Stdout)
	case args[0] == "node" || strings.HasPrefix(args[0], "-"):
		s := &settings{key: signingKey(os.Getenv("AGENT_KEY"))}
		s.model.Key = os.Getenv("AGENT_MODEL_KEY")
		app.Main(s.service())
	default:
		err = command(context.Background(), args, os.Getenv, os.Stdin, os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "agent:", printable(err.Error()))
		os.Exit(1)
	}
}
