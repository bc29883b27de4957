package remote

func EndedError() error { return errEnded }
