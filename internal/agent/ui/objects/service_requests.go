package objects

import (
	"cmp"

	"github.com/lictor/lictor/internal/diagnosis/requesttable"
)

// failingTable has the failing requests that are shown at first, and the folded ones.
type failingTable struct{ First, Rest []failingRow }

type failingRow struct {
	requesttable.FailingRequest
	LastMinute, Total, Ago string

	Link   string        // to the instance, if At names a single task that still runs
	Listed []failingTask // if there are several
}

type failingTask struct {
	Name, Total string
	Link        string // "" if the task has stopped
}

// failingTable links the failing requests to the instances of the service.
func (p servicePage) failingTable(instances []*instance) failingTable {
	running := map[string]*instance{}
	for _, i := range instances {
		for _, id := range []string{i.Service.Meta["task-id"], i.Service.ID, i.Details.ProxyID} {
			running[id] = i
		}
	}
	delete(running, "")

	var rows []failingRow
	for _, f := range p.Requests.Failing {
		row := failingRow{FailingRequest: f, LastMinute: p.Requests.Format(f.Recent), Total: p.Requests.Format(f.Count), Ago: p.r.Ago(f.Last)}
		for _, t := range f.Tasks {
			task := failingTask{Name: cmp.Or(t.Task, "a task"), Total: p.Requests.Format(t.Count)}
			if i := running[t.Task]; i != nil {
				task.Name = i.Name()
				task.Link = i.Link
			}
			row.Listed = append(row.Listed, task)
		}
		if len(row.Listed) == 1 {
			row.Link = row.Listed[0].Link
			row.Listed = nil
		}
		rows = append(rows, row)
	}
	first := min(len(rows), requesttable.FirstScreen)
	return failingTable{First: rows[:first], Rest: rows[first:]}
}

// CountedErrors returns the errors and client errors that the figures have, if the table of statuses may lack some.
func (p servicePage) CountedErrors() []errorCount {
	if len(p.Requests.StatusesNotes) == 0 {
		return nil
	}
	t := &p.Details.Total.Traffic
	all := errorsOf(t)
	for _, c := range t.Codes.ClientErrors() {
		all = append(all, errorCount{Name: c.Name, Count: uint64(c.Count), Calls: max(t.Requests, uint64(c.Count))})
	}
	return all
}
