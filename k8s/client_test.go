package k8s_test

import (
	"context"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/k8s"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func write(dir, name, text string) {
	must(0, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
}

func stubServer(h http.HandlerFunc) (config k8s.Config, stop func()) {
	s, dir := httptest.NewTLSServer(h), must(os.MkdirTemp("", "account"))
	write(dir, "ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})))
	write(dir, "token", "first\n")
	write(dir, "namespace", "default")
	return k8s.Config{Server: s.URL, AccountDir: dir}, func() { s.Close(); _ = os.RemoveAll(dir) }
}

func twoPods(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprint(w, `{"items":[{"status":{"podIP":"192.0.2.2"}},{"status":{}},{"status":{"podIP":"192.0.2.1"}}]}`)
}

func podsOfRevision7(w http.ResponseWriter, r *http.Request) {
	fmt.Fprintf(w, `{"metadata":{%s}}`, map[string]string{
		"/api/v1/namespaces/default/pods/shop-5d59d67564-x7k2p": `"labels":{"pod-template-hash":"5d59d67564"},
			"ownerReferences":[{"kind":"ReplicaSet","name":"shop-5d59d67564"}]`,
		"/apis/apps/v1/namespaces/default/replicasets/shop-5d59d67564": `"annotations":{"deployment.kubernetes.io/revision":"7"}`,
	}[r.URL.Path])
}

func TestOnlyTemporaryFailuresAreRetried(t *testing.T) {
	for code, retried := range map[int]bool{200: true, 410: true, 429: true, 500: true, 503: true, 302: false, 400: false, 403: false} {
		var calls atomic.Int32
		config, stop := stubServer(func(w http.ResponseWriter, r *http.Request) {
			if calls.Add(1) == 1 {
				http.Error(w, "not JSON", code)
				return
			}
			twoPods(w, r)
		})
		found, err := must(k8s.New(config)).Pods("a=b", 1).Find(t.Context())
		if (err == nil) != retried || retried && len(found) != 2 {
			t.Errorf("after a %d: %v, %v; want a retry: %v", code, found, err, retried)
		}
		stop()
	}
}

func TestRetryAfterIsRespected(t *testing.T) {
	var calls atomic.Int32
	config, stop := stubServer(func(w http.ResponseWriter, _ *http.Request) {
		calls.Add(1)
		w.Header().Set("Retry-After", "5")
		w.WriteHeader(http.StatusTooManyRequests)
	})
	defer stop()
	ctx, cancel := context.WithTimeout(t.Context(), 400*time.Millisecond)
	defer cancel()
	if _, err := must(k8s.New(config)).Pods("a=b", 1).Find(ctx); err == nil || calls.Load() > 1 {
		t.Errorf("%d calls, %v; want one call and an error", calls.Load(), err)
	}
}

func TestBadConfigurationIsExplained(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	config, stop := stubServer(twoPods)
	defer stop()
	write(config.AccountDir, "ca.crt", "text")
	for want, c := range map[string]k8s.Config{
		"not in a pod":                 {AccountDir: config.AccountDir},
		"https://":                     {Server: "http://127.0.0.1", AccountDir: config.AccountDir},
		"HOST:PORT":                    {Server: config.Server + "/?x", AccountDir: config.AccountDir},
		"automountServiceAccountToken": {Server: config.Server, AccountDir: t.TempDir()},
		"no PEM":                       config,
	} {
		if _, err := k8s.New(c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New(%+v) = %v, want an error with %q", c, err, want)
		}
	}
}

func TestShutdownIsNotLoggedAsAFailedLookup(t *testing.T) {
	asked, log := make(chan struct{}, 1), new(strings.Builder)
	config, stop := stubServer(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case asked <- struct{}{}:
		default:
		}
		<-r.Context().Done()
	})
	defer stop()
	n := must(troupe.Start(t.Context(), troupe.Config{
		Contacts: must(k8s.New(config)).Pods("a=b", 1), Log: slog.New(slog.NewTextHandler(log, nil)),
	}))
	<-asked
	n.Kill()
	<-n.Done()
	if strings.Contains(log.String(), context.Canceled.Error()) {
		t.Errorf("the log has a cancellation:\n%s", log)
	}
}

// An admission policy denies a request with 422 by default, and a webhook with 400.
func TestAReadReportsThatLeasesCannotBeCreated(t *testing.T) {
	for _, tt := range []struct {
		create, update int
		fails          bool
	}{
		{201, 201, false},
		{409, 422, false}, // The lease exists.
		{503, 503, false},
		{201, 403, true},
		{403, 403, true},
		{422, 422, true},
		{400, 400, true},
	} {
		config, stop := stubServer(func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(map[string]int{http.MethodGet: 404, http.MethodPost: tt.create, http.MethodPut: tt.update}[r.Method])
			fmt.Fprint(w, `{"message":"denied by the policy"}`)
		})
		_, err := must(k8s.New(config)).Leases().Holder(t.Context(), "shop/downing")
		if (err != nil) != tt.fails || tt.fails && !strings.Contains(err.Error(), "denied by the policy") {
			t.Errorf("%+v: got %v", tt, err)
		}
		stop()
	}
}
