package main

import (
	"fmt"
	"strings"
)

// maxRetried keeps the list short.
const maxRetried = 5

// retryList has the tests that may be retried, each with its reason.
type retryList map[testID]string

// parseRetryList reads lines of the form "PACKAGE TEST: reason". Comments begin with #.
func parseRetryList(text string) (retryList, error) {
	list := retryList{}
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		test, reason, _ := strings.Cut(line, ": ")
		names := strings.Fields(test)
		if len(names) != 2 || reason == "" {
			return nil, fmt.Errorf("%q is not of the form \"PACKAGE TEST: reason\"", line)
		}
		list[testID{names[0], names[1]}] = reason
	}
	if len(list) > maxRetried {
		return nil, fmt.Errorf("more than %d tests are listed: fix the cause of one", maxRetried)
	}
	return list, nil
}
