package report

import (
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/wire"
)

// Timeout is how long a member has to answer a request.
const Timeout = 2 * time.Second

// reporterName is the name under which each member serves its reporter.
const reporterName = "troupe.manage"

// A request is a message to a member's reporter. Each answer travels as JSON, so that releases can add fields.
//
//sumtype:decl
type request interface{ isRequest() }

type (
	// A reportRequest is answered with the member's [Report].
	reportRequest struct {
		Measure bool // time the handlers for measureFor
		Reply   actor.Reply[[]byte]
	}
	// An activityRequest is answered with an activityReport.
	activityRequest struct {
		From  int64 // a Unix time
		Reply actor.Reply[[]byte]
	}
	// A recentRequest is answered with the latest intervals of some work, by its label.
	recentRequest struct {
		Keys  []outcomes.Key
		Reply actor.Reply[[]byte]
	}
	// An entityRequest is answered with an [EntityReport].
	entityRequest struct {
		Type  string
		ID    []byte // not a string, because an ID need not be UTF-8
		Reply actor.Reply[[]byte]
	}
	// A retireRequest makes the member join a workflow as retired. It is answered with the text of the error, or "".
	retireRequest struct {
		Name   string
		Shards int
		Reply  actor.Reply[[]byte]
	}
	// An endHangingRequest ends the hanging attempts of a workflow or a task. It is answered with their number.
	endHangingRequest struct {
		Type  string
		Reply actor.Reply[[]byte]
	}
)

func (reportRequest) isRequest()     {}
func (activityRequest) isRequest()   {}
func (recentRequest) isRequest()     {}
func (entityRequest) isRequest()     {}
func (retireRequest) isRequest()     {}
func (endHangingRequest) isRequest() {}

func (q reportRequest) WithReply(r actor.Reply[[]byte]) request     { q.Reply = r; return q }
func (q activityRequest) WithReply(r actor.Reply[[]byte]) request   { q.Reply = r; return q }
func (q recentRequest) WithReply(r actor.Reply[[]byte]) request     { q.Reply = r; return q }
func (q entityRequest) WithReply(r actor.Reply[[]byte]) request     { q.Reply = r; return q }
func (q retireRequest) WithReply(r actor.Reply[[]byte]) request     { q.Reply = r; return q }
func (q endHangingRequest) WithReply(r actor.Reply[[]byte]) request { q.Reply = r; return q }

var protocol = wire.MustProtocol[request](
	wire.Request[request, []byte]("report", reportRequest{}),
	wire.Request[request, []byte]("activity", activityRequest{}),
	wire.Request[request, []byte]("recent", recentRequest{}),
	wire.Request[request, []byte]("entity", entityRequest{}),
	wire.Request[request, []byte]("retire", retireRequest{}),
	wire.Request[request, []byte]("end-hanging", endHangingRequest{}),
)
