package main

import (
	"net/http"

	"github.com/troupe-go/troupe/gateway"
)

type User struct {
	Name  string
	Staff bool
}

func (u User) CallerName() string { return u.Name }

// accounts stands for your own check of credentials.
var accounts = map[string]User{"ann:demo": {Name: "ann"}, "sam:demo": {Name: "sam", Staff: true}}

func authenticate(r *http.Request, _ gateway.Call) (User, error) {
	name, password, _ := r.BasicAuth()
	user, known := accounts[name+":"+password]
	switch {
	case !known:
		return User{}, gateway.ErrUnauthenticated
	case user.Staff, user.Name == r.PathValue("user"):
		return user, nil
	}
	return User{}, gateway.ErrForbidden
}

func newAPI() *gateway.API {
	api := gateway.Authenticated(authenticate)
	gateway.Post(api, "/staff/wallets/{id}/deposit", Wallets, Deposit)
	gateway.Get(api, "/users/{user}/wallet", Wallets, Balance, gateway.Reauthorize())
	return api
}
