//go:build acceptance

package tier

// The build tag asks for servers and processes, so the helpers that its tests share must not skip.
const acceptance = true
