package dev

import (
	"fmt"
	"strings"
	"testing"
)

func TestStartOrder_CalleesFirst(t *testing.T) {
	for system, want := range map[string]string{
		"job:db web:api,rds api:db db:": "[[db] [api] [web] [job]]",
		"web:a a:b b:a,db db:db":        "[[db] [a b] [web]]",
		"web: api:":                     "[[web api]]",
		"job:":                          "[[job]]",
	} {
		var tasks []*ownTask
		for line := range strings.FieldsSeq(system) {
			name, calls, _ := strings.Cut(line, ":")
			tasks = append(tasks, &ownTask{service: service{name: name}, calls: strings.Split(calls, ","), isJob: name == "job"})
		}
		var groups [][]string
		for _, group := range startOrder(tasks) {
			var names []string
			for _, task := range group {
				names = append(names, task.name)
			}
			groups = append(groups, names)
		}
		if got := fmt.Sprint(groups); got != want {
			t.Errorf("startOrder(%s) = %s, want %s", system, got, want)
		}
	}
}
