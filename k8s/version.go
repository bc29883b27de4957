package k8s

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// Version returns a troupe.Config.AppVersion for a pod of a Deployment, such as "7.0.0+k8s.5d59d67564".
// It has the revision of the pod's ReplicaSet and the hash of its template. A revision rises even in
// a rollback, so shards avoid a lower one whatever the order in which the pods start.
//
// The service account needs to get pods and replicasets.
func (c *Client) Version(ctx context.Context, pod string) (string, error) {
	own, err := c.metadata(ctx, "/api/v1", "pods", pod)
	if err != nil {
		return "", err
	}
	var set objectMetadata
	for _, owner := range own.OwnerReferences {
		if owner.Kind == "ReplicaSet" {
			set, err = c.metadata(ctx, "/apis/apps/v1", "replicasets", owner.Name)
		}
	}
	if err != nil {
		return "", err
	}
	revision, err := strconv.ParseUint(set.Annotations["deployment.kubernetes.io/revision"], 10, 31)
	if err != nil {
		return "", fmt.Errorf("k8s: pod %q belongs to no Deployment, so it has no revision: give it a version such as 1.2.3", pod)
	}
	return fmt.Sprint(revision, member.RevisionInfix, own.Labels["pod-template-hash"]), nil
}

type objectMetadata struct {
	Labels, Annotations map[string]string
	OwnerReferences     []struct{ Kind, Name string }
}

func (c *Client) metadata(ctx context.Context, api, resource, name string) (objectMetadata, error) {
	var object struct{ Metadata objectMetadata }
	err := c.call(ctx, request{method: http.MethodGet, verb: "get", api: api, resource: resource, suffix: "/" + url.PathEscape(name)}, &object)
	return object.Metadata, err
}
