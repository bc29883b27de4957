//go:build full || acceptance

package testdata

func Example() {}
