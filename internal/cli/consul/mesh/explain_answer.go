package mesh

import (
	"fmt"
	"io"
	"strings"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/finding"
)

// answer returns the result in a few words. Scripts match the beginnings "arrives", "allowed", "not known" and "does not arrive".
func (x *explanation) answer() string {
	switch {
	case x.Bypass != nil && x.Bypass.Runs:
		return x.meshAnswer() + "; " + x.Source + " bypasses the mesh"
	case x.Bypass != nil && !x.Arrives:
		return x.meshAnswer() + "; " + x.Source + " has no sidecar, and may bypass the mesh"
	case x.lacksAddress():
		return x.meshAnswer() + "; " + x.Source + " may bypass the mesh"
	}
	return x.meshAnswer()
}

// lacksAddress reports whether the source's calls miss its proxy. During a move, they still work through Service Connect or Cloud Map.
func (x *explanation) lacksAddress() bool {
	return x.Code == finding.ExplainNoAddress || x.Code == finding.ExplainNamePortMissing || x.Code == finding.ExplainNamePortCollision
}

func (x *explanation) meshAnswer() string {
	switch {
	case x.Unknown:
		return "not known"
	case !x.Arrives && (x.Bypass != nil || x.lacksAddress()):
		return "does not arrive through the mesh"
	case !x.Arrives:
		return "does not arrive"
	case x.Result == "unknown":
		return "allowed, but no running proxy confirms it"
	case x.isUnconfirmed() && x.Measured.Requests == 0 && x.Measured.Connections > 0:
		return "allowed, but only connections are measured"
	case x.isUnconfirmed():
		return "allowed, but no successful call confirms it"
	case len(x.Problems) > 0:
		return "arrives, but see the warnings"
	}
	return "arrives"
}

func (x *explanation) isUnconfirmed() bool { return x.Measured != nil && x.Measured.Succeeded == 0 }

// writeAnswer writes the first lines: the answer, its cause, what has changed, what to do, and then what else is known.
func (x *explanation) writeAnswer(w io.Writer) {
	out := command.NewBlock(w, 14)
	out.Line("Request", x.Source+" => "+x.Destination+" ("+x.Protocol+")")
	out.Line("Answer", x.answer())
	out.Line("Reason", x.Reason)
	for _, c := range x.Changes {
		out.Line("Changed", c.String())
	}
	out.LineIf("To change it", x.Change)
	if x.Missing != nil {
		out.Line("Note", finding.AddressAffectsOthers)
	}
	if x.Code != "" {
		out.Line("Code", string(x.Code)+", see "+x.Code.Reference())
	}
	switch {
	case x.Bypass != nil:
		out.Line("Note", x.Bypass.What)
	case x.Measured != nil:
		out.Line("Measured", x.Measured.What)
		out.LineIf("Note", x.Measured.Note)
	}

	if len(x.Unregistered) > 0 {
		text := "no service is registered as " + strings.Join(x.Unregistered, " or ")
		if len(x.SameName) > 0 {
			text += "; did you mean " + strings.Join(x.SameName, " or ") + "?"
		}
		out.Line("Warning", text)
	}
	for _, f := range x.Problems {
		if f.What != x.Reason {
			out.Line("Warning", f.What+": "+f.Remedy+" ["+string(f.Code)+"]")
		}
	}
	for _, f := range x.Advice {
		label := "Warning"
		if f.Code.IsUnmeasured() {
			label = "Note"
		}
		out.Line(label, f.What+": "+f.Remedy+" ["+string(f.Code)+"]")
	}
}

// once returns a text, or a reference to the first lines if they have it.
func (x *explanation) once(text string) string {
	isPart := strings.Contains("; "+x.Reason+"; ", "; "+text+"; ")
	if text != "" && isPart {
		return "see Reason"
	}
	return text
}

func (x *explanation) writeStages(w io.Writer) {
	if len(x.Stages) > 0 {
		fmt.Fprintln(w, "Stages (each as if the earlier ones were good):")
	}
	for _, s := range x.Stages {
		result, details := s.Result, x.once(s.Note)
		switch {
		case s.Finding != nil:
			details = x.once(s.Finding.What) + " [" + string(s.Finding.Code) + "]"
		case s.Name == "observations" && x.isUnconfirmed():
			result = "not measured"
		}
		command.Fprintf(w, "   %s\n", strings.TrimSpace(fmt.Sprintf("%-14s%-9s%s", s.Name, result, details)))
	}
}
