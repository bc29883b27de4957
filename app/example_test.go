package app_test

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/troupe-go/troupe/app"
)

func ExampleMain() {
	var greeting string
	app.Main(app.Service{
		Name:  "hello",
		Flags: func(f *flag.FlagSet) { f.StringVar(&greeting, "greeting", "Hello", "what to answer") },
		Configure: func(c *app.Config) error {
			c.Node.Roles = []string{"frontend"}
			return nil
		},
		Start: func(_ context.Context, n *app.Node) (http.Handler, error) {
			// Join entity types here, with n.Node and n.Sharding.
			return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				fmt.Fprintln(w, greeting, "from", n.Name())
			}), nil
		},
	})
}

// Load and Run are the two halves of Main. A test can call them directly.
func Example() {
	args := []string{"-store=none", "-http=127.0.0.1:0", "-manage=127.0.0.1:0", "-listen=127.0.0.1:0"}
	config, err := app.Service{}.Load(args, []string{"TROUPE_CLUSTER=shop", "TROUPE_LOG=error"})
	if err != nil {
		panic(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	err = app.Run(ctx, config, func(_ context.Context, n *app.Node) (http.Handler, error) {
		go func() {
			defer stop()
			if response, err := http.Get(n.URL); err == nil {
				defer response.Body.Close()
				_, _ = io.Copy(os.Stdout, response.Body)
			}
		}()
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "Hello from", n.Name()) }), nil
	})
	fmt.Println(err)
	// Output:
	// Hello from shop
	// <nil>
}

func ExampleService_Load() {
	_, err := app.Service{}.Load([]string{"-store=none", "-log-format=jsn"}, []string{"TROUPE_SEDS=10.0.0.1:25520"})
	fmt.Println(err)
	// Output:
	// TROUPE_SEDS is not a setting: did you mean TROUPE_SEEDS? (-help lists the settings)
	// -log-format: "jsn" is unknown: did you mean json? (use text or json)
}

// On a platform that routes one port, and kills a process 10 s after SIGTERM.
func Example_hostingPlatform() {
	args := []string{"-store=none", "-http=127.0.0.1:0", "-manage=127.0.0.1:0", "-listen=127.0.0.1:0", "-log=error"}
	config, err := app.Service{}.Load(args, []string{"TROUPE_MANAGE_PATH=/_troupe", "TROUPE_GRACE_PERIOD=10s"})
	if err != nil {
		panic(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	err = app.Run(ctx, config, func(_ context.Context, n *app.Node) (http.Handler, error) {
		go func() {
			defer stop()
			for _, path := range []string{"/_troupe/alive", "/_troupe/cluster/members"} {
				if response, err := http.Get(n.URL + path); err == nil {
					response.Body.Close()
					fmt.Println(path, response.Status)
				}
			}
		}()
		return nil, nil
	})
	fmt.Println(err)
	// Output:
	// /_troupe/alive 200 OK
	// /_troupe/cluster/members 401 Unauthorized
	// <nil>
}
