//go:build full || acceptance

package txn

import (
	"reflect"
	"testing"

	"github.com/troupe-go/troupe/store/driver"
)

// A field that a frame lost would be missing from a commit without any error.
func TestAWriteSurvivesItsFrame(t *testing.T) {
	var fill func(v reflect.Value)
	fill = func(v reflect.Value) {
		switch {
		case !v.CanSet():
		case v.CanInt():
			v.SetInt(7)
		case v.CanUint():
			v.SetUint(7)
		case v.Kind() == reflect.String:
			v.SetString("\xff\x00")
		case v.Kind() == reflect.Bool:
			v.SetBool(true)
		case v.Kind() == reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
			fill(v.Elem())
		case v.Kind() == reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			fill(v.Index(0))
		case v.Kind() == reflect.Map:
			value := reflect.New(v.Type().Elem()).Elem()
			fill(value)
			v.Set(reflect.MakeMap(v.Type()))
			v.SetMapIndex(reflect.ValueOf("\xff\x00"), value)
		default:
			for i := range v.NumField() {
				fill(v.Field(i))
			}
		}
	}
	var sent, received frame
	fill(reflect.ValueOf(&sent).Elem())
	sent.Reply.Write.Events = append(sent.Reply.Write.Events, make([]driver.Record, maxBytes/100)...)
	data, err := frameEncoder.Marshal(sent)
	if err == nil {
		err = frameDecoder.Unmarshal(data, &received)
	}
	if err != nil || !reflect.DeepEqual(sent, received) {
		t.Errorf("the frame has changed: %v", err)
	}
}
