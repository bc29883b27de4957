package precheck

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/wire"
)

const (
	maxIDs    = 5
	maxCauses = 20  // of one part; further ones are counted together
	maxKept   = 200 // fields of one part
)

// A Report is the result of a check. Pipelines read its JSON form.
type Report struct {
	Build    string     `json:"build"` // the ID of the checked build
	Findings []*Finding `json:"findings"`
	Accepted []*Finding `json:"accepted,omitempty"`
	Parts    []*Part    `json:"coverage"`
	Skipped  []string   `json:"skipped,omitempty"`       // types
	Foreign  []string   `json:"otherServices,omitempty"` // the types that only other services or modes host
	Compared []Compared `json:"compared"`                // empty without a record
}

// A Finding is a group of runs, entities or messages with one cause, or a harmful change of a declaration.
type Finding struct {
	ID    string `json:"id"` // the same in every check that finds this cause
	Kind  string `json:"kind"`
	Type  string `json:"type"`
	Cause string `json:"cause"` // as found for the first ID
	group
	Remedy string `json:"remedy"`

	key         structure.Key // the stored field that the build lacks, if that is the cause
	isExplained bool          // Cause names a change of the declarations
	needsCode   bool          // see builds.Refusal.NeedsCode
	isAccepted  bool          // by the key's ledger
}

// A group counts items, and has the first IDs.
type group struct {
	Count int      `json:"count"`
	IDs   []string `json:"ids"`
}

func (g *group) add(id string) {
	g.Count++
	if len(g.IDs) < maxIDs && !slices.Contains(g.IDs, id) {
		g.IDs = append(g.IDs, id)
	}
}

// Compared is a recorded build with which the declarations were compared.
type Compared struct {
	Build      string    `json:"build"`
	Started    time.Time `json:"started"`
	Running    bool      `json:"running"`
	IsRollback bool      `json:"isRollback"` // the checked build was recorded before it
	// CanRollBack means that this build could take over again after the deployment. Otherwise Obstacles says why not.
	CanRollBack bool     `json:"canRollBack"`
	Obstacles   []string `json:"obstacles,omitempty"`
}

// A Part says how much of one kind of data was looked at.
type Part struct {
	Kind        string `json:"kind"`
	Type        string `json:"type,omitempty"`
	Checked     int    `json:"checked"`
	Stored      int    `json:"stored"`
	More        bool   `json:"more,omitempty"`        // the listing was cut short, so more may be stored
	NotCompared int    `json:"notCompared,omitempty"` // see engine.ErrNotCompared
	Stalled     int    `json:"stalled,omitempty"`
	Resumable   int    `json:"resumable,omitempty"` // stalled runs that a retry would resume
	// Kept has the items with data in each field that only a wire.Unknown holds.
	Kept map[string]*keptField `json:"kept,omitempty"`

	remedy string // unless remedies has one
	causes map[string]*Finding
}

type keptField struct {
	group
	isJudged bool // the records have shown whether it is harmful
}

// An outcome is the result for one run, entity or message.
type outcome struct {
	problem error    // nil if the item fits
	kept    []string // see Part.Kept
	resumes bool     // see Part.Resumable
}

const (
	keepKey    = "declare the field under its stored key"
	runsRemedy = keepKey + " until these runs have ended"
)

var remedies = map[error]string{
	engine.ErrLosesField:   keepKey + ", or name it in entity.Removed",
	engine.ErrIgnoresField: keepKey + ", or name it in entity.Removed",
	engine.ErrStale:        "give the state a new entity.StateName, so that it is rebuilt from its events; with KeepEvents, add an entity.Upcast that sets the field",
	runlog.ErrIgnoresField: runsRemedy,
	errNotJoined:           "join the type until this work has ended; if another service hosts it, name it in -check-skip",
	errOverdue:             "look for code that blocks outside a step, in Apply or in the codec, and check that the database answers",
}

