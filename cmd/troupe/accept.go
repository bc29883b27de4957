package main

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
)

func acceptCommand(a *app) *cobra.Command {
	return command("accept ID...", "Accept the findings for which a save or a start is refused", cobra.MinimumNArgs(1), func(ctx context.Context, ids []string) error {
		if err := a.confirm(ctx, "accept "+strings.Join(ids, ", "), "The data that such a finding names can then be lost for good."); err != nil {
			return err
		}
		for _, id := range ids {
			if err := printAnswer(ctx, a, http.MethodPut, "/findings/accepted?id="+url.QueryEscape(id), nil); err != nil {
				return err
			}
		}
		return nil
	})
}
