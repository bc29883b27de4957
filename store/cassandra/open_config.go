package cassandra

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/store/dsn"
)

// Config locates a keyspace.
type Config struct {
	// URL is cassandra://[USER:PASSWORD@]HOST[:PORT]/KEYSPACE, with these optional parameters:
	//
	//	feeds=TYPE:0      do not copy that type's events for projections, unless it has one; may be repeated
	//	feeds=TYPE:N      let its new entities share N feeds, and copy its events after the reply, in batches
	//	host=HOST[:PORT]  a further contact point; may be repeated
	//	replication=N     create the keyspace, with N replicas in each data center
	//	dc=NAME           use LOCAL_QUORUM and LOCAL_SERIAL there; all nodes must name the same one
	//	tls=true          use TLS, and verify the servers against the system's authorities
	//	ca=FILE           with tls=true: verify them against the authorities in this PEM file instead
	//	cert=FILE         with tls=true: present this client certificate
	//	key=FILE          the certificate's private key
	//	commitlog=any     do not require that the commit log is synced before a write returns
	URL string
	// Configure, if set, adjusts the driver's settings last, such as credentials or certificates.
	Configure func(*gocql.ClusterConfig)

	login drivers.Login // or nil
}

type settings struct {
	cluster      *gocql.ClusterConfig
	keyspace     string
	replication  int
	dataCenter   string
	anyCommitLog bool
	noMigrate    bool           // refuse to change the schema
	converts     bool           // accept a keyspace that needs a conversion
	feedCounts   map[string]int // by type
}

var (
	keyspaceName = regexp.MustCompile(`^[a-z][a-z0-9_]{0,47}$`)
	typeName     = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`) // as shard.Type.Name
)

// parse returns errors that never show the password.
func (cfg Config) parse() (s settings, err error) {
	u, err := url.Parse(strings.TrimSpace(cfg.URL))
	if err != nil || u.Scheme != "cassandra" || u.Hostname() == "" || strings.Contains(u.Host, ",") {
		return s, errors.New("the URL must have the form cassandra://HOST[:PORT]/KEYSPACE; add further hosts as ?host=HOST")
	}
	if s.keyspace = strings.Trim(u.Path, "/"); !keyspaceName.MatchString(s.keyspace) {
		return s, errors.New("the URL's path must be a keyspace of up to 48 lower-case letters, digits and underscores")
	}
	c := gocql.NewCluster(u.Host)
	c.Consistency, c.SerialConsistency = gocql.Quorum, gocql.Serial
	c.WriteCoalesceWaitTime, c.ReconnectInterval, c.ConnectTimeout = 0, time.Second, 5*time.Second
	c.PoolConfig.HostSelectionPolicy = gocql.TokenAwareHostPolicy(gocql.RoundRobinHostPolicy())
	if port, err := strconv.Atoi(u.Port()); err == nil {
		c.Port = port
	}
	password, hasPassword := u.User.Password()
	credentials := gocql.PasswordAuthenticator{Username: u.User.Username(), Password: password}
	if cfg.login != nil && u.User != nil {
		c.Authenticator = loginAuthenticator{credentials, cfg.login}
	} else if hasPassword {
		c.Authenticator = credentials
	}
	s.cluster = c
	if err := s.apply(u.RawQuery); err != nil {
		return s, dsn.Error(strings.TrimSpace(cfg.URL), err)
	}
	if cfg.Configure != nil {
		cfg.Configure(c)
	}
	local := c.Consistency == gocql.LocalQuorum && c.SerialConsistency == gocql.LocalSerial
	if !local && (c.Consistency != gocql.Quorum || c.SerialConsistency != gocql.Serial) {
		return s, errors.New("fencing needs QUORUM with SERIAL, or LOCAL_QUORUM with LOCAL_SERIAL: check Consistency and SerialConsistency in Configure")
	}
	_, downgrades := c.RetryPolicy.(*gocql.DowngradingConsistencyRetryPolicy)
	if c.DefaultIdempotence && downgrades {
		return s, errors.New("with DefaultIdempotence, a DowngradingConsistencyRetryPolicy lowers the consistency of a request or hides its failure: " +
			"set another RetryPolicy in Configure")
	}
	return s, nil
}

func parseFeedCounts(values []string) (map[string]int, error) {
	counts := map[string]int{}
	for _, value := range values {
		colon := strings.LastIndex(value, ":")
		count, err := strconv.Atoi(value[colon+1:])
		if err != nil || colon < 1 || count < 0 || !typeName.MatchString(value[:colon]) {
			return nil, errors.New("the URL parameter feeds needs the name of one entity type and a number, as in feeds=cart:0&feeds=order:8")
		}
		counts[value[:colon]] = count
	}
	return counts, nil
}

func (s *settings) apply(query string) error {
	parameters, err := url.ParseQuery(query)
	if err != nil {
		return errors.New("the URL's parameters are malformed")
	}
	needsTLS := false
	for name, values := range parameters {
		c, value := s.cluster, values[len(values)-1]
		switch number, _ := strconv.Atoi(value); {
		case name == "host":
			c.Hosts = append(c.Hosts, values...)
		case name == "feeds":
			s.feedCounts, err = parseFeedCounts(values)
			if err != nil {
				return err
			}
		case name == "replication" && number > 0:
			s.replication = number
		case name == "dc" && value != "":
			s.dataCenter = value
			c.Consistency, c.SerialConsistency, c.HostFilter = gocql.LocalQuorum, gocql.LocalSerial, gocql.DataCenterHostFilter(value)
		case name == "tls" && value == "true":
			c.SslOpts = &gocql.SslOptions{
				EnableHostVerification: true, CaPath: parameters.Get("ca"), CertPath: parameters.Get("cert"), KeyPath: parameters.Get("key"),
			}
		case name == "tls" && value == "false":
		case (name == "ca" || name == "cert" || name == "key") && value != "":
			needsTLS = true
		case name == "commitlog" && value == "any":
			s.anyCommitLog = true
		default:
			return fmt.Errorf("bad URL parameter %.40q: use feeds=TYPE:N, host=HOST, replication=N, dc=NAME, tls=true, ca=FILE, cert=FILE, key=FILE or commitlog=any", name)
		}
	}
	switch {
	case needsTLS && s.cluster.SslOpts == nil:
		return errors.New("the URL parameters ca, cert and key need tls=true")
	case parameters.Has("cert") != parameters.Has("key"):
		return errors.New("the URL parameters cert and key need each other")
	}
	return nil
}

// A loginAuthenticator gives each new connection the current credentials.
type loginAuthenticator struct {
	gocql.PasswordAuthenticator // from the URL
	login                       drivers.Login
}

// Challenge implements gocql.Authenticator.
func (a loginAuthenticator) Challenge(request []byte) ([]byte, gocql.Authenticator, error) {
	user, password := a.login.Credentials()
	a.Username, a.Password = cmp.Or(user, a.Username), cmp.Or(password, a.Password)
	return a.PasswordAuthenticator.Challenge(request)
}
