//go:build full || acceptance

package relay

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/transport"
)

// untilServed returns the time until an instance has read all wallets.
func (p *platform) untilServed(in *instance) time.Duration {
	began := time.Now()
	for id := range entities {
		_, err := balance(p.within(time.Minute), in.wallets, fmt.Sprint(id), entity.None{})
		must(p.t, err)
	}
	p.t.Log("served after", time.Since(began))
	return time.Since(began)
}

func TestStallsOfTheSurvivorsDoNotPostponeAnEviction(t *testing.T) {
	const period = 5 * second
	for stall, within := range map[time.Duration]time.Duration{1200 * time.Millisecond: 8 * second, 1800 * time.Millisecond: 17 * second} {
		for phase := time.Duration(0); phase < period; phase += tier.Size(period, second) {
			simulate(t, fmt.Sprint(stall, " at ", phase), func(p *platform) {
				all := p.start(3)
				must(p.t, p.underLoad(func() {}))
				go func() {
					for ; p.t.Context().Err() == nil; time.Sleep(period) {
						all[0].conn.Freeze(time.Now().Add(stall))
						all[1].conn.Freeze(time.Now().Add(stall))
					}
				}()
				time.Sleep(2*period + phase)
				p.kill(all[2])
				if took := p.untilServed(all[0]); took > within {
					p.t.Errorf("calls have waited for %v, want at most %v", took, within)
				}
				must(p.t, all[0].Err(), all[1].Err())
			})
		}
	}
}

func TestTheOnlyInstanceIsReplacedWithinTenSeconds(t *testing.T) {
	simulate(t, "1", func(p *platform) {
		in := p.start(1)[0]
		p.untilServed(in)
		for round := range 4 {
			time.Sleep(5*second + time.Duration(round)*400*time.Millisecond)
			p.kill(in)
			in = p.launch()
			if took := p.untilServed(in); took >= 10*second {
				p.t.Errorf("the successor serves after %v", took)
			}
		}
	})
}

func TestANewInstanceWaitsForOneThatMayStillServe(t *testing.T) {
	for _, pause := range []time.Duration{3 * second, 12 * second} {
		simulate(t, fmt.Sprint(pause), func(p *platform) {
			p.configure = func(c *troupe.Config) { c.Times.AcceptablePause = pause }
			all := p.start(1)
			all[0].conn.CutOff(time.Now().Add(pause))
			all = append(all, p.start(1)...)
			time.Sleep(20 * second)
			p.checkWhole(all)
		})
	}
}

// A path is the network between a node and its server.
type path struct{ sent, received atomic.Int64 }

type meteredConn struct {
	net.Conn
	*path
}

func (c meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(b []byte) (int, error) {
	c.sent.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func (p *path) open(t testing.TB, url string, beforeDial func(context.Context)) *postgres.Store {
	config, err := pgxpool.ParseConfig(url)
	must(t, err)
	config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		beforeDial(ctx)
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return meteredConn{conn, p}, err
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	must(t, err)
	t.Cleanup(pool.Close)
	db, err := postgres.Open(t.Context(), postgres.Config{Pool: pool})
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	return db
}

func TestLinksAndLeasesOutliveTheirConnectionsWhileNewOnesHang(t *testing.T) {
	t.Parallel()
	url := pgtest.New(t).URL()
	admin := openSession(t, url)
	var hangs atomic.Bool
	db := new(path).open(t, url+"&pool_max_conn_lifetime=3s", func(ctx context.Context) {
		if hangs.Load() {
			<-ctx.Done()
		}
	})
	use := func() {
		_, _, err := db.Exchange(t.Context(), "a", "", nil)
		if err != nil { // its connection can expire just after it was chosen, and a node repeats the exchange
			_, _, err = db.Exchange(t.Context(), "a", "", nil)
		}
		must(t, err)
		_, err = db.Holder(t.Context(), "lease")
		must(t, err)
	}
	use()
	hangs.Store(true)
	for began := time.Now(); time.Since(began) < 7*second; time.Sleep(50 * time.Millisecond) {
		use()
	}
	hangs.Store(false)
	admin.awaitZero(`SELECT count(*) FROM pg_stat_activity WHERE application_name = 'troupe' AND backend_start < now() - interval '6 s'`)
}

// BenchmarkIdleTraffic reports the bytes between an idle node and its server in 30 days, without those of TCP and TLS.
// Run it with -benchtime 1x.
func BenchmarkIdleTraffic(b *testing.B) {
	const window, month = 15 * second, 30 * 24 * time.Hour
	for _, nodes := range []int{1, 3} {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) {
			url, p := pgtest.New(b).URL(), new(path)
			for range nodes {
				cfg := troupe.Config{Store: p.open(b, url, func(context.Context) {}), Transport: transport.Relay{}}
				must(b, startInstance(b, cfg, entity.Sharding{Shards: entities}).WhenUp(b.Context()))
			}
			time.Sleep(window)
			p.sent.Store(0)
			p.received.Store(0)
			time.Sleep(window)
			scale := float64(month/window) / 1e9 / float64(nodes)
			b.ReportMetric(float64(p.sent.Load())*scale, "GB-sent")
			b.ReportMetric(float64(p.received.Load())*scale, "GB-received")
		})
	}
}

func TestALoneNodePollsRarely(t *testing.T) {
	simulate(t, "1", func(p *platform) {
		var calls atomic.Int64
		p.db.Count = func(string) { calls.Add(1) }
		must(p.t, p.stop(p.start(2)[0]))
		time.Sleep(time.Minute)
		calls.Store(0)
		time.Sleep(20 * second)
		if rate := calls.Load() / 20; rate > 14 {
			p.t.Errorf("%d requests a second, want at most 14", rate)
		}
	})
}
