package app

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
	"github.com/caarlos0/env/v11"

	"github.com/troupe-go/troupe/internal/basics/sorting"
)

const prefix = "TROUPE_"

var (
	// toolVariable matches the variables of the CLI, of troupetest.Explore and of Troupe's own tests.
	toolVariable = regexp.MustCompile(`^TROUPE_(ADDR|TOKEN|SEED|DADBOT|RELEASED|SCREENSHOTS|SERVERS|VECTORS|TESTS|TEST_\w+)=`)
	// databaseVariable matches what hosting platforms and PostgreSQL's tools set to name a database.
	databaseVariable = regexp.MustCompile(`^((\w+_)?(DATABASE|DB|POSTGRES|POSTGRESQL)(_\w+)?_(URL|URI|DSN)(_\w+)?|PGHOST|POSTGRESQLCONNSTR_\w+)=.`)
	// serviceVariable matches what Kubernetes sets for a Service named troupe or troupe-something.
	serviceVariable = regexp.MustCompile(`^\w+_(SERVICE_HOST=|SERVICE_PORT(_\w+)?=|PORT=(tcp|udp|sctp)://|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?=)`)
)

func variableOf(flag string) string {
	return prefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// readEnvironment sets the fields whose variables are not empty. It returns an error for each
// TROUPE_* name that nothing reads.
func (s *settings) readEnvironment(environ []string) (unknown []error) {
	values := env.ToMap(environ)
	options := env.Options{Prefix: prefix, Environment: maps.Clone(values)}
	var unread []string
	for _, name := range s.replaced {
		unread = append(unread, variableOf(name))
		delete(options.Environment, variableOf(name))
	}
	fields, err := env.GetFieldParamsWithOptions(s, options)
	if err == nil {
		err = env.ParseWithOptions(s, options)
	}
	s.problems = append(s.problems, err)
	var known []string
	for _, f := range fields {
		if !slices.Contains(unread, f.Key) {
			known = append(known, f.Key)
		}
	}
	for _, name := range sorting.Keys(values) {
		switch pair := name + "=" + values[name]; {
		case slices.Contains(known, name):
			s.fromEnvironment[name] = values[name] != ""
		case !strings.HasPrefix(name, prefix), toolVariable.MatchString(pair), serviceVariable.MatchString(pair):
		default:
			unknown = append(unknown, fmt.Errorf("%.60s is not a setting: %s", name, suggest(name, known, seeHelp)))
		}
	}
	return unknown
}

// databaseVariableIn returns a variable that names a database, or "". DATABASE_URL comes before any other.
func databaseVariableIn(environ []string) (name string) {
	for _, pair := range environ {
		if databaseVariable.MatchString(pair) && name != "DATABASE_URL" {
			name, _, _ = strings.Cut(pair, "=")
		}
	}
	return name
}

// imageHTTP is the value of TROUPE_HTTP in deploy/Dockerfile, which is a default too.
const imageHTTP = ":8080"

// ignoresPort reports whether the platform names a port, while the API has its default address.
func (s *settings) ignoresPort(c Config, environ []string) bool {
	port := env.ToMap(environ)["PORT"]
	fromImage := s.label("http") == variableOf("http") && s.HTTP == imageHTTP
	isDefault := c.HTTP == s.HTTP && (!s.given("http") || fromImage)
	return port != "" && !s.embedded && isDefault && c.HTTP != ":"+port
}

const seeHelp = "-help lists the settings"

// suggest returns the advice, preceded by the nearest known word if one is near.
func suggest(word string, known []string, advice string) string {
	bare := func(s string) string { return strings.ToLower(strings.TrimPrefix(s, prefix)) }
	best, least := "", min(len(bare(word))/2, 4)+1
	for _, k := range known {
		if d := levenshtein.ComputeDistance(bare(word), bare(k)); d < least {
			best, least = k, d
		}
	}
	if best == "" {
		return advice
	}
	return fmt.Sprintf("did you mean %s? (%s)", best, advice)
}
