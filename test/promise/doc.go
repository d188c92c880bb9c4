// Package promise compares the defaults, exit codes and generated files of the working tree with those of the last release. It
// prints the differences, and fails for one that the changelog lacks. See README.md.
package promise
