package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"time"

	"github.com/troupe-go/troupe/client"
)

const defaultURL = "http://127.0.0.1:8080"

// command runs one of the command-line client's commands.
func command(ctx context.Context, args []string, env func(string) string, in io.Reader, out io.Writer) error {
	operands, known := map[string]int{"token": 2, "ask": 2, "stop": 1, "delete": 1, "plan": 2}[args[0]]
	if !known || len(args) != 1+operands {
		return fmt.Errorf("unknown command, or wrong number of arguments\n%s", usage)
	}
	if args[0] == "token" {
		return printToken(out, signingKey(env("AGENT_KEY")), User{args[1], args[2]})
	}
	user, ok := parseToken(env("AGENT_TOKEN"))
	if !ok {
		return errors.New(`set AGENT_TOKEN to the output of "agent token TENANT USER"`)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Hour)
	defer cancel()
	c := client.New(cmp.Or(env("AGENT_URL"), defaultURL), client.Bearer(env("AGENT_TOKEN")),
		client.OnRetry(func(err error) { log.Print("retrying: ", printable(err.Error())) }))
	var err error
	switch {
	case args[0] == "delete":
		_, err = client.Run[struct{}](ctx, c, client.Path("tenants", args[1], "delete"), struct{}{})
	case args[0] == "plan":
		_, err = client.Post[struct{}](ctx, c, client.Path("tenants", args[1], "plans", args[2]), struct{}{})
	case !chatPattern.MatchString(args[1]):
		err = errChatNumber
	case args[0] == "stop":
		_, err = client.Post[struct{}](ctx, c, chatPath(user, args[1])+"/stop", struct{}{})
	default:
		err = terminal{c, chatPath(user, args[1]), bufio.NewScanner(in), out}.ask(ctx, args[2])
	}
	return err
}

func chatPath(u User, chat string) string {
	return client.Path("tenants", u.Tenant, "users", u.Name, "chats", chat)
}

func printToken(out io.Writer, key signingKey, u User) error {
	if err := key.check(); err != nil {
		return err
	}
	token := key.token(u)
	if !tokenPattern.MatchString(token) {
		return errors.New("a name has 1 to 40 of a-z, 0-9 and -")
	}
	_, err := fmt.Fprintln(out, token)
	return err
}
