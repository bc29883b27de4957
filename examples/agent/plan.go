package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

const billing = "billing" // the user who may change a tenant's plan

// plans has a tenant's share of ModelCalls. Without options, that is what the limit declares.
var plans = map[string][]entity.LimitOption{
	"trial":    {entity.PerKey(1), entity.KeyRate(6, time.Minute)},
	"standard": nil,
	"large":    {entity.PerKey(20)},
}

// changePlan answers once the plan applies on all nodes, also to the turns that are waiting.
func (k signingKey) changePlan(node entity.Host) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.SetPathValue("user", billing)
		user, err := k.authenticate(r, gateway.Call{})
		if err != nil {
			refuse(w, err.Error(), http.StatusForbidden)
			return
		}
		numbers, known := plans[r.PathValue("plan")]
		if !known {
			refuse(w, "the plans are trial, standard and large", http.StatusNotFound)
			return
		}
		err = ModelCalls.Set(r.Context(), node, user.Tenant, numbers...)
		if err != nil {
			refuse(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintln(w, "{}")
	}
}

func refuse(w http.ResponseWriter, detail string, status int) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{"status": status, "detail": detail}) // fails only if the client has gone
}
