//go:build !acceptance

package tier

const acceptance = false
