package requesttable

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/lib/textlines"
)

const (
	textIndent = "   "
	// lineWidth is the width at which notes are wrapped.
	lineWidth = 120
	// statusesWidth is the width at which the statuses of a row are wrapped.
	statusesWidth = 72
	// requestWidth is the width of the longest request that shares a line with its figures.
	requestWidth = 36
)

// StatusesText returns the table of statuses with its notes, for a terminal.
func (t *Tables) StatusesText() string {
	const title = "Statuses in the last minute, for all callers"
	if len(t.Statuses) == 0 {
		return section(title, nil, notesOr(t.StatusesNotes, "No request was counted."))
	}

	rows := [][]string{{"", "Requests", "By status"}}
	for _, row := range t.Statuses {
		var counts []string
		for _, c := range row.Counts {
			counts = append(counts, fmt.Sprintf("%s: %d", c.Status, c.Count))
		}
		rows = append(rows, []string{row.Name, strconv.FormatUint(row.Requests, 10), ""})
		for i, line := range textlines.Wrap(counts, "   ", statusesWidth) {
			if i > 0 {
				rows = append(rows, []string{"", "", ""})
			}
			rows[len(rows)-1][2] = line
		}
	}
	return section(title, align(rows), t.StatusesNotes)
}

// FailingText returns the table of failing requests with its notes, for a terminal. Without all, it has only the FirstScreen.
func (t *Tables) FailingText(now time.Time, all bool) string {
	const title = "Failing requests"
	if len(t.Failing) == 0 {
		return section(title, nil, notesOr(t.FailingNotes, "None was recorded."))
	}
	shown := t.Failing
	if !all {
		shown = shown[:min(len(shown), FirstScreen)]
	}

	// A long request gets a line of its own, so that it is neither cut nor widens the other rows.
	long := map[int]string{}
	rows := [][]string{{"Request", "Status", "Last minute", "Total", "Caller", "Task", "Last"}}
	for _, f := range shown {
		request := logging.Escape(f.Request())
		if utf8.RuneCountInString(request) > requestWidth {
			long[len(rows)] = request
			request = ""
		}
		rows = append(rows, []string{
			request, f.Status, strconv.FormatUint(f.Recent, 10), strconv.FormatUint(f.Count, 10),
			cmp.Or(f.From, "-"), cmp.Or(f.At, "-"), formatAge(now.Sub(f.Last)),
		})
	}

	var lines []string
	for i, line := range align(rows) {
		if request, found := long[i]; found {
			lines = append(lines, request)
		}
		lines = append(lines, line)
	}
	if more := len(t.Failing) - len(shown); more > 0 {
		lines = append(lines, "and "+plural.Count(more, "more row")+" (see -all)")
	}
	return section(title, lines, t.FailingNotes)
}

func notesOr(notes []string, fallback string) []string {
	if len(notes) == 0 {
		return []string{fallback}
	}
	return notes
}

// section joins a title, lines that are already escaped, and notes.
func section(title string, lines, notes []string) string {
	for _, note := range notes {
		lines = append(lines, textlines.Wrap(strings.Fields(logging.Escape(note)), " ", lineWidth-len(textIndent))...)
	}
	return title + ":\n" + textIndent + strings.Join(lines, "\n"+textIndent) + "\n"
}

// align returns a line for each row. It escapes the cells, since any client of a service chooses its paths.
func align(rows [][]string) (lines []string) {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		for _, cell := range row {
			fmt.Fprint(table, logging.Escape(cell), "\t")
		}
		fmt.Fprintln(table)
	}
	_ = table.Flush() // A strings.Builder returns no error.

	for line := range strings.Lines(text.String()) {
		lines = append(lines, strings.TrimRight(line, " \n"))
	}
	return lines
}

func formatAge(age time.Duration) string {
	if age < time.Minute {
		return max(0, age).Truncate(time.Second).String() + " ago"
	}
	return strings.TrimSuffix(age.Truncate(time.Minute).String(), "0s") + " ago"
}
