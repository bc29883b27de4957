package gateway

import (
	"errors"
	"io"
	"net/http"
)

// The bodies of the requests in progress share a budget, because MaxRequests times MaxBody is more
// than a small server has. The first bytes of each are free, so large bodies cannot keep small ones out.
const (
	freeBytes      = 4 << 10
	budgetInBodies = 64 // of MaxBody bytes
	minBudget      = 16 << 20
)

var errOverBudget = errors.New("gateway: the bodies in progress exceed their budget")

// A meter charges one request's body to the budget as it arrives, so a declared length costs nothing.
type meter struct {
	io.ReadCloser
	api           *API
	read, charged int64
	over          bool
}

// readBody is that of the exchange, within the budget. Call release when the request ends.
func (m *meter) readBody(x *exchange) ([]byte, error) {
	if original := x.r.Body; original != nil && original != http.NoBody {
		m.ReadCloser, x.r.Body = original, m
		defer func() { x.r.Body = original }()
	}
	body, err := x.readBody()
	m.charge(int64(len(body))) // it may have been decompressed
	if m.over {
		return nil, overBudget()
	}
	return body, err
}

func overBudget() *problem {
	return overloaded("too many large requests are in progress")
}

func (m *meter) Read(p []byte) (int, error) {
	n, err := m.ReadCloser.Read(p)
	m.read += int64(n)
	m.charge(m.read)
	if m.over {
		return n, errOverBudget
	}
	return n, err
}

// charge raises the charge to that of a body of the given size.
func (m *meter) charge(size int64) {
	more := size - freeBytes - m.charged
	if more <= 0 {
		return
	}
	m.charged += more
	total := m.api.bodyBytes.Add(more)
	m.over = m.over || total > minBudget && total/budgetInBodies > m.api.MaxBody
}

func (m *meter) release() {
	if m.charged > 0 {
		m.api.bodyBytes.Add(-m.charged)
	}
}
