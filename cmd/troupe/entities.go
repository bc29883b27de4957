package main

import (
	"context"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/operations/adminjson"
)

func entitiesCommand(a *app) *cobra.Command {
	var prefix string
	cmd := command("entities TYPE", "List the IDs of a type's stored entities, one a line", cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		for after := ""; ; {
			var page adminjson.EntityIDs
			query := url.Values{"type": {args[0]}, "prefix": {prefix}, "after": {after}, "limit": {"1000"}}
			err := a.authorized(ctx, http.MethodGet, "/entities?"+query.Encode(), nil, &page)
			for i := 0; err == nil && i < len(page.IDs); i++ {
				err = a.result(page.IDs[i], page.IDs[i])
			}
			if err == nil && after == "" && page.Next == "" && len(page.IDs) == 0 && !slices.Contains(a.typeNames(ctx), args[0]) {
				return fail(exitFailure, "no entity of type %q is stored, and no node reports that type", args[0])
			}
			if err != nil || page.Next <= after {
				return err
			}
			after = page.Next
		}
	}, a.typeNames)
	cmd.Flags().StringVar(&prefix, "prefix", "", "only IDs that begin with this `text`")
	return cmd
}
