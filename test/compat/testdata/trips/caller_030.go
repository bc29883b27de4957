//go:build release0.3.0

package main

import "context"

func actingAs(ctx context.Context, _ string) context.Context { return ctx }

func checkCaller(context.Context, effect) {}
