package wire

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// A timeNormalizer prepares the times in a value for RFC 3339, which both codecs write. That format
// drops the seconds of a zone offset without adjusting the clock, which would change the instant.
type timeNormalizer struct {
	rules rules
	paths syncmap.Map // reflect.Type to *timePath
}

// normalize returns v, or a copy of it if a time needs another zone.
func (n *timeNormalizer) normalize(v any) (any, error) {
	if v == nil {
		return v, nil
	}
	value := reflect.ValueOf(v)
	cached, ok := n.paths.Load(value.Type())
	if !ok {
		cached = n.pathOf(value.Type(), nil)
		n.paths.Store(value.Type(), cached)
	}
	path := cached.(*timePath)
	if path.valid(value) {
		return v, nil
	}
	value, err := path.fixed(value)
	return value.Interface(), err
}

// pathOf returns nil if the codec encodes no time in a t.
func (n *timeNormalizer) pathOf(t reflect.Type, outer []reflect.Type) *timePath {
	if t == reflect.TypeFor[time.Time]() {
		return &timePath{isTime: true}
	}
	custom := n.rules.ownFormOf(t) != nil
	if slices.Contains(outer, t) || custom && t.Kind() != reflect.Struct {
		return nil
	}
	outer = append(outer, t)
	var p timePath
	switch t.Kind() {
	case reflect.Map:
		p.key, p.elem = n.pathOf(t.Key(), outer), n.pathOf(t.Elem(), outer)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		p.elem = n.pathOf(t.Elem(), outer)
	case reflect.Struct:
		p.fields = n.fieldsOf(t, outer)
	default:
	}
	if p.key == nil && p.elem == nil && p.fields == nil {
		return nil
	}
	return &p
}

func (n *timeNormalizer) fieldsOf(t reflect.Type, outer []reflect.Type) (fields []timeField) {
	if form := n.rules.ownFormOf(t); form != nil {
		if _, promoted := promotedFrom(t, form.marshal); !promoted {
			return nil
		}
	}
	for f := range t.Fields() {
		visible := f.IsExported() || f.Anonymous && f.Type.Kind() == reflect.Struct
		if !visible || n.rules.tagText(f) == "-" {
			continue
		}
		if p := n.pathOf(f.Type, outer); p != nil {
			fields = append(fields, timeField{f.Index[0], p})
		}
	}
	return fields
}

// A timePath leads to the times in the values of one type. A nil path leads to none.
type timePath struct {
	isTime    bool
	key, elem *timePath
	fields    []timeField
}

type timeField struct {
	index int
	path  *timePath
}

// valid reports whether RFC 3339 can express every time in v.
func (p *timePath) valid(v reflect.Value) bool {
	switch {
	case p == nil:
	case p.isTime:
		t, _ := reflect.TypeAssert[time.Time](v)
		return fitsRFC3339(t)
	case v.Kind() == reflect.Pointer:
		return v.IsNil() || p.elem.valid(v.Elem())
	case v.Kind() == reflect.Struct:
		return !slices.ContainsFunc(p.fields, func(f timeField) bool { return !f.path.valid(v.Field(f.index)) })
	case v.Kind() == reflect.Map:
		for it := v.MapRange(); it.Next(); {
			if !p.key.valid(it.Key()) || !p.elem.valid(it.Value()) {
				return false
			}
		}
	default:
		for i := range v.Len() {
			if !p.elem.valid(v.Index(i)) {
				return false
			}
		}
	}
	return true
}

// fixed returns an addressable copy of v whose times are valid.
func (p *timePath) fixed(v reflect.Value) (reflect.Value, error) {
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	return out, p.fix(out)
}

// fix changes v in place. It copies the memory that v refers to, which belongs to the sender.
func (p *timePath) fix(v reflect.Value) (err error) {
	switch {
	case p.valid(v):
	case p.isTime:
		return fixZone(v.Addr().Interface().(*time.Time))
	case v.Kind() == reflect.Pointer:
		elem, err := p.elem.fixed(v.Elem())
		v.Set(elem.Addr())
		return err
	case v.Kind() == reflect.Struct:
		for i := 0; i < len(p.fields) && err == nil; i++ {
			err = p.fields[i].path.fix(v.Field(p.fields[i].index))
		}
	case v.Kind() == reflect.Map:
		return p.fixMap(v)
	default:
		if v.Kind() == reflect.Slice {
			v.Set(reflect.AppendSlice(reflect.Zero(v.Type()), v))
		}
		for i := 0; i < v.Len() && err == nil; i++ {
			err = p.elem.fix(v.Index(i))
		}
	}
	return err
}

func (p *timePath) fixMap(v reflect.Value) error {
	out := reflect.MakeMapWithSize(v.Type(), v.Len())
	for it := v.MapRange(); it.Next(); {
		key, err := p.key.fixed(it.Key())
		if err != nil {
			return err
		}
		elem, err := p.elem.fixed(it.Value())
		if err != nil {
			return err
		}
		out.SetMapIndex(key, elem)
	}
	v.Set(out)
	return nil
}

func fitsRFC3339(t time.Time) bool {
	const day = 24 * 60 * 60
	_, offset := t.Zone()
	year := t.Year()
	return offset%60 == 0 && -day < offset && offset < day && 0 <= year && year <= 9999
}

// fixZone keeps the instant and truncates the offset to minutes, or else uses UTC.
func fixZone(t *time.Time) error {
	_, offset := t.Zone()
	for _, zone := range []*time.Location{time.FixedZone("", offset/60*60), time.UTC} {
		if moved := t.In(zone); fitsRFC3339(moved) {
			*t = moved
			return nil
		}
	}
	return fmt.Errorf("time %v: the year is outside 0 to 9999", *t)
}
