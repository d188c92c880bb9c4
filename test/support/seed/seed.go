// Package seed, imported for its effect, gives tests with pgregory.net/rapid the same input in each run. The tier release has another one
// each time; rapid prints the seed of a failure.
package seed

import (
	"flag"

	_ "pgregory.net/rapid" // defines the flag

	"github.com/lictor/lictor/test/support/tier"
)

func init() {
	if tier.Release.Enabled() {
		return
	}
	if err := flag.Set("rapid.seed", "1"); err != nil {
		panic(err)
	}
}
