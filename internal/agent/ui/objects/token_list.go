package objects

import (
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

// listTokens returns one page of the tokens of people, of those of tasks, or of a search in both.
func listTokens(r *frame.Request) (*list[row], error) {
	all, next, err := readTokens(r)
	if err != nil {
		return nil, err
	}
	var people, tasks []row
	descriptions := map[string]string{}
	for _, t := range all {
		grants := describeGrants(t.Policies, t.Roles, t.ServiceIdentities, t.NodeIdentities, t.TemplatedPolicies)
		line := row{ID: t.AccessorID, Cells: []string{listedTokenName(t), grants, formatTime(&t.CreateTime), formatTime(t.ExpirationTime)}}
		if taskOf(t) != "" || t.AuthMethod != "" && len(t.ServiceIdentities) > 0 {
			tasks = append(tasks, line)
		} else {
			people = append(people, line)
		}
		descriptions[t.AccessorID] = t.Description
	}
	owner, after := r.Get("of"), r.Get("after")
	tabs := []tab{
		{Name: "People and tools", Link: r.Link("tokens", "after", after), Count: len(people)},
		{Name: "Tasks", Link: r.Link("tokens", "of", "tasks", "after", after), Count: len(tasks)},
	}
	var rows []row
	switch {
	case strings.TrimSpace(r.Get("find")) != "":
		rows = slices.Concat(sortRows(people), sortRows(tasks))
	case owner == "tasks":
		rows, tabs[1].Current = sortRows(tasks), true
	default:
		rows, tabs[0].Current = sortRows(people), true
	}
	l := paginate(r, rows, func(t row) string { return t.text() + " " + descriptions[t.ID] }, "of", owner, "after", after)
	if l.Tabs = tabs; l.After == "" && next != "" {
		l.After = r.Link("tokens", "of", owner, "find", l.Find, "after", next)
	}
	if after != "" {
		l.First = r.Link("tokens", "of", owner, "find", l.Find)
	}
	if after != "" || next != "" {
		l.All = 0
	}
	return l, nil
}

// listedTokenName returns the name of a token in a list. That of a task begins with its service.
func listedTokenName(t *api.ACLTokenListEntry) string {
	grants := describeGrants(t.Policies, t.Roles, t.ServiceIdentities, t.NodeIdentities, t.TemplatedPolicies)
	if task := taskOf(t); task != "" && grants != "" {
		return grants + " · task " + shortenIDs(task)
	}
	return tokenName(t.Description, t.AccessorID)
}

// readTokens reads the tokens from the parameter "after" on. There can be too many to read all: next is where the rest begins.
func readTokens(r *frame.Request) (all []*api.ACLTokenListEntry, next string, err error) {
	next = r.Get("after")
	for step := range searchSteps {
		q := frame.WithQuery(r.Follow(), url.Values{"limit": {strconv.Itoa(searchStep)}, "after": {next}, "redact": {""}})
		if step > 0 {
			q.WaitIndex = 0 // only the first read blocks
		}
		r.Next = ""
		var part []*api.ACLTokenListEntry
		if _, err := r.Client.Raw().Query("/v1/acl/tokens", &part, q); err != nil {
			return nil, "", err
		}
		if all, next = append(all, part...), r.Next; next == "" {
			break
		}
	}
	if len(all) > searchStep { // too expensive to repeat after every login
		r.NoUpdates()
	}
	return all, next, nil
}

// taskOf returns the ID of the ECS task that has logged in for a token, "" if there is none.
func taskOf(t *api.ACLTokenListEntry) string {
	for key, id := range loginMeta(t.Description) {
		if path.Base(key) == "task-id" && t.AuthMethod != "" {
			return id
		}
	}
	return ""
}
