package workflow_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestJoinRefusesAnInputFieldThatOnlyAJSONTagLeavesOut(t *testing.T) {
	type signUp struct {
		Hash string `json:"-"`
	}
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	_, err := workflow.New("sign-up", func(workflow.Ctx, signUp) (int, error) { return 0, nil }).In(sandbox)
	if !strings.Contains(fmt.Sprint(err), "signUp.Hash") {
		t.Errorf("got %v, want an error that names signUp.Hash", err)
	}
}
