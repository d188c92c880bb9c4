// Package notice is empty. go test ./... prints the path of each package, and nothing else of what passes: this is how it says what it
// leaves out.
package notice
