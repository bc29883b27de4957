// Package sagas runs generated sagas in virtual time, and checks their ledgers.
//
// Each seed has 50 sagas that mix Undo, OnFailure, Finally and WithoutCancel, and runs each once for every
// kind of operator and deployment. Their requests are lost and declined, their nodes crash, and their
// store fails. No step with a compensation may ever be in effect twice. At the end, it is in effect exactly
// if its run has succeeded. The only exception is a repeat or a skip for which an operator has vouched.
// Every run must end, if necessary by following the advice in the error of its stall.
//
//	go test -tags full ./test/sagas -v -first 100 -seeds 45
package sagas
