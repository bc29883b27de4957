package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/seal"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
)

// A definition is a [Workflow] of any types. Its input and result are pointers.
type definition struct {
	settings
	name            string
	f               func(c Ctx, input any) (result any, err error)
	input, result   erased.Type
	sealer          *seal.Sealer
	inputs, results *erased.Codec
	err             error
	runs            runType
	recurrence      *recurrence  // nil without Schedule
	policy          work.Policy  // of a step without options
	steps           atomic.Value // a map[reflect.Type]*erased.Codec, by the type of the result; replaced to add one
}

// runType hides a *kind, whose operations an application's packages would otherwise compile.
type runType interface {
	join(n *troupe.Node, sharding []entity.Sharding) (*Manager, error)
	in(s *entity.Sandbox) (*Manager, error)
	on(c entity.Ctx) *Manager
	from(ctx context.Context) *Manager
	ids(prefix string) func(ctx context.Context, after string) iter.Seq2[string, error]
	encodeStart(r startRequest) (entity.Encoded, error)
}

func define(name string, input, result erased.Type, f func(Ctx, any) (any, error), options []Option) *definition {
	d := &definition{name: name, f: f, input: input, result: result}
	for _, o := range options {
		o(&d.settings)
	}
	d.parallel, d.retention = cmp.Or(d.parallel, 1000), cmp.Or(d.retention, 7*24*time.Hour)
	d.sealer = seal.New(d.codec)
	var inputErr, resultErr, scheduleErr error
	d.inputs, inputErr = input.NewCodec(name+"/input", d.codec)
	d.results, resultErr = result.NewCodec(name+"/result", d.codec)
	d.recurrence, scheduleErr = newRecurrence(d.settings, input.Type)
	d.err = errors.Join(inputErr, resultErr, scheduleErr)
	policy, err := entity.PolicyOf(d.stepOptions(nil))
	d.policy = policy
	if err != nil {
		d.err = errors.Join(d.err, fmt.Errorf("StepDefaults: %w", err))
	}
	if f == nil && !d.retired || name == "" || d.parallel < 0 || min(d.retention, d.deadline, d.catchUp) < 0 {
		d.err = errors.New("it needs a name and a function, and no option may be negative")
	}
	d.runs = newKind(d)
	return d
}

// joiner makes a Workflow an entity.Joinable.
type joiner = extension.Joiner

//go:noinline
func joinerOf(d *definition) joiner { return extension.NewClientJoiner(d.runs.join, d.runs.in) }

// run calls the workflow's function with an encoded input, and encodes its result.
func (d *definition) run(c Ctx, data []byte) ([]byte, error) {
	input := d.input.New()
	if err := c.read("the input", d.inputs, data, input); err != nil {
		c.stall(fmt.Errorf("decode the input: %w", err))
	}
	result, err := d.f(c, input)
	if err != nil {
		return nil, err
	}
	data, err = c.convert(func() ([]byte, error) { return encode(d.results, "result", result) })
	if err != nil {
		return nil, c.stallUnlessCancelled(err)
	}
	return data, nil
}

func (d *definition) declaration() (structure.Declaration, error) {
	declared := structure.Declaration{Name: TypePrefix + d.name, Storage: structure.Stored}
	if d.err == nil {
		declared.Methods = map[string]structure.Method{d.name: {Argument: d.inputs.Fields(), Result: d.results.Fields()}}
	}
	return declared, d.err
}

// stepCodec returns the codec for the results of a [Step].
func (d *definition) stepCodec(result erased.Type) (*erased.Codec, error) {
	known, _ := d.steps.Load().(map[reflect.Type]*erased.Codec)
	if c := known[result.Type]; c != nil {
		return c, nil
	}
	c, err := result.NewCodec("step", d.codec)
	if err != nil {
		return nil, err
	}
	more := map[reflect.Type]*erased.Codec{result.Type: c}
	maps.Copy(more, known)
	d.steps.Store(more) // a codec that a concurrent call has added is made again
	return c, nil
}

func (d *definition) stepPolicy(options []entity.Option) (work.Policy, error) {
	if len(options) == 0 {
		return d.policy, nil
	}
	return entity.PolicyOf(d.stepOptions(options))
}

func (d *definition) encodeInput(input any) ([]byte, error) {
	if d.err != nil {
		return nil, d.err
	}
	data, err := encode(d.inputs, "input", input)
	return d.inputs.Fields().Compact(data), err // so that a version with more fields sends the same bytes
}

func encode(c *erased.Codec, what string, from any) ([]byte, error) {
	data, err := c.Append(nil, from)
	return data, cmp.Or(err, checkSize(what, data))
}

func checkSize(what string, data []byte) error {
	if len(data) > entity.MaxTaskData {
		return fmt.Errorf("%w: %s of %d bytes, limit %d", persist.ErrTooLarge, what, len(data), entity.MaxTaskData)
	}
	return nil
}
