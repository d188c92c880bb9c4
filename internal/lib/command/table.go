package command

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/lictor/lictor/internal/lib/logging"
)

// WriteTable writes a header line and one line for each element, in columns separated by two spaces.
func WriteTable[T any](w io.Writer, titles []string, list []T, row func(T) []string) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, strings.Join(titles, "\t"))
	for _, v := range list {
		cells := row(v)
		for i, cell := range cells {
			cells[i] = logging.Escape(cell)
		}
		fmt.Fprintln(table, strings.Join(cells, "\t"))
	}
	return table.Flush()
}
