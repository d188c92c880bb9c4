//go:build ci || release

package httpserver_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// subjectTests are the test cases of a subject for the common route tests, from testdata/routes.json in its package.
type subjectTests struct {
	// Objects are made in the default namespace. Their IDs take the place of {name} in paths, and of <name> elsewhere.
	Objects []struct{ Name, Method, Path, Body string }
	// Rows have an expectation and a permissionCase for each route.
	Rows []struct {
		Route, Query, Body string
		Rules, Lacks       string
		Answers            []string
		Needs, Otherwise   string
	}
}

var readSubjectTests = sync.OnceValues(func() ([]subjectTests, error) {
	var all []subjectTests
	files, err := filepath.Glob("../v1/*/testdata/routes.json")
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		var one subjectTests
		if err := json.Unmarshal(text, &one); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		all = append(all, one)
	}
	return all, nil
})

func loadSubjectTests(t testing.TB) []subjectTests {
	t.Helper()
	all, err := readSubjectTests()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func subjectExpectations(t testing.TB) (all []expectation) {
	for _, subject := range loadSubjectTests(t) {
		for _, r := range subject.Rows {
			all = append(all, expectation{row: r.Route, query: r.Query, body: r.Body, rules: r.Rules, lacks: r.Lacks, answers: r.Answers})
		}
	}
	return all
}

func subjectPermissions(t testing.TB) (all []permissionCase) {
	for _, subject := range loadSubjectTests(t) {
		for _, r := range subject.Rows {
			asked := r.Body
			if r.Query != "" {
				asked = strings.TrimSpace("?" + r.Query + " " + r.Body)
			}
			all = append(all, permissionCase{r.Route, asked, r.Needs, r.Otherwise})
		}
	}
	return all
}

// createSubjectObjects creates the objects of all subjects, and returns their IDs with the placeholders for paths and
// for other texts.
func (c *fixture) createSubjectObjects() (parts, ids []string) {
	c.T.Helper()
	for _, subject := range loadSubjectTests(c.T) {
		for _, o := range subject.Objects {
			var made struct{ ID string }
			c.Must(o.Method, o.Path, o.Body, &made)
			parts, ids = append(parts, "{"+o.Name+"}", made.ID), append(ids, "<"+o.Name+">", made.ID)
		}
	}
	return parts, ids
}
