package jobs

import (
	"context"
	"encoding/json"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Checkpoint is a JSON value that all nodes of a cluster share, and that outlasts them. Losing one
// only makes its job start over.
type Checkpoint struct {
	Key      string
	revision store.Revision
}

func checkpointsOf(n Node) driver.Ownership {
	return driver.Ownership{Shard: driver.Shard{Cluster: n.Name(), Type: "troupe.jobs", ID: "checkpoints"}, Epoch: driver.Epoch{Term: 1}}
}

// Load decodes the stored value into v. It leaves v alone if there is none, or if that is not JSON.
func (c *Checkpoint) Load(p *Pass, v any) error {
	return p.Query(func(ctx context.Context) (int, error) {
		e, err := p.node.Store().Get(ctx, checkpointsOf(p.node).Shard, c.Key)
		if err == nil {
			c.revision = e.Revision
			_ = json.Unmarshal(e.Value, v) // see above
		}
		return 0, err
	})
}

// Save stores v. It returns store.ErrConflict if another node has saved since the last Load or Save.
func (c *Checkpoint) Save(p *Pass, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return p.Query(func(ctx context.Context) (int, error) {
		revision, err := p.node.Store().Put(ctx, checkpointsOf(p.node), c.Key, c.revision, data)
		if err == nil {
			c.revision = revision
		}
		return 0, err
	})
}
