//go:build full || acceptance

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/troupe-go/troupe/transport/certtest"
)

// An overload is a way to send 16,000 requests, each for its own entity. No client closes a connection.
type overload struct {
	name          string
	secure, http2 bool
	accept        string
	perConnection int
}

// BenchmarkOverload reports the peak resident memory of a service with the default limits and the
// manifest's GOMEMLIMIT, and fails if that exceeds the manifest's memory limit.
func BenchmarkOverload(b *testing.B) {
	manifest, err := os.ReadFile("../../../deploy/kubernetes/deployment.yaml")
	check(b, err)
	soft, hard := number(b, manifest, `GOMEMLIMIT\s+value: (\d+)MiB`), number(b, manifest, `limits: \{memory: (\d+)Mi\}`)
	for _, o := range []overload{
		{"streams/http", false, false, "text/event-stream", 1},
		{"streams/h2", true, true, "text/event-stream", 1},
		{"streams/h2c-shared", false, true, "text/event-stream", 200},
		{"idle/http", false, false, "application/json", 1},
	} {
		b.Run(o.name, func(b *testing.B) {
			for b.Loop() {
				peak, served := o.run(b, soft)
				b.ReportMetric(float64(peak), "MiB")
				b.ReportMetric(float64(served), "served")
				if peak >= hard {
					b.Errorf("the service has used %d MiB of %d", peak, hard)
				}
			}
		})
	}
}

func number(b *testing.B, text []byte, pattern string) int {
	match := regexp.MustCompile(pattern).FindSubmatch(text)
	if match == nil {
		b.Fatalf("no %s in:\n%s", pattern, text)
	}
	n, err := strconv.Atoi(string(match[1]))
	check(b, err)
	return n
}

func (o overload) run(b *testing.B, softLimit int) (peakMiB int, served int64) {
	files := certtest.NewAuthority(b).Issue(b, "127.0.0.1")
	args := []string{"-http-h2c"}
	if o.secure {
		args = []string{"-http-cert", files.Cert, "-http-key", files.Key}
	}
	p := launch(b, b.TempDir(), []string{fmt.Sprint("GOMEMLIMIT=", softLimit, "MiB")}, args...)
	defer p.signal(syscall.SIGKILL)
	api := p.await(`API: +(\S+)\n`)
	p.await("status=Up")

	ca, err := os.ReadFile(files.CA)
	check(b, err)
	template := &http.Transport{Protocols: new(http.Protocols), TLSClientConfig: &tls.Config{RootCAs: x509.NewCertPool()}}
	template.TLSClientConfig.RootCAs.AppendCertsFromPEM(ca)
	template.Protocols.SetHTTP1(!o.http2)
	template.Protocols.SetHTTP2(o.http2 && o.secure)
	template.Protocols.SetUnencryptedHTTP2(o.http2 && !o.secure)
	var clients sync.WaitGroup
	var sent, ok atomic.Int64
	for range 16 {
		clients.Go(func() {
			for range 1000 / o.perConnection {
				transport := template.Clone()
				for range o.perConnection {
					if o.get(b, transport, fmt.Sprint(api, "counters/", sent.Add(1))) {
						ok.Add(1)
					}
				}
			}
		})
	}
	clients.Wait()
	status, err := os.ReadFile(fmt.Sprint("/proc/", p.cmd.Process.Pid, "/status"))
	check(b, err)
	return number(b, status, `VmHWM:\s+(\d+) kB`) >> 10, ok.Load()
}

// get reports whether the answer is 200. Any other must be 503.
func (o overload) get(b *testing.B, transport *http.Transport, url string) bool {
	r, _ := http.NewRequest(http.MethodGet, url, nil) // the URL is valid
	r.Header.Set("Accept", o.accept)
	response, err := transport.RoundTrip(r)
	if err != nil {
		b.Error(err)
		return false
	}
	go func() {
		defer response.Body.Close()
		_, _ = io.Copy(io.Discard, response.Body) // a stream ends with the service
	}()
	if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusServiceUnavailable {
		b.Error(response.Status)
	}
	return response.StatusCode == http.StatusOK
}
