//go:build unix

package faulttest

import (
	"context"
	"os"
	"os/exec"
	"time"
)

// An Outsider is a further node with the cluster's settings and another store. It is not restarted.
type Outsider struct {
	API    string          // its address
	Exited <-chan struct{} // closed once Log is complete
	Log    []byte
}

// StartOutsider runs an Outsider for at most two minutes.
func (c *Cluster) StartOutsider(program, store string) *Outsider {
	exited := make(chan struct{})
	o := &Outsider{API: freeAddress(), Exited: exited}
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	c.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, program, "node", "3", "-http", o.API, "-manage", "127.0.0.1:0",
		"-listen", freeAddress(), "-placement", c.setup.Placement, "-store", store)
	cmd.Env = append(os.Environ(), NodeVariable+"=1")
	if _, err := cmd.StdinPipe(); err != nil {
		c.t.Fatal(err)
	}
	go func() {
		defer close(exited)
		o.Log, _ = cmd.CombinedOutput() // the log says why it has ended
	}()
	c.t.Cleanup(func() { <-exited })
	return o
}
