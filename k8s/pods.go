package k8s

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/discover"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// Pods finds nodes by pod label. It implements [discover.Registry].
type Pods struct {
	client   *Client
	selector string
	port     int
}

// Pods returns the discovery of the pods that match a label selector, such as "app=shop". Each of
// them must run a node that advertises its status.podIP with the given port.
func (c *Client) Pods(selector string, port int) *Pods { return &Pods{c, selector, port} }

// Validate checks the port and that there is a selector. The API server checks its syntax.
func (p *Pods) Validate() error {
	switch {
	case strings.TrimSpace(p.selector) == "":
		return errors.New("k8s: the label selector is empty: use one such as app=shop")
	case p.port < 1 || p.port > 65535:
		return fmt.Errorf("k8s: the port is %d: use the fixed port on which all nodes listen", p.port)
	}
	return nil
}

// Find lists the running pods, including those that are not ready or are terminating.
func (p *Pods) Find(ctx context.Context) ([]discover.Address, error) {
	if err := p.Validate(); err != nil {
		return nil, err
	}
	var list struct {
		Items []struct{ Status struct{ PodIP string } }
	}
	query := url.Values{"labelSelector": {p.selector}, "fieldSelector": {"status.phase!=Pending,status.phase!=Succeeded,status.phase!=Failed"}}
	r := request{method: http.MethodGet, verb: "list", api: "/api/v1", resource: "pods", suffix: "?" + query.Encode()}
	if err := p.client.call(ctx, r, &list); err != nil {
		return nil, err
	}
	var found []discover.Address
	for _, pod := range list.Items {
		if pod.Status.PodIP == "" {
			continue
		}
		a, err := discover.ParseAddress(net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(p.port)))
		if err != nil {
			return nil, fmt.Errorf("k8s: list pods: %w", err)
		}
		found = append(found, a)
	}
	sorting.Func(found, discover.Address.Compare)
	return slices.Compact(found), nil
}

// Complete reports true: the list is a consistent read of all pods.
func (*Pods) Complete() bool { return true }

func (p *Pods) String() string { return "k8s:" + p.selector }
