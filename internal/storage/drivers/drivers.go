// Package drivers lists the stores and discovery clients that a program links. Each adds itself
// from an init function, so package app can use it without importing it.
package drivers

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/troupe-go/troupe/discover"
	"github.com/troupe-go/troupe/internal/storage/storecopy"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Store opens databases of one kind by URL. Its errors show no password.
type Store struct {
	Open func(ctx context.Context, url string) (store.Store, error)
	// OpenExisting is Open for a database whose tables are up to date. It refuses any other, and leaves it
	// unchanged.
	OpenExisting func(ctx context.Context, url string) (store.Store, error)
	// OpenToConvert is Open for "troupe migrate", and also accepts a keyspace that has yet to be indexed. It is nil
	// except for Cassandra.
	OpenToConvert func(ctx context.Context, url string) (store.Store, error)
	// NewName returns the name of the file or schema that Open would create, if it matches. It returns "" if the
	// store exists. It is nil if the database allows only letters, digits and underscores in that name.
	NewName func(ctx context.Context, url string, matches func(name string) bool) (string, error)
	// OpenSQL connects for the application's own tables. It is nil if the database has no SQL.
	OpenSQL func(url string) (*sql.DB, error)
	// OpenSource and OpenTarget are the two ends of "troupe copy". Each is nil unless the store can be that end.
	OpenSource func(ctx context.Context, url string) (storecopy.Source, error)
	OpenTarget func(ctx context.Context, url, schema string, timeout time.Duration) (storecopy.Target, error)
	// OpenReader and MoveFrom are the two ends of a copy to Cassandra, and are nil in the same way.
	OpenReader func(ctx context.Context, url, schema string, timeout time.Duration) (storecopy.Reader, error)
	MoveFrom   func(ctx context.Context, url string, m storecopy.Move) (storecopy.Report, error)
	// OpenBackup opens a database that may be read-only or of an earlier release, and leaves it unchanged. It is
	// nil if OpenExisting does that.
	OpenBackup func(ctx context.Context, url, schema string, timeout time.Duration) (Backup, error)
	// Clusters returns the names of up to limit clusters in a database that this driver has opened.
	Clusters func(ctx context.Context, db store.Store, limit int) ([]string, error)
	// FeedsToRestore returns the types whose stored events "troupe migrate" would copy to their feeds. It is nil except
	// for Cassandra.
	FeedsToRestore func(ctx context.Context, db store.Store) ([]driver.TypeID, error)
	// MigrationSQL returns the SQL that migrates the store, and creates the tables of the other statements. It does
	// not connect, and url may be empty. It is nil except for PostgreSQL.
	MigrationSQL func(url, schema string, others ...string) (string, error)
	// WithLogin returns a Store whose Open, OpenExisting and OpenSQL use a Login. It is nil if the database has no users.
	WithLogin func(Login) Store
}

// A Backup is a database from which single entities are restored. It may also have the methods that
// package inventory looks for.
type Backup interface {
	Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error)
	Close() error
}

// SchemaParameter names the store's schema in a PostgreSQL URL. The server accepts any name with a dot, so the
// application's own pool can use the same URL.
const SchemaParameter = "troupe.schema"

// A Login is asked for each new connection. An empty result keeps that part of the URL.
type Login interface {
	Credentials() (user, password string)
}

// ErrNotMigrated is the refusal of OpenExisting.
var ErrNotMigrated = errors.New(`the tables of Troupe are missing or from an earlier release: check the URL; if it is right, run "troupe migrate"`)

// ErrNoJournal is the refusal of OpenBackup for the first release.
var ErrNoJournal = errors.New("the backup is from release 0.1.0, which stored no entities of package entity")

// Stores are keyed by the name of their package.
var Stores = map[string]Store{}

// Kubernetes returns the discovery of pods and the leases of their namespace. It is nil unless
// package k8s is linked.
var Kubernetes func(accountDir, selector string, port int) (discover.Seeds, store.Leases, error)

// KubernetesVersion is k8s.Client.Version. It is nil unless package k8s is linked.
var KubernetesVersion func(accountDir, pod string) (string, error)

// A ReplicatedExec executes a statement on PostgreSQL, and fails if its commit's wait for a standby is cancelled.
type ReplicatedExec func(ctx context.Context, statement string) error

// ReplicatedExecOf returns that of a driver's connection, or nil. Package pgxconfirm replaces it.
var ReplicatedExecOf = func(any) ReplicatedExec { return nil }
