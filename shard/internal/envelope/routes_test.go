package envelope

import (
	"reflect"
	"testing"

	"github.com/troupe-go/troupe/shard/internal/protocol"
)

const routeCheckFrame = "\x01\x07\x02" + "\x04cart\x06\x01\x05" + "\x00\x01\x00\x00" + "\x04till\x00\x00\x00"

func TestFormatOfARouteCheck(t *testing.T) {
	want := RouteCheck{true, 7, 2, []Route{{"cart", 3, protocol.Epoch{Term: 1, N: 5}}, {Type: "cart", Shard: -1}, {Type: "till"}}}
	if frame := string(want.Append(nil)); frame != routeCheckFrame {
		t.Errorf("%v is encoded as %q, want %q", want, frame, routeCheckFrame)
	}
	if got, err := ParseRouteCheck([]byte(routeCheckFrame)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("ParseRouteCheck(%q) = %v, %v; want %v", routeCheckFrame, got, err, want)
	}
}

func FuzzRouteCheck(f *testing.F) {
	f.Add([]byte(routeCheckFrame))
	f.Add([]byte(routeCheckFrame[:6]))
	f.Fuzz(func(t *testing.T, frame []byte) {
		want, err := ParseRouteCheck(frame)
		if err != nil {
			return
		}
		if got, err := ParseRouteCheck(want.Append(nil)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%v is decoded as %v, %v", want, got, err)
		}
	})
}
