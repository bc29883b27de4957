//go:build full || acceptance

package remote

func EndedError() error { return errEnded }
