//go:build tools

// Package nfpm pins the program that writes the .deb and the .rpm.
package nfpm

import _ "github.com/goreleaser/nfpm/v2/cmd/nfpm"
