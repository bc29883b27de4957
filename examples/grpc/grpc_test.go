package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/examples/grpc/walletpb"
)

// serve runs the service, and returns a client that speaks gRPC and a function that begins the shutdown.
func serve(t *testing.T) (walletpb.WalletServiceClient, context.CancelFunc) {
	const free = "127.0.0.1:0"
	c, err := service.Load([]string{"-store", "sqlite:" + t.TempDir() + "/wallet.db", "-http", free, "-manage", free, "-listen", free}, nil)
	check(t, err)
	c.Node.Log = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	ctx, stop := context.WithCancel(t.Context())
	url, ended := make(chan string, 1), make(chan error, 1)
	go func() {
		defer close(url)
		ended <- app.Run(ctx, c, func(ctx context.Context, n *app.Node) (http.Handler, error) {
			url <- n.URL
			return start(ctx, n)
		})
	}()
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		stop()
		check(t, <-ended)
	})
	return walletpb.NewWalletServiceClient(&http.Client{Transport: transport}, <-url, connect.WithGRPC()), stop
}

func as(t *testing.T, user, key string) context.Context {
	ctx, call := connect.NewClientContext(t.Context())
	call.RequestHeader().Set("Authorization", "Bearer "+user+"-token")
	call.RequestHeader().Set(keyHeader, key)
	return ctx
}

func TestKeysCallersAndRejections(t *testing.T) {
	t.Parallel()
	client, _ := serve(t)
	for _, c := range []struct {
		user, key string
		cents     int32
		want      int64
		failure   string
	}{
		{"ann", "a", 250, 250, ""},
		{"ann", "a", 250, 250, ""}, // a retry
		{"bob", "a", 7, 7, ""},
		{"ann", "a", 1, 0, "failed_precondition"}, // the key belongs to another call
		{"ann", "b", -900, 0, "failed_precondition: insufficient funds"},
		{"ann", "", 1, 0, "invalid_argument"},
		{"eve", "c", 1, 0, "unauthenticated"},
		{"ann", "c", -50, 200, ""},
	} {
		got, err := client.Pay(as(t, c.user, c.key), &walletpb.Payment{Cents: c.cents})
		if got.GetCents() != c.want || (err != nil) != (c.failure != "") || err != nil && !strings.HasPrefix(err.Error(), c.failure) {
			t.Errorf("%+v: got %d, %v", c, got.GetCents(), err)
		}
	}
}

func TestAnUncertainOutcomeDiffersFromARefusal(t *testing.T) {
	_, refused := Pay(t.Context(), Wallets, "ann", Payment{1}) // this context carries no node
	for err, want := range map[error]connect.Code{refused: connect.CodeUnavailable, context.DeadlineExceeded: connect.CodeUnknown} {
		if got := (interceptor{slog.New(slog.DiscardHandler)}).statusOf(t.Context(), err); connect.CodeOf(got) != want || errors.Is(got, err) {
			t.Errorf("%v becomes %v; want the code %v without the cause", err, got, want)
		}
	}
}

func TestStreamsOutlastTheReadTimeoutAndEndAtShutdown(t *testing.T) {
	t.Parallel()
	client, stop := serve(t)
	watch, err := client.Watch(as(t, "ann", ""), &walletpb.WatchRequest{})
	check(t, err)
	defer watch.Close()

	for _, pause := range []time.Duration{11 * time.Second, 0} { // the second stream is a retry
		stream, err := client.Import(as(t, "ann", "batch"))
		check(t, err)
		check(t, stream.Send(&walletpb.Payment{Cents: 5}))
		time.Sleep(pause)
		check(t, stream.Send(&walletpb.Payment{Cents: 5}))
		if got, err := stream.CloseAndReceive(); got.GetCents() != 10 || err != nil {
			t.Fatalf("a stream with a pause of %v: %d, %v; want 10", pause, got.GetCents(), err)
		}
	}

	for watch.Receive() && watch.Msg().GetCents() != 10 {
	}
	check(t, watch.Err())
	stop()
	if watch.Receive() || !strings.Contains(watch.Err().Error(), "unavailable: the node is shutting down") {
		t.Errorf("the watch ends with %v; want the code unavailable", watch.Err())
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