// argumentRemedy is for a stored message whose method is declared.
const argumentRemedy = "keep the method's argument until this work has ended, and declare a new method for the new argument"

func (r *Report) begin(kind, typ, remedy string) *Part {
	p := &Part{Kind: kind, Type: typ, Kept: map[string]*keptField{}, remedy: remedy, causes: map[string]*Finding{}}
	r.Parts = append(r.Parts, p)
	return p
}

// add takes the result for one item.
func (r *Report) add(p *Part, typ, id string, o outcome) {
	p.Checked++
	if o.resumes {
		p.Resumable++
	}
	for _, field := range o.kept {
		if p.Kept[field] == nil && len(p.Kept) < maxKept {
			p.Kept[field] = new(keptField)
		}
		if kept := p.Kept[field]; kept != nil {
			kept.add(id)
		}
	}
	if errors.Is(o.problem, engine.ErrNotCompared) {
		p.NotCompared++
		return
	} else if o.problem == nil {
		return
	}
	if lost, isLoss := errors.AsType[*engine.FieldsError](o.problem); isLoss {
		for _, k := range lost.Keys {
			r.addLoss(p, id, Finding{Type: typ, Cause: lost.For(k).Error(), Remedy: remedyFor(lost, p), key: k})
		}
		return
	}
	if lost, isLoss := errors.AsType[*builds.LossError](o.problem); isLoss {
		cause := fmt.Sprintf("the stored argument of %q has data in the field %s, which this build lacks", lost.Key.Name, lost.Key.Field())
		r.addLoss(p, id, Finding{Type: typ, Cause: cause, Remedy: lost.Advice, key: lost.Key})
		return
	}
	cause := fmt.Sprintf("%.600v", o.problem)
	key := typ + " " + identityOf(cause)
	if p.Kind == kindEndedRuns && r.hasOpenRuns(key) { // the ended ones only stand in for those
		return
	}
	if p.causes[key] == nil && len(p.causes) >= maxCauses {
		key, cause = typ, "further causes, such as: "+cause
	}
	if p.causes[key] == nil {
		p.causes[key] = r.find(key, Finding{Kind: p.Kind, Type: typ, Cause: cause, Remedy: remedyFor(o.problem, p)})
	}
	p.causes[key].add(id)
}

func (r *Report) hasOpenRuns(key string) bool {
	return slices.ContainsFunc(r.Parts, func(p *Part) bool { return p.Kind == kindOpenRuns && p.causes[key] != nil })
}

// addLoss counts an item for the finding of a field, which has the ID with which a node would refuse its start, a save or a call.
func (r *Report) addLoss(p *Part, id string, loss Finding) {
	loss.ID, loss.Kind = builds.KeyID(loss.Type, loss.key), p.Kind
	if p.causes[loss.ID] == nil && len(p.causes) < maxKept {
		p.causes[loss.ID] = r.find("", loss)
	}
	if f := p.causes[loss.ID]; f != nil {
		f.add(id)
	}
}

// find adds a finding, unless the report has it. If it has no ID, key identifies its cause, and has nothing that varies
// with the data.
func (r *Report) find(key string, f Finding) *Finding {
	f.ID, f.IDs = cmp.Or(f.ID, builds.FindingID(f.Kind+" "+key)), append([]string{}, f.IDs...)
	if i := slices.IndexFunc(r.Findings, func(known *Finding) bool { return known.ID == f.ID }); i >= 0 {
		return r.Findings[i]
	}
	r.Findings = append(r.Findings, &f)
	return &f
}

// explain adds a harmful change of the declarations. If the data has already shown its effect, both become one finding.
func (r *Report) explain(change Finding) {
	change.isExplained = true
	f := r.find(change.Type+" "+change.Cause, change)
	f.needsCode = f.needsCode || change.needsCode
	f.isAccepted = change.isAccepted
	if !f.isExplained {
		f.Cause, f.Remedy, f.isExplained = change.Cause+"; "+f.Cause, change.Remedy, true
	}
}

