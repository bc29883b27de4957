package main

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

// A User is the caller that a token names.
type User struct{ Tenant, Name string }

// CallerName implements [entity.Identity].
func (u User) CallerName() string { return entity.JoinID(u.Tenant, u.Name) }

const (
	admin       = "admin"       // the user who may delete a tenant
	tokenCookie = "agent-token" // for the page, because an EventSource cannot set a header
)

const errChatNumber = entity.Error("a chat is a number from 1 to 999")

var (
	tokenPattern = regexp.MustCompile(`^([a-z0-9-]{1,40})\.([a-z0-9-]{1,40})\.[0-9a-f]{64}$`)
	chatPattern  = regexp.MustCompile(`^[1-9][0-9]{0,2}$`) // not a title, because IDs outlive a deletion
)

// parseToken reads TENANT.USER.SIGNATURE without checking the signature.
func parseToken(token string) (User, bool) {
	parts := tokenPattern.FindStringSubmatch(token)
	if parts == nil {
		return User{}, false
	}
	return User{parts[1], parts[2]}, true
}

// A signingKey issues and checks tokens.
type signingKey string

func (k signingKey) check() error {
	if len(k) < 16 {
		return errors.New("set AGENT_KEY to a secret of at least 16 bytes, the same for all nodes")
	}
	return nil
}

func (k signingKey) token(u User) string {
	mac := hmac.New(sha256.New, []byte(k))
	mac.Write([]byte(u.CallerName()))
	return fmt.Sprintf("%s.%s.%x", u.Tenant, u.Name, mac.Sum(nil))
}

// authenticate admits users to their own chats, and a tenant's admin to its other routes.
func (k signingKey) authenticate(r *http.Request, _ gateway.Call) (User, error) {
	token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	if cookie, err := r.Cookie(tokenCookie); err == nil && token == "" {
		token = cookie.Value
	}
	user, ok := parseToken(token)
	owner := User{r.PathValue("tenant"), cmp.Or(r.PathValue("user"), admin)}
	switch chat := r.PathValue("chat"); {
	case !ok || !hmac.Equal([]byte(token), []byte(k.token(user))):
		return User{}, gateway.ErrUnauthenticated
	case user != owner:
		return User{}, entity.Error("this needs the token of another user")
	case chat != "" && !chatPattern.MatchString(chat):
		return User{}, errChatNumber
	}
	return user, nil
}
