//go:build acceptance

package k8s_test

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/k8s"
	"github.com/troupe-go/troupe/store"
)

const (
	day      = 24 * time.Hour
	freeSlot = "shop/verdicts/00000000000000ab/99"
)

// inNamespace returns the API as a service account of a new namespace sees it. Without verbs, the account has the
// permissions of the manifests.
func (a api) inNamespace(t *testing.T, namespace, verbs string) api {
	a.Kubectl(t, "create", "namespace", namespace)
	if verbs == "" {
		a.Kubectl(t, "-n", namespace, "apply", "-f", "../deploy/kubernetes/rbac.yaml")
	} else {
		a.Kubectl(t, "-n", namespace, "create", "serviceaccount", "troupe")
		a.Kubectl(t, "-n", namespace, "create", "role", "troupe", "--verb", verbs, "--resource", "leases")
		a.Kubectl(t, "-n", namespace, "create", "rolebinding", "troupe", "--role", "troupe", "--serviceaccount", namespace+":troupe")
	}
	a.account = a.Account(t, namespace, "troupe")
	return a
}

// A leaseProxy records the requests of one client, and advances the time that the API server reports to it.
type leaseProxy struct {
	*k8s.Leases
	mu       sync.Mutex
	answered []string // such as "LIST 200"
}

// proxied returns a client whose requests pass a proxy. The proxy calls before with the verb of each request.
func (a api) proxied(t *testing.T, namespace string, ahead time.Duration, before func(verb string)) *leaseProxy {
	p, forward := &leaseProxy{}, httputil.NewSingleHostReverseProxy(must(url.Parse(a.URL)))
	verb := func(r *http.Request) string {
		if r.URL.Query().Has("labelSelector") {
			return "LIST"
		}
		return r.Method
	}
	forward.Transport = a.Transport
	forward.ModifyResponse = func(r *http.Response) error {
		now, err := http.ParseTime(r.Header.Get("Date"))
		r.Header.Set("Date", now.Add(ahead).Format(http.TimeFormat))
		p.mu.Lock()
		defer p.mu.Unlock()
		p.answered = append(p.answered, fmt.Sprint(verb(r.Request), " ", r.StatusCode))
		return err
	}
	config, stop := stubServer(func(w http.ResponseWriter, r *http.Request) {
		before(verb(r))
		forward.ServeHTTP(w, r)
	})
	t.Cleanup(stop)
	write(config.AccountDir, "namespace", namespace)
	write(config.AccountDir, "token", a.Kubectl(t, "-n", namespace, "create", "token", "troupe"))
	p.Leases = must(k8s.New(config)).Leases()
	return p
}

func (p *leaseProxy) requests() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.answered)
}

// await waits for an answer, and then for any requests that follow it.
func (p *leaseProxy) await(t *testing.T, answer string) {
	t.Helper()
	for began := time.Now(); !slices.Contains(p.requests(), answer); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > 30*time.Second {
			t.Fatalf("the requests are %q, want %q among them", p.requests(), answer)
		}
	}
	for count := 0; count != len(p.requests()); time.Sleep(time.Second) {
		count = len(p.requests())
	}
}

// poll reads a free slot of the verdict log, as members do.
func (p *leaseProxy) poll(t *testing.T) {
	t.Helper()
	if h, err := p.Holder(t.Context(), freeSlot); err != nil || h != (store.LeaseState{}) {
		t.Fatalf("Holder of a free slot = %+v, %v", h, err)
	}
}

func (a api) cleanup(t *testing.T) {
	a = a.inNamespace(t, "cleanup", "")
	const never = 10000 * day
	leases := map[string]struct{ ttl, deletedAfter time.Duration }{
		"shop/verdicts/00000000000000ab/0":                  {30 * day, 37 * day},
		"shop/alive/00000000000000ab/192.0.2.1:25520#7":     {30 * day, 37 * day},
		"shop/alive/00000000000000ab/[2001:db8::1]:25520#8": {4 * time.Second, 7 * day},
		"shop/downing/priority":                             {time.Second, never},
		"singleton/alive/clock":                             {time.Second, never},
		"shop/verdicts/2027/1":                              {time.Second, never},
	}
	writer := a.client().Leases()
	for name, l := range leases {
		acquire(t, writer, name, "a", l.ttl, 1)
	}
	for _, age := range []time.Duration{7*day - time.Hour, 7*day + time.Hour, 37*day - time.Hour, 37*day + time.Hour, 1000 * day} {
		p := a.proxied(t, "cleanup", age, func(string) {})
		p.poll(t)
		p.await(t, "LIST 200")
		for _, name := range slices.Sorted(maps.Keys(leases)) {
			exists := must(writer.Holder(t.Context(), name)).Token > 0
			if want := age < leases[name].deletedAfter; exists != want {
				t.Errorf("after %v, %s exists: %v, want %v", age, name, exists, want)
			}
		}
	}
}

// cleanupRace renews a lease between the list and the deletion.
func (a api) cleanupRace(t *testing.T) {
	a = a.inNamespace(t, "race", "")
	const name = "shop/alive/00000000000000ab/192.0.2.1:25520#7"
	owner := a.client().Leases()
	acquire(t, owner, name, "a", time.Hour, 1)
	p := a.proxied(t, "race", 100*day, func(verb string) {
		if verb != http.MethodDelete {
			return
		}
		if _, err := owner.Renew(t.Context(), name, "a", 1, time.Hour); err != nil {
			t.Error(err)
		}
	})
	p.poll(t)
	p.await(t, "DELETE 409")
	if h := must(owner.Holder(t.Context(), name)); h.Owner != "a" {
		t.Errorf("Holder = %+v, want the owner that has renewed it", h)
	}
}

// cleanupRefused checks that a refused cleanup is not repeated, and that a poll then takes one request.
func (a api) cleanupRefused(t *testing.T) {
	for refused, verbs := range map[string]string{"LIST": "get,create,update", "DELETE": "get,create,update,list"} {
		namespace := "no-" + strings.ToLower(refused)
		writer := a.inNamespace(t, namespace, verbs).client().Leases()
		acquire(t, writer, "shop/verdicts/00000000000000ab/0", "a", day, 1)
		acquire(t, writer, "shop/verdicts/00000000000000ab/1", "a", day, 1)
		p := a.proxied(t, namespace, 100*day, func(string) {})
		p.poll(t)
		p.await(t, refused+" 403")
		p.poll(t) // This repeats the check of permissions if a busy server has not answered it in time.
		before := p.requests()
		if count := strings.Count(strings.Join(before, ","), "403"); count != 1 {
			t.Errorf("the requests are %q, want one refusal", before)
		}
		p.poll(t)
		p.poll(t)
		if got := p.requests()[len(before):]; !slices.Equal(got, []string{"GET 404", "GET 404"}) {
			t.Errorf("two polls have made the requests %q, want one GET each", got)
		}
		acquire(t, p, freeSlot, "a", day, 1)
	}
}

// cleanupHangs uses leases while the list has no answer.
func (a api) cleanupHangs(t *testing.T) {
	a = a.inNamespace(t, "hang", "")
	listing := make(chan struct{})
	p := a.proxied(t, "hang", 0, func(verb string) {
		if verb == "LIST" {
			close(listing)
			<-t.Context().Done()
		}
	})
	p.poll(t)
	select {
	case <-listing:
	case <-time.After(30 * time.Second):
		t.Fatal("no cleanup has begun")
	}
	acquire(t, p, freeSlot, "a", day, 1)
}
