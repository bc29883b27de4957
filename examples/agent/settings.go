package main

import (
	"errors"
	"flag"
	"net/url"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/examples/agent/model"
)

// settings are what a node needs beside the standard ones.
type settings struct {
	key   signingKey
	model model.Client
	sql   string
}

func (s *settings) service() app.Service {
	return app.Service{Name: "agent", Usage: usage, Flags: s.flags, Configure: s.check, Start: s.start}
}

func (s *settings) flags(f *flag.FlagSet) {
	f.StringVar(&s.model.URL, "model", "", "base `URL` of a chat completions API, such as http://127.0.0.1:8000/v1 (default: a stand-in)")
	f.StringVar(&s.model.Name, "model-name", "", "`name` of the model, if that API has several")
	f.StringVar(&s.sql, "sql", "", "PostgreSQL `URL` for the tables of usage and notes (default: the store's database)")
}

func (s *settings) check(*app.Config) error {
	u, err := url.Parse(s.model.URL)
	if s.model.URL != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		err = errors.New("-model: want a URL such as http://127.0.0.1:8000/v1")
	}
	return errors.Join(err, s.key.check())
}
