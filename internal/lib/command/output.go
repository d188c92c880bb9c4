package command

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"strings"
)

// Printer prints results in the selected format. The zero value is the pretty format.
type Printer struct {
	Format string
	Meta   bool
}

func (p *Printer) FormatFlag(fs *flag.FlagSet) {
	fs.StringVar(&p.Format, "format", "pretty", "output `format`: pretty or json")
}

// MetaFlag registers the flag for indexes and hashes in the output, with a name that depends on the command.
func (p *Printer) MetaFlag(fs *flag.FlagSet, name string) {
	fs.BoolVar(&p.Meta, name, false, "also show the content hash and the Raft indexes")
}

func (p *Printer) Check() error {
	switch p.Format {
	case "", "pretty", "json":
		return nil
	}
	return Errorf("Unknown format: %s\nUse pretty or json.", p.Format)
}

// JSON reports whether the output is JSON.
func (p *Printer) JSON() bool { return p.Format == "json" }

// Print writes v as JSON with the given indentation, or calls pretty.
func (p *Printer) Print(w io.Writer, v any, indent string, pretty func(io.Writer)) error {
	if !p.JSON() {
		pretty(w)
		return nil
	}
	data, err := json.MarshalIndent(v, "", indent)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "%s\n", data)
	return err
}

// Indentation of JSON output. Newer Consul commands use the second one.
const (
	JSONIndent = "    "
	JSONNarrow = "   "
)

// Block writes "Label: value" lines with aligned values.
type Block struct {
	io.Writer
	width int
}

// NewBlock returns a Block. The width includes the colon and the spaces after the label.
func NewBlock(w io.Writer, width int) Block { return Block{w, width} }

func (b Block) Line(label string, value any) {
	Fprintf(b, "%-*s%v\n", b.width, label+":", value)
}

// LineIf writes a line unless the value is empty.
func (b Block) LineIf(label, value string) {
	if value != "" {
		b.Line(label, value)
	}
}

func (b Block) Tenancy(partition, namespace string) {
	b.LineIf("Partition", partition)
	b.LineIf("Namespace", namespace)
}

// Indexes writes the lines for -meta. A nil hash is omitted.
func (b Block) Indexes(hash []byte, created, modified uint64) {
	if hash != nil {
		b.Line("Hash", fmt.Sprintf("%x", hash))
	}
	b.Line("Create Index", created)
	b.Line("Modify Index", modified)
}

// Entry writes an element of a list: the name, then the indented output of body.
func Entry(w io.Writer, name string, body func(io.Writer)) {
	var text strings.Builder
	body(&text)
	Fprintf(w, "%s:\n%s", name, Lines(Indent("   ", text.String())))
}

// Indent adds prefix to every non-empty line of text.
func Indent(prefix, text string) string {
	lines := strings.SplitAfter(text, "\n")
	for i, line := range lines {
		if line != "" && line != "\n" {
			lines[i] = prefix + line
		}
	}
	return strings.Join(lines, "")
}

func PrintIndented(env *Env, v any) error {
	text, err := json.MarshalIndent(v, "", JSONIndent)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(env.Out, "%s\n", text)
	return err
}

// PrintList prints a list as JSON; an empty one as [].
func PrintList[T any](env *Env, list []T) error {
	if list == nil {
		list = []T{}
	}
	return PrintIndented(env, list)
}
