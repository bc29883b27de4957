//go:build other && unix

package sample

func TestTag(t *testing.T) {}
