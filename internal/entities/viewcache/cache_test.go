package viewcache

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

func queryOf(key Key, ask func(context.Context) Result) Query {
	return Query{Key: key, MaxAge: time.Hour, Values: context.Background(), Timeout: time.Minute, Ask: ask}
}

func kibibyte(context.Context) Result { return Result{Data: make([]byte, 1024), Cacheable: true} }

func noReply(ctx context.Context) Result {
	<-ctx.Done()
	return Result{Err: ctx.Err()}
}

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestMemoryIsBounded(t *testing.T) {
	tier.Need(t, tier.Full)
	for argument, count := range map[int]int{0: 60_000, 64 << 10: 1500} {
		before, c, popular := liveHeap(), New(new(observe.Meter)), Key{ID: "popular"}
		_, _ = c.Load(t.Context(), queryOf(popular, kibibyte))
		for i := range count {
			_, _ = c.Load(t.Context(), queryOf(Key{ID: fmt.Sprint(i), Arg: strings.Repeat("x", argument)}, kibibyte))
			if _, found, _ := c.Get(popular, time.Hour); !found {
				t.Fatalf("the most used entry is gone after %d others", i)
			}
		}
		if used := liveHeap() - before; used > maxBytes || c.meter.ViewCacheEvictions.Load() == 0 {
			t.Errorf("arguments of %d bytes: the cache takes %d bytes, want evictions and at most %d", argument, used, maxBytes)
		}
		runtime.KeepAlive(c)
	}
}

func TestRequestsWithoutReadersAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, arg := New(new(observe.Meter)), strings.Repeat("x", 1<<20)
		for i := range 100 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			_, _ = c.Load(ctx, queryOf(Key{ID: fmt.Sprint(i), Arg: arg}, noReply))
			cancel()
		}
		_, _, open := c.Pending()
		time.Sleep(2 * time.Minute)
		if left := c.meter.ViewCacheBytes.Load(); open > 32 || left != 0 {
			t.Errorf("%d requests were open and %d bytes are left, want at most 32 and none", open, left)
		}
	})
}

func TestLostReplyIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(new(observe.Meter))
		ctx, cancel := context.WithTimeout(t.Context(), 2*firstPatience)
		defer cancel()
		for _, ask := range []func(context.Context) Result{noReply, kibibyte} {
			c.Invalidate("a")
			go func() {
				if r, err := c.Load(ctx, queryOf(Key{ID: "a"}, ask)); err != nil || r.Err != nil {
					t.Errorf("got %v and %v, want the second request's result", err, r.Err)
				}
			}()
			time.Sleep(time.Second)
		}
		time.Sleep(time.Minute)
	})
}

func TestRepeatedHitsSeeAgeRefreshAndInvalidation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, key, version := New(new(observe.Meter)), Key{ID: "a"}, byte(0)
		q := queryOf(key, func(context.Context) Result { version++; return Result{Data: []byte{version}, Cacheable: true} })
		expect := func(key Key, maxAge time.Duration, want string) {
			t.Helper()
			for range 3 {
				r, found, ageing := c.Get(key, maxAge)
				if got := fmt.Sprint(r.Data, found, ageing); got != want {
					t.Errorf("data, found and ageing are %s, want %s", got, want)
				}
			}
		}
		_, _ = c.Load(t.Context(), q)
		expect(key, time.Hour, "[1] true false")
		expect(Key{ID: "a", Caller: "other"}, time.Hour, "[] false false")
		time.Sleep(40 * time.Minute)
		expect(key, time.Minute, "[] false false")
		expect(key, time.Hour, "[1] true true")
		c.Refresh(q)
		synctest.Wait()
		expect(key, 24*time.Hour, "[2] true false")
		c.Invalidate("a")
		expect(key, time.Hour, "[] false false")
	})
}
