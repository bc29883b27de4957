package certtest_test

import (
	"testing"

	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/transport/certtest"
)

func Example() {
	var t *testing.T // the running test
	files := certtest.NewAuthority(t).Issue(t, "127.0.0.1")
	t.Log(transport.TLS{CertFile: files.Cert, KeyFile: files.Key, CAFile: files.CA})
}
