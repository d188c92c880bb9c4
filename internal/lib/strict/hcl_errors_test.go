package strict

import (
	"regexp"
	"strings"
	"testing"
)

func TestFile_Mistakes(t *testing.T) {
	for text, want := range map[string]string{
		"# a = b\nkind: mesh":              "at 2:5: the file looks like YAML",
		"apiVersion: v1\nkind: Mesh":       "Kubernetes resource",
		"a = 1\nb: 2":                      `at 2:2: unexpected ':': write Key = "value"`,
		"a = 'b'":                          "double quotes",
		"a = 1\n<<<<<<< HEAD\nb = 1":       "line 2 has a merge conflict",
		"a = 1\n=======\nb = 1":            "line 2 has a merge conflict",
		"{\n>>>>>>> main\n}":               "line 2 has a merge conflict",
		"a = 50%":                          "plain number",
		"a = 1;":                           "line breaks",
		"a = jsonencode({})":               "Terraform",
		"a = var.b":                        "at 1:5: expected a string in double quotes",
		"a = 5s\nb = 1":                    "at 1:5: a value that is not a plain number",
		"a = 10.0.0.1\nb = 1":              "at 1:5: a value that is not a plain number",
		"a = /api":                         "double quotes",
		"a =\nb = 1":                       "at 1:3: a value is missing",
		`a = "b == "c""`:                   `write a quote in a string as \"`,
		`a = "\d"`:                         `as \\`,
		"a = \"b\nc = 1":                   "at 1:7: a string lacks its closing quote",
		"a {\nb {}\n":                      "at 1:3: this { is never closed",
		"a {}\n}":                          "at 2:1: this } closes nothing",
		"a = [{\nb = 1]":                   "at 2:6: this ] does not match the { at 1:6",
		"a = [{\nb = [{c = 1}\n{c = 2}]}]": "at 3:1: a comma is missing",
		"{\"a\": 1\n\"b\": 2}":             "a comma",
		`{"a" = 1}`:                        "colon",
		`{a = 1}`:                          "double quotes",
		`{"a": "\d"}`:                      `as \\`,
	} {
		if _, err := File([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("File(%q) = %v, want an error with %q", text, err, want)
		}
	}
}

// Whichever one or two characters are missing, the error has a position, and neither the library's tokens nor a value.
func TestHCL_MissingCharacters(t *testing.T) {
	const valid = "a = \"secret\"\nb = [{ c = \"secret\" }, { d = [1, 2] }]\ne \"f\" { g = true }\n"
	wanted, unwanted := regexp.MustCompile(`^at \d+:\d+: `), regexp.MustCompile(`secret|[A-Z]{5}|illegal`)
	for i := range len(valid) {
		for j := i; j < len(valid); j++ {
			text := valid[:i] + valid[min(i+1, j):j] + valid[j+1:]
			if _, err := HCL([]byte(text)); err != nil && (!wanted.MatchString(err.Error()) || unwanted.MatchString(err.Error())) {
				t.Fatalf("HCL(%q) = %v, want a position and plain words", text, err)
			}
		}
	}
}
