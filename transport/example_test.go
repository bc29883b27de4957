package transport_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"

	"github.com/troupe-go/troupe/transport"
)

func ExampleReadSecrets() {
	file := filepath.Join(os.TempDir(), rand.Text())
	defer os.Remove(file)
	list := `{"secrets": ["the old secret, 16 bytes or more", "the new secret, 16 bytes or more"]}`
	if err := os.WriteFile(file, []byte(list), 0o600); err != nil {
		panic(err)
	}
	// A node with troupe.Config{SecretFile: file} links with nodes that have either secret.
	fmt.Println(transport.ReadSecrets(file))
	// Output: [[secret] [secret]] <nil>
}

func ExampleSecret() {
	// Use the same secret as troupe.Config.Secret on every node. It never appears in logs.
	fmt.Println(transport.Secret("at least sixteen random bytes"))
	// Output: [secret]
}
