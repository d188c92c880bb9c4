// Package ownstack keeps the stacks of waiting goroutines small.
package ownstack

import (
	"fmt"
	"runtime/debug"
)

// Run calls work on a separate goroutine, whose large stack is released afterwards: thousands of callers then wait for the
// next change. A panic is passed to the caller; on the other goroutine it would end the process.
func Run(work func()) {
	var cause any
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if cause = recover(); cause != nil {
				cause = fmt.Sprintf("%v\n%s", cause, debug.Stack())
			}
		}()
		work()
	}()
	<-done
	if cause != nil {
		panic(cause)
	}
}
