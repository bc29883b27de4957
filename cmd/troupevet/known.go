package main

import (
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// This file has what the analyzer knows about Troupe, the standard library and some common packages.

const (
	module      = "github.com/troupe-go/troupe"
	workflowPkg = module + "/workflow"
	entityPkg   = module + "/entity"
)

// An effectKind is a way in which code can behave differently when it runs again.
type effectKind struct{ Does, InWorkflow, InApply string }

var (
	readsClock  = effectKind{"reads the clock", "use workflow.Now", "put the time into the event"}
	waits       = effectKind{"waits for the clock", "use workflow.Sleep", "set a reminder in the method"}
	isRandom    = effectKind{"returns a random value", "return the value from a workflow.Step", "put the value into the event"}
	readsEnv    = effectKind{"reads the environment", "return the value from a workflow.Step", "put the value into the event"}
	doesIO      = effectKind{"does I/O", "move it into a workflow.Step", "move it into the method or a task"}
	startsGo    = effectKind{"starts a goroutine", "use workflow.Go", "start a task in the method"}
	receives    = effectKind{"receives from a channel", "wait for a workflow.Signal, or for the future of workflow.Go", "put the value into the event"}
	usesService = effectKind{"uses a value from workflow.Get", "move it into a workflow.Step, and use that step's result", "put the value into the event"}
)

// knownEffects matches the result of nameOf. The first match counts.
var knownEffects = []struct {
	names *regexp.Regexp
	kind  effectKind
}{
	{anyOf(`time\.(Now|Since|Until)`), readsClock},
	{anyOf(`time\.(Sleep|After|AfterFunc|Tick|NewTimer|NewTicker)`), waits},
	{anyOf(
		`math/rand(/v2)?\.(N|(Int|Uint|Float|Exp|Norm)\w*|Perm|Shuffle|Read)`, `crypto/rand\.\w+`, `hash/maphash\.MakeSeed`,
		`(.*/)?uuid(/v\d+)?\.New(String|Random|UUID|V[1467])?`,
	), isRandom},
	{anyOf(`os\.(Get\w+|LookupEnv|Environ|ExpandEnv|Hostname|Executable|\w+(Home|Cache|Config)Dir)`, `os/user\.\w+`, `runtime\.(NumCPU|GOMAXPROCS)`), readsEnv},
	{anyOf(`sync\.WaitGroup\.Go`), startsGo},
	{anyOf(
		`os\.((Open|Create|Read|Write|Remove|Mkdir|Ch)\w*|Rename|Stat|Lstat|Link|Symlink|Truncate|Setenv|Unsetenv|(File|Root)\.\w+)`,
		`io/ioutil\.\w+(File|Dir)`, `path/filepath\.(Glob|Walk|WalkDir)`, `fmt\.Scan\w*`, `os/exec\.Cmd\.(Run|Start|\w*Output)`,
		`net\.((Dial|Listen|Lookup)[\w.]*|\w*Conn\.\w+)`, `crypto/tls\.Dial\w*`, `net/http\.(Client\.)?(Do|Get|Head|Post|PostForm)`,
		`net/smtp\.(SendMail|Dial|Client\.\w+)`, `database/sql\.(DB|Tx|Conn|Stmt)\.\w+`,
	), doesIO},
}

var (
	// logging includes metrics and traces, which do not affect the code either.
	logging = anyOf(
		`log(/slog)?\..*`, `fmt\.Print\w*`, `testing\..*`, `.*[lL]ogger\.\w+`, `.*/(zap|zerolog|logrus|logr|klog|glog)[./].*`,
		`(github\.com/prometheus|go\.opentelemetry\.io)/.*`,
	)
	sorting  = anyOf(`sort\.\w+`, `slices\.Sort(Stable)?(Func)?`)
	mapOrder = anyOf(`(golang\.org/x/exp/)?maps\.(Keys|Values|All)`)
	// keepsOrder matches the functions whose result has the order of their last argument.
	keepsOrder = anyOf(`slices\.(Collect|AppendSeq|Clone)`)
	// stepFunctions matches the functions that only workflow code may call.
	stepFunctions = anyOf(regexp.QuoteMeta(workflowPkg) + `\.(Step|Call|Child|Detach|Sleep|Now|Go|Each|Sweep|Race|Select|Signal\.Wait)`)
	// runsAttempts matches the functions that take the function of a step, of a sweep or of a task.
	runsAttempts = anyOf(regexp.QuoteMeta(workflowPkg)+`\.(Step|UndoStep|Sweep)`, regexp.QuoteMeta(entityPkg)+`\.Task\.(Using|Join|In)`)
	// requests matches the steps whose last argument a replay compares.
	requests     = anyOf(regexp.QuoteMeta(workflowPkg) + `\.(Call|Child|Detach)`)
	ignoresOrder = anyOf(`len`, `slices\.(Sorted|Contains|Min|Max)\w*`)
	// clockNames matches the code that calls an injected clock, such as s.clock.Now.
	clockNames = anyOf(`(?i)(.*\.)?(time|utc|get)?(now|clock)(utc|func|fn)?`)
	// fillsPointers matches the functions that assign through their arguments.
	fillsPointers = anyOf(`.*\.(\w*[sS]can\w*|Decode|Unmarshal)`)
)

func anyOf(patterns ...string) *regexp.Regexp {
	return regexp.MustCompile("^(" + strings.Join(patterns, "|") + ")$")
}

// nameOf returns a name such as "net/http.Client.Do", or "" for nil.
func nameOf(f *types.Func) string {
	if f == nil || f.Pkg() == nil {
		return ""
	}
	if receiver := f.Signature().Recv(); receiver != nil {
		return typeName(receiver.Type()) + "." + f.Name()
	}
	return f.Pkg().Path() + "." + f.Name()
}

// typeName returns the package and name of a type or of what it points to, or "" if it has none.
func typeName(t types.Type) string {
	if pointer, ok := types.Unalias(t).(*types.Pointer); ok {
		t = pointer.Elem()
	}
	if named, ok := types.Unalias(t).(*types.Named); ok && named.Obj().Pkg() != nil {
		return named.Obj().Pkg().Path() + "." + named.Obj().Name()
	}
	return ""
}

// takes reports whether t is a function with a parameter of the named type.
func takes(t types.Type, name string) bool {
	if t == nil {
		return false
	}
	f, ok := t.Underlying().(*types.Signature)
	return ok && slices.ContainsFunc(slices.Collect(f.Params().Variables()), func(v *types.Var) bool { return typeName(v.Type()) == name })
}

func takesContext(t types.Type) bool { return takes(t, "context.Context") }

// isWorkflowCode reports whether t is the type of a workflow's function, or of a branch, compensation or helper.
func isWorkflowCode(t types.Type) bool { return takes(t, workflowPkg+".Ctx") && !takesContext(t) }

// isLibrary reports whether a package is a part of Troupe, and not one of its examples or tests.
func isLibrary(p *types.Package) bool {
	rest, ours := strings.CutPrefix(p.Path()+"/", module+"/")
	return ours && !strings.HasPrefix(rest, "examples/") && !strings.HasPrefix(rest, "testdata/") && !strings.HasSuffix(rest, "_test/")
}
