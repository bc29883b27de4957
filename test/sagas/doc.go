// Package sagas runs generated sagas in virtual time, and checks their ledgers.
//
// Each seed has 50 sagas with undos, and runs each once for every kind of operator and deployment.
// Their requests are lost and declined, their nodes crash, and their store fails. No step with an
// undo may ever be in effect twice. At the end, it is in effect exactly if its run has succeeded.
//
//	go test -tags full ./test/sagas -v -first 100 -seeds 45
package sagas
