package app

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/textfile"
)

// reloadEvery is how often handshakes read the certificate's files again.
const reloadEvery = 10 * time.Second

// A certificate is the key pair of an HTTP port. It follows its files, so a renewal needs no restart.
type certificate struct {
	certFile, keyFile string
	warnings          *drops.Log

	mu      sync.Mutex
	current *tls.Certificate
	readAt  time.Time
}

// readKeyPair names no file in its errors, because a key may have been given in place of its path.
func readKeyPair(certFile, keyFile string) (*tls.Certificate, error) {
	if certFile == "" || keyFile == "" {
		return nil, errors.New("HTTPS needs both -http-cert and -http-key")
	}
	cert, err := os.ReadFile(certFile)
	if err != nil {
		return nil, fmt.Errorf("read the certificate: %w", withoutPath(certFile, err))
	}
	key, err := os.ReadFile(keyFile)
	if err != nil {
		return nil, fmt.Errorf("read the key: %w", withoutPath(keyFile, err))
	}
	pair, err := tls.X509KeyPair([]byte(textfile.Decode(cert)), []byte(textfile.Decode(key)))
	if err != nil {
		return nil, err
	}
	return &pair, nil
}

// get keeps the former pair while the files are unusable, as they are halfway through a renewal.
func (c *certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.readAt) < reloadEvery {
		return c.current, nil
	}
	c.readAt = time.Now()
	if pair, err := readKeyPair(c.certFile, c.keyFile); err != nil {
		c.warnings.Warn("the HTTPS certificate cannot be reloaded; the former one stays in use", "unusable", "error", err)
	} else {
		c.current = pair
	}
	return c.current, nil
}
