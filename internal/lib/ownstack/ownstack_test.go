package ownstack

import (
	"strings"
	"testing"
)

func TestRun_Panic(t *testing.T) {
	defer func() {
		if cause, _ := recover().(string); !strings.HasPrefix(cause, "odd\n") {
			t.Errorf("the caller receives %q", cause)
		}
	}()
	Run(func() { panic("odd") })
}
