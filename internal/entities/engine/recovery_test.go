package engine

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/overload"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// generated is a node whose store makes up a history of events for any entity.
type generated struct {
	*store.Memory
	done   <-chan struct{}
	length int64
	served atomic.Int64
}

func (g *generated) Name() string          { return "c" }
func (g *generated) Store() store.Store    { return g }
func (g *generated) Log() *slog.Logger     { return slog.New(slog.DiscardHandler) }
func (g *generated) Done() <-chan struct{} { return g.done }

func (g *generated) Load(_ context.Context, _ driver.TypeID, queries []driver.Query) (found []driver.History, err error) {
	for _, q := range queries {
		h := driver.History{Head: g.length}
		for seq := q.After + 1; seq <= min(g.length, q.After+int64(q.Limit)); seq++ {
			h.Events = append(h.Events, newRecord(seq, "e", []byte(q.Entity)))
			g.served.Add(1)
		}
		found = append(found, h)
	}
	return found, nil
}

func (g *generated) open(t *testing.T, apply func(*int64, any)) *Journal {
	g.Memory, g.done = store.NewMemory(), t.Context().Done()
	j, err := Open(g, Model{
		Unreadable: func(r BadRecord) error { return r.Err },
		Name:       "t", State: erased.TypeFor[int64](), Apply: func(s, e any) { apply(s.(*int64), e) },
		Options: Options{Codec: wire.JSON, Formats: []Format{formatOf("e", wire.JSON, func(e int) int { return e })}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return j
}

func TestPER04ReplayIsPagedAndStoppable(t *testing.T) {
	const stopAt = 50_500
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	g := &generated{length: 5_000_000}
	j := g.open(t, func(applied *int64, _ any) {
		if ahead := g.served.Load() - *applied; ahead > 2*driver.MaxPage {
			t.Fatalf("%d events were read ahead", ahead)
		}
		if *applied++; *applied == stopAt {
			stop()
		}
	})
	im, err := load(ctx, &stream{Journal: j, owner: j.Singleton(1), entity: "1"}, nil, nil, nil)
	if !errors.Is(err, context.Canceled) || *im.state.(*int64) > stopAt+driver.MaxPage {
		t.Errorf("stopped after %d events: %v", *im.state.(*int64), err)
	}
}

func TestPER05RecoverySlotsAreReturned(t *testing.T) {
	tier.Need(t, tier.Full)
	synctest.Test(t, func(t *testing.T) {
		var applying, recovered atomic.Int64
		j := (&generated{length: 2}).open(t, func(n *int64, event any) {
			defer applying.Add(-1)
			if applying.Add(1) > overload.MaxLoads {
				t.Error("too many concurrent recoveries")
			}
			time.Sleep(100 * time.Millisecond)
			*n += int64(1 / event.(int))
		})
		var all sync.WaitGroup
		for caller := range 500 {
			all.Go(func() {
				for i := caller * 20; i < caller*20+20; i++ {
					// Stale claims, panics and undecodable events, with stops at every stage.
					s := &stream{Journal: j, owner: j.Singleton(store.Token(min(i%7, 1))), entity: []string{"1", "0", "x"}[i%3]}
					ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i%29)*50*time.Millisecond)
					if _, err := load(ctx, s, nil, nil, nil); err == nil {
						recovered.Add(1)
					}
					cancel()
				}
			})
		}
		all.Wait()
		if len(j.recoveries) != 0 || recovered.Load() == 0 {
			t.Errorf("%d slots in use after %d recoveries", len(j.recoveries), recovered.Load())
		}
	})
}

func FuzzResult(f *testing.F) {
	cmd := Command{Key: "k"}
	f.Add(cmd.encodeResult(nil, ErrTooLarge))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = cmd.decodeResult(data, nil)
		if got, err := cmd.decodeResult(cmd.encodeResult(data, nil), nil); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%x came back as %x, %v", data, got, err)
		}
	})
}

func TestChecksumIsTheStoredFormat(t *testing.T) {
	for _, name := range []string{"", "added", strings.Repeat("é", 100)} {
		want := crc32.Checksum([]byte("\x00\x00\x00\x00\x00\x00\x01\x02"+name+"data"), crc32.MakeTable(crc32.Castagnoli))
		if got := checksum(driver.Record{Seq: 258, Name: name, Data: []byte("data")}); got != want {
			t.Errorf("with the name %q the checksum is %x, want %x", name, got, want)
		}
	}
}
