package k8s_test

import (
	"context"
	"fmt"
	"net"
	"os"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/k8s"
)

func Example() {
	api, err := k8s.New(k8s.Config{})
	if err != nil {
		panic(err)
	}
	node, err := troupe.Start(context.Background(), troupe.Config{
		Listen:     net.JoinHostPort(os.Getenv("POD_IP"), "25520"),
		SecretFile: "/etc/shop/secret",
		Contacts:   api.Pods("app=shop", 25520),
		Leases:     api.Leases(),
	})
	if err != nil {
		panic(err)
	}
	<-node.Done()
}

func ExampleClient_Pods() {
	config, stop := stubServer(twoPods) // in a pod, use k8s.Config{}
	defer stop()
	api, err := k8s.New(config)
	if err != nil {
		panic(err)
	}
	fmt.Println(api.Pods("app=shop", 25520).Find(context.Background()))
	// Output: [192.0.2.1:25520 192.0.2.2:25520] <nil>
}

func ExampleClient_Version() {
	config, stop := stubServer(podsOfRevision7) // in a pod, use k8s.Config{}
	defer stop()
	api, err := k8s.New(config)
	if err != nil {
		panic(err)
	}
	fmt.Println(api.Version(context.Background(), "shop-5d59d67564-x7k2p"))
	_, err = api.Version(context.Background(), "alone")
	fmt.Println(err)
	// Output:
	// 7.0.0+k8s.5d59d67564 <nil>
	// k8s: pod "alone" belongs to no Deployment, so it has no revision: give it a version such as 1.2.3
}
