package entity_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
)

type Employee struct {
	Name    string
	Manager bool
}

func (e Employee) CallerName() string { return e.Name }

func ExampleCaller() {
	const errForbidden = entity.Error("only a manager may approve")
	expenses := entity.Stored[string]("expense")
	approve := entity.Method(expenses, "approve", func(by *string, c entity.Ctx, _ entity.None) (string, error) {
		employee, ok := entity.Caller[Employee](c)
		if !ok || !employee.Manager {
			return "", errForbidden
		}
		*by = employee.Name
		return "approved by " + *by, nil
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	client, err := expenses.In(sandbox)
	if err != nil {
		panic(err)
	}

	ann, err := entity.WithCaller(context.Background(), Employee{Name: "ann", Manager: true})
	if err != nil {
		panic(err)
	}
	fmt.Println(approve(ann, client, "taxi", entity.None{}))
	_, err = approve(context.Background(), client, "taxi", entity.None{})
	fmt.Println(err)
	// Output:
	// approved by ann <nil>
	// only a manager may approve
}
