package main

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/command"
)

func TestHelp_Sections(t *testing.T) {
	var out bytes.Buffer
	command.Run(t.Context(), &command.Env{Out: &out, Err: &out}, root(), []string{"-h"})
	for _, c := range root().Sub {
		if c.Section == "" || strings.Count(out.String(), "\n"+c.Section+":\n") != 1 {
			t.Errorf("lictor -h has the section %q of %s not exactly once:\n%s", c.Section, c.Name, &out)
		}
	}
	_, last, _ := strings.Cut(out.String(), "\nRun by tasks and the demo:\n")
	got := regexp.MustCompile(`(?m)^ *\S+`).FindAllString(last, -1)
	want := []string{"  consul-ecs", "  ecs-control-plane", "  demo-service", "  demo-proxy"}
	if !slices.Equal(got, want) {
		t.Errorf("lictor -h ends with %q, want %q", got, want)
	}
}