// accept moves some findings to Accepted.
func (r *Report) accept(isAccepted func(*Finding) bool) {
	r.Accepted = slices.DeleteFunc(slices.Clone(r.Findings), func(f *Finding) bool { return !isAccepted(f) })
	r.Findings = slices.DeleteFunc(r.Findings, isAccepted)
}

func remedyFor(problem error, p *Part) string {
	for kind, remedy := range remedies {
		if errors.Is(problem, kind) {
			return remedy
		}
	}
	if p.Kind == kindMessages && (errors.Is(problem, wire.ErrUndecodable) || errors.Is(problem, wire.ErrUnknownFields)) {
		return argumentRemedy
	}
	return p.remedy
}

// String returns the report for a terminal.
func (r *Report) String() string {
	var b strings.Builder
	for _, f := range r.Findings {
		affected := "its " + f.Kind
		if f.Count > 0 {
			affected = fmt.Sprintf("%d of its %s, such as %.80q", f.Count, f.Kind, f.IDs)
		}
		fmt.Fprintf(&b, "%s: %s\n  Cause:  %s\n  Remedy: %s\n  ID:     %s\n\n", printable.Line(f.Type), affected, printable.Line(f.Cause), printable.Line(f.Remedy), f.ID)
	}
	for _, p := range r.Parts {
		p.print(&b)
	}
	if len(r.Skipped) > 0 {
		fmt.Fprintf(&b, "Skipped %q.\n", r.Skipped)
	}
	if len(r.Foreign) > 0 {
		fmt.Fprintf(&b, "Left out %.130q, which other services or modes host.\n", r.Foreign)
	}
	for _, c := range r.Compared {
		c.print(&b)
	}
	if len(r.Compared) == 0 {
		b.WriteString("No build of this service is recorded, so the check cannot see renamed fields and types, or judge a rollback.\n")
	}
	for _, f := range r.Accepted {
		fmt.Fprintf(&b, "Accepted %s of %s: %s\n", f.ID, printable.Line(f.Type), printable.Line(f.Cause))
	}
	if len(r.Findings) > 0 {
		b.WriteString("To accept a finding that does no harm, pass its ID to -check-accept.\n")
	}
	return b.String() + fmt.Sprintf("Findings: %d", len(r.Findings))
}

func (p *Part) print(b *strings.Builder) {
	fmt.Fprintf(b, "Checked %d of %d %s", p.Checked, p.Stored, strings.TrimSuffix(p.Kind+" of "+p.Type, " of "))
	if p.More {
		b.WriteString("; further ones were not counted")
	}
	if p.NotCompared > 0 {
		fmt.Fprintf(b, "; %d snapshots could not be compared with a replay", p.NotCompared)
	}
	if p.Stalled > 0 {
		fmt.Fprintf(b, "; this build would resume %d of the %d stalled ones when you retry them", p.Resumable, p.Stalled)
	}
	b.WriteString(".\n")
	for _, field := range sorting.Keys(p.Kept) {
		if kept := p.Kept[field]; !kept.isJudged {
			fmt.Fprintf(b, "  %d have data in %.80q, which this build keeps but cannot read. If you have renamed that field, give it its old key.\n", kept.Count, field)
		}
	}
}

func (c Compared) print(b *strings.Builder) {
	state := "ran last"
	if c.Running {
		state = "runs now"
	}
	fmt.Fprintf(b, "Compared with build %s, which %s (started %s).\n", printable.Line(c.Build), state, c.Started.Format(time.RFC3339))
	if c.IsRollback {
		b.WriteString("This deployment is a rollback.\n")
	}
	if c.CanRollBack {
		b.WriteString("The deployment could be rolled back.\n")
		return
	}
	b.WriteString("The deployment could not be rolled back safely:\n")
	for _, obstacle := range c.Obstacles {
		fmt.Fprintf(b, "  %s\n", printable.Line(obstacle))
	}
}
