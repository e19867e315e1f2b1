//go:build tools

// Package workflows pins the linter of GitHub's workflows.
package workflows

import _ "github.com/rhysd/actionlint/cmd/actionlint"
