package wire

import (
	"runtime/debug"
	"testing"
)

func TestWhichPackagesBelongToTheProgramsModule(t *testing.T) {
	local := &debug.Module{Path: "example.com/local", Version: "v0.0.0", Replace: &debug.Module{Path: "../local", Version: "(devel)"}}
	built := &debug.BuildInfo{
		Path: "example.com/shop/cmd/shop", Main: debug.Module{Path: "example.com/shop"},
		Deps: []*debug.Module{{Path: "example.com/shop/sdk", Version: "v1.0.0"}, local},
	}
	fromFiles := &debug.BuildInfo{Path: "command-line-arguments", Deps: []*debug.Module{{Path: "example.com/shop", Version: "(devel)"}, local}}
	for _, tt := range []struct {
		build *debug.BuildInfo
		pkg   string
		want  bool
	}{
		{built, "main", true},
		{built, "example.com/shop/orders", true},
		{built, "example.com/shop_test", true},
		{built, "example.com/shopping", false},
		{built, "example.com/shop/sdk/users", false},
		{built, "example.com/local", false},
		{built, "net/url", false},
		{fromFiles, "example.com/shop/orders", true},
		{fromFiles, "example.com/local", false},
		{new(debug.BuildInfo), "main", true},
		{new(debug.BuildInfo), "example.com/shop", false},
	} {
		if got := isInProgramModule(tt.build, tt.pkg); got != tt.want {
			t.Errorf("package %s in the program %q: got %v, want %v", tt.pkg, tt.build.Path, got, tt.want)
		}
	}
}
