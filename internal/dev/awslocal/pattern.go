package awslocal

import (
	"regexp"
	"sync"
)

// pattern is a regular expression that is compiled on its first use, since agents contain this package too and must not
// spend memory on it.
type pattern func() *regexp.Regexp

func newPattern(expr string) pattern {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}

func (p pattern) MatchString(s string) bool { return p().MatchString(s) }
