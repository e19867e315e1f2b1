// The two programs of Argo CD that sync and judge an Application, without its API server and UI.
package main

import (
	"os"

	controller "github.com/argoproj/argo-cd/v3/cmd/argocd-application-controller/commands"
	reposerver "github.com/argoproj/argo-cd/v3/cmd/argocd-repo-server/commands"
	"github.com/spf13/cobra"
)

func main() {
	argocd := &cobra.Command{Use: "argocd"}
	argocd.AddCommand(controller.NewCommand(), reposerver.NewCommand())
	if argocd.Execute() != nil {
		os.Exit(1)
	}
}
